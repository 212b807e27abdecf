// The sizes of the heaps for young objects, and when a thread gives memory back.

import { spawnSync } from "node:child_process";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { collectFully, newMemoryCheck } from "../../../src/host/give-back.ts";
import { collectorFlags, youngHeapMebibytes } from "../../../src/host/heaps.ts";

const test = suite("host/heaps");

test("the young heap is largest where clients are served, and small on a small machine", () => {
  const sizesAt = (heapMebibytes: number) =>
    [["lock"] as const, ["clients", "gateway"] as const].map((actors) =>
      youngHeapMebibytes(actors, heapMebibytes * 2 ** 20),
    );
  assert.equal(sizesAt(4_096), [24, 96]);
  assert.equal(sizesAt(1_024), [24, 24]);
  assert.equal(sizesAt(256), [6, 6]);
});

/** What each check does: `c` collects and trims, `t` only trims. The thread was busy before a check marked with `#`. */
function actionsOf(load: string, heapMebibytes: number, electionMs = 500): string {
  let actions = "";
  const memory = {
    heapBytes: () => heapMebibytes * 2 ** 20,
    collect: () => (actions += "c"),
    trim: () => (actions += "t"),
  };
  const check = newMemoryCheck(memory, electionMs);
  return [...load]
    .map((mark) => {
      actions = "";
      check(mark === "#" ? 0.5 : 0.01);
      return actions[0] ?? "-";
    })
    .join("");
}

for (const [name, heapMebibytes, load, actions] of [
  ["a thread that was never busy does nothing", 50, "............", "------------"],
  ["a busy thread is not paused", 50, "############", "------------"],
  ["a thread collects twice after a load, and then rests", 50, "#...........", "-tctttttct--"],
  ["a new load starts the count again", 50, "#.#.#...", "-t-t-tct"],
  ["a large heap is left to V8", 500, "#...........", "-ttttttttt--"],
  ["a small heap is not collected", 10, "#...........", "-ttttttttt--"],
] as const) {
  test(name, () => assert.is(actionsOf(load, heapMebibytes), actions));
}

test("a short election timeout lowers the size up to which a heap is collected, and a long one does not raise it", () => {
  assert.equal(
    [actionsOf("#..", 40, 250), actionsOf("#..", 50, 250), actionsOf("#..", 100, 5_000)],
    ["-tc", "-tt", "-tt"],
  );
});

test("a thread that has started before the flags were set can collect its garbage", async () => {
  setFlagsFromString(collectorFlags);
  const garbage = new WeakRef({});
  await setImmediate();
  collectFully();
  assert.is(garbage.deref(), undefined);
});

test("this Node.js knows the flags", () => {
  const { status, stderr } = spawnSync(process.execPath, [...collectorFlags.split(" "), "--eval", "0"]);
  assert.is(status, 0, String(stderr));
});

test.run();
