// The history of three real nodes over HTTP and gRPC. The tests build on each other.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import type { ListHistoryResponse } from "../../../src/transport/generated/lockmgr/v1/history.ts";
import { at, type Cluster, startCluster } from "../../support/nodes/cluster.ts";
import { removeDirectory, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { send } from "../access/access-calls.ts";
import { accessFileOf, authorizationOf, stubOf } from "../access/access-clients.ts";

// biome-ignore lint/suspicious/noExplicitAny: responses of many routes
type Json = any;

let directory: string;
let cluster: Cluster;

const test = suite("cluster/interfaces/history");
test.before(async () => {
  directory = temporaryDirectory();
  const file = join(directory, "access.json");
  writeFileSync(file, accessFileOf({ operator: { manage: [""] }, viewer: { see: ["jobs/"] } }));
  cluster = await startCluster({ size: 3, env: { ACCESS_FILE: file } });
  // The history begins when the cluster has reached its level.
  await until("every node keeps a history", async () => {
    await release("first", await hold("first", "anna"));
    const pages = await Promise.all([0, 1, 2].map((node) => get("history?lock=first", { node })));
    return pages.every(({ records }) => records?.some((record: Json) => record.ended_at_ms));
  });
});
test.after(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

const get = async (path: string, { node = 0, as = "operator" } = {}): Promise<Json> =>
  (await fetch(`${at(cluster.sites, node).http}/v1/${path}`, { headers: authorizationOf(as) })).json();

async function post(path: string, body: object): Promise<Json> {
  const options = { method: "POST", headers: authorizationOf("operator"), body: JSON.stringify(body) };
  return (await fetch(`${at(cluster.sites, 0).http}/v1/${path}`, options)).json();
}

function grpc(method: string, request: Json): Promise<Json> {
  const stub = stubOf(at(cluster.sites, 0).grpc, "operator");
  return send(stub, method, request).finally(() => stub.close());
}

const onLock = (lock: string, verb: string, body: object) => post(`locks/${encodeURIComponent(lock)}:${verb}`, body);
const hold = async (lock: string, owner: string) => (await onLock(lock, "acquire", { owner, ttl_ms: 300_000 })).granted;
const release = (lock: string, { lease_id, token }: Json) => onLock(lock, "release", { lease_id, token });

/** The records or the locks of all pages. */
async function list(path: string, options: Parameters<typeof get>[1] = {}, token = ""): Promise<Json[]> {
  const page = await get(`${path}&page_token=${token}`, options);
  assert.is(page.message, undefined);
  const rest = page.next_page_token === "" ? [] : await list(path, options, page.next_page_token);
  return [...(page.records ?? page.locks), ...rest];
}

let marks = 0;

/** Waits until a node has applied all earlier requests. */
async function untilApplied(node = 0): Promise<void> {
  await until("a lock is granted", async () => (await hold(`mark-${++marks}`, "anna")) !== undefined);
  await until("the node has it", async () => (await get(`history?lock=mark-${marks}`, { node })).records?.length > 0);
}

const lineOf = ({ owner, hold, attempts }: Json): string =>
  hold ? `${owner} ${hold.how}` : `${owner} ${attempts.how} ${attempts.count} by ${attempts.blocker_owner}`;
const linesOf = async (lock: string) => (await list(`history?lock=${lock}`)).map(lineOf).sort();

test("a release records its result over HTTP and gRPC, and a retry gets the same response", async () => {
  const { lease_id, token } = await hold("runs/http", "anna");
  const request = { lease_id, token, request_id: "end", result: { error_type: "JobFailed" } };
  for (const _ of [1, 2])
    assert.equal(await onLock("runs/http", "release", request), { how: "released", result_recorded: true });
  const other = await hold("runs/grpc", "anna");
  const named = { lease_id: other.lease_id, token: other.token, result: { exit_code: 0 } };
  const refusal = await grpc("lockmgr.v1.LockService/Release", named).catch(({ message }: Error) => message);
  assert.is(refusal, "3 INVALID_ARGUMENT: invalid lock: missing (a result belongs to the lock that the release names)");
  await grpc("lockmgr.v1.LockService/Release", { ...named, lock: "runs/grpc" });
  await untilApplied();
  const resultsOf = async (query: string) =>
    (await list(`history?prefix=runs/${query}`)).map(({ hold }) => hold.error_type ?? hold.exit_code);
  assert.equal([await resultsOf(""), await resultsOf("&only_failed=true")], [[0, "JobFailed"], ["JobFailed"]]);
});

test("an invalid result names its limit, and releases nothing", async () => {
  const { lease_id, token } = await hold("invalid", "anna");
  const cases = [
    [{}, "invalid result: empty (it needs one of exit_code, signal, returned and error_type)"],
    [{ exit_code: 256 }, "invalid result.exit_code: 256 (maximum 255)"],
    [{ signal: "" }, "invalid result.signal: missing (1 to 32 bytes of UTF-8)"],
    [{ returned: false }, "invalid result.returned: must be true if it is given"],
    [{ error_type: "é".repeat(65) }, "invalid result.error_type: 130 bytes (maximum 128)"],
  ] as const;
  for (const [result, message] of cases)
    assert.is((await onLock("invalid", "release", { lease_id, token, result })).message, message);
  assert.equal(await release("invalid", { lease_id, token }), { how: "released" });
});

test("only a detached grant is marked, even if another one copies its context", async () => {
  const { lease_id, token } = await hold("ticket/real", "anna");
  await onLock("ticket/real", "detach", { lease_id, token, ttl_ms: 300_000 });
  const holders = async () => (await get("locks?prefix=ticket/")).locks.map((lock: Json) => lock.holders[0]);
  const [{ context }] = await holders();
  await onLock("ticket/same", "acquire", { owner: "anna", ttl_ms: 300_000, context });
  assert.equal(
    (await holders()).map(({ detached }: Json) => detached),
    [true, undefined],
  );
  await untilApplied();
  assert.equal(
    (await list("history?prefix=ticket/")).map(({ hold }) => hold.hand_over),
    ["queued", undefined, "detaching"],
  );
});

test("failed attempts name their blocker, and a forced hold names the principal and the reason", async () => {
  const lock = "jobs/nightly";
  const { token } = await hold(lock, "backfill");
  for (const request_id of ["1", "2", "2"]) await onLock(lock, "acquire", { owner: "cron", ttl_ms: 5_000, request_id });
  const { lease_id } = await post("leases", { owner: "report", ttl_ms: 300_000 });
  await onLock(lock, "acquire", { lease_id, wait_ms: 50 });
  await untilApplied();
  const attempts = ["cron refused 2 by backfill", "report timed_out 1 by backfill"];
  assert.equal(await linesOf(lock), ["backfill unspecified", ...attempts]);

  await onLock(lock, "forceRelease", { reason: "stuck" });
  await untilApplied();
  assert.equal(await linesOf(lock), ["backfill forced", ...attempts]);
  const records = await list(`history?lock=${lock}`);
  const forced = records.find((record) => record.hold);
  assert.equal(forced.hold, { token, how: "forced", forced_by: "operator", reason: "stuck" });
  assert.is(forced.principal, "operator");
  const moment = (time: number) => list(`history?lock=${lock}&since_ms=${time}&until_ms=${time}`);
  assert.ok((await moment(forced.began_at_ms + 1)).some((record) => isDeepStrictEqual(record, forced)));
  assert.equal(await moment(forced.ended_at_ms + 1), []);

  const page: ListHistoryResponse = await grpc("lockmgr.v1.HistoryService/ListHistory", { lock });
  assert.equal(
    page.records.map(({ owner, endedAtMs }) => [owner, Number(endedAtMs)]),
    records.map(({ owner, ended_at_ms }) => [owner, ended_at_ms]),
  );
});

test("both older interfaces leave holds and refusals", async () => {
  const stateless = (method: string, request: object) =>
    grpc(`com.geastalt.lock.grpc.LockService/${method}`, { lock_id: "stateless", ...request });
  const { fencingToken } = await stateless("AcquireLock", { client_id: "anna", timeout_ms: 300_000 });
  await stateless("AcquireLock", { client_id: "bert", timeout_ms: 300_000 });
  await stateless("ReleaseLock", { client_id: "anna", fencing_token: fencingToken });
  const leases: string[] = [];
  for (const owner_id of ["anna", "bert"]) {
    leases.push((await post("lease", { owner_id, ttl_seconds: 300 })).leaseId);
    await post("lock/acquire", { lock_name: "leased", owner_id, lease_id: leases.at(-1) });
  }
  await post("lock/release", { lock_name: "leased", lease_id: leases[0] });
  await untilApplied();
  for (const lock of ["stateless", "leased"])
    assert.equal(await linesOf(lock), ["anna released", "bert refused 1 by anna"]);
});

test("the ranking begins with the worst lock, and has pages", async () => {
  const ranked = await list("ranking?order=refusals&page_size=1");
  const lines = ranked.map(({ lock, refusals, losses }) => `${lock} ${refusals} ${losses}`);
  assert.equal(lines, ["jobs/nightly 3 1", "leased 1 0", "stateless 1 0"]);
  assert.ok(at(ranked, 0).waited_ms > 0);
});

test("pages list each hold once, even if it has the longest name and ends between two of them", async () => {
  const locks = [0, 1, 2, 3, 4].map((number) => `pages/${number}`.padEnd(512, "x"));
  const grants = await Promise.all(locks.map((lock) => hold(lock, "anna")));
  const end = (...numbers: number[]) => Promise.all(numbers.map((each) => release(at(locks, each), grants[each])));
  await end(3, 4);
  await untilApplied();
  const path = "history?prefix=pages/&page_size=1";
  const first = await get(path);
  await end(0, 1);
  await untilApplied();
  const records = [...first.records, ...(await list(path, {}, first.next_page_token))];
  assert.equal(records.map(({ lock }) => lock).sort(), locks);
});

test("a page token that the node has not issued is rejected", async () => {
  for (const route of ["history", "ranking"]) {
    const { next_page_token: foreign } = await get(
      `${route}?page_size=1&prefix=${route === "history" ? "jobs/" : ""}`,
      { node: 1 },
    );
    for (const token of ["nonsense", "held.1", "held.1.1.1.1..x", foreign]) {
      let page = await get(`${route}?page_token=${token}`);
      if (page.next_page_token) page = await get(`${route}?page_token=${page.next_page_token}`);
      assert.is(page.reason, "invalid-page-token", `${route} ${token}`);
    }
  }
});

test("a client gets only the locks that it may see", async () => {
  const viewer = { as: "viewer" };
  await hold("jobs", "anna");
  await untilApplied();
  for (const path of ["history?prefix=", "history?prefix=j", "history?lock=jobs/nightly", "ranking?prefix="]) {
    assert.equal([...new Set((await list(path, viewer)).map(({ lock }) => lock))], ["jobs/nightly"], path);
  }
  for (const path of ["history?lock=jobs", "history?lock=leased", "history?prefix=l", "ranking?prefix=l"]) {
    assert.is((await get(path, viewer)).reason, "forbidden", path);
  }
  assert.is((await get("history", { as: "" })).reason, "unauthenticated");
});

test("all nodes have the same records and counts after a restart and after a kill", async () => {
  const answersOf = (node: number) =>
    Promise.all(["history", "ranking"].map((route) => list(`${route}?prefix=jobs/`, { node })));
  // Node 2 is killed before a query makes it write this hold.
  await release("jobs/last", await hold("jobs/last", "anna"));
  await untilApplied();
  const expected = await answersOf(0);
  for (const [node, signal] of [
    [2, "SIGKILL"],
    [1, "SIGTERM"],
    [0, "SIGKILL"],
  ] as const) {
    at(cluster.nodes, node).signal(signal);
    await at(cluster.nodes, node).ended;
    await cluster.restart(node);
    await untilApplied(node);
    assert.equal(await answersOf(node), expected, `node ${node}`);
  }
});

test("a node that keeps no history names the setting", async () => {
  await cluster.kill(2);
  await cluster.restart(2, { HISTORY_AGE_MAX: "0" });
  for (const route of ["history", "ranking"]) assert.match((await get(route, { node: 2 })).message, "HISTORY_AGE_MAX");
});

test("an idle node knows the present, and one that is cut off answers with a gap", async () => {
  await untilApplied();
  const gapsOf = async (route: string) =>
    (await get(`${route}?since_ms=${Date.now()}`)).gaps.map(({ kind }: Json) => kind).join();
  await until("there is no gap", async () => (await gapsOf("history")) === "");
  await Promise.all([1, 2].map(cluster.kill));
  await until("the node is cut off", async () => (await gapsOf("history")) === "away");
  assert.match(await gapsOf("ranking"), "away");
  assert.equal(await linesOf("jobs/last"), ["anna released"]);
});

test.run();
