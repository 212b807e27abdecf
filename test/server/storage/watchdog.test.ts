import { mock } from "node:test";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { withinTime } from "../../../src/storage/group-commit.ts";

const test = suite("storage watchdog");

test.before.each(() => mock.timers.enable({ apis: ["setInterval"] }));
test.after.each(() => mock.timers.reset());

test("a write that is not finished after ten seconds has failed", async () => {
  const results: string[] = [];
  const written = withinTime(new Promise(() => undefined)).catch(({ message }: Error) => results.push(message));
  mock.timers.tick(9_999);
  await Promise.resolve();
  assert.equal(results, []);
  mock.timers.tick(1);
  await written;
  assert.equal(results, ["commit timed out after 10 s"]);
});

test("a write in time has its own result, and leaves no timer behind", async () => {
  assert.is(await withinTime(Promise.resolve(7)), 7);
  const failure = new Error("no space left");
  const failed = await withinTime(Promise.reject(failure)).catch((error) => error);
  assert.is(failed, failure);
  mock.timers.tick(60_000);
});

test.run();
