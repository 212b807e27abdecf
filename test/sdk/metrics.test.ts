// The values that the ready-made observer records, with the SDK of OpenTelemetry and without a clock.

import assert from "node:assert/strict";
import { DataPointType, MeterProvider, MetricReader } from "@opentelemetry/sdk-metrics";
import { suite } from "uvu";
import { openTelemetryObserver } from "../../src/client/metrics.ts";

const test = suite("the observer for OpenTelemetry");

class ManualReader extends MetricReader {
  protected override async onForceFlush(): Promise<void> {}
  protected override async onShutdown(): Promise<void> {}
}

test("each histogram gets the duration of its own event, in seconds", async () => {
  const reader = new ManualReader();
  const observer = openTelemetryObserver(new MeterProvider({ readers: [reader] }).getMeter("lockmgr"));
  observer({ kind: "request", names: ["a"], mode: "exclusive", durationMs: 250, outcome: "granted" });
  observer({ kind: "hold", names: ["a"], mode: "exclusive", durationMs: 2_000, ending: "released" });
  const { resourceMetrics } = await reader.collect();
  const recorded = resourceMetrics.scopeMetrics[0]?.metrics.map((metric) => {
    assert.ok(metric.dataPointType === DataPointType.HISTOGRAM);
    return [metric.descriptor.name, metric.descriptor.unit, ...metric.dataPoints.map(({ value }) => value.sum)];
  });
  assert.deepEqual(recorded, [
    ["lockmgr.client.wait.duration", "s", 0.25],
    ["lockmgr.client.hold.duration", "s", 2],
  ]);
});

test.run();
