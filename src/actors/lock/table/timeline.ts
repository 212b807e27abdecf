// Remembers when this node has reached each value of a counter that only grows, such as the fencing token or the log
// index. So the age of a grant or a waiting request is known without a time in its record, which would take memory for
// every lock. Older marks are thinned out: an age is at most 1/32 too high, and there are at most a few thousand marks.

import type { Instant } from "../../core/scalars.ts";

/** The values from `values[n]` on were reached at `moments[n]` or later. Both lists are in ascending order. */
export interface Timeline {
  readonly values: number[];
  readonly moments: Instant[];
  /** With this many marks, they are thinned out. */
  marksMax: number;
}

const marksMin = 256;
const errorShare = 1 / 32;

/** All values so far count as reached at `start`. */
export const timelineFrom = (start: Instant): Timeline => ({ values: [0], moments: [start], marksMax: marksMin });

/** Notes that the values from `next` on are reached at `now` or later. */
export function mark(timeline: Timeline, next: number, now: Instant): void {
  const { values, moments } = timeline;
  if (values[values.length - 1] === next) {
    moments[moments.length - 1] = now;
    return;
  }
  values.push(next);
  moments.push(now);
  if (values.length >= timeline.marksMax) thinOut(timeline, now);
}

/** Removes a mark if its values, which were reached before the next mark, are close enough to the previous one. */
function thinOut(timeline: Timeline, now: Instant): void {
  const { values, moments } = timeline;
  let kept = 1;
  for (let at = 1; at < values.length; at += 1) {
    const end = moments[at + 1];
    if (end !== undefined && end - (moments[kept - 1] as Instant) <= errorShare * (now - end)) continue;
    values[kept] = values[at] as number;
    moments[kept] = moments[at] as Instant;
    kept += 1;
  }
  values.length = kept;
  moments.length = kept;
  timeline.marksMax = 2 * kept + marksMin;
}

export function momentOf({ values, moments }: Timeline, value: number): Instant {
  let low = 0;
  let high = values.length - 1;
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if ((values[middle] as number) <= value) low = middle;
    else high = middle - 1;
  }
  return moments[low] as Instant;
}
