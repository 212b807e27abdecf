// Data that real nodes of the releases have written, and checks of today's node against it. Each archive in fixtures/
// has a JSON file that says how it was made and what the released nodes responded. Neither may ever change.

import { execFile, execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { root } from "../../../tools/releases.ts";
import { at } from "../../support/nodes/cluster.ts";
import { launch, planSites, temporaryDirectory, untilReady } from "../../support/nodes/node-process.ts";

const fixtures = join(root, "test", "released", "data", "fixtures");

/** Unpacks an archive into a new temporary directory. */
export function unpack(name: string): string {
  const directory = temporaryDirectory();
  execFileSync("tar", ["-xzf", join(fixtures, `${name}.tar.gz`), "-C", directory]);
  return directory;
}

export const expectationOf = <Expected>(name: string): Expected =>
  JSON.parse(readFileSync(join(fixtures, `${name}.json`), "utf8"));

export interface Counters {
  readonly last_token: number;
  readonly last_lease_id: number;
}

/** The principals of a node with an access file, and the token of each. `ops` manages all locks. */
export interface Access {
  readonly access?: object;
  readonly tokens?: Readonly<Record<string, string>>;
}

/** What a single node contained. */
export interface Contents extends Counters, Access {
  readonly leases: readonly object[];
  readonly locks: readonly {
    readonly name: string;
    readonly holders: readonly object[];
    readonly waiters: readonly { readonly owner: string }[];
  }[];
  /** Locks that were released. */
  readonly free: readonly string[];
  /** Requests that were granted. */
  readonly retries: readonly {
    readonly as?: string;
    readonly lock: string;
    readonly request: { readonly lease_id: number };
    readonly token: number;
  }[];
}

export interface Finished {
  readonly code: number | string;
  readonly stdout: string;
  readonly stderr: string;
}

export const run = (program: string, args: readonly string[], cwd: string, env: object = {}): Promise<Finished> =>
  new Promise((resolve) => {
    execFile(program, args, { cwd, env: { ...process.env, ...env } }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : (error.code ?? `${error.signal}`), stdout, stderr }),
    );
  });

export const lockmgr = (cwd: string, ...args: string[]): Promise<Finished> =>
  run(process.execPath, [join(root, "dist", "src", "cli", "main.js"), ...args], cwd);

/** Restores a backup in `directory`, and returns the new data directory. */
export async function restore(directory: string, file: string): Promise<string> {
  const { code, stderr } = await lockmgr(directory, "snapshot", "restore", file, "--data-dir", `${file}.restored`);
  assert.is(code, 0, stderr);
  return join(directory, `${file}.restored`);
}

/** Calls the HTTP interface of a node: GET, or POST if there is a body. The default principal is `ops`. */
export type Http = (
  path: string,
  body?: object,
  principal?: string,
) => Promise<{ readonly status: number; readonly body: unknown }>;

/** Runs today's node on `dataDir` during `use`. */
export async function withNode(
  dataDir: string,
  use: (http: Http) => Promise<void>,
  { access, tokens }: Access = {},
): Promise<void> {
  const site = at(await planSites(1, dataDir), 0);
  // With the default age, a stored history would be removed a week after its release.
  const env: Record<string, string> = { DATA_DIR: dataDir, HISTORY_AGE_MAX: "3650d" };
  if (access !== undefined) {
    env.ACCESS_FILE = join(temporaryDirectory(), "access.json");
    writeFileSync(env.ACCESS_FILE, JSON.stringify(access));
  }
  const node = launch(site, { env });
  try {
    await untilReady(node);
    await use(async (path, body, principal = "ops") => {
      const response = await fetch(`${site.http}${path}`, {
        ...(tokens && { headers: { authorization: `Bearer ${tokens[principal]}` } }),
        ...(body && { method: "POST", body: JSON.stringify(body) }),
      });
      return { status: response.status, body: await response.json() };
    });
  } finally {
    node.signal("SIGTERM");
    await node.ended;
  }
}

/** Asserts that `actual` has the fields of `expected`; later releases may add others. A function is a condition. */
export function assertHas(actual: unknown, expected: unknown, path: string): void {
  const message = `${path} is ${JSON.stringify(actual)}`;
  if (typeof expected === "function") assert.ok(expected(actual), `${message}, which fails ${expected}`);
  else if (typeof expected !== "object" || expected === null) assert.is(actual, expected, message);
  else {
    assert.ok(typeof actual === "object" && actual !== null, message);
    if (Array.isArray(expected)) assert.is((actual as unknown[]).length, expected.length, message);
    for (const [key, value] of Object.entries(expected)) {
      assertHas((actual as Record<string, unknown>)[key], value, `${path}.${key}`);
    }
  }
}

export const lockPath = (name: string): string => `/v1/locks/${encodeURIComponent(name)}`;

export const acquire = (
  http: Http,
  name: string,
  request: object = { owner: "new", ttl_ms: 300_000 },
  principal?: string,
) => http(`${lockPath(name)}:acquire`, request, principal);

/** A restore drops waiting requests, which their clients repeat. */
export const withoutWaiters = (contents: Contents): Contents => ({
  ...contents,
  locks: contents.locks.map((lock) => ({ ...lock, waiters: [] })),
});

export async function checkContents(http: Http, { leases, locks }: Contents): Promise<void> {
  assertHas(await http("/v1/leases?page_size=1000"), { body: { leases } }, "leases");
  const listed = locks.map(({ waiters: _, ...lock }) => lock);
  assertHas(await http("/v1/locks?page_size=1000"), { body: { locks: listed } }, "locks");
  for (const { name, waiters } of locks) {
    assertHas(await http(`${lockPath(name)}/waiters`), { body: { waiters } }, `waiters of ${name}`);
  }
}

/** Takes a free lock and opens a lease. Their numbers must be new. */
export async function checkCounters(http: Http, free: string, counters: Counters): Promise<void> {
  const token = (token: number) => token > counters.last_token;
  assertHas(await acquire(http, free), { status: 200, body: { granted: { token } } }, free);
  const opened = await http("/v1/leases", { owner: "new", ttl_ms: 300_000 });
  assertHas(opened, { body: { lease_id: (id: number) => id > counters.last_lease_id } }, "new lease");
}

/** Held locks are refused, numbers grow, a retry gets its grant, and the first waiter follows a release. */
export async function checkBehaviour(http: Http, contents: Contents): Promise<void> {
  for (const { name, holders } of contents.locks) {
    const reason = holders.length > 0 ? "held" : "delayed";
    assertHas(await acquire(http, name), { status: 409, body: { reason } }, name);
  }
  for (const name of contents.free) await checkCounters(http, name, contents);
  for (const { as, lock, request, token } of contents.retries) {
    const { lease_id } = request;
    const renewal = `/v1/leases/${lease_id}:renew`;
    if (as !== undefined)
      assertHas(await http(renewal, {}, "payments"), { status: 404 }, `foreign renewal for ${lock}`);
    assertHas(await http(renewal, {}, as), { status: 200 }, `renewal for ${lock}`);
    assertHas(await acquire(http, lock, request, as), { body: { granted: { token } } }, `retry for ${lock}`);
    const released = await http(`${lockPath(lock)}:release`, { lease_id, token }, as);
    assertHas(released, { body: { how: "released" } }, `release of ${lock}`);
    const next = contents.locks.find(({ name }) => name === lock)?.waiters.slice(0, 1);
    const holders = next?.map(({ owner }) => ({ owner }));
    assertHas(await http(lockPath(lock)), { body: { lock: { holders } } }, `${lock} after its release`);
  }
}
