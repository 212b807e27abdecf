// Whole clusters under all faults, for a few seeds of each mode; `npm run sim` runs any number. Seeds that once found a
// bug stay here.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { operationsOf } from "../../cluster/recording/recording.ts";
import { modes, runRecorded } from "./command/seed-job.ts";
import { createFingerprint } from "./command/trace.ts";
import { milestones } from "./faults/milestones.ts";
import type { Copying } from "./machines/copy.ts";
import { passing } from "./passing.ts";
import { planOf, type QueueWork, queuePlan, regionalPlan } from "./plans/plan.ts";
import { createRandom } from "./plans/random.ts";
import { simulate } from "./simulation.ts";

const test = suite("sim");

// Calm plans only measure the speed. Storms and wipes have their own tests below.
for (const mode of modes.filter((mode) => !["calm", "storm", "wipes"].includes(mode))) {
  for (const seed of mode === "all" ? [1, 2, 3, 4] : [1, 2]) {
    test(`seed ${seed} of mode ${mode}: every rule holds, and the cluster recovers`, () => void passing(mode, seed));
  }
}

for (const [seed, loss] of [
  [1, "wiped"],
  [3, "wiped"],
  [49, "rolled back"],
] as const) {
  test(`seed ${seed} of mode wipes: disks are ${loss}, every rule holds, and the cluster heals`, () => {
    const { results } = passing("wipes", seed);
    assert.ok(results.has(`disk: ${loss}`) && results.has("cluster: healed"), JSON.stringify([...results]));
  });
}

test("seed 20033 of sdk: a leader commits an entry under a change of the members, and loses the change in a crash", () => {
  passing("sdk", 20_033);
});

test("seed 3000 of tickets: a leader keeps the entries that a follower with a slow disk needs", () => {
  passing("tickets", 3_000);
});

test("seed 3008 of tickets: chunks that wait for a slow disk delay no transfer after a crash", () => {
  passing("tickets", 3_008);
});

test("seed 20422: a response to an abandoned attempt does not count for the next one", () => {
  assert.is(simulate(20_422).violation, null);
});

test("seed 711014 of queues: a request that only a lock-delay blocks is not part of a deadlock", () => {
  assert.is(simulate(711_014, { plan: queuePlan(711_014) }).violation, null);
});

test("seed 711018: a retry may be granted after an earlier one was reported as forgotten", () => {
  assert.is(simulate(711_018).violation, null);
});

test("seed 700082: a follower's own snapshot and its leader's become durable in one flush", () => {
  assert.is(simulate(700_082).violation, null);
});

test("seed 850026: responses that were reordered do not start a storm of append requests", () => {
  const { violation, events } = simulate(850_026);
  assert.is(violation, null);
  assert.ok(events < 1_000_000, `${events} events`);
});

for (const seed of [1, 2]) {
  test(`seed ${seed}: every rule holds in a storm of elections`, () => {
    assert.ok(passing("storm", seed).leaders > 2);
  });
}

for (const seed of [1, 2]) {
  test(`seed ${seed}: every lock is linearizable`, () => {
    const { report, recording } = runRecorded(seed, { traceLines: 40 });
    assert.is(report.violation, null);
    assert.ok(operationsOf(recording).length > 100);
  });
}

/** Everything that happens in a short run, as one number. */
function fingerprintOf(copying: Copying): string {
  const fingerprint = createFingerprint();
  const plan = { ...planOf(7), faultyMs: 5000, copying };
  simulate(7, { plan, print: fingerprint.add });
  return fingerprint.value();
}

test("a seed gives the same run, whether messages are shared, frozen or copied", () => {
  const first = fingerprintOf("shared");
  assert.is(fingerprintOf("shared"), first);
  assert.is(fingerprintOf("frozen"), first);
  assert.is(fingerprintOf("plain"), first);
});

// Runs depend only on random numbers from the seed, and on arithmetic that IEEE 754 defines.
test("a seed gives the same random numbers on every machine", () => {
  const { next, between, below } = createRandom(7, "any");
  assert.equal([next(), between(0.2, 400), below(1000)], [0.07852518884465098, 308.934, 18]);
});

test("the seeds cover elections and the common results", () => {
  const results = new Map<string, number>();
  let leaders = 0;
  for (const seed of [2, 4, 6]) {
    const report = simulate(seed, {
      plan: { ...planOf(seed), regions: [3], faults: ["crash", "partition"], faultEveryMs: 2000 },
    });
    leaders += report.leaders;
    for (const [kind, count] of report.results) results.set(kind, (results.get(kind) ?? 0) + count);
  }
  assert.ok(leaders > 6);
  for (const kind of [
    "acquire: granted",
    "acquire: held",
    "release: released",
    "renewLease: leaseRenewed",
    "check: locked",
  ]) {
    assert.ok((results.get(kind) ?? 0) > 10, kind);
  }
});

test("the seeds with several regions reach the milestones", () => {
  const counts = new Map<string, number>();
  for (const seed of [2, 4, 6]) {
    const plan = regionalPlan(seed);
    const distances = [0, 1, 2].map((from) => [0, 1, 2].map((to) => (from === to ? 0 : 20)));
    const faults = ["crash", "partition", "pause", "transferLeadership"] as const;
    const changes = { regions: [3, 3, 3], distances, missing: null, faults, faultEveryMs: 500, faultMsMax: 3000 };
    const report = simulate(seed, { plan: { ...plan, ...changes, faultyMs: 20_000 } });
    assert.is(report.violation, null);
    for (const [name, count] of report.coverage) counts.set(name, (counts.get(name) ?? 0) + count);
  }
  // So few seeds may miss these. A story covers the first one, and slow disks cause the second one.
  const rare = ["leader left its halved region", "quorum without the leader"];
  for (const name of milestones) assert.ok(rare.includes(name) || (counts.get(name) ?? 0) > 0, name);
});

test("the seeds with queues cover all results of waiting requests", () => {
  const results = new Map<string, number>();
  for (const seed of [3, 6, 10]) {
    const plan = queuePlan(seed);
    const queues = { ...(plan.queues as QueueWork), ruling: 1, looking: 1, vanishChance: 0.1, delayChance: 0.3 };
    const chances = { cancelChance: 0.2, moreChance: 0.3, repeatChance: 0.1, sharingChance: 0.3, severalChance: 0.3 };
    const report = simulate(seed, { plan: { ...plan, regions: [3], queues: { ...queues, ...chances, holdMax: 300 } } });
    assert.is(report.violation, null);
    for (const [kind, count] of report.results) results.set(kind, (results.get(kind) ?? 0) + count);
  }
  const ends = ["granted", "waitTimedOut", "requestCancelled", "deadlock", "leaseEnded", "busy", "grantEnded"];
  for (const kind of [
    ...ends.map((end) => `acquireAll: ${end}`),
    "forceRelease: forced",
    "askYield: yieldAsked",
    "endLease: leaseClosed",
    "inspect: lockView",
    "waiters: waiterList",
    "watch: events",
  ]) {
    assert.ok((results.get(kind) ?? 0) > 10, `${kind}: ${JSON.stringify([...results])}`);
  }
});

test.run();
