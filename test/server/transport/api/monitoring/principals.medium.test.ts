// The metrics of principals: what they count, and who may read them.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { instant, wallTime } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { mergeInspections, type NodeInspection } from "../../../../../src/host/control.ts";
import { linesOf } from "../../../../../src/transport/api/monitoring/metric.ts";
import { principalUsages } from "../../../../../src/transport/api/monitoring/principals.ts";
import { metricTable } from "../../../../../src/transport/api/monitoring/table.ts";
import { type Identity, identityOf } from "../../../../../src/transport/security/access-file.ts";
import { accessFileOf, authorizationOf, stubOf } from "../../../../cluster/access/access-clients.ts";
import { at, withCluster } from "../../../../support/nodes/cluster.ts";
import { suite } from "../../../../support/suite.ts";
import { freshDirectory } from "../../actor-context.ts";
import { callUnary, http, settings, startServer, type TestServer } from "../scripted-gateway.ts";
import { acquireRequest } from "../v1/context.ts";

const test = suite("transport/api/monitoring: principals");

const rights = {
  anna: { hold: ["a/"], limits: { leases: 4, locks: 10 } },
  bert: { hold: ["b/"] },
  reader: { see: [""] },
};
const identities = Object.entries({ ...rights, bert: { limits: { bytes: 20_000 } } }).map(([name, given]) =>
  identityOf(name, given),
);

/** The series of the page whose names match, without the prefix of all names. */
const seriesIn = (lines: readonly string[], pattern: RegExp): string[] =>
  lines.filter((line) => line.startsWith("lockmgr_") && pattern.test(line)).map((line) => line.slice(8));

function pageOf(node: NodeInspection, reader: Identity | null = null): string[] {
  const principals = principalUsages(node, identities, reader);
  const sources = {
    node,
    principals,
    meters: [],
    regions: [],
    members: new Map(),
    settings: settings(),
    now: instant(0),
    wallNow: wallTime(0),
  };
  return Object.values(metricTable).flatMap((rows) => rows.flatMap((metric) => linesOf(metric, sources)));
}

const node = {
  lock: {
    "usage anna": [1, 10, 3, 500, 1_000],
    "usage bert": [0, 0, 0, 5_000, 90_000],
    "usage former": [1, 0, 0, 9, 900],
  },
  clients: {},
};

test("usage is shown for the principals of the access file, and for former ones that have something left", () => {
  assert.equal(seriesIn(pageOf(node), /principal_(locks|used)/), [
    'principal_locks{principal="anna"} 10',
    'principal_locks{principal="bert"} 0',
    'principal_locks{principal="reader"} 0',
    'principal_locks{principal="former"} 0',
    'principal_used_ratio{principal="anna",limit="leases"} 0.25',
    'principal_used_ratio{principal="anna",limit="locks"} 1',
    'principal_used_ratio{principal="anna",limit="bytes"} 0.5',
    'principal_used_ratio{principal="bert",limit="bytes"} 0.25',
    'principal_used_ratio{principal="former",limit="bytes"} 0.01',
  ]);
});

test("only a reader that may see all locks learns about other principals", () => {
  for (const [reader, expected] of [
    [identityOf("anna", rights.anna), "anna"],
    [identityOf("bert", { manage: ["b/", "a/"] }), "bert"],
    [identityOf("anonymous", {}), "anonymous"],
    [identityOf("reader", rights.reader), "anna bert reader former"],
  ] as const) {
    const page = pageOf(node, reader).join("\n");
    assert.is([...new Set(page.match(/(?<=principal=")[^"]*/g))].join(" "), expected);
  }
});

test("actors that do not respond give no series, because a zero would look like a restart", () => {
  assert.equal(seriesIn(pageOf({}), /principal_/), []);
});

test("a label has only the escapes of the text format", () => {
  assert.equal(seriesIn(pageOf({ lock: { 'usage a"\\\n\té': [1] } }), /principal_leases.* 1$/s), [
    'principal_leases{principal="a\\"\\\\\\n\té"} 1',
  ]);
});

test("of several threads, the latest backup counts, and a failed reload counts once", () => {
  const threads = [3_000, 5_000, 0].map((lastBackupAt) => ({ clients: { lastBackupAt, accessReloadFailed: 1 } }));
  assert.equal(seriesIn(pageOf(mergeInspections(threads)), /backup_timestamp|reload/), [
    "backup_timestamp_seconds 5",
    'reload_failed{what="access-file"} 1',
  ]);
});

function newAccessFile(): string {
  const directory = freshDirectory();
  mkdirSync(directory, { recursive: true });
  const accessFile = join(directory, "access.json");
  writeFileSync(accessFile, accessFileOf(rights));
  return accessFile;
}

