import * as assert from "uvu/assert";
import { newSpareMemory } from "../../../src/host/spare-memory.ts";
import { suite } from "../../support/suite.ts";

const test = suite("host/spare-memory");

function newProcess() {
  const state = { now: 0, used: 0, samples: 0, switches: [] as boolean[] };
  const spare = newSpareMemory(() => state.now, {
    limitBytes: 1_000,
    usedBytes: () => {
      state.samples += 1;
      return state.used;
    },
    collectSooner: (isOn) => state.switches.push(isOn),
  });
  const spareAt = (used: number): number => {
    state.now += 50;
    state.used = used;
    return Math.round(100 * spare());
  };
  return { state, spare, spareAt };
}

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
