// The monotonic clock of one machine: it starts at any value and runs slightly too fast or too slow. Its rate may
// change, even to 0, but the clock never goes back.

import { type Instant, instant } from "../../../../src/actors/core/scalars.ts";
import type { Random } from "../plans/random.ts";
import type { Moment } from "./schedule.ts";

export interface Clock {
  /** Milliseconds of this clock per millisecond of true time. */
  rate: number;
  /** The clock showed `reading` at this moment. */
  moment: Moment;
  reading: number;
}

export const createClock = (options: { rate: number; reading: number }): Clock => ({ ...options, moment: 0 });

export const readClock = (clock: Clock, moment: Moment): Instant =>
  instant(clock.reading + (moment - clock.moment) * clock.rate);

/** When the clock will show `reading`; infinity if it has stopped. */
export const momentOf = (clock: Clock, reading: number): Moment =>
  clock.rate === 0 ? Number.POSITIVE_INFINITY : clock.moment + (reading - clock.reading) / clock.rate;

/** Advances the clock in one step. */
export function stepClock(clock: Clock, moment: Moment, span: number): void {
  setRate(clock, moment, clock.rate);
  clock.reading += span;
}

/** A rate that is wrong by at most `error`; in two of three cases by exactly that, in either direction. */
export const drawRate = (random: Random, error: number): number =>
  1 + random.pick([error, -error, random.between(-error, error)]);

export function setRate(clock: Clock, moment: Moment, rate: number): void {
  clock.reading = readClock(clock, moment);
  clock.moment = moment;
  clock.rate = rate;
}
