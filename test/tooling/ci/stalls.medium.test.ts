// The rule for repeats, with real pauses. The machine may add its own, so no test relies on their absence for long.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import { Holder } from "../../../src/transport/generated/lockmgr/v1/types.ts";
import type { Response } from "../../interop/clients/driver.ts";
import { assertAtLeast, assertAtMost, assertGranted, assertPaced } from "../../interop/clients/protocol/script.ts";
import { Player, scripts } from "../../interop/clients/protocol/suite.ts";
import { assertNewer, type Context, expect, runScenarios } from "../../interop/clients/scenario.ts";
import { needing } from "../../support/needs.ts";
import { withCluster } from "../../support/nodes/cluster.ts";
import { spawnChild, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { passes } from "../../support/nodes/tcp-proxy.ts";
import { until } from "../../support/patience.ts";
import { newReport } from "../../support/report.ts";
import { ScriptedNode } from "../../support/scripted-node/node.ts";
import { filled } from "../../support/scripted-node/table.ts";
import { assertSafe, despiteStalls, signalChild } from "../../support/stalls.ts";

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

/** Each letter is a run: "." passes, "x" fails, "S" fails after a stall, and "U" is unsafe after one. */
async function outcomeOf(pattern: string): Promise<[boolean, number]> {
  let runs = 0;
  const check = async () => {
    const letter = pattern[runs++];
    if (letter === "S" || letter === "U") block(500);
    assertSafe(letter !== "U", "two holders");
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

test("an unsafe answer is final in a stall, also in a repeat", async () => {
  assert.deepEqual([await outcomeOf("U.."), repeats], [[false, 1], []]);
  assert.deepEqual(await outcomeOf("S.U.."), [false, 3]);
});

const answer = (actual: Response, expected: Response) => () => expect(Promise.resolve(actual), expected);
const grants = (actual: readonly string[], expected: readonly string[]) => () => {
  const node = new ScriptedNode(() => undefined);
  node.table.grants = actual.map((name) => ({ requestId: name, name, holder: filled(Holder, {}) }));
  assertGranted(node, ...expected);
};

/** Each row has an unsafe failure, and the most similar one that a pause can cause. */
const failures: Readonly<Record<string, readonly [unsafe: () => unknown, excused: () => unknown]>> = {
  "held after the deadline": [answer({ held: true }, { held: false }), answer({ held: false }, { held: true })],
  "a stale token that is current": [
    answer({ current: true }, { current: false }),
    answer({ current: false }, { current: true }),
  ],
  "a grant for a refusal": [
    answer({ token: 2 }, { error: "LOCKED" }),
    answer({ error: "UNREACHABLE" }, { error: "LOCKED" }),
  ],
  "an older token": [answer({ token: 1 }, { token: 2 }), answer({ token: 3 }, { token: 2 })],
  "a repeated token": [() => assertNewer(2, 2), answer({ error: "LOST" }, { token: 2 })],
  "an event before its time": [() => assertAtLeast(100, 200), () => assertAtMost(200, 100)],
  "a span that no pause shortens": [() => assertAtLeast(100, 200), () => assertPaced(100, 200)],
  "an early release": [grants(["a"], ["a", "b"]), grants(["a", "b"], ["a"])],
};

for (const [name, [unsafe, excused]] of Object.entries(failures)) {
  test(`${name} is final, but its innocent counterpart is repeated`, async () => {
    const failOnce = (fail: () => unknown) => {
      let runs = 0;
      return despiteStalls("check", async () => runs++ === 0 && block(450) && fail(), { pids: () => [] });
    };
    await assert.rejects(failOnce(unsafe), /unsafe/);
    await failOnce(excused);
    assert.equal(repeats.length, 1);
  });
}

const driver = new URL("../../interop/clients/typescript-driver.js", import.meta.url);

test("a grant in place of a wait is final, unless the lease of the holder has expired in the stall", async () => {
  const firstRuns: Readonly<Record<string, (context: Context) => Promise<unknown>>> = {
    // Shared requests make a correct node give the answer that the check takes for two holders.
    held: async ({ hold, enqueue }) => {
      await hold({ shared: true });
      block(500);
      await enqueue({ shared: true });
    },
    expired: async ({ name, other, proxy, enqueue }) => {
      await other.acquireDetached(name, { ttlMs: 1_000 });
      proxy.treat("there", { type: "hold" });
      const delay = async () => {
        await until("the lease has expired", async () => (await other.check(name)).holders.length === 0);
        block(500);
        proxy.treat("there", passes);
      };
      await Promise.all([enqueue(), delay()]);
    },
  };
  const scenarios = Object.entries(firstRuns).map(([rule, first]) => {
    let runs = 0;
    return { rule, run: async (context: Context) => void (runs++ === 0 && (await first(context))) };
  });
  const command = [process.execPath, fileURLToPath(driver)];
  await withCluster({ size: 1 }, (cluster) => runScenarios(newReport(), scenarios, command, { cluster }));
  assert.match(repeats.join("\n"), /^FAIL +held\n.*granted beside the holder.*\nagain expired .*\nok +expired$/s);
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
    import { appendFileSync, existsSync, statSync } from "node:fs";
    appendFileSync(process.argv[1] + ".starts", ".");
    const starts = statSync(process.argv[1] + ".starts").size;
    const write = process.stdout.write.bind(process.stdout);
    let tokens = 0;
    if (${isFaulty}) process.stdout.write = (text) => { ${fault} };
    await import("${driver}");`,
  );
  const player = new Player([process.execPath, shim]);
  const script = scripts.find((each) => each.rule.startsWith(rule)) ?? assert.fail(rule);
  await player.play(script).finally(() => player.stop());
}

test("a client that holds beyond its deadline only once fails, also after a stall", async () => {
  // The mark outlasts a process that a stall of the machine spoils before its answer.
  const fault = `if (text.includes('"held":false')) appendFileSync(process.argv[1] + ".mark", ".");
    write(text.replace('"held":false', '"held":true'))`;
  const stalls = setInterval(() => block(450), 2_000);
  const played = play("L1 the deadline", `!existsSync(process.argv[1] + ".mark")`, fault);
  await assert.rejects(played, /unsafe: .*held: true/s).finally(() => clearInterval(stalls));
});

needing("/proc", test)("a correct client passes although it loses its lease in a stall", async () => {
  // The first token is that of the warm-up.
  const stall = `write(text);
    if (text.includes('"token"') && ++tokens === 2) spawn("sh", ["-c", "kill -STOP $PPID; sleep 3; kill -CONT $PPID"]);`;
  await play("L2 if every response takes a quarter", "starts === 1", stall);
  assert.ok(repeats.length > 0);
});

test.run();
