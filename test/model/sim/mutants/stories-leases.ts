// Scripted stories about leases, and about retries that arrive after their results were dropped. They pass on the
// service as it ships, and fail on the mutants that refer to them.

import { logIndex, type NodeId, type RequestId } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { checkRetention } from "../checkers/retention-rule.ts";
import { type Cluster, crash, diskOf, goOn, nodeOf, start, stop } from "../machines/cluster.ts";
import { partition } from "../machines/network.ts";
import { post, setClock } from "../machines/node.ts";
import { calmPlan } from "../plans/plan.ts";
import { remembering } from "../plans/plan-shape.ts";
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
  type SentRequest,
  send,
  take,
} from "../script.ts";
import { churn } from "./stories-raft.ts";

const alice = client("alice");
const holder = client("holder");
const rival = client("rival");
const looker = client("looker");

/** All clocks have the highest allowed error: those of the servers are fast, that of the client is slow. */
export function clocksAtTheBound(seed: number): void {
  const cluster = begin(seed, { clockError: 0 });
  for (const id of cluster.ids) setClock(nodeOf(cluster, id), { rate: 1.0099 });
  const lease = open(cluster, { name: "slow", clockRate: 0.9901 }, 60_000);
  awaitThat(cluster, "the lease ends", 65_000, () => cluster.beliefs.ended.has(lease));
}

/** The lease actor of a leader is blocked for longer than a ttl. A renewal that arrived in time waits for it. */
export function leaseThreadStalls(seed: number): void {
  const { manners } = calmPlan(seed);
  const cluster = begin(seed);
  const leader = leaderOf(cluster);
  const lease = open(cluster, alice, 3000);
  stop(cluster, leader, ["lease"]);
  pass(cluster, 1500);
  Object.assign(cluster.crowd.manners, { budgetMin: 200, budgetMax: 250 });
  send(cluster, alice, { operation: { type: "renewLease", lease }, isNamed: false, at: leader });
  pass(cluster, 2500);
  Object.assign(cluster.crowd.manners, manners);
  goOn(cluster, leader, ["lease"]);
  pass(cluster, 500);
  const result = request(cluster, alice, { type: "renewLease", lease }, leader);
  check(result?.type === "leaseRenewed", "a lease that is renewed in time does not end", () => JSON.stringify(result));
}

/** A request arrives again, forwarded by the gateway of another node that has not seen its response. */
function comeAgain(cluster: Cluster, { request: once }: SentRequest, committedAtArrival: number): void {
  const leader = leaderOf(cluster);
  const { operation } = once;
  const repeated = {
    requestId: once.requestId as RequestId,
    committedAtArrival: logIndex(committedAtArrival),
    operation,
    bytes: 100,
    budget: 2000 as never,
    attempt: 1,
    gateway: "i",
  };
  const from = othersThan(cluster, leader)[0] as NodeId;
  post(nodeOf(cluster, leader), "peers", "gateway", { type: "forwarded", from, requests: [repeated] });
  pass(cluster, 500);
}

/** Acquires and releases a lock. Returns the acquire, and how many entries were committed before it. */
function takeAndRelease(cluster: Cluster): { sent: SentRequest; committedAtArrival: number } {
  const committedAtArrival = cluster.ledger.committed.length;
  const sent = send(cluster, alice, { operation: acquire("job", "alice", 60_000) });
  const result = responseTo(cluster, sent);
  if (result?.type !== "granted") throw new Error(`expected "granted", got ${JSON.stringify(result)}`);
  request(cluster, alice, release("job", "alice", result.token));
  return { sent, committedAtArrival };
}

/** Writes something each second, so that the log time advances. */
function churnFor(cluster: Cluster, seconds: number): void {
  for (let passed = 0; passed < seconds; passed += 1) {
    churn(cluster, 1);
    pass(cluster, 1000);
  }
}

function checkFree(cluster: Cluster, rule: string): void {
  const result = request(cluster, looker, { type: "check", lock: "job" });
  check(result?.type === "free", rule, () => JSON.stringify(result));
}

/** A request arrives again after its grant has ended. */
export function grantIsOver(seed: number): void {
  const cluster = begin(seed);
  const { sent, committedAtArrival } = takeAndRelease(cluster);
  churn(cluster, 10);
  comeAgain(cluster, sent, committedAtArrival);
  checkFree(cluster, "a request is granted once");
}

/** A request arrives again after its result was dropped. */
export function veryLateRepeat(seed: number): void {
  const { cluster: whole } = calmPlan(seed);
  const cluster = begin(seed, { cluster: { ...whole, retention: remembering(3, 3) } });
  const { sent, committedAtArrival } = takeAndRelease(cluster);
  churnFor(cluster, 6);
  comeAgain(cluster, sent, committedAtArrival);
  checkFree(cluster, "a request that may have been executed is not executed again");
}

