// Scripted stories about clusters with several regions. They pass on the service as it ships, and fail on the mutants
// that refer to them.

import type { ActorName, GatewayToClients } from "../../../../src/actors/core/messages.ts";
import { millis, type NodeId, type RegionId } from "../../../../src/actors/core/scalars.ts";
import { isMajority, regionOf } from "../checkers/electorate.ts";
import { check } from "../checkers/observer.ts";
import { type Cluster, crash, diskOf, start, startAll } from "../machines/cluster.ts";
import { holds } from "../machines/disk-contents.ts";
import { partition, unblockAll } from "../machines/network.ts";
import { calmPlan, type Plan } from "../plans/plan.ts";
import {
  acquire,
  awaitLeader,
  awaitThat,
  begin,
  client,
  leaderOf,
  othersThan,
  pass,
  release,
  send,
  take,
} from "../script.ts";

const alice = client("alice");
const bob = client("bob");

/** Three regions with 40 ms between them. */
const distance = 40;
const apart = (regions: readonly number[], changes: Partial<Plan["node"]> = {}): Partial<Plan> => ({
  regions,
  distances: regions.map((_, from) => regions.map((_, to) => (from === to ? 0 : distance))),
  node: { ...calmPlan(1).node, ...changes },
});

const regionOfLeader = (cluster: Cluster): RegionId => regionOf(cluster.electorate, leaderOf(cluster));
const nodesOf = ({ electorate }: Cluster, region: RegionId): readonly NodeId[] => electorate.get(region) ?? [];

/** At every node, a lock is granted and released within one round trip between regions each. */
export function oneRoundTrip(seed: number): void {
  const cluster = begin(seed, apart([3, 3, 3]));
  const { timetable, ids } = cluster;
  for (const id of ids) {
    const begun = timetable.now;
    const { token } = take(cluster, alice, acquire(`job of ${id}`, "alice", 10_000), id);
    const released = send(cluster, alice, { operation: release(`job of ${id}`, "alice", token), at: id });
    awaitThat(cluster, "the lock is released", 1000, () => released.result !== undefined);
    const span = timetable.now - begun;
    // There are two operations. Disks and network within a region take additional time, but less than one way between
    // regions.
    check(
      span < 2 * 2 * distance + distance,
      "a client gets its response after one round trip",
      () => `${id}: ${span} ms`,
    );
  }
}

/**
 * The region of the leader loses its majority. The other regions are a quorum, and one of their nodes becomes leader.
 */
export function halvedRegion(seed: number): void {
  const cluster = begin(seed, apart([3, 3, 3]));
  const region = regionOfLeader(cluster);
  const lost = nodesOf(cluster, region).filter((id) => id !== leaderOf(cluster));
  for (const id of lost) crash(cluster, id);
  awaitLeader(cluster);
  check(regionOfLeader(cluster) !== region, "the leader's region has a majority", () => leaderOf(cluster));
  take(cluster, alice, acquire("job", "alice", 1000));
}

/** The leadership moves to the preferred region once that has been healthy for a while, and stays there. */
export function leaderGoesHome(seed: number): void {
  const home = "b" as RegionId;
  const cluster = begin(seed, { ...apart([1, 1, 1], { leaderRegions: [home] }), missing: 1 });
  check(regionOfLeader(cluster) !== home, "a region that never started does not lead", () => leaderOf(cluster));
  take(cluster, alice, acquire("job", "alice", 60_000));
  cluster.missing.clear();
  startAll(cluster);
  awaitThat(cluster, "the leader is in its preferred region", 60_000, () => regionOfLeader(cluster) === home);
  const before = cluster.ledger.leaders.size;
  pass(cluster, 40_000);
  check(cluster.ledger.leaders.size === before, "the leader stays in its preferred region", () => leaderOf(cluster));
}

/**
 * Two of three regions are lost. Every request is refused in time, and nothing is granted. Then the service recovers by
 * itself.
 */
export function regionsLost(seed: number): void {
  const refusals: string[] = [];
  const said = (_node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    if (from !== "gateway" || to !== "clients") return;
    const told = message as GatewayToClients;
    if (told.type === "responded" && told.result.type === "refused") refusals.push(told.result.refusal);
  };
  const leaderWaitMs = millis(2000);
  const cluster = begin(seed, apart([1, 3, 1], { leaderWaitMs }), { witnesses: [{ said }] });
  const { electorate, crowd, ledger } = cluster;
  const [left, ...lost] = [...electorate.values()] as [readonly NodeId[], ...(readonly NodeId[])[]];
  for (const id of lost.flat()) crash(cluster, id);
  // By now the former leader has stepped down, and the region actor knows that there is no quorum.
  pass(cluster, 3000);
  const committed = ledger.committed.length;
  Object.assign(crowd.manners, { budgetMin: 5000, budgetMax: 5000 });
  refusals.length = 0;
  for (const lock of ["one", "two", "three"]) {
    send(cluster, client(lock), { operation: acquire(lock, lock, 1000), isNamed: false, at: left[0] as NodeId });
  }
  awaitThat(cluster, "every request is refused", leaderWaitMs + 100, () => refusals.length === 3);
  const isRight = refusals.every((refusal) => refusal === "no-quorum") && ledger.committed.length === committed;
  check(isRight, "without a quorum nothing is granted, and clients get the reason", () => refusals.join());
  startAll(cluster);
  take(cluster, bob, acquire("one", "bob", 1000));
}

/**
 * Raft §5.4.2, Figure 8, across regions: an entry of an older term reaches a second region, whose node knows that both
 * regions hold it. This does not commit the entry: the third region has an entry of a later term, and may replace it.
 */
export function figureEightAbroad(seed: number): void {
  const cluster = begin(seed, apart([1, 1, 1], { appendEntriesMax: 1 }));
  const { network, ledger, ids } = cluster;
  const cutAndCrash = (id: NodeId): void => {
    partition(network, [id], othersThan(cluster, id));
    pass(cluster, 10);
    crash(cluster, id);
    // Messages that are on their way are lost as well.
    pass(cluster, 2 * distance);
    unblockAll(network);
  };
  const first = leaderOf(cluster);
  const entry = { index: ledger.committed.length + 1, term: [...ledger.leaders.keys()].at(-1) as never };
  partition(network, [first], othersThan(cluster, first));
  send(cluster, alice, { operation: acquire("job", "alice", 60_000), isNamed: false, at: first });
  awaitThat(cluster, "one region holds the entry", 400, () => holds(diskOf(cluster, first), entry));
  cutAndCrash(first);
  const between = awaitLeader(cluster);
  cutAndCrash(between);
  start(cluster, first);
  awaitThat(cluster, "two regions hold the entry", 20_000, () =>
    isMajority(ids, (id) => holds(diskOf(cluster, id), entry)),
  );
  cutAndCrash(first);
  start(cluster, between);
  awaitLeader(cluster);
  startAll(cluster);
  pass(cluster, 2000);
  awaitThat(cluster, "all nodes catch up", 8000, () =>
    ids.every((id) => ledger.handed.get(id) === ledger.committed.length),
  );
}
