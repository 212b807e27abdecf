// The rule for repeats, with real pauses. The machine may add its own, so no test relies on their absence for long.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { suite } from "uvu";
import { Player, scripts } from "../../interop/clients/protocol/suite.ts";
import { needing } from "../../support/needs.ts";
import { spawnChild, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { despiteStalls, signalChild } from "../../support/stalls.ts";

const test = suite("stalls");

/** The runners would count the repeats of these tests. */
const { log } = console;
let repeats: string[] = [];
test.before.each(() => {
  repeats = [];
  console.log = (line: string) => repeats.push(line);
});
test.after.each(() => {
  console.log = log;
});

const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

/** Each letter is a run: "." passes, "x" fails, and "S" fails after a stall. Returns the outcome and the runs. */
async function outcomeOf(pattern: string): Promise<[boolean, number]> {
  let runs = 0;
  const check = async () => {
    const letter = pattern[runs++];
    if (letter === "S") block(500);
    assert.equal(letter, ".");
  };
  const hasPassed = await despiteStalls("check", check, { pids: () => [] }).then(
    () => true,
    () => false,
  );
  return [hasPassed, runs];
}

test("a check that passes runs once", async () => assert.deepEqual(await outcomeOf("."), [true, 1]));

test("a failure without a stall is final", async () => {
  assert.deepEqual([await outcomeOf("x"), repeats], [[false, 1], []]);
});

test("a check that fails in a stall must pass twice, and the repeat is printed", async () => {
  assert.deepEqual(await outcomeOf("S.."), [true, 3]);
  assert.match(repeats.join(), /^\nagain check \(the test has paused for \d+ ms\): AssertionError[^,]*$/);
});

test("a repeat names the longest stall, and the values that differ", async () => {
  const expected = [1, 2, 2].values();
  const check = async () => {
    const count = expected.next().value;
    for (const ms of count === 1 ? [450, 1_200, 450] : []) await pause(1).then(() => block(ms));
    assert.deepEqual({ count }, { count: 2 });
  };
  await despiteStalls("check", check, { pids: () => [] });
  assert.match(repeats.join(), /^\nagain check \(the test has paused for \d{4,} ms\): .*count: 1 .*count: 2 }\s*$/);
});

test("a fault in every second run fails, however often the machine stalls", async () => {
  assert.deepEqual(await outcomeOf("S.S.S.S.S.S.S."), [false, 11]);
});

for (const isOnPurpose of [false, true]) {
  needing("/proc", test)(
    `a stopped process is ${isOnPurpose ? "no stall if the test has stopped it" : "a stall"}`,
    async () => {
      const child = spawnChild(["sleep", "600"], {});
      if (isOnPurpose) signalChild(child, "SIGSTOP");
      else child.kill("SIGSTOP");
      await assert.rejects(despiteStalls("check", () => pause(150).then(() => assert.fail())));
      child.kill("SIGKILL");
      await once(child, "close");
      assert.equal(repeats.join().includes(`process ${child.pid} was stopped`), !isOnPurpose);
    },
  );
}

/** Plays a script of the protocol to the SDK. In every process for which `isFaulty` holds, `fault` rewrites its output. */
async function play(rule: string, isFaulty: string, fault: string): Promise<void> {
  const shim = join(temporaryDirectory(), "shim.mjs");
  writeFileSync(
    shim,
    `import { spawn } from "node:child_process";
    import { appendFileSync, statSync } from "node:fs";
    appendFileSync(process.argv[1] + ".starts", ".");
    const starts = statSync(process.argv[1] + ".starts").size;
    const write = process.stdout.write.bind(process.stdout);
    let tokens = 0;
    if (${isFaulty}) process.stdout.write = (text) => { ${fault} };
    await import("${new URL("../../interop/clients/typescript-driver.js", import.meta.url)}");`,
  );
  const player = new Player([process.execPath, shim]);
  const script = scripts.find((each) => each.rule.startsWith(rule)) ?? assert.fail(rule);
  await player.play(script).finally(() => player.stop());
}

test("a client that holds beyond its deadline in every second process fails", () =>
  assert.rejects(
    play("L1 the deadline", "starts % 2 === 1", `write(text.replace('"held":false', '"held":true'))`),
    /held: true/,
  ));

needing("/proc", test)("a correct client passes although it loses its lease in a stall", async () => {
  // The first token is that of the warm-up.
  const stall = `write(text);
    if (text.includes('"token"') && ++tokens === 2) spawn("sh", ["-c", "kill -STOP $PPID; sleep 3; kill -CONT $PPID"]);`;
  await play("L2 if every response takes a quarter", "starts === 1", stall);
  assert.ok(repeats.length > 0);
});

test.run();