/** A client whose grant has expired retries its request shortly before the result is dropped, while leaders change. */
export function lateRepeat(seed: number): void {
  const { cluster: whole } = calmPlan(seed);
  const cluster = begin(seed, { cluster: { ...whole, retention: remembering(20, 3) } });
  const sent = send(cluster, alice, { operation: acquire("job", "alice", 1000) });
  check(responseTo(cluster, sent)?.type === "granted", "a free lock is granted", () => "");
  for (let at = 0; at < 3; at += 1) {
    churnFor(cluster, 4);
    const leader = leaderOf(cluster);
    crash(cluster, leader);
    awaitLeader(cluster);
    start(cluster, leader);
  }
  check(cluster.timetable.now < sent.request.createdAt + 20_000, "the retry arrives in time", () => "");
  const again = send(cluster, alice, { operation: sent.request.operation, repeats: sent.request });
  const result = responseTo(cluster, again);
  check(result?.type === "grantEnded", "a request is granted once", () => JSON.stringify(result));
}

/** Results are dropped when their retention ends. */
export function muchIsForgotten(seed: number): void {
  const { cluster: whole, node } = calmPlan(seed);
  const retention = remembering(3, 2);
  const plan = { cluster: { ...whole, retention }, node: { ...node, snapshotEntries: 8 } };
  const cluster = begin(seed, plan);
  churnFor(cluster, 8);
  for (const id of cluster.ids) {
    const slices = diskOf(cluster, id).snapshot?.slices ?? [];
    check(slices.length > 0, "a snapshot is taken", () => id);
    checkRetention(slices, retention);
  }
}

/** A client retries the release of an expired grant while it holds the lock again. */
export function staleRelease(seed: number): void {
  const cluster = begin(seed);
  const first = take(cluster, alice, acquire("job", "alice", 1000));
  pass(cluster, 1500);
  const second = take(cluster, alice, acquire("job", "alice", 60_000));
  const result = request(cluster, alice, release("job", "alice", first.token));
  check(result?.type === "staleToken", "a stale token releases nothing", () => JSON.stringify(result));
  const seen = request(cluster, looker, { type: "check", lock: "job" });
  const isHeld = seen?.type === "locked" && seen.holder.token === second.token;
  check(isHeld, "a stale token releases nothing", () => JSON.stringify(seen));
}

/** A leader is paused for longer than a lease. Renewals reach it during the pause; then it continues. */
export function leaderPaused(seed: number): void {
  const cluster = begin(seed);
  const old = leaderOf(cluster);
  const lease = open(cluster, holder, 2000);
  take(cluster, holder, acquireUnder("job", "holder", lease));
  stop(cluster, old);
  awaitLeader(cluster);
  pass(cluster, 4000);
  const renewals = [1, 2, 3].map(() =>
    send(cluster, holder, { operation: { type: "renewLease", lease }, isNamed: false, at: old }),
  );
  const next = leaderOf(cluster);
  const rivalLease = open(cluster, rival, 5000);
  const result = request(cluster, rival, acquireUnder("job", "rival", rivalLease), next);
  goOn(cluster, old);
  for (const renewal of renewals) {
    const response = responseTo(cluster, renewal);
    check(response?.type !== "leaseRenewed", "a deposed leader acknowledges no renewal", () =>
      JSON.stringify(response),
    );
  }
  check(result?.type === "granted", "the next leader grants the lock of an expired lease", () =>
    JSON.stringify(result),
  );
}

/** A leader is cut off from its group, while clients continue to send it requests. */
export function leaderCutOff(seed: number): void {
  const cluster = begin(seed);
  const old = leaderOf(cluster);
  const lease = open(cluster, holder, 1000);
  take(cluster, holder, acquireUnder("job", "holder", lease));
  partition(cluster.network, [old], othersThan(cluster, old));
  const renewals = [];
  for (let at = 0; at < 30; at += 1) {
    pass(cluster, 200);
    renewals.push(send(cluster, holder, { operation: { type: "renewLease", lease }, isNamed: false, at: old }));
  }
  const next = leaderOf(cluster);
  const rivalLease = open(cluster, rival, 5000);
  const result = request(cluster, rival, acquireUnder("job", "rival", rivalLease), next);
  for (const renewal of renewals) {
    const response = responseTo(cluster, renewal);
    check(response === null, "a leader that is cut off answers no renewal", () => JSON.stringify(response));
  }
  check(result?.type === "granted", "the next leader grants the lock of an expired lease", () =>
    JSON.stringify(result),
  );
}
