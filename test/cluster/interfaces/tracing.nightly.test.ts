// Spans and the slow-request log of real nodes.

import { randomBytes } from "node:crypto";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { context, trace } from "@opentelemetry/api";
import * as assert from "uvu/assert";
import { connect } from "../../../src/client/index.ts";
import { at, type Cluster, leaderOf, others, startCluster, withCluster } from "../../support/nodes/cluster.ts";
import { type CollectedSpan, type Collector, openCollector } from "../../support/nodes/collector.ts";
import type { NodeProcess, Site } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { registerTracing } from "../../support/tracing.ts";
import { send } from "../access/access-calls.ts";
import { stubOf } from "../access/access-clients.ts";

const test = suite("cluster tracing");

const slowMs = 200;
const stallMs = 300;
const quickly = { OTEL_BSP_SCHEDULE_DELAY: "20" };

let collector: Collector;
let cluster: Cluster;
let leader: NodeProcess;
let follower: NodeProcess;

test.before(async () => {
  collector = await openCollector();
  cluster = await startCluster({
    size: 3,
    nodeArgs: ["--import", new URL("../../support/nodes/slow-disk.js", import.meta.url).href],
    env: {
      ...quickly,
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
      OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
      OTEL_TRACES_SAMPLER: "ParentBased_Always_Off",
      SLOW_REQUEST_MS: String(slowMs),
      // The leader must not change.
      RAFT_ELECTION_TIMEOUT_MS: "4000",
    },
  });
  const leading = await leaderOf(cluster);
  leader = at(cluster.nodes, leading);
  follower = at(cluster.nodes, at(others(cluster, leading), 0));
});
test.after(async () => {
  await cluster?.stop();
  collector?.close();
});

function newTrace(flags = "01") {
  const [traceId, spanId] = [randomBytes(16).toString("hex"), randomBytes(8).toString("hex")];
  return { traceId, spanId, headers: { traceparent: `00-${traceId}-${spanId}-${flags}` } };
}

async function acquire({ http }: Site, lock: string, headers: Record<string, string> = {}): Promise<void> {
  const body = JSON.stringify({ owner: "anna", ttl_ms: 300_000 });
  const response = await fetch(`${http}/v1/locks/${lock}:acquire`, { method: "POST", headers, body });
  assert.is(response.status, 200, await response.text());
}

async function untilSpan(what: string, isWanted: (span: CollectedSpan) => boolean): Promise<CollectedSpan> {
  await until(`the collector has ${what}`, () => collector.spans.some(isWanted));
  return collector.spans.find(isWanted) as CollectedSpan;
}

/** The span of a request below `parent`. A node exports it after its stages. */
const requestBelow = (parent: { readonly spanId: string }): Promise<CollectedSpan> =>
  untilSpan("a request", (span) => span.parentSpanId === parent.spanId && span.name.startsWith("lockmgr.node."));

const stagesBelow = ({ spanId }: CollectedSpan): CollectedSpan[] =>
  collector.spans.filter((span) => span.parentSpanId === spanId && !span.name.startsWith("lockmgr.node."));

const msOf = (span: CollectedSpan | undefined): number =>
  span === undefined ? 0 : Number(BigInt(span.endTimeUnixNano) - BigInt(span.startTimeUnixNano)) / 1e6;
const stageMs = (parent: CollectedSpan, stage: string): number =>
  msOf(stagesBelow(parent).find(({ name }) => name === `lockmgr.${stage}`));

interface SlowLine {
  readonly msg: string;
  readonly locks: readonly string[];
  readonly outcome: string;
  readonly totalMs: number;
  readonly stagesMs: Readonly<Record<string, number>>;
  readonly requestId: string;
  readonly traceId?: string;
  readonly forwardedBy?: string;
}

async function untilSlowLine(node: NodeProcess, lock: string): Promise<SlowLine> {
  const find = () =>
    node
      .stdout()
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as SlowLine)
      .find(({ msg, locks }) => msg === "slow request" && locks.includes(lock));
  await until(`${node.site.nodeId} logs a slow request`, () => find() !== undefined);
  return find() as SlowLine;
}

/** Runs `request`, whose flush on these nodes takes at least `stallMs` from when all other nodes have flushed. */
async function withStalledDisks(stalled: readonly NodeProcess[], request: () => Promise<void>): Promise<void> {
  const markOf = (node: NodeProcess) => `${node.site.dataDir}.${stalled.includes(node) ? "waiting" : "flushed"}`;
  for (const node of cluster.nodes) rmSync(markOf(node), { force: true });
  for (const { site } of stalled) writeFileSync(`${site.dataDir}.stalled`, "");
  const responded = request();
  try {
    await until("all nodes flush", () => cluster.nodes.every((node) => existsSync(markOf(node))));
    await pause(stallMs + 10);
  } finally {
    for (const { site } of stalled) rmSync(`${site.dataDir}.stalled`);
  }
  await responded;
}

test("slow disks of the followers are time of the quorum", async () => {
  const followers = cluster.nodes.filter((node) => node !== leader);
  await withStalledDisks(followers, () => acquire(leader.site, "quorum"));
  const { stagesMs, traceId } = await untilSlowLine(leader, "quorum");
  assert.ok((stagesMs.quorum ?? 0) >= stallMs, JSON.stringify(stagesMs));
  assert.is(traceId, undefined);
});

