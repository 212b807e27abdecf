// An empty value, as from an unset variable, never widens a command. No node runs, so a command that passes the check
// of its arguments exits with 70.

import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/empty-values");

/** `_` stands for the value. */
const call = (line: string, value: string) =>
  command(
    line.split(" ").map((word) => (word === "_" ? value : word)),
    { LOCKMGR_ENDPOINTS: "127.0.0.1:1", LOCKMGR_CA: "", LOCKMGR_PROFILE: "" },
  );

for (const [line, what] of [
  ["force-release a --reason r --token _", "--token"],
  ["yield a --reason r --force --token _", "--token"],
  ["force-release _ --reason r", "the lock name"],
  ["force-release a --reason r --endpoints _", "--endpoints"],
  ["cancel _", "the request"],
  ["lease ls --owner _", "--owner"],
  ["lease ls --principal _", "--principal"],
  ["ls --owner _", "--owner"],
  ["ls --min-age _", "--min-age"],
  ["member remove _", "the member"],
  ["member replace a _", "the new member"],
  ["snapshot save - --data-dir _", "--data-dir"],
  ["snapshot restore _ --data-dir missing --first-token 5", "the backup"],
  ["snapshot restore missing --data-dir missing --first-token _", "--first-token"],
  ["restore-cluster missing missing --drill _", "--drill"],
  ["restore-cluster missing missing --nodes _", "--nodes"],
  ["acquire a --request-id _", "--request-id"],
  ["run a -n _ --limit 5 -- true", "--permits"],
  ["run a --ticket _ --detach 1m --save-ticket missing/ticket -- true", "--ticket"],
  ["run a --detach _ --save-ticket missing/ticket -- true", "--detach"],
  ["run a --detach 1m --save-ticket _ -- true", "--save-ticket"],
  ["release --ticket-file missing/ticket _", "--ticket-file"],
] as const) {
  test(`${line} rejects an empty or blank value`, async () => {
    for (const { code, stderr } of await Promise.all([call(line, ""), call(line, " \t")])) {
      assert.match(stderr, `${what} must not be empty`);
      assert.is(code, 64);
    }
  });
}

test("a token of 0 does not mean all grants", async () => {
  for (const name of ["force-release", "yield"]) {
    const { code, stderr } = await call(`${name} a --reason r --token _`, "0");
    assert.match(stderr, "--token must be a whole number of at least 1");
    assert.is(code, 64);
  }
});

for (const line of [
  "force-release a --reason r",
  "acquire a --metadata _ --owner _ --token-file _",
  "run a -- echo _",
  "ls _",
  "watch --prefix _ --after _",
]) {
  test(`${line} goes on to connect`, async () => assert.is((await call(line, "")).code, 70));
}

test.run();
