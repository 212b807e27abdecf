// When `run` has to stop its command, so that no process of it is left when others can get the lock. Durations are in
// milliseconds. Deadlines are times of `nowNs`.
//
// The margin before the deadline is 5 % of the TTL, between 100 ms and 1 s. On Linux, a system suspend counts towards
// the deadline, and an overdue command is killed within 100 ms of the resume.

import { nowMs } from "../../client/threads/monotonic.ts";

/** The clock of the SDK, in nanoseconds. All processes of a machine share it. */
export const nowNs = (): bigint => toNs(nowMs());

/** How long before the deadline the command must be gone. Covers the delivery of a signal and a late timer. */
export const marginMs = (ttlMs: number): number => Math.min(1_000, Math.max(100, ttlMs / 20));

/** The part of a ttl that a client can use with the default clock settings of the service. */
const usableMs = (ttlMs: number): number => ttlMs * 0.99 - 50;

/** The share of a ttl that must remain for renewals, so that a late one does not stop the command. */
const renewalShare = 0.4;

/** Whether `ttlMs` is long enough to stop the command with `graceMs` and still tolerate late renewals. */
export const isTtlLongEnough = (ttlMs: number, graceMs: number): boolean =>
  usableMs(ttlMs) - marginMs(ttlMs) - graceMs >= ttlMs * renewalShare;

/** The shortest ttl for this grace, in steps of 100 ms. */
export function ttlMsMin(graceMs: number): number {
  let ttlMs = Math.max(1_000, Math.ceil(graceMs / 100) * 100);
  while (!isTtlLongEnough(ttlMs, graceMs)) ttlMs += 100;
  return ttlMs;
}

/** The command is asked to stop this long before the deadline of its lease. */
export const reserveMs = (ttlMs: number, graceMs: number): number => Math.ceil(marginMs(ttlMs) + graceMs);

/** How often `run` sends the current deadline to the guardian. */
export const heartbeatMs = (ttlMs: number): number => Math.min(250, Math.max(20, Math.floor(ttlMs / 40)));

export const toNs = (durationMs: number): bigint => BigInt(Math.floor(durationMs * 1e6));
