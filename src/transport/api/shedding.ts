// Ends the streams of a stopping node a few at a time, so that their clients do not all reconnect together. The
// remaining streams are still served. Sessions that have just renewed go first, because they have the most time
// to reconnect.

import { setTimeout as pause } from "node:timers/promises";
import { stopping } from "./request-context.ts";
import type { Stream } from "./stream.ts";

export const stepMs = 100;
/** This many clients may reconnect together. A node that has no more stops without a delay. */
export const streamsPerStepMin = 16;

interface Shedding {
  readonly streams: ReadonlySet<Pick<Stream, "fail" | "renewedAt">>;
  readonly spanMs: number;
  readonly now: () => number;
  readonly wait?: (delayMs: number) => Promise<void>;
}

/** Leaves the last few to the stop. It ignores new streams, which a proxy may open on its old connections. */
export async function shedStreams({ streams, spanMs, now, wait = pause }: Shedding): Promise<void> {
  const [left, count, startedAt] = [[...streams], streams.size, now()];
  while (left.length > streamsPerStepMin) {
    // The first wait lets the calls complete that are not queued for a lock.
    await wait(stepMs);
    const due = Math.ceil((count * (now() - startedAt)) / spanMs) - (count - left.length);
    left.sort((a, b) => b.renewedAt - a.renewedAt);
    for (const stream of left.splice(0, Math.max(streamsPerStepMin, due))) stream.fail(stopping);
  }
}
