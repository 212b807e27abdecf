// Helpers for scripted scenarios: build a healthy cluster, send requests and wait for responses, let time pass, wait
// for a leader. cluster.ts and network.ts have all other operations.

import {
  type FencingToken,
  type LeaseId,
  type Millis,
  millis,
  type NodeId,
  wallTime,
} from "../../../src/actors/core/scalars.ts";
import type { Operation, Result } from "../../../src/actors/formats/operations.ts";
import { check } from "./checkers/observer.ts";
import { type Client, type Request, submit } from "./clients/clients.ts";
import { type Cluster, createCluster, startAll, type Watching } from "./machines/cluster.ts";
import { runUntil } from "./machines/schedule.ts";
import { calmPlan, type Plan } from "./plans/plan.ts";

/** A running cluster without clients of its own, shortly after its first election. */
export function begin(seed: number, changes: Partial<Plan> = {}, watching: Watching = {}): Cluster {
  const cluster = createCluster({ ...calmPlan(seed), ...changes }, watching);
  startAll(cluster);
  awaitLeader(cluster);
  pass(cluster, 200);
  return cluster;
}

export const client = (name: string): Client => ({ name, clockRate: 1 });

/** Lets time pass. */
export const pass = (cluster: Cluster, span: number): boolean =>
  runUntil(cluster.timetable, cluster.timetable.now + span);

/** Lets time pass until `isDone` returns true. Fails after `span`. */
export function awaitThat(cluster: Cluster, what: string, span: number, isDone: () => boolean): void {
  const isInTime = runUntil(cluster.timetable, cluster.timetable.now + span, isDone);
  check(isInTime, `${what} within ${span} ms`, () => `not by ${cluster.timetable.now}`);
}

/** Waits until a node leads in a later term than any before. */
export function awaitLeader(cluster: Cluster): NodeId {
  const { leaders } = cluster.ledger;
  const before = leaders.size;
  awaitThat(cluster, "a leader is elected", 5000, () => leaders.size > before);
  return [...leaders.values()].at(-1) as NodeId;
}

export const leaderOf = (cluster: Cluster): NodeId => [...cluster.ledger.leaders.values()].at(-1) as NodeId;
export const othersThan = (cluster: Cluster, id: NodeId): NodeId[] => cluster.ids.filter((other) => other !== id);

/** A request that was sent, and its result. */
export interface SentRequest {
  readonly request: Request;
  /** Undefined while there is no response; null if the client has given up. */
  result: Result | null | undefined;
}

/** Sends a request and continues. Without `isNamed` it is not retried. */
export function send(cluster: Cluster, who: Client, options: Parameters<typeof submit>[2]): SentRequest {
  const sent: { request?: Request; result: SentRequest["result"] } = { result: undefined };
  sent.request = submit(cluster.crowd, who, options, (result) => {
    sent.result = result;
  });
  return sent as SentRequest;
}

/** Waits for the response. */
export function responseTo(cluster: Cluster, sent: SentRequest): Result | null {
  awaitThat(cluster, "what was asked ends", 30_000, () => sent.result !== undefined);
  return sent.result ?? null;
}

/** Sends a request and waits for the response. */
export const request = (cluster: Cluster, who: Client, operation: Operation, at?: NodeId): Result | null =>
  responseTo(cluster, send(cluster, who, { operation, ...(at === undefined ? {} : { at }) }));

export const acquire = (lock: string, owner: string, ttl: number): Operation => ({
  type: "acquire",
  lock,
  owner,
  under: { ttl: millis(ttl) as Millis },
  requestedAt: wallTime(0),
});

export const acquireUnder = (lock: string, owner: string, lease: LeaseId): Operation => ({
  type: "acquire",
  lock,
  owner,
  under: { lease },
  requestedAt: wallTime(0),
});

export const release = (lock: string, owner: string, token: FencingToken): Operation => ({
  type: "release",
  lock,
  grant: { token, owner },
});

/** Requests a lock that must be granted. */
export function take(
  cluster: Cluster,
  who: Client,
  operation: Operation,
  at?: NodeId,
): Extract<Result, { type: "granted" }> {
  const result = request(cluster, who, operation, at);
  if (result?.type !== "granted") throw new Error(`expected "granted", got ${JSON.stringify(result)}`);
  return result;
}

/** Opens a lease. */
export function open(cluster: Cluster, who: Client, ttl: number): LeaseId {
  const result = request(cluster, who, { type: "openLease", owner: who.name, ttl: millis(ttl) });
  if (result?.type !== "leaseOpened") throw new Error(`expected a lease, got ${JSON.stringify(result)}`);
  return result.lease;
}
