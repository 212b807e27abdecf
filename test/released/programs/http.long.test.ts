// HTTP: the same requests go to a node of the release and to one of today. Their statuses, headers and bodies are
// compared, and then the OpenAPI documents and the metrics of the two nodes.

import * as assert from "uvu/assert";
import { lastRelease } from "../../../tools/releases.ts";
import type { NodeProcess } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";
import { differences, missing, parsed, released, today, withNode } from "./builds.ts";

const test = suite("released/programs/http");

/** The latest token and the latest ticket that the node has given. */
interface Latest {
  readonly token?: number;
  readonly ticket?: string;
}

type Body = Readonly<Record<string, unknown>> | ((latest: Latest) => object);
type Request = readonly [route: string, body?: Body | undefined, headers?: Readonly<Record<string, string>>];

const ttl = { ttl_ms: 300_000 };
const [first, second] = [{ lease_id: 1 }, { lease_id: 2 }];
const waiting = { ...second, wait_ms: 600_000 };

/** In this order. Leases and tokens are numbered from 1. */
const requests: readonly Request[] = [
  ["POST /v1/leases", { owner: "one", ...ttl, metadata: "m", request_id: "l1" }],
  ["POST /v1/leases", { owner: "two", ttlMs: "300000", metadata: null }],
  ["POST /v1/leases", { owner: "short", ttl_ms: 1 }],
  ["POST /v1/leases/1:renew"],
  ["POST /v1/leases/99:renew"],
  ["POST /v1/locks/a%2Fb:acquire", { ...first, request_id: "r1", metadata: "m", context: "c", priority: 3 }],
  ["POST /v1/locks/a%2Fb:acquire", { ...first, request_id: "r1", metadata: "m", context: "c", priority: 3 }],
  ["POST /v1/locks/other:acquire", { ...first, request_id: "r1" }],
  ["POST /v1/locks/a%2Fb:acquire", second],
  ["POST /v1/locks/a%2Fb:acquire", { ...second, wait_ms: 1 }],
  ["POST /v1/locks/a%2Fb:acquire", { ...first, owner: "two" }],
  ["POST /v1/locks/a%2Fb:acquire", { ...first, unknown: 1 }],
  ["POST /v1/locks/pool:acquire", { ...second, mode: "semaphore", permits: 2, limit: 4 }],
  ["POST /v1/locks/pool:acquire", { ...first, mode: "MODE_SEMAPHORE", limit: 5 }],
  ["POST /v1/locks:acquire", { ...first, demands: [{ lock: "x" }, { lock: "y", mode: "shared" }] }],
  ["POST /v1/locks/slow:acquire", { ...second, lock_delay_ms: 600_000 }],
  ["POST /v1/locks/a%2Fb:acquire", { ...waiting, request_id: "w" }, { prefer: "wait=1" }],
  ["POST /v1/locks/slow:acquire", { ...first, wait_ms: 600_000, context: "c" }],
  ["GET /v1/locks/a%2Fb"],
  ["GET /v1/locks/a%2Fb/waiters"],
  ["GET /v1/locks/a%2Fb:verify?token=1"],
  ["GET /v1/locks/a%2Fb:verify?token=2"],
  ["GET /v1/locks?prefix=&page_size=2"],
  ["GET /v1/leases?owner=one"],
  ["GET /v1/waits"],
  ["GET /v1/queues?order=waiting_time"],
  ["GET /v1/waiters?lease_id=2"],
  ["GET /v1/deadlocks"],
  ["GET /v1/events?lock=x"],
  ["POST /v1/requests/w:cancel", second],
  ["POST /v1/locks/a%2Fb:proclaim", { ...first, token: 1, metadata: "new" }],
  ["POST /v1/locks/a%2Fb:yield", { reason: "please", grace_ms: 600_000 }],
  ["POST /v1/locks/a%2Fb:release", { ...first, token: 99 }],
  ["POST /v1/locks/x:release", { ...first, token: 1 }],
  ["POST /v1/locks/a%2Fb:release", { ...first, token: 1 }],
  ["POST /v1/locks/a%2Fb:acquire", { ...first, request_id: "r1", metadata: "m", context: "c", priority: 3 }],
  ["POST /v1/locks/slow:forceRelease", { reason: "gone" }],
  ["POST /v1/locks/slow:acquire", first],
  ["POST /v1/elections/e:campaign", { ...first, value: "v" }],
  ["POST /v1/elections/e:proclaim", { ...first, token: 5, value: "w" }],
  ["GET /v1/elections/e:observe"],
  ["POST /v1/elections/e:resign", { ...first, token: 5 }],
  ["DELETE /v1/leases/2"],
  ["POST /v1/locks/z:acquire", second],
  ["POST /v1/locks/job:acquire", { owner: "cron", ...ttl, hold_at_least_ms: 600_000 }],
  ["GET /v1/cluster"],
  ["GET /v1/members"],
  ["POST /v1/members", { node_id: "node-2", address: "no port" }],
  ["DELETE /v1/members/node-9"],
  ["POST /v1/log-level", { level: "warn" }],
  ["POST /v1/lease", { owner_id: "old", ttl_seconds: 300, unknown: 1 }],
  ["POST /v1/lease/renew", { leaseId: "3" }],
  ["POST /v1/lease/renew", second],
  ["POST /v1/lock/acquire", { lock_name: "old", owner_id: "old", lease_id: 3 }, { "idempotency-key": "k" }],
  ["POST /v1/lock/acquire", { lock_name: "x", owner_id: "old", lease_id: 3 }],
  ["POST /v1/lock/release", { lock_name: "x", lease_id: 3 }],
  ["POST /v1/lock/release", { lock_name: "old", lease_id: 3 }],
  ["POST /v1/cluster/peers", { node_id: "node-2", raft_address: "no port" }],
  ["DELETE /v1/cluster/peers/node-9"],
  ["GET /v1/status"],
  ["GET /v1/lease"],
  ["PUT /v1/leases"],
  ["GET /v1/nothing"],
  ["POST /v1/leases", { owner: "x".repeat(70_000) }],
  ["GET /v1/locks", undefined, { origin: "https://other.test" }],
  ["GET /healthz"],
  ["GET /readyz"],
  ["GET /v1/activity"],
  ["GET /v1/backup"],
  ["GET /"],
  ["GET /v1/usage"],
  ["POST /v1/leader:transfer", { node_id: "node-9" }],
  ["POST /v1/leases/3:setTtl", { ttl_ms: 200_000 }],
  ["POST /v1/leases/99:setTtl", ttl],
  ["GET /v1/history?lock=a%2Fb"],
  ["GET /v1/history?since_ms=2&until_ms=1"],
  ["GET /v1/ranking?prefix=a"],
  ["POST /v1/locks/t:acquire", first],
  ["DELETE /v1/leases/1?only_unused=true"],
  ["POST /v1/locks/t:detach", ({ token }) => ({ ...first, ...ttl, token })],
  ["POST /v1/locks/t:takeOver", { ...first, ticket: "damaged" }],
  ["POST /v1/locks/u:takeOver", ({ ticket }) => ({ ...first, ticket })],
  ["POST /v1/locks/t:takeOver", ({ ticket }) => ({ ...first, ticket })],
  ["POST /v1/tickets:release", ({ ticket }) => ({ ticket })],
  ["POST /v1/locks/t:detach", ({ token }) => ({ ...first, ...ttl, token })],
  ["POST /v1/tickets:release", ({ ticket }) => ({ ticket })],
  ["POST /v1/locks:takeOver", ({ ticket }) => ({ ...first, ticket, demands: [{ lock: "t" }] })],
  ["POST /v1/locks/r:acquire", first],
  ["POST /v1/locks/r:release", ({ token }) => ({ ...first, token, result: { exit_code: 256 } })],
  ["POST /v1/locks/r:release", ({ token }) => ({ ...first, token, result: { error_type: "Failed" } })],
  ["POST /v1/locks/r:acquire", first],
  ["POST /v1/locks/r:release", ({ token }) => ({ ...first, token, result: { returned: true } })],
  ["POST /v1/locks/r:acquire", first],
  ["POST /v1/locks/r:detach", ({ token }) => ({ ...first, ...ttl, token })],
  ["GET /v1/locks/r"],
  ["GET /v1/history?lock=r"],
  ["GET /v1/history?only_failed=true"],
  ["POST /v1/locks/s:acquire", first],
  ["POST /v1/locks/s:release", ({ token }) => ({ ...first, token, result: { exit_code: 0, returned: true } })],
  ["GET /v1/locks/s"],
  ["POST /v1/locks/r:acquire", { ...first, wait_ms: 600_000, request_id: "listed" }, { prefer: "wait=1" }],
  ["GET /v1/history?lock=r&with_waits=true"],
  ["POST /v1/locks/r:forceRelease", { token: 0 }],
];

