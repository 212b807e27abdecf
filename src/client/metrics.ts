// An observer that records two histograms with OpenTelemetry. It takes the program's own meter, so the SDK needs no
// package of OpenTelemetry, not even for its types.

import type { Observer } from "./api/observations.ts";

/** The part of OpenTelemetry's `Meter` that the observer uses. */
export interface HistogramMeter {
  createHistogram(
    name: string,
    options: { description: string; unit: string; advice: { explicitBucketBoundaries: number[] } },
  ): { record(value: number, attributes: Record<string, string>): void };
}

export interface MetricsOptions {
  /**
   * Returns the label `group` for the name of a lock, or for the first of several. It must return a fixed set of
   * values. Default: `all`.
   */
  readonly group?: ((name: string) => string) | undefined;
}

const bucketSeconds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600];

/**
 * Returns a value for the option `observer`. It records `lockmgr.client.wait.duration` by group and outcome, and
 * `lockmgr.client.hold.duration` by group and ending.
 */
export function openTelemetryObserver(meter: HistogramMeter, { group = () => "all" }: MetricsOptions = {}): Observer {
  const histogram = (name: string, description: string) =>
    meter.createHistogram(name, { description, unit: "s", advice: { explicitBucketBoundaries: [...bucketSeconds] } });
  const waits = histogram("lockmgr.client.wait.duration", "The time from a request for a lock to its outcome.");
  const holds = histogram("lockmgr.client.hold.duration", "The time from the grant of a lock to its release or loss.");
  return (event) => {
    const [seconds, label] = [event.durationMs / 1_000, group(event.names[0] ?? "")];
    if (event.kind === "request") waits.record(seconds, { group: label, outcome: event.outcome });
    else holds.record(seconds, { group: label, ending: event.ending });
  };
}
