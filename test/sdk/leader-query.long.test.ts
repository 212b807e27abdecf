// "Which replica leads" of MONITORING.md, with two replicas, a real node and a real Prometheus.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { PrometheusExporter } from "@opentelemetry/exporter-prometheus";
import { MeterProvider } from "@opentelemetry/sdk-metrics";
import { connect, openTelemetryObserver } from "../../src/client/index.ts";
import { startPrometheus } from "../deploy/prometheus.ts";
import { blocksOf } from "../docs/page.ts";
import { needing } from "../support/needs.ts";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";

const test = suite("the query for the leading replica");

async function startReplica(endpoint: string) {
  const port = await freePort();
  const exporter = new PrometheusExporter({ host: "127.0.0.1", port });
  const provider = new MeterProvider({ readers: [exporter] });
  const group = (name: string) => (name === "scheduler" ? name : "other");
  const observer = openTelemetryObserver(provider.getMeter("lockmgr"), { group });
  const client = await connect(endpoint, { ...patient, observer });
  const stop = async () => void (await Promise.all([client.close(), provider.shutdown()]));
  return { instance: `127.0.0.1:${port}`, client, exporter, [Symbol.asyncDispose]: stop };
}

needing("micromamba", test)("it follows a resignation, a loss, a second term and a replica that is down", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const section = readFileSync(join(root, "docs/operate/MONITORING.md"), "utf8").split("# Which replica leads\n");
    // As the page says for this exporter.
    const query = at(blocksOf(at(section, 1)), 0).text.replaceAll("_seconds", "");
    await using one = await startReplica(at(sites, 0).grpc);
    await using other = await startReplica(at(sites, 0).grpc);
    const static_configs = [{ targets: [one.instance, other.instance] }];
    const prometheus = await startPrometheus({ scrape_configs: [{ job_name: "shop", static_configs }] });
    const shows = (...leaders: { instance: string }[]) => {
      const expected = leaders.map(({ instance }) => ({ labels: { job: "shop", instance }, value: 1 }));
      const isShown = async () => isDeepStrictEqual(await prometheus.query(query), expected);
      return until(`the query returns ${JSON.stringify(expected)}`, isShown);
    };
    try {
      await other.client.acquire("order/1");
      const first = await one.client.elect("scheduler");
      const standby = other.client.elect("scheduler");
      await shows(one);
      await first.resign();
      await standby;
      await shows(other);
      await one.client.forceRelease("scheduler", { reason: "a test" });
      await shows();
      await one.client.elect("scheduler");
      await shows(one);
      await one.exporter.stopServer();
      await shows();
    } finally {
      await prometheus.stop();
    }
  }),
);

test.run();
