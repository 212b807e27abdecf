// Scripted stories about programs that use the SDK. They pass on the service as it ships, and fail on the mutants that
// refer to them. Every change of the keeper shifts the seeds of the mode `sdk`, but not these situations.

import type { GatewayToClients } from "../../../../src/actors/core/messages.ts";
import type { AcquireSpec } from "../../../../src/client/threads/messages.ts";
import { check, type Witness } from "../checkers/observer.ts";
import { crash, start } from "../machines/cluster.ts";
import { calmPlan } from "../plans/plan.ts";
import { remembering } from "../plans/plan-shape.ts";
import { awaitLeader, awaitThat, begin, pass } from "../script.ts";
import { Endpoints } from "../sdk/host.ts";
import { exclusive, type Holding, isBelieved, newPrograms, Program, type Programs } from "../sdk/program.ts";
import { churn } from "./stories-raft.ts";

/** A lease of this length outlives every story, and so does a lock that was left behind under it. */
const longTtlMs = 120_000;
const demands = [exclusive("job")];

function beginSdk(seed: number, witness: Witness = {}): Programs {
  const endpoints = new Endpoints();
  const { cluster, node } = calmPlan(seed);
  const plan = { cluster: { ...cluster, retention: remembering(600, 60) }, node: { ...node, snapshotEntries: 16 } };
  return newPrograms(begin(seed, plan, { witnesses: [endpoints.witness, witness] }), endpoints, () => undefined);
}

/** Waits until the program holds the lock. */
function hold(all: Programs, program: Program, wanted: Partial<AcquireSpec> = {}, rule = "a lock is granted"): Holding {
  const results: (Holding | string)[] = [];
  program.acquire({ demands, ...wanted }, (result) => results.push(result));
  awaitThat(all.cluster, rule, 15_000, () => results.length > 0);
  const [result] = results;
  check(typeof result === "object", rule, () => `${result}`);
  return result;
}

const expectFree = (all: Programs): unknown => hold(all, new Program(all, longTtlMs), {}, "no lock is left behind");

/** A program whose session is up. */
function connected(all: Programs): Program {
  const program = new Program(all, longTtlMs);
  pass(all.cluster, 1_500);
  return program;
}

/** A holder whose responses are slow is cut off after so many renewals, and a rival waits for its lock. */
function slowHolderCutOff(ttlMs: number | null, renewals: number) {
  return (seed: number): void => {
    const all = beginSdk(seed);
    const holder = new Program(all, 6_000);
    // After a tenth of the ttl, a second hello would renew the lease.
    holder.host.lagMs.down = 550;
    const holding = hold(all, holder, { ttlMs });
    for (let count = 0; count < renewals; count += 1) {
      const { deadline } = holding.lease;
      awaitThat(all.cluster, "a lease is renewed", 6_000, () => holding.lease.deadline > deadline);
    }
    holder.host.cutUntil = Number.POSITIVE_INFINITY;
    expectFree(all);
  };
}

export const cutOffAfterWelcome = slowHolderCutOff(null, 0);
export const cutOffAfterOpening = slowHolderCutOff(6_500, 0);
export const cutOffAfterRenewal = slowHolderCutOff(null, 1);

/**
 * Holders are paused beyond their deadlines while the response to a renewal is on its way. There are many, because
 * chance decides whether a process first handles the response or a timer.
 */
export function pausedDuringRenewal(seed: number): void {
  const holdings = new Map<number, Holding>();
  const handed: Witness["handed"] = (_node, from, to, message) => {
    const sent = message as GatewayToClients;
    if (from !== "gateway" || to !== "clients" || sent.type !== "responded") return;
    const holding = sent.result.type === "leaseRenewed" ? holdings.get(sent.result.lease) : undefined;
    if (holding === undefined) return;
    const { host } = holding.program;
    host.pausedUntil = all.cluster.timetable.now + (holding.lease.deadline - host.now()) + 500;
  };
  const all = beginSdk(seed, { handed });
  for (let count = 0; count < 20; count += 1) {
    const holding = hold(all, new Program(all, 3_000), { demands: [exclusive(`job/${count}`)] });
    holdings.set(holding.lease.id, holding);
  }
  awaitThat(all.cluster, "a paused holder learns of its loss", 5_000, () => all.holdings.size === 0);
}

/** A lock with its own ttl is held for longer than that, while a rival waits. */
export function heldUnderOwnTtl(seed: number): void {
  const all = beginSdk(seed);
  const holding = hold(all, connected(all), { ttlMs: 3_000 });
  connected(all).acquire({ demands }, () => undefined);
  pass(all.cluster, 7_000);
  check(isBelieved(all, holding), "without faults a lock is kept", () => holding.program.name);
}

/** A lock is force-released while its holder is cut off. Then all nodes restart from snapshots, without the event. */
export function forcedDuringGap(seed: number): void {
  const all = beginSdk(seed);
  const { cluster } = all;
  const holding = hold(all, connected(all));
  holding.program.host.cutUntil = cluster.timetable.now + 15_000;
  // A session that is only late would still deliver the event.
  for (const session of all.endpoints.sessions.keys()) all.endpoints.end(session);
  const value = { lock: "job", token: BigInt(holding.token), reason: "test", requestId: "" };
  connected(all).query({ $case: "forceRelease", value }, () => undefined);
  churn(cluster, cluster.plan.node.snapshotEntries);
  pass(cluster, 500);
  for (const id of cluster.ids) crash(cluster, id);
  for (const id of cluster.ids) start(cluster, id);
  awaitLeader(cluster);
  awaitThat(cluster, "a holder learns that its lock was taken", 25_000, () => !all.holdings.has(holding));
}

