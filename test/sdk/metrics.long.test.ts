// The ready-made observer with the SDK of OpenTelemetry, a real node and a real Prometheus.

import { setTimeout as pause } from "node:timers/promises";
import { PrometheusExporter } from "@opentelemetry/exporter-prometheus";
import { MeterProvider } from "@opentelemetry/sdk-metrics";
import * as assert from "uvu/assert";
import { connect, openTelemetryObserver } from "../../src/client/index.ts";
import { applicationQueries, startPrometheus } from "../deploy/prometheus.ts";
import { needing } from "../support/needs.ts";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";

const test = suite("the metrics of an application");

needing("micromamba", test)("Prometheus answers the queries of MONITORING.md, also for the first skip and loss", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const port = await freePort();
    const provider = new MeterProvider({ readers: [new PrometheusExporter({ host: "127.0.0.1", port })] });
    const scrape_configs = [{ job_name: "shop", static_configs: [{ targets: [`127.0.0.1:${port}`] }] }];
    const prometheus = await startPrometheus({ scrape_configs });
    try {
      const meter = provider.getMeter("lockmgr");
      const group = (name: string) => ["order", "nightly"].find((it) => name.startsWith(`${it}/`)) ?? "other";
      const endpoint = at(sites, 0).grpc;
      await using client = await connect(endpoint, { ...patient, observer: openTelemetryObserver(meter, { group }) });
      await using plain = await connect(endpoint, { ...patient, observer: openTelemetryObserver(meter) });
      const answer = async (name: keyof ReturnType<typeof applicationQueries>, count = 1) => {
        // As the page says for this exporter.
        const query = () => prometheus.query(applicationQueries()[name].replaceAll("_seconds", ""));
        await until(
          `${name} has an answer`,
          async () => (await query()).filter(({ value }) => value > 0).length >= count,
        );
        return query();
      };

      await plain.acquire("secret");
      await client.withLock("order/1", async () => {});
      const lost = await client.acquire("nightly/mail");
      await client.tryAcquire("nightly/mail");
      await plain.forceRelease("nightly/mail", { reason: "a test" });
      await until("the loss is known", () => lost.state === "lost");
      assert.equal(await answer("skippedRuns"), [{ labels: { job: "shop", group: "nightly" }, value: 1 }]);
      const losses = await answer("lostLocks");
      assert.equal(losses, [{ labels: { job: "shop", group: "nightly", ending: "forced" }, value: 1 }]);

      const holder = await plain.acquire("order/2");
      const waiter = client.withLock("order/2", () => {});
      await pause(300);
      await Promise.all([holder.release(), waiter]);
      const slow = (await answer("slowWaits", 2)).find(({ labels }) => labels.group === "order");
      assert.ok((slow?.value ?? 0) > 0.25, `${slow?.value} s`);

      const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
      assert.not.match(text, /secret|order\/|mail/);
      for (const bound of ["0.001", "3600"])
        assert.match(text, new RegExp(`wait_duration_bucket{group="all".*le="${bound}"`));
    } finally {
      await Promise.all([prometheus.stop(), provider.shutdown()]);
    }
  }),
);

test.run();
