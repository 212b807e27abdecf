// The timers of docs/internals/PROTOCOL.md, whose rules the keeper cites. Each lease has those of its own ttl, and a
// search has those of the shortest.

import { activeLeases, type Keeper } from "./state.ts";

/** A duration of the client's options, in proportion to this ttl. */
export const scaled = ({ config }: Keeper, ttlMs: number, spanMs: number): number => (spanMs * ttlMs) / config.ttlMs;

export const shortestTtlMs = (keeper: Keeper): number =>
  Math.min(keeper.config.ttlMs, ...activeLeases(keeper).map(({ ttlMs }) => ttlMs));

/** The part of a ttl that the program can use. */
export const usedMs = (keeper: Keeper, ttlMs = shortestTtlMs(keeper)): number =>
  ttlMs - scaled(keeper, ttlMs, keeper.config.reserveMs);

export const renewalIntervalMs = (keeper: Keeper, ttlMs: number): number =>
  Math.min(scaled(keeper, ttlMs, keeper.config.renewMs), usedMs(keeper, ttlMs) / 3, 5_000);

export const patienceMs = (keeper: Keeper, ttlMs = shortestTtlMs(keeper)): number =>
  Math.min(Math.max(usedMs(keeper, ttlMs) / 6, 300), 3_000);

/** C4. */
export const overdueMs = (keeper: Keeper, ttlMs: number): number =>
  Math.max(
    patienceMs(keeper, ttlMs),
    hasLargeReserve(keeper) ? 0 : Math.min(usedMs(keeper, ttlMs) / 4, 3_000),
    Math.min(1.5 * keeper.responseMs, usedMs(keeper, ttlMs) / 3),
  );

export const silenceLimitMsMin = 1_000;
export const activeMs = 2_000;

/** C4, C5. Throughput limits the number of active clients. There can be thousands of others, so those are more patient. */
export function silenceLimitMs({ silence: { since, activeAt, responseMs } }: Keeper): number {
  const isActive = since !== null && since - activeAt < activeMs;
  return Math.max(silenceLimitMsMin, (isActive ? 4 : 40) * responseMs);
}

/** The pause after this many failures. It doubles, but leaves a lease time for several attempts. */
export const retryMs = (keeper: Keeper, failures: number, ttlMs?: number): number =>
  Math.min(25 * 2 ** failures, usedMs(keeper, ttlMs) / 10, 2_000);

export const withJitter = (spanMs: number): readonly [min: number, max: number] => [spanMs / 2, spanMs];

/** It leaves no time for two slow renewals in a row, so a welcome must come between them. */
export const hasLargeReserve = ({ config }: Keeper): boolean => config.reserveMs > 0.4 * config.ttlMs;

/** C7: the longest gap between two attempts, and the time from which a route may have any number of them. */
export function urgency(keeper: Keeper): { readonly gapMsMax: number; readonly urgentAt: number } {
  let [gapMsMax, urgentAt] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
  for (const { ttlMs, deadline } of activeLeases(keeper)) {
    const spanMs = usedMs(keeper, ttlMs);
    const reserveAt = deadline - (ttlMs - spanMs);
    const endAt = keeper.now < reserveAt ? reserveAt : deadline;
    const from = hasLargeReserve(keeper) ? keeper.now : endAt - spanMs / 4;
    urgentAt = Math.min(urgentAt, from);
    gapMsMax = Math.min(gapMsMax, Math.max(from - keeper.now, (endAt - keeper.now) / 4, spanMs / 40));
  }
  return { gapMsMax, urgentAt };
}
