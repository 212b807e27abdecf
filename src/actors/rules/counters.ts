// Tokens and lease ids follow the time wherever a cluster may not know all that were issued: after a restore, and after
// every election, because a disk may have forgotten entries, and after the absence of a member (raft/absences.ts). The
// time only raises them, so a wrong clock lowers none.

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
export const counterMax = 1.5 * firstTokenMax;

/** As `counterAt`, for the cluster with this id. */
export const counterOf = (uid: string, time: WallTime): number =>
  Math.min(headStartOf(uid) + counterAt(time), counterMax);

// Numbers that are ahead of the clock: an earlier clock was ahead, this one is behind, or a restore has set them.

/** Clocks may differ by this much. A number that is ahead by less just waits for the time. */
export const skewMsMax = 60_000;

/** The first number from `lowest` on that differs from `clock` by a multiple of `period`. */
export const inStepWith = (clock: number, { lowest, period }: { lowest: number; period: number }): number =>
  lowest + ((((clock - lowest) % period) + period) % period);

/** A counter that is ahead rises by 4,096 per second, so that the time catches up with it. */
const slowdown = 16;
/** The most that one election adds to it: three days of the time, and 48 days at the slower rate. */
export const counterPeriod = 2 ** 34;

/**
 * Where a counter continues after an election at `time`, a result of `counterOf`. If it is ahead, its low bits follow
 * the time. That needs no stored head start, which an old copy would lack: every copy of the last 48 days that is in
 * step arrives at the same number. Lock tables apply this, so a change needs a new level.
 */
export function afterElection(counter: number, time: number): number {
  // A clock that shows a time before 2025 has not been set.
  if (time === 0 || counter <= time + (skewMsMax / 1000) * perSecond) return Math.max(counter, time);
  const next = inStepWith(Math.floor(time / slowdown), { lowest: counter, period: counterPeriod });
  return next <= counterMax ? next : counter;
}
