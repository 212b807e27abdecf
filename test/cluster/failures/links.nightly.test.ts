// Three nodes on a network with all kinds of faults. Clients of a connected majority see only a delay, other clients
// are not served, and the recording of all clients is linearizable. After healing all clients are served. The tests
// share two clusters, and each has its own locks and recording.

import { setTimeout as pause } from "node:timers/promises";
import * as assert from "uvu/assert";
import { createRandom } from "../../model/sim/plans/random.ts";
import {
  at,
  type Cluster,
  leaderOf,
  others,
  statusOf,
  untilStatusOf,
  withLogsOnFailure,
} from "../../support/nodes/cluster.ts";
import { type Linked, type Network, startLinked } from "../../support/nodes/links.ts";
import type { Treatment } from "../../support/nodes/tcp-proxy.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { checkAll, startWorkload, successesAfter, type Workload, type WorkloadOptions } from "../clients/workload.ts";
import { type Recording, recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/links");
/** How many operations must succeed in each phase of a run. */
const successesMin = 30;

let linked: Linked;
/** A cluster in which the first leader stays, even if a process gets no processor time for seconds. */
let stableLeader: Promise<Linked>;
let runs = 0;

test.before(async () => {
  // Its first election also takes long, so only the tests that need this cluster wait for it.
  stableLeader = startLinked({ size: 3, env: { RAFT_ELECTION_TIMEOUT_MS: "5000" } });
  stableLeader.catch(() => undefined);
  linked = await startLinked({ size: 3 });
});
test.after(async () => {
  await linked?.cluster.stop();
  await (await stableLeader)?.cluster.stop();
});

interface Run {
  readonly network: Network;
  readonly leader: number;
  readonly followers: readonly [number, number];
  /** Starts clients of these nodes. By default each client sends every request once, and only to its own node. */
  readonly clientsAt: (nodes: readonly number[], options: Partial<WorkloadOptions>) => Workload;
  /** Records a fault of `node` in the recording. */
  readonly record: (fault: string, node: number) => void;
  /** Waits until clients of each of these nodes have been served since the last `fault`. */
  readonly served: (fault: string, nodes: readonly number[]) => Promise<void>;
}

const all = [0, 1, 2];

/**
 * Runs `use` with faults under load. Then heals the network, waits until all clients are served, and checks the
 * recording.
 */
async function run(use: (run: Run) => Promise<void>, group: Linked | Promise<Linked> = linked): Promise<void> {
  const { cluster, network } = await group;
  const nodeIdOf = (node: number): string => at(cluster.sites, node).nodeId;
  runs += 1;
  const locks = Array.from({ length: 8 }, (_, n) => `lock-${runs}-${n}`);
  const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
  const workloads: Workload[] = [];
  const clientsAt = (nodes: readonly number[], options: Partial<WorkloadOptions>): Workload => {
    const sites = nodes.map((node) => at(cluster.sites, node));
    const workload = startWorkload({
      recording,
      locks,
      sites,
      clients: 4,
      withinMs: patienceMs,
      attemptsMax: 1,
      ...options,
    });
    workloads.push(workload);
    return workload;
  };
  const record = (fault: string, node: number) => recordFault(recording, fault, nodeIdOf(node));
  const served = (fault: string, nodes: readonly number[]) =>
    until(`clients of ${nodes.join(" and ")} are served after ${fault}`, () =>
      nodes.every((node) => successesAfter(recording, fault, nodeIdOf(node)) >= successesMin),
    );
  const leader = await leaderOf(cluster);
  const [one = -1, two = -1] = others(cluster, leader);
  recordPhase(recording, "faults");
  try {
    await withLogsOnFailure(cluster, async () => {
      await use({ network, leader, followers: [one, two], clientsAt, record, served });
      recordPhase(recording, "heal");
      recordFault(recording, "heal", "all");
      network.heal();
      const afterwards = clientsAt(all, { withinMs: 10_000, attemptsMax: 40 });
      await served("heal", all);
      await afterwards.stop();
      assert.equal(afterwards.failures, [], "after healing every request succeeds");
    });
  } finally {
    network.heal();
    await Promise.all(workloads.map((workload) => workload.stop()));
  }
  recordPhase(recording, "final");
  await checkAll(recording, cluster.sites, locks);
  await equalOnAll(cluster, recording);
  checkRecording(recording);
}

async function equalOnAll(cluster: Cluster, recording: Recording): Promise<void> {
  await until("all nodes have applied the same entries", async () => {
    const counters = await Promise.all(cluster.sites.map(async (site) => (await statusOf(site))?.fencingCounter));
    return counters.every((counter) => counter !== undefined && counter === counters[0]);
  });
  assert.ok(successesAfter(recording, "heal") >= successesMin * all.length);
}

/** Waits until another node leads and the first leader has stepped down. */
async function deposed(leader: number): Promise<void> {
  await leaderOf(linked.cluster, [leader]);
  await until("the old leader steps down", async () => {
    const status = await untilStatusOf(at(linked.cluster.sites, leader));
    return !status.isLeader;
  });
}

/** Treats the traffic between two nodes in both directions. */
const treatBoth = ({ network }: Run, one: number, other: number, treatment: Treatment): void => {
  network.treat(one, other, treatment);
  network.treat(other, one, treatment);
};

for (const how of ["swallowed", "cut"] as const) {
  test(`a leader whose links are ${how} steps down and rejects requests, and the other nodes serve their clients`, () =>
    run(async (current) => {
      const { network, leader, followers, clientsAt, record, served } = current;
      const patient = clientsAt(followers, {});
      const isolated = clientsAt([leader], { clients: 2, withinMs: 500 });
      record("isolate", leader);
      for (const follower of followers) {
        if (how === "cut") network.cut(leader, follower);
        else treatBoth(current, leader, follower, { type: "swallow" });
      }
      await deposed(leader);
      record("isolated", leader);
      await served("isolated", followers);
      await until("the old leader knows of no leader", async () => {
        const { leaderAddress } = await untilStatusOf(at(linked.cluster.sites, leader));
        return leaderAddress === "";
      });
      await Promise.all([patient.stop(), isolated.stop()]);
      assert.equal(patient.failures, [], "every call to a node of the majority succeeds");
      assert.ok(isolated.failures.length > 0, "clients of the isolated node are not served");
    }));
}

test("one-way loss between the leader and one follower does not affect clients of the other two nodes", () =>
  run(async ({ network, leader, followers, clientsAt, record, served }) => {
    const [affected, other] = followers;
    const patient = clientsAt([leader, other], {});
    for (const [from, to] of [
      [leader, affected],
      [affected, leader],
    ] as const) {
      record("oneWay", to);
      const before = network.arrived(from, to);
      network.treat(from, to, { type: "swallow" });
      await served("oneWay", [leader, other]);
      assert.is(network.arrived(from, to), before, "nothing gets through");
      network.heal();
    }
    await patient.stop();
    assert.equal(patient.failures, []);
  }, stableLeader));

for (const [what, canSend] of [
  ["can send but not receive", true],
  ["can receive but not send", false],
] as const) {
  test(`a leader that ${what} is replaced`, () =>
    run(async ({ network, leader, followers, clientsAt, record, served }) => {
      const patient = clientsAt(followers, {});
      record("oneWay", leader);
      for (const follower of followers) {
        if (canSend) network.treat(follower, leader, { type: "swallow" });
        else network.treat(leader, follower, { type: "swallow" });
      }
      await deposed(leader);
      record("another", leader);
      await served("another", followers);
      await patient.stop();
      assert.equal(patient.failures, [], "clients of the other nodes see only a delay");
    }));
}

test("a link with high latency or low bandwidth affects only the node behind it", () =>
  run(async (current) => {
    const { leader, followers, clientsAt, record, served } = current;
    const [slow, other] = followers;
    const patient = clientsAt([leader, other, slow], { clients: 9 });
    record("slow", slow);
    treatBoth(current, leader, slow, { type: "pass", delayMs: 25 });
    await served("slow", all);
    await patient.stop();
    assert.equal(patient.failures, [], "50 ms of latency cause no failure, even behind the slow link");
    const unaffected = clientsAt([leader, other], {});
    record("thin", slow);
    treatBoth(current, leader, slow, { type: "pass", bytesPerSecond: 8_192 });
    await served("thin", [leader, other]);
    await unaffected.stop();
    assert.equal(unaffected.failures, []);
  }, stableLeader));

test("on links that flap every request succeeds after retries, and late messages do no harm", () =>
  run(async ({ network, clientsAt, record }) => {
    const workload = clientsAt(all, { clients: 6, withinMs: 2_000, attemptsMax: 100 });
    const random = createRandom(runs, "links").next;
    const pairs = all.flatMap((from) => others(linked.cluster, from).map((to) => [from, to] as const));
    for (let round = 0; round < 12; round += 1) {
      const [from, to] = at(pairs, Math.floor(random() * pairs.length));
      const draw = random();
      record("flap", to);
      if (draw < 0.3) network.cut(from, to);
      else if (draw < 0.7) network.treat(from, to, { type: "hold" });
      else if (draw < 0.8) network.treat(from, to, { type: "swallow" });
      else network.heal();
      await pause(100 + random() * 200);
    }
    network.heal();
    await workload.stop();
    assert.equal(workload.failures, []);
  }));

test.run();
