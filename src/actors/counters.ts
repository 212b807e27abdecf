// Tokens and lease ids follow the time wherever a cluster may not know all that were issued: after a restore, and after
// every election, because a disk may have forgotten entries. The time only raises them, so a wrong clock lowers none.

import { type WallTime, wallTime } from "./scalars.ts";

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