test("a request through a follower is traced to the stalled disk of the leader, and both nodes log it", async () => {
  const client = newTrace();
  await withStalledDisks(cluster.nodes, () => acquire(follower.site, "disk", client.headers));
  const forwarded = await requestBelow(client);
  const executed = await requestBelow(forwarded);
  const about = ({ traceId, texts }: CollectedSpan) => [
    traceId,
    texts["service.instance.id"],
    texts["lockmgr.outcome"],
  ];
  assert.equal(about(forwarded), [client.traceId, follower.site.nodeId, "granted"]);
  assert.equal(about(executed), [client.traceId, leader.site.nodeId, "granted"]);
  assert.ok(stageMs(forwarded, "forward") >= stallMs);
  assert.ok(stageMs(executed, "disk") >= stallMs);
  assert.ok(stageMs(executed, "apply") > 0);

  const [here, there] = [await untilSlowLine(follower, "disk"), await untilSlowLine(leader, "disk")];
  assert.ok((here.stagesMs.forward ?? 0) >= stallMs && (there.stagesMs.disk ?? 0) >= stallMs);
  assert.equal([there.requestId, there.forwardedBy], [here.requestId, follower.site.nodeId]);
  assert.equal([here.traceId, there.traceId], [client.traceId, client.traceId]);
});

test("gRPC calls of all interfaces continue a trace, unless it is not sampled or its context is malformed", async () => {
  const stub = stubOf(leader.site.grpc, "");
  const [unsampled, malformed, native, older] = [newTrace("00"), newTrace("x"), newTrace(), newTrace()];
  for (const { headers } of [unsampled, malformed, native]) {
    await send(stub, "lockmgr.v1.LockService/Check", { lock: "a" }, headers);
  }
  await send(stub, "com.geastalt.lock.grpc.LockService/CheckLock", { lock_id: "a" }, older.headers);
  stub.close();
  for (const parent of [native, older]) assert.ok(stageMs(await requestBelow(parent), "confirm") > 0);
  assert.not.ok(collector.spans.some(({ traceId }) => [unsampled.traceId, malformed.traceId].includes(traceId)));
});

test("the SDK sends its context with each call, and the wait for a lock is a span of its own", async () => {
  registerTracing();
  const client = await connect(follower.site.grpc, { ttlMs: 300_000 });
  try {
    const first = await client.acquire("queue", { context: "first" });
    const job = trace.getTracer("test").startSpan("job");
    const onQueued = () => void pause(stallMs + 10).then(() => first.release());
    await context.with(trace.setSpan(context.active(), job), () => client.withLock("queue", { onQueued }, () => null));
    const ofJob = (name: RegExp, node: NodeProcess) =>
      untilSpan(
        String(name),
        (span) =>
          span.traceId === job.spanContext().traceId &&
          name.test(span.name) &&
          span.texts["service.instance.id"] === node.site.nodeId,
      );
    const acquired = await ofJob(/node\.acquire/, follower);
    assert.is(acquired.texts["lockmgr.outcome"], "granted");
    assert.ok(stageMs(acquired, "wait") >= stallMs);
    assert.is((await requestBelow(acquired)).texts["lockmgr.outcome"], "queued");
    await ofJob(/node\.release/, leader);
  } finally {
    await client.close();
  }
});

test("spans are exported as Protobuf and over gRPC, and to this machine without a proxy", async () => {
  const protocols = [
    ["application/x-protobuf", { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, THREADS: "shared" }],
    ["application/grpc", { OTEL_EXPORTER_OTLP_ENDPOINT: collector.grpcUrl, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }],
  ] as const;
  for (const [type, env] of protocols) {
    await withCluster(
      { size: 1, env: { ...env, ...quickly, OTEL_SERVICE_NAME: "locks-eu", https_proxy: collector.url, no_proxy: "" } },
      async ({ sites }) => {
        await acquire(at(sites, 0), "a");
        const has = (text: string) => collector.exports.some((each) => each.type === type && each.body.includes(text));
        await until(`the spans arrive as ${type}`, () => has("lockmgr.disk") && has("locks-eu"));
      },
    );
  }
});

test("a node serves and stops while its collector does not respond, and after the collector has gone", async () => {
  const own = await openCollector();
  own.isStalled = true;
  const env = { ...quickly, OTEL_EXPORTER_OTLP_ENDPOINT: own.url, OTEL_EXPORTER_OTLP_TIMEOUT: "500" };
  await withCluster({ size: 1, env }, async ({ nodes }) => {
    const node = at(nodes, 0);
    const failures = () => node.stdout().split("spans could not be exported").length - 1;
    let locks = 0;
    const serveUntil = (what: string, condition: () => boolean) =>
      until(what, () => acquire(node.site, `lock-${++locks}`).then(condition));
    await serveUntil("an export times out", () => own.exports.length > 0 && failures() > 0);
    own.close();
    await serveUntil("an export is refused", () => node.stdout().includes("ECONNREFUSED"));
    node.signal("SIGTERM");
    assert.equal(await node.ended, { code: 0, signal: null });
    assert.not.match(node.stdout(), "did not stop in time");
  }).finally(own.close);
});

test("a node without tracing loads no module of the SDK of OpenTelemetry", async () => {
  const hook = `export const resolve = (name, context, next) => {
    if (name.includes("@opentelemetry") && !context.parentURL.includes("node_modules")) throw new Error(name);
    return next(name, context);
  };`;
  const urlOf = (code: string) => `data:text/javascript,${encodeURIComponent(code)}`;
  const nodeArgs = ["--import", urlOf(`(await import("node:module")).register(${JSON.stringify(urlOf(hook))});`)];
  await withCluster({ size: 1, nodeArgs, env: { THREADS: "shared" } }, async (single) => {
    await acquire(at(single.sites, 0), "a", newTrace().headers);
    await single.kill(0);
    const error = await single.restart(0, { OTEL_TRACES_EXPORTER: "otlp" }).catch((cause: Error) => cause);
    assert.match(String(error), "@opentelemetry");
  });
});

test.run();
