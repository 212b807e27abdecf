// One scripted scenario per rule, on a whole cluster. The checkers observe each of them.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { millis, type NodeId } from "../../../src/actors/core/scalars.ts";
import type { Witness } from "./checkers/observer.ts";
import { beginWork } from "./clients/workload.ts";
import { type Cluster, crash, diskOf, requestTransfer, start, startAll } from "./machines/cluster.ts";
import { partition, unblockAll } from "./machines/network.ts";
import { churn } from "./mutants/stories-raft.ts";
import { calmPlan } from "./plans/plan.ts";
import {
  acquire,
  acquireUnder,
  awaitLeader,
  awaitThat,
  begin,
  client,
  leaderOf,
  open,
  othersThan,
  pass,
  release,
  request,
  responseTo,
  send,
  take,
} from "./script.ts";

const test = suite("sim/scenarios");
const seeds = [1, 2, 3, 4, 5];

const alice = client("alice");
const bob = client("bob");

/** The holder of a lock, as the leader reports it. */
const holderOf = (cluster: Cluster, lock: string): string => {
  const result = request(cluster, client("looker"), { type: "check", lock });
  return result?.type === "locked" ? `${result.holder.owner} ${result.holder.token}` : `${result?.type}`;
};

for (const seed of seeds) {
  test(`seed ${seed}: after a crash of the leader under load, another one serves within 2 s and nothing is lost`, () => {
    const cluster = begin(seed);
    const held = take(cluster, alice, acquire("kept", "alice", 60_000));
    const work = beginWork(cluster);
    pass(cluster, 3000);
    const dead = leaderOf(cluster);
    crash(cluster, dead);
    const before = cluster.ledger.committed.length;
    awaitThat(cluster, "another leader commits", 2000, () => cluster.ledger.committed.length > before + 1);
    pass(cluster, 2000);
    start(cluster, dead);
    pass(cluster, 3000);
    work.isOver = true;
    awaitThat(cluster, "every request ends", 15_000, () => cluster.crowd.open === 0);
    assert.is(holderOf(cluster, "kept"), `alice ${held.token}`);
    assert.is.not(leaderOf(cluster), dead);
    assert.ok((work.results.get("acquire: granted") ?? 0) > 10);
  });

  test(`seed ${seed}: after a crash of all nodes, locks are still held and tokens continue to rise`, () => {
    const cluster = begin(seed);
    const first = take(cluster, alice, acquire("first", "alice", 60_000));
    const lease = open(cluster, bob, 60_000);
    const second = take(cluster, bob, acquireUnder("second", "bob", lease));
    for (const id of cluster.ids) crash(cluster, id);
    pass(cluster, 1000);
    startAll(cluster);
    awaitLeader(cluster);
    assert.is(holderOf(cluster, "first"), `alice ${first.token}`);
    assert.is(holderOf(cluster, "second"), `bob ${second.token}`);
    assert.is(request(cluster, bob, { type: "renewLease", lease })?.type, "leaseRenewed");
    const third = take(cluster, alice, acquire("third", "alice", 60_000));
    assert.ok(third.token > second.token && second.token > first.token);
  });

  test(`seed ${seed}: a follower that was cut off for too long receives a snapshot`, () => {
    const cluster = begin(seed);
    const away = othersThan(cluster, leaderOf(cluster))[0] as NodeId;
    partition(cluster.network, [away], othersThan(cluster, away));
    churn(cluster, 200);
    const { ledger } = cluster;
    assert.ok((ledger.handed.get(away) ?? 0) < 20);
    unblockAll(cluster.network);
    awaitThat(cluster, "the follower catches up", 5000, () => ledger.handed.get(away) === ledger.committed.length);
    assert.ok((diskOf(cluster, away).snapshot?.position.index ?? 0) > 300);
  });

  test(`seed ${seed}: an acquire whose response was lost gets the same token when it is retried at another node`, () => {
    const cluster = begin(seed);
    const one = cluster.ids[0] as NodeId;
    const { crowd, ledger } = cluster;
    const sent = send(cluster, alice, { operation: acquire("job", "alice", 20_000), at: one });
    const before = ledger.committed.length;
    awaitThat(cluster, "the grant is committed", 2000, () => ledger.committed.length > before);
    // The request has arrived. Its response is lost.
    crowd.unreachable.add(one);
    const result = responseTo(cluster, sent);
    assert.is(result?.type, "granted");
    assert.is(result?.type === "granted" && result.token, 1);
    assert.ok(sent.request.attempts.length > 1);
    assert.is(holderOf(cluster, "job"), "alice 1");
  });

  test(`seed ${seed}: a retried release does not release the grant of the next holder`, () => {
    const cluster = begin(seed);
    const node = cluster.ids[0] as NodeId;
    const { token } = take(cluster, alice, acquire("job", "alice", 60_000));
    const { crowd, ledger } = cluster;
    const before = ledger.committed.length;
    const repeated = send(cluster, alice, { operation: release("job", "alice", token), at: node });
    awaitThat(cluster, "the release is committed", 2000, () => ledger.committed.length > before);
    crowd.unreachable.add(node);
    const away = cluster.ids[1] as NodeId;
    const next = take(cluster, bob, acquire("job", "bob", 60_000), away);
    assert.is(repeated.result, undefined);
    assert.is(responseTo(cluster, repeated)?.type, "released");
    assert.is(holderOf(cluster, "job"), `bob ${next.token}`);
    assert.is(request(cluster, alice, release("job", "alice", token), away)?.type, "staleToken");
    assert.is(holderOf(cluster, "job"), `bob ${next.token}`);
  });

  test(`seed ${seed}: a leadership transfer takes less than one election timeout`, () => {
    const cluster = begin(seed);
    const old = leaderOf(cluster);
    const requestedAt = cluster.timetable.now;
    requestTransfer(cluster, old);
    assert.is.not(awaitLeader(cluster), old);
    assert.ok(cluster.timetable.now - requestedAt < calmPlan(seed).node.electionMsMin);
    take(cluster, alice, acquire("job", "alice", 1000));
  });
}

