import * as assert from "uvu/assert";
import { newMemoryPressure } from "../../../src/host/memory-pressure.ts";
import { suite } from "../../support/suite.ts";

const test = suite("host/memory-pressure");

function newProcess() {
  const state = { now: 0, used: 0, heap: 0, samples: 0, switches: [] as boolean[] };
  const { spare, isShort } = newMemoryPressure(() => state.now, {
    usage: () => {
      state.samples += 1;
      return { process: state.used / 1_000, heap: state.heap / 1_000 };
    },
    collectSooner: (isOn) => state.switches.push(isOn),
  });
  const spareAt = (used: number): number => {
    Object.assign(state, { now: state.now + 10, used });
    return Math.round(100 * spare());
  };
  const isShortAt = (used: number, heap: number): boolean => {
    Object.assign(state, { now: state.now + 10, used, heap });
    return isShort();
  };
  return { state, spare, spareAt, isShortAt };
}

test("memory is short while the process or the heap is at 80 % of its limit", () => {
  const { isShortAt } = newProcess();
  assert.equal(
    [isShortAt(790, 790), isShortAt(800, 0), isShortAt(0, 800), isShortAt(0, 0)],
    [false, true, true, false],
  );
});

test("calls get less memory only near the limit of the process, always get some, and get all of it back", () => {
  const { spareAt } = newProcess();
  assert.equal([0, 500, 720, 760, 800, 1_200, 700].map(spareAt), [100, 100, 100, 50, 6, 6, 100]);
});

test("garbage is collected sooner before calls get less, and until the usage has clearly fallen", () => {
  const { state, spareAt } = newProcess();
  spareAt(590);
  assert.equal(state.switches, []);
  assert.equal([600, 550, 650].map(spareAt), [100, 100, 100]);
  assert.equal(state.switches, [true]);
  spareAt(490);
  assert.equal(state.switches, [true, false]);
});

test("thousands of calls share one measurement", () => {
  const { state, spare } = newProcess();
  for (let call = 0; call < 5_000; call += 1) spare();
  assert.is(state.samples, 1);
});

test.run();
