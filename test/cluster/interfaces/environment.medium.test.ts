// Variables and clocks that reach a real node from its surroundings.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { wallTime } from "../../../src/actors/core/scalars.ts";
import { counterAt } from "../../../src/actors/rules/counters.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { type Collector, openCollector } from "../../support/nodes/collector.ts";
import {
  kill,
  launch,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster environment");

/** Returns the id of the trace, which the request names only with `flags`. */
async function acquire({ http }: Site, flags?: string): Promise<string> {
  const traceId = randomBytes(16).toString("hex");
  const headers = flags === undefined ? {} : { traceparent: `00-${traceId}-0123456789abcdef-${flags}` };
  const body = JSON.stringify({ owner: "anna", ttl_ms: 300_000 });
  const response = await fetch(`${http}/v1/locks/${traceId}:acquire`, { method: "POST", headers, body });
  assert.is(response.status, 200, await response.text());
  return traceId;
}

async function withTracing(variables: object, use: (site: Site, collector: Collector) => Promise<void>): Promise<void> {
  const collector = await openCollector();
  const env = { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_EXPORTER_OTLP_PROTOCOL: "http/json", ...variables };
  await withCluster({ size: 1, env }, ({ sites }) => use(at(sites, 0), collector)).finally(collector.close);
}

const untilRequest = ({ spans }: Collector, id: string): Promise<void> =>
  until("the collector has the request", () =>
    spans.some(({ traceId, name }) => traceId === id && name.startsWith("lockmgr.node.")),
  );

test("with the sampler of the manual, a node exports only the requests that their callers have sampled", () =>
  withTracing(
    { OTEL_TRACES_SAMPLER: "parentbased_always_off", OTEL_BSP_SCHEDULE_DELAY: "0" },
    async (site, collector) => {
      await acquire(site);
      await acquire(site, "00");
      const sampled = await acquire(site, "01");
      await untilRequest(collector, sampled);
      assert.equal([...new Set(collector.spans.map(({ traceId }) => traceId))], [sampled]);
    },
  ));

test("the variables of batches and limits shape the exports", () => {
  const env = {
    OTEL_TRACES_SAMPLER: "always_on",
    OTEL_BSP_MAX_EXPORT_BATCH_SIZE: "1",
    OTEL_BSP_SCHEDULE_DELAY: "0",
    OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT: "2",
  };
  return withTracing(env, async (site, collector) => {
    await untilRequest(collector, await acquire(site, "00"));
    assert.is(collector.exports.length, collector.spans.length);
    assert.equal(
      collector.spans.flatMap(({ texts }) => texts["lockmgr.outcome"] ?? []),
      ["gr"],
    );
  });
});

test("a node serves and takes snapshots although the name of a variable is not UTF-8", () => {
  const nodeArgs = ["-c", `exec env $'CAF\\xc9=1' "$@"`, "bash", process.execPath];
  return withCluster({ size: 1, executable: "bash", nodeArgs, env: { SNAPSHOT_ENTRIES: "100" } }, async (cluster) => {
    const node = at(cluster.nodes, 0);
    await until("a snapshot is saved", async () => {
      await acquire(node.site);
      return /^lockmgr_storage_snapshot_index\S* [1-9]/m.test(await (await fetch(`${node.site.http}/metrics`)).text());
    });
  });
});

for (const remedy of ["its clock is set", "it counts from 1"]) {
  test(`a new node whose clock shows 1970 says why it waits, and serves when ${remedy}`, async () => {
    const directory = temporaryDirectory();
    const [clock, isSet] = [join(directory, "clock.cjs"), join(directory, "set")];
    const exists = `require("node:fs").existsSync(${JSON.stringify(isSet)})`;
    writeFileSync(clock, `const { now } = Date; Date.now = () => (${exists} ? now() : now() - ${Date.now() - 1_000});`);
    const site = at(await planSites(1, directory), 0);
    const start = (FIRST_TOKEN: string) => launch(site, { nodeArgs: ["--require", clock], env: { FIRST_TOKEN } });
    let node = start("clock");
    try {
      const reason = () => fetch(`${site.http}/readyz`).then((response) => response.text(), String);
      await until("the node says why it waits", async () =>
        /before 2025.*Set the clock.*FIRST_TOKEN=1/.test(await reason()),
      );
      const lowest = remedy === "its clock is set" ? counterAt(wallTime(Date.now() - 1_000)) : 1;
      if (lowest > 1) writeFileSync(isSet, "");
      else node = await kill(node).then(() => start("1"));
      await untilReady(node);
      const lock = await (await fetch(`${site.http}/v1/locks/${await acquire(site)}`)).text();
      const token = Number(/"token":(\d+)/.exec(lock)?.[1]);
      assert.ok(lowest > 1 ? token > lowest : token === 1, lock);
    } finally {
      await kill(node);
    }
  });
}

test("the error for a setting hides the password of a URL", async () => {
  const node = launch(at(await planSites(1, temporaryDirectory()), 0), { env: { JOIN: "https://me:sesame@a.test" } });
  assert.is((await node.ended).code, 64);
  assert.match(node.stderr(), "me:***@a.test");
  assert.not.match(node.stderr(), "sesame");
});

test.run();
