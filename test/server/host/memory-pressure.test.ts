import * as assert from "uvu/assert";
import { MemoryPressure } from "../../../src/host/memory-pressure.ts";
import { suite } from "../../support/suite.ts";

const test = suite("host/memory-pressure");

/** The process may have 1,000 bytes, and the heap 10,000. */
function newThread() {
  const state = { now: 0, processBytes: 0, heapBytes: 0, heapBytesMax: 10_000, samples: 0 };
  const measure = () => {
    state.samples += 1;
    return state;
  };
  const pressure = new MemoryPressure(1_000, () => state.now, measure);
  const at = (processBytes: number, heapBytes = 0, afterMs = 10): MemoryPressure => {
    Object.assign(state, { now: state.now + afterMs, processBytes, heapBytes });
    return pressure;
  };
  return { state, pressure, at };
}

test("the room is what remains below the nearer of the two limits, and returns with the memory", () => {
  const { at } = newThread();
  const rooms = [at(140).room(), at(790).room(), at(990).room(), at(140, 7_400).room(), at(140).room()];
  assert.equal(rooms, [780, 130, 0, 100, 780]);
});

test("memory is critical at 96 % of the process's limit, or at 80 % of the heap", () => {
  const { at } = newThread();
  const states = [at(959, 7_999).isCritical(), at(960).isCritical(), at(0, 8_000).isCritical(), at(0).isCritical()];
  assert.equal(states, [false, true, true, false]);
});

test("garbage that is still to come counts against the limit of the process, and not against that of the heap", () => {
  const { at } = newThread();
  const states = [at(859).isCritical(100), at(860).isCritical(100), at(0, 7_999).isCritical(100)];
  assert.equal(states, [false, true, false]);
});

test("memory that is critical only with the garbage to come is reported as a shortage", () => {
  const { at } = newThread();
  const states = [at(859).isCritical(100), at(859).hasShortage(), at(860).isCritical(100), at(860).hasShortage()];
  assert.equal(states, [false, false, true, true]);
});

test("a shortage ends when there has been room for 10 s", () => {
  const { at } = newThread();
  const states = [at(919).hasShortage(), at(920).hasShortage(), at(0, 0, 9_990).hasShortage(), at(0).hasShortage()];
  assert.equal(states, [false, true, true, false]);
});

test("thousands of calls share one measurement", () => {
  const { state, pressure } = newThread();
  for (let call = 0; call < 5_000; call += 1) pressure.room();
  assert.is(state.samples, 1);
});

test.run();
