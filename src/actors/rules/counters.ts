// Tokens and lease ids follow the time wherever a cluster may not know all that were issued: after a restore, and after
// every election, because a disk may have forgotten entries. The time only raises them, so a wrong clock lowers none.

import { type WallTime, wallTime } from "../core/scalars.ts";

/** 2025-01-01. */
const countingSince = wallTime(1_735_689_600_000);
export const perSecond = 2 ** 16;
/** The ids of implicit leases are the tokens plus 2^52, so half of the tokens below that remain for a cluster. */
export const firstTokenMax = 2 ** 51;

/**
 * A number above every token and lease id that was issued before `time`. To reach it earlier, a cluster would have to
 * issue 65,536 per second all the time.
 */
export const counterAt = (time: WallTime): number =>
  Math.min(Math.max(0, Math.floor(((time - countingSince) * perSecond) / 1000)), firstTokenMax);

/**
 * The counters of a cluster can be far ahead of the time, because it began with a high `--first-token`. A cluster that is
 * restored from its backup adds a head start to the time, in these units. They are 34 years, so that all backups of a
 * cluster lead to the same head start.
 */
export const headStartUnit = 2 ** 46;

/** The id of a restored cluster ends with its head start, so that every member knows it. */
export const withHeadStart = (uid: string, headStart: number): string =>
  headStart === 0 ? uid : `${uid}+${headStart / headStartUnit}`;

const headStartOf = (uid: string | null): number => Number(/\+(\d+)$/.exec(uid ?? "")?.[1] ?? 0) * headStartUnit;

/** Leaves a quarter of all tokens unused, whatever a clock shows. */
const counterMax = 1.5 * firstTokenMax;

/** As `counterAt`, for the cluster with this id. */
export const counterOf = (uid: string, time: WallTime): number =>
  Math.min(headStartOf(uid) + counterAt(time), counterMax);