async function withAccess(use: (server: TestServer, accessFile: string) => Promise<void>): Promise<void> {
  const accessFile = newAccessFile();
  const server = await startServer({ accessFile });
  await use(server, accessFile).finally(server.stop);
}

const scrape = async (server: TestServer, name: string, pattern: RegExp): Promise<string[]> =>
  seriesIn((await http(server, "GET", "/metrics", undefined, authorizationOf(name))).text.split("\n"), pattern);

const acquire = (server: TestServer, name: string, lock: string): Promise<unknown> =>
  http(server, "POST", `/v1/locks/${lock}:acquire`, '{"owner":"me","lease_id":7}', authorizationOf(name));

test("requests and refusals count for their principal in every interface, and its own limits are marked", () =>
  withAccess(async (server) => {
    const stub = stubOf(server.grpcAddress, "anna");
    const request = acquireRequest({ under: { $case: "leaseId", value: 7n } });
    const demands = request.demands.map((demand) => ({ ...demand, lock: "a/1" }));
    const results: readonly Result[] = [
      { type: "quota", quota: "locks", limit: 10 },
      { type: "rateLimited", limit: 5 },
      { type: "refused", refusal: "overloaded" },
    ];
    for (const result of results) {
      server.respondWith(() => result);
      await acquire(server, "anna", "a%2F1");
      await callUnary((done) => stub.acquire({ ...request, demands }, done));
      await http(server, "POST", "/v1/lease", '{"owner_id":"me","ttl_seconds":60}', authorizationOf("anna"));
    }
    stub.close();
    await acquire(server, "bert", "a%2F1");
    await acquire(server, "stranger", "a%2F1");
    assert.equal(await scrape(server, "reader", /principal_(requests|refused).* [^0]/), [
      'principal_requests_total{principal="anna"} 9',
      'principal_requests_total{principal="bert"} 1',
      'principal_refused_total{principal="anna",reason="quota"} 3',
      'principal_refused_total{principal="anna",reason="rate-limited"} 3',
      'principal_refused_total{principal="bert",reason="forbidden"} 1',
    ]);
    const exhausted = await scrape(server, "reader", /requests_total.*RESOURCE_EXHAUSTED/);
    assert.equal(
      exhausted.map((line) => line.replace(/.*status=/, "")).join(" "),
      Array(3).fill('""} 1 "OVER_LIMIT"} 2').join(" "),
    );
    // Concurrent readers share the numbers, but not the page.
    const pages = await Promise.all(["reader", "bert"].map((name) => scrape(server, name, /anna/)));
    assert.equal(
      pages.map(({ length }) => length > 0),
      [true, false],
    );
  }));

test("an invalid access file shows until it is valid again, and the numbers of a removed principal are dropped", () =>
  withAccess(async (server, accessFile) => {
    const afterWriting = (text: string): Promise<string[]> => {
      writeFileSync(accessFile, text);
      server.checkAccess();
      return scrape(server, "reader", /reload_failed|principal_requests.*bert/);
    };
    await acquire(server, "bert", "a%2F1");
    const [valid, invalid] = [0, 1].map((failed) => `reload_failed{what="access-file"} ${failed}`);
    assert.equal(await afterWriting("{"), ['principal_requests_total{principal="bert"} 1', invalid]);
    assert.equal(await afterWriting(accessFileOf({ reader: rights.reader })), [valid]);
    assert.equal(await afterWriting(accessFileOf(rights)), ['principal_requests_total{principal="bert"} 0', valid]);
  }));

test("the actors of a real node report what a principal uses", () =>
  withCluster({ size: 1, env: { ACCESS_FILE: newAccessFile(), AUDIT: "writes" } }, async ({ sites }) => {
    const { http: base } = at(sites, 0);
    const headers = authorizationOf("anna");
    const post = async (path: string, body: object): Promise<number> =>
      (await fetch(`${base}/v1/${path}`, { method: "POST", headers, body: JSON.stringify(body) })).status;
    const own = { owner: "me", ttl_ms: 300_000 };
    assert.is(await post("leases", own), 200);
    assert.is(await post("locks/a%2F1:acquire", own), 200);
    const page = (await (await fetch(`${base}/metrics`, { headers })).text()).split("\n");
    assert.equal(seriesIn(page, /principal_(leases|locks|waiters)|limit="(leases|locks)"/), [
      'principal_leases{principal="anna"} 1',
      'principal_locks{principal="anna"} 1',
      'principal_waiters{principal="anna"} 0',
      'principal_used_ratio{principal="anna",limit="leases"} 0.25',
      'principal_used_ratio{principal="anna",limit="locks"} 0.1',
    ]);
    for (const name of ["bytes", "requests_total", "log_entries_total", "log_bytes_total", "audit_lines_total"]) {
      assert.is(seriesIn(page, new RegExp(`principal_${name}\\{.* [1-9]`)).length, 1, name);
    }
  }));

test.run();