async function send({ site }: NodeProcess, [route, given, headers = {}]: Request, latest: Latest = {}) {
  const body = typeof given === "function" ? given(latest) : given;
  const [method = "", path = ""] = route.split(" ");
  const response = await fetch(site.http + path, { method, headers, body: body ? JSON.stringify(body) : null });
  const type = response.headers.get("content-type")?.replace(/;.*/, "");
  return {
    status: response.status,
    type,
    allow: response.headers.get("allow") ?? undefined,
    location: response.headers.get("location") ?? undefined,
    hasRetryAfter: response.headers.has("retry-after") || undefined,
    body: type === "text/event-stream" ? await firstEvent(response) : await jsonOf(response),
  };
}

async function jsonOf(response: Response): Promise<unknown> {
  const body = parsed(await response.text());
  // The samples of /v1/activity depend on the age of the node. The OpenAPI document describes them.
  return typeof body === "object" ? { ...body, samples: undefined } : undefined;
}

async function firstEvent({ body }: Response): Promise<unknown> {
  let text = "";
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    const data = /^id: \d+\ndata: (.*)\n\n/m.exec(text)?.[1];
    if (data !== undefined) return JSON.parse(data);
  }
  return text;
}

// biome-ignore lint/suspicious/noExplicitAny: the tests walk through documents of any shape
type Json = any;

