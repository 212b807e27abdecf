// The requests of this node in the last ten minutes, for `GET /v1/activity`. A sample is the difference between two
// readings of the meters, so a request does no work for it. It also has the timed-out waits of the whole cluster.

import { countOf, emptyHistogram, quantileMsOf } from "../../../actors/collections/histogram.ts";
import type { WallTime } from "../../../actors/core/scalars.ts";
import { accessDenied, type CallEnds, overLimit, type Reading } from "../metrics.ts";

export const intervalMs = 5_000;
const samplesMax = (10 * 60_000) / intervalMs;

/** The requests that have ended between the previous sample and `atMs`. */
interface Sample {
  readonly atMs: WallTime;
  readonly requests: number;
  readonly errors: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly timedOutWaits: number;
}

export interface Activity {
  /** The total of timed-out waits. The next sample has its increase. */
  readonly setTimeouts: (total: number) => void;
  readonly addSample: (readings: readonly Reading[], atMs: WallTime) => void;
  /** The oldest sample comes first. */
  readonly report: () => { readonly intervalMs: number; readonly samples: readonly Sample[] };
}

/** The codes with which the service has failed, as opposed to a wrong request or a lock that is held. */
export const errorCodes = ["UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "INTERNAL"];
/** The same for the interface that reports failures in its responses. */
export const errorStatuses = ["LOCK_STATUS_QUORUM_FAILED", "LOCK_STATUS_NOT_LEADER", "LOCK_STATUS_TIMEOUT"];

/** A client that is denied access is no failure of the service, but it also needs an operator. */
const isError = ({ code, status }: CallEnds): boolean =>
  (errorCodes.includes(code) && status !== overLimit) || errorStatuses.includes(status) || status === accessDenied;

interface Totals {
  readonly errors: number;
  readonly durations: readonly number[];
}

function totalsOf(readings: readonly Reading[]): Totals {
  let errors = 0;
  let durations = emptyHistogram();
  for (const reading of readings) {
    if (reading.isStream || reading.ends.length === 0) continue;
    for (const ends of reading.ends) if (isError(ends)) errors += ends.count;
    durations = durations.map((total, at) => total + (reading.durations[at] as number));
  }
  return { errors, durations };
}

export function newActivity(): Activity {
  const samples: Sample[] = [];
  let before = totalsOf([]);
  const timeouts = { total: 0, sampled: 0 };
  return {
    setTimeouts: (total) => {
      timeouts.total = total;
    },
    addSample: (readings, atMs) => {
      const totals = totalsOf(readings);
      const durations = totals.durations.map((total, at) => total - (before.durations[at] as number));
      const quantile = (share: number): number => Math.round(1000 * quantileMsOf(durations, share)) / 1000;
      const errors = totals.errors - before.errors;
      const latency = { p50Ms: quantile(0.5), p99Ms: quantile(0.99) };
      const timedOutWaits = timeouts.total - timeouts.sampled;
      samples.push({ atMs, requests: countOf(durations), errors, ...latency, timedOutWaits });
      timeouts.sampled = timeouts.total;
      if (samples.length > samplesMax) samples.shift();
      before = totals;
    },
    report: () => ({ intervalMs, samples }),
  };
}