test("every lock of a dead client becomes free when its lease ends", () => {
  const cluster = begin(1);
  const lease = open(cluster, alice, 2000);
  take(cluster, alice, acquireUnder("one", "alice", lease));
  take(cluster, alice, acquireUnder("two", "alice", lease));
  take(cluster, bob, acquire("three", "bob", 3000));
  pass(cluster, millis(3000 * 1.01 + 50 + 200));
  for (const lock of ["one", "two", "three"]) assert.is(holderOf(cluster, lock), "free");
});

// The drawn plans have no idle heartbeats, which would change the runs of all recorded seeds.
test("an idle leader sends half as many heartbeats, stays the leader, and is replaced within 2 s of a crash", () => {
  let beats = 0;
  const handed: Witness["handed"] = (_node, _from, _to, message) => {
    if ((message as { timer?: string }).timer === "heartbeat") beats += 1;
  };
  const node = { ...calmPlan(1).node, heartbeatMs: millis(50), idleHeartbeatMs: millis(100) };
  const cluster = begin(1, { node }, { witnesses: [{ handed }] });
  const held = take(cluster, alice, acquire("kept", "alice", 60_000));
  const terms = cluster.ledger.leaders.size;
  beats = 0;
  pass(cluster, 5000);
  assert.ok(beats >= 48 && beats <= 52, `${beats} heartbeats`);
  assert.is(cluster.ledger.leaders.size, terms);
  crash(cluster, leaderOf(cluster));
  awaitThat(cluster, "another node leads", 2000, () => cluster.ledger.leaders.size > terms);
  assert.is(holderOf(cluster, "kept"), `alice ${held.token}`);
});

test.run();