const documentOf = async ({ site }: NodeProcess): Promise<Json> => (await fetch(`${site.http}/openapi.json`)).json();

async function observe(node: NodeProcess) {
  const responses: Record<string, object> = {};
  let latest: Latest = {};
  for (const [index, request] of requests.entries()) {
    // Through JSON, so that what is undefined is absent.
    const response = JSON.parse(JSON.stringify(await send(node, request, latest)));
    responses[`${index} ${request[0]}`] = response;
    latest = { token: response.body?.granted?.token ?? latest.token, ticket: response.body?.ticket ?? latest.ticket };
  }
  return {
    responses,
    document: await documentOf(node),
    metrics: await (await fetch(`${node.site.http}/metrics`)).text(),
  };
}

/** Every operation as "GET /path". */
const routesOf = ({ paths }: Json): string[] =>
  Object.keys(paths).flatMap((path) => Object.keys(paths[path]).map((verb) => `${verb.toUpperCase()} ${path}`));

/** What generated clients depend on, as one line for each value. The order of lists and the prose do not matter. */
function factsOf(value: Json, path = ""): string[] {
  if (typeof value !== "object" || value === null) return [`${path} = ${value}`];
  if (Array.isArray(value)) return value.flatMap((element) => factsOf(element, `${path}[${element?.name ?? ""}]`));
  return Object.entries(value).flatMap(([key, inner]) =>
    /^(description|summary|example|info)$/.test(key) && !path.endsWith(".properties")
      ? []
      : factsOf(inner, `${path}.${key}`),
  );
}

const actual = await withNode(today, observe);

const expected = await withNode(released, observe);

test(`the responses of ${lastRelease} keep their statuses, headers and fields`, () => {
  assert.equal(differences(expected.responses, actual.responses), []);
});

test(`the requests of this test reach every route of ${lastRelease}`, () => {
  const sent = [...requests.map(([route]) => route.replace(/\?.*/, "")), "GET /metrics", "GET /openapi.json"];
  const isSent = (route: string) =>
    sent.some((each) => new RegExp(`^${route.replace(/\{\w+\}/g, "[^/:]+")}$`).test(each));
  assert.equal(missing(routesOf(expected.document), routesOf(expected.document).filter(isSent)), []);
});

test(`the OpenAPI document keeps every operation, status, schema and limit of ${lastRelease}`, () => {
  assert.equal(missing(factsOf(expected.document), factsOf(actual.document)), []);
});

test(`the metrics of ${lastRelease} keep their names, types and labels`, () => {
  const namesOf = (metrics: string): string[] => [
    ...(metrics.match(/^# TYPE (lockmgr|process)_.*/gm) ?? []),
    ...[...metrics.matchAll(/^(lockmgr_\w+)\{(.*)\}/gm)].flatMap(([, name, labels = ""]) =>
      labels.split(/(?<="),/).map((label) => `${name} ${label.replace(/^version=.*/, "version")}`),
    ),
  ];
  assert.equal(missing(namesOf(expected.metrics), namesOf(actual.metrics)), []);
});

test("every number may be a string", async () => {
  const ask = async (node: NodeProcess) => {
    const common = { owner: "one", ttl_ms: "300000", priority: "3" };
    const semaphore = { mode: "semaphore", permits: "2", limit: "4" };
    const results = [
      await send(node, ["POST /v1/locks/a:acquire", { ...common, ...semaphore }]),
      await send(node, ["POST /v1/locks:acquire", { ...common, demands: [{ lock: "a", ...semaphore }] }]),
      await send(node, ["POST /v1/locks/a:acquire", { ...common, ...semaphore }]),
      await send(node, ["GET /v1/locks?page_size=01"]),
    ];
    assert.equal(
      results.map(({ status }) => status),
      [200, 200, 409, 200],
    );
  };
  await withNode(today, ask);
});

test.run();
