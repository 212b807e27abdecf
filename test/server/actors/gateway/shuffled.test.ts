// Random orders of events: every call gets at most one `queued`, and exactly one final response, created after the
// call.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { callsWithoutQueued, createWorld, endWaits, runRandomEvent, settle } from "./two-gateways.ts";

const test = suite("actors/gateway: random order");

const seeds = 60;

/** Every other seed has several regions. */
function holds(seed: number, hasLeaderChanges: boolean): void {
  const world = createWorld(seed, { hasLeaderChanges, hasRegions: seed % 2 === 0 });
  for (let step = 0; step < 1500; step += 1) runRandomEvent(world);
  settle(world, 8);
  assert.is(callsWithoutQueued(world), 0, `seed ${seed}: every call has a response`);
  endWaits(world);
  settle(world, 8);
  assert.is(world.calls.size, 0, `seed ${seed}: everybody has been answered`);
  for (const { state } of Object.values(world.nodes)) assert.is(state.waiting, 0);
}

test("every call gets at most one `queued` and exactly one final response, which is not older than the call", () => {
  for (let seed = 1; seed <= seeds; seed += 1) holds(seed, false);
});

test("every call gets at most one `queued` and exactly one final response, also when leaders change", () => {
  for (let seed = 1; seed <= seeds; seed += 1) holds(seed, true);
});

test.run();