/** An overloaded node rejects a release. */
export function releaseRejected(seed: number): void {
  const all = beginSdk(seed);
  const { manners } = all.cluster.crowd;
  const holder = connected(all);
  const holding = hold(all, holder);
  // The rejection arrives when the connection is reliable again.
  holder.host.lagMs.down = 100;
  manners.lossChance = 1;
  holder.release(holding, () => undefined);
  pass(all.cluster, 10);
  manners.lossChance = 0;
  expectFree(all);
}

/** A program aborts a request that waits in the queue. */
export function waitAborted(seed: number): void {
  const all = beginSdk(seed);
  const [holder, waiter] = [connected(all), connected(all)];
  const holding = hold(all, holder);
  const call = waiter.acquire({ demands }, () => undefined);
  pass(all.cluster, 200);
  waiter.abandon(call);
  pass(all.cluster, 200);
  holder.release(holding, () => undefined);
  expectFree(all);
}

/** The connection breaks after a request was granted, and before the response arrives. */
export function grantLost(seed: number): void {
  const all = beginSdk(seed);
  const { cluster } = all;
  const program = connected(all);
  const results: (Holding | string)[] = [];
  program.host.lagMs.down = 100;
  program.acquire({ demands, waitMs: 0 }, (result) => results.push(result));
  pass(cluster, 50);
  cluster.crowd.manners.lossChance = 1;
  awaitThat(cluster, "the connection breaks", 1_000, () => program.host.keeper.session.type !== "up");
  cluster.crowd.manners.lossChance = 0;
  pass(cluster, 3_000);
  check(typeof results[0] === "object", "a retry after a lost response gets the grant", () => `${results}`);
}

/** A request for a free lock gets no response until its wait has ended. */
export function silentDuringWait(seed: number): void {
  const all = beginSdk(seed);
  const program = connected(all);
  const results: (Holding | string)[] = [];
  program.host.cutUntil = all.cluster.timetable.now + 1_000;
  program.acquire({ demands, waitMs: 100 }, (result) => results.push(result));
  awaitThat(all.cluster, "every call ends", 15_000, () => results.length > 0);
  check(results[0] !== "WAIT_TIMEOUT", "a lock that no other task uses is not reported as held", () => program.name);
}

/** All nodes are down for longer than the ttl of six waiters, and restart with their data. */
function queueThroughOutage(ttlMs: number | null) {
  return (seed: number): void => {
    const all = beginSdk(seed);
    const { cluster } = all;
    const holder = connected(all);
    const holding = hold(all, holder);
    const order: number[] = [];
    for (let place = 1; place <= 6; place += 1) {
      const waiter = new Program(all, 10_000);
      waiter.acquire({ demands, ttlMs }, (result) => {
        if (typeof result === "string") return;
        order.push(place);
        waiter.release(result, () => undefined);
      });
      pass(cluster, 500);
    }
    for (const id of cluster.ids) crash(cluster, id);
    pass(cluster, 14_000);
    for (const id of cluster.ids) start(cluster, id);
    // The first waiter may get its grant before it has renewed its lease.
    holder.release(holding, () => undefined);
    awaitThat(cluster, "every call ends", 60_000, () => order.length === 6);
    check(order.join() === "1,2,3,4,5,6", "a queue keeps its order through an outage", () => order.join());
  };
}

export const outageInQueue = queueThroughOutage(null);
export const outageInQueueWithOwnTtl = queueThroughOutage(9_000);

/** A waiter is paused beyond its deadline while its grant is on its way, and the service ends its lease meanwhile. */
function pausedBeforeGrant(ttlMs: number | null) {
  return (seed: number): void => {
    const all = beginSdk(seed);
    const { cluster } = all;
    const [holder, waiter] = [connected(all), new Program(all, ttlMs === null ? 3_000 : longTtlMs)];
    const holding = hold(all, holder);
    waiter.acquire({ demands, ttlMs }, (result) => {
      if (typeof result !== "string") waiter.release(result, () => undefined);
    });
    pass(cluster, 500);
    waiter.host.pausedUntil = cluster.timetable.now + 5_000;
    holder.release(holding, () => undefined);
    const next = hold(all, holder);
    pass(cluster, 5_000);
    holder.release(next, () => undefined);
    awaitThat(cluster, "every call ends", 5_000, () => waiter.open.size === 0);
  };
}

export const grantAfterDeadline = pausedBeforeGrant(null);
export const grantAfterOwnDeadline = pausedBeforeGrant(3_000);

/** All nodes are down for longer than the ttl of a holder, and restart with its lease. */
export function outageWhileHolding(seed: number): void {
  const all = beginSdk(seed);
  const { cluster } = all;
  hold(all, new Program(all, 3_000));
  for (const id of cluster.ids) crash(cluster, id);
  pass(cluster, 4_000);
  for (const id of cluster.ids) start(cluster, id);
  expectFree(all);
}

/** A program loses its lease while it waits for a lock. */
export function leaseLostInQueue(seed: number): void {
  const all = beginSdk(seed);
  const { cluster } = all;
  const [holder, waiter] = [connected(all), new Program(all, longTtlMs)];
  const holding = hold(all, holder);
  waiter.acquire({ demands, ttlMs: 1_000 }, () => undefined);
  pass(cluster, 200);
  waiter.host.pausedUntil = cluster.timetable.now + 2_000;
  pass(cluster, 3_000);
  holder.release(holding, () => undefined);
  awaitThat(cluster, "every call ends", 5_000, () => waiter.open.size === 0);
}
