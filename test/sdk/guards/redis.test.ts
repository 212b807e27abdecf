import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencedRedisCommands } from "../../../src/client/guards/index.cts";
import { rejection } from "../../support/promises.ts";

/** A client that records its calls and returns a fixed reply. The interop tests run the script on a real server. */
function replying(result: unknown) {
  const calls: { keys: string[]; arguments: string[] }[] = [];
  return {
    calls,
    eval: async (_script: string, options: { keys: string[]; arguments: string[] }) => {
      calls.push(options);
      return result;
    },
  };
}

const test = suite("sdk/guards/redis");

test("keys are passed to the script only as keys, and every command with its layout", async () => {
  const client = replying([1, "OK", 2]);
  const replies = await fencedRedisCommands(client, {
    fenceKey: "{a}:fence",
    token: 34,
    commands: [
      ["SET", "{a}:state", "done"],
      ["RPUSH", "{a}:log", "x", "y"],
    ],
  });
  assert.equal(replies, ["OK", 2]);
  assert.equal(client.calls, [
    {
      keys: ["{a}:fence", "{a}:state", "{a}:log"],
      arguments: ["34", "aka", "SET", "done", "akaa", "RPUSH", "x", "y"],
    },
  ]);
});

test("a stale token is rejected, and the error names the latest token", async () => {
  const error = await rejection(
    fencedRedisCommands(replying([0, "35"]), { fenceKey: "fence", token: 34n, commands: [["DEL", "state"]] }),
  );
  assert.equal(
    [error.code, error.message],
    ["STALE_TOKEN", 'fencing token 34 for "fence" is stale: the store has already accepted token 35'],
  );
});

test("an unexpected reply is an error", async () => {
  const error = await rejection(fencedRedisCommands(replying("OK"), { fenceKey: "fence", token: 34, commands: [] }));
  assert.match(error.message, /unexpected reply/);
});

test("an invalid token is not sent", async () => {
  const client = replying([1]);
  const error = await rejection(fencedRedisCommands(client, { fenceKey: "fence", token: 0, commands: [] }));
  assert.equal([error.code, client.calls], ["INVALID", []]);
});

test("if a command has too many words, no command is sent", async () => {
  const client = replying([1]);
  const commands = [["DEL", "list"] as const, ["RPUSH", "list", ...Array<string>(7_996).fill("x")] as const];
  const error = await rejection(fencedRedisCommands(client, { fenceKey: "fence", token: 1, commands }));
  assert.equal([error.code, client.calls], ["INVALID", []]);
  assert.match(error.message, "RPUSH has 7998 words (maximum 7997");
});

test.run();
