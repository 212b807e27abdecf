// The OpenAPI document has exactly the routes that the server has, and its examples are valid requests.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import * as assert from "uvu/assert";
import { millis } from "../../../../src/actors/core/scalars.ts";
import type { Settings } from "../../../../src/config/settings.ts";
import { generateOpenApi } from "../../../../src/openapi/document.ts";
import { protoFile } from "../../../../src/transport/api/descriptors.ts";
import { addLeasedRoutes } from "../../../../src/transport/api/http/legacy-routes.ts";
import { addNodeRoutes } from "../../../../src/transport/api/http/node-routes.ts";
import { addOpenApi, openApi } from "../../../../src/transport/api/http/openapi.ts";
import { addNativeRoutes } from "../../../../src/transport/api/http/router.ts";
import { newHttpServer } from "../../../../src/transport/api/http/server.ts";
import { newMethods } from "../../../../src/transport/api/methods.ts";
import { newMetrics } from "../../../../src/transport/api/metrics.ts";
import { newReadiness } from "../../../../src/transport/api/readiness.ts";
import { ClusterServiceService } from "../../../../src/transport/generated/lockmgr/v1/cluster.ts";
import { ElectionServiceService } from "../../../../src/transport/generated/lockmgr/v1/election.ts";
import { HistoryServiceService } from "../../../../src/transport/generated/lockmgr/v1/history.ts";
import { LeaseServiceService } from "../../../../src/transport/generated/lockmgr/v1/lease.ts";
import { LockServiceService } from "../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { TicketServiceService } from "../../../../src/transport/generated/lockmgr/v1/ticket.ts";
import { suite } from "../../../support/suite.ts";
import { requestJson } from "./http/builders.ts";
import { settings, startServer, type TestServer } from "./scripted-gateway.ts";
import { openContext, ownCluster } from "./v1/context.ts";

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required?: boolean;
  readonly example?: string | number;
}
interface Operation {
  readonly operationId: string;
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: { readonly "application/json": { readonly example?: object } } };
  readonly responses: Readonly<Record<string, object>>;
}
interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

const test = suite<{ server: TestServer; document: Document }>("transport/api/openapi");
test.before(async (context) => {
  context.server = await startServer();
  context.document = (await requestJson(context.server, "GET /openapi.json")).json;
});
test.before.each(({ server }) => {
  server.respondWith(() => ({ type: "refused", refusal: "overloaded" }));
});
test.after(({ server }) => server.stop());

const operations = ({ paths }: Document) =>
  Object.entries(paths).flatMap(([path, verbs]) =>
    Object.entries(verbs).map(([verb, operation]) => ({ verb: verb.toUpperCase(), path, operation })),
  );

/** Everything that is registered with the server, as "GET /path/*". */
function registered(): string[] {
  const { context } = openContext();
  const app = newHttpServer(settings(), context);
  const found = new Set<string>();
  app.addHook("onRoute", ({ method, url, onRequest }) => {
    // Skips the routes for wrong methods.
    if (onRequest !== undefined) return;
    for (const verb of [method].flat()) if (verb !== "HEAD") found.add(`${verb} ${url}`);
  });
  const served = { context, methods: newMethods(context), metrics: newMetrics() };
  addLeasedRoutes(app, served);
  addNodeRoutes(
    app,
    { contentType: "", scrape: async () => "", activity: () => ({ intervalMs: 1, samples: [] }) },
    newReadiness({
      leaderWaitMs: millis(1),
      hasRegions: () => false,
      onChange: () => undefined,
      catchUp: () => undefined,
    }),
  );
  addNativeRoutes(app, served);
  addOpenApi(app, settings());
  return [...found].sort();
}

test("the document is what `npm run generate` writes, with the settings of its node", () => {
  const limits = [
    {},
    { leaseMsMax: millis(5_000), lockMsMin: millis(1.5), lockMsMax: millis(2_000) },
    // Within these limits, no pattern can replace the range.
    { lockMsMin: millis(5_000), lockMsMax: millis(9_000) },
  ];
  for (const changes of limits) {
    const generated = JSON.parse(JSON.stringify(generateOpenApi(settings(changes))));
    assert.equal(JSON.parse(JSON.stringify(openApi(settings(changes)))), generated);
  }
});

test("the document and the server have the same routes", ({ document }) => {
  // The native interface registers a wildcard for all paths with a parameter.
  const served = operations(document).map(({ verb, path }) =>
    /^\/v1\/(locks|leases|requests|elections|members)\//.test(path)
      ? `${verb} ${path.replace(/\{.*$/, "*")}`
      : `${verb} ${path.replace(/:(?=\w+$)/, "::").replace(/\{(\w+)\}/g, ":$1")}`,
  );
  assert.equal([...new Set(served)].sort(), registered());
});

test("the document has every path in the .proto files, and every call except the session", ({ document }) => {
  const named = ["lock", "lease", "ticket", "election", "cluster", "history"]
    .map((name) => readFileSync(protoFile(`lockmgr/v1/${name}.proto`), "utf8"))
    .flatMap((text) => [...text.matchAll(/\b(GET|POST|DELETE) (\/v1\/[^\s?,(]+?)(?=[\s?,(]|\.\s)/g)])
    .map(([, verb, path]) => `${verb} ${path}`);
  const isNative = (path: string): boolean =>
    /^\/v1\/(locks|leases|requests|tickets|elections|events|waits|waiters|queues|deadlocks|members|leader|backup|usage|history|ranking|log-level|cluster$)\b/.test(
      path,
    );
  const native = operations(document).filter(({ path }) => isNative(path));
  assert.equal(native.map(({ verb, path }) => `${verb} ${path}`).sort(), named.sort());
  const services = [
    LockServiceService,
    LeaseServiceService,
    TicketServiceService,
    ElectionServiceService,
    ClusterServiceService,
    HistoryServiceService,
  ];
  const calls = services.flatMap((service) => Object.keys(service));
  const ids = native
    .map(({ operation }) => operation.operationId)
    .filter((id) => id !== "acquireSeveral" && id !== "takeOverSeveral");
  assert.equal(ids.sort(), calls.filter((name) => name !== "session").sort());
});

test("every example is a valid request, and its response has a status of the document", async ({
  server,
  document,
}) => {
  server.actor.receive(ownCluster);
  await using member = createServer((socket) => socket.destroy());
  await once(member.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(member.address() as AddressInfo).port}`;
  for (const { verb, path, operation } of operations(document)) {
    const { parameters = [], requestBody, responses } = operation;
    if (path.startsWith("/v1/cluster") || "text/event-stream" in contentOf(responses[200])) continue;
    let target = path;
    const query = new URLSearchParams();
    for (const { name, in: place, required, example } of parameters) {
      if (place === "path") target = target.replace(`{${name}}`, encodeURIComponent(String(example)));
      assert.ok(example !== undefined || required !== true, `${verb} ${path} ${name}`);
      if (place === "query" && example !== undefined) query.set(name, String(example));
    }
    const before = server.messages.length;
    const example = requestBody?.content["application/json"].example as object | undefined;
    // A node connects to the address of a new member.
    const body = example !== undefined && "address" in example ? { ...example, address } : example;
    const result = await requestJson(server, `${verb} ${target}${query.size > 0 ? `?${query}` : ""}`, body);
    assert.ok(result.status !== 400 && String(result.status) in responses, `${verb} ${target}: ${result.text}`);
    if (path.startsWith("/v1/") && !/activity|log-level/.test(path)) assert.ok(server.messages.length > before, path);
  }
});

const contentOf = (response: object | undefined): object =>
  (response as { readonly content?: object } | undefined)?.content ?? {};

interface Schema {
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly [keyword: string]: unknown;
}

test("every text, number and list in a request has a limit, and ttls have the limits of the node", () => {
  const schemasOf = (changes: Partial<Settings>): Readonly<Record<string, Schema>> =>
    (openApi(settings(changes)) as unknown as { components: { schemas: Record<string, Schema> } }).components.schemas;
  const keywords: Readonly<Record<string, readonly string[]>> = {
    string: ["maxLength", "pattern"],
    integer: ["maximum"],
    array: ["maxItems"],
  };
  const unlimited = (place: string, schema: Schema): string[] => {
    const limits = [schema.type].flat().flatMap((type) => keywords[String(type)] ?? []);
    const isLimited = limits.length === 0 || limits.some((keyword) => keyword in schema);
    const inner = Object.entries({ ...schema.properties, ...schema.items?.properties });
    return [...(isLimited ? [] : [place]), ...inner.flatMap(([name, of]) => unlimited(`${place}.${name}`, of))];
  };
  const requests = Object.entries(schemasOf({})).filter(([name]) => name.endsWith("Request"));
  assert.ok(requests.length > 10);
  assert.equal(
    requests.flatMap(([name, schema]) => unlimited(name, schema)),
    [],
  );
  const { OpenLeaseRequest, AcquireRequest } = schemasOf({ leaseMsMax: millis(5_000), lockMsMax: millis(2_000) });
  assert.is(OpenLeaseRequest?.properties?.ttl_ms?.maximum, 5_000);
  assert.is(AcquireRequest?.properties?.ttl_ms?.maximum, 2_000);
});

test("all references are valid, and the ids of operations are unique", ({ document }) => {
  const text = JSON.stringify(document);
  const { components } = document as unknown as { components: { schemas: Record<string, object> } };
  const referred = new Set([...text.matchAll(/"#\/components\/schemas\/(\w+)"/g)].map(([, name]) => name as string));
  assert.equal([...referred].sort(), Object.keys(components.schemas).sort());
  const ids = operations(document).map(({ operation }) => operation.operationId);
  assert.is(new Set(ids).size, ids.length);
});

test.run();
