// Wrappers of a connection: how long the guard waits after a failed rollback, and who gets the warning about them.

import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { join } from "node:path";
import {
  fencedPostgresTransaction,
  type PooledPostgresConnection,
  type PostgresConnection,
} from "../../../../../src/client/guards/index.cts";
import { patienceMs } from "../../../../support/patience.ts";
import type { Report } from "../../../../support/report.ts";
import { root, run } from "../../../../support/run.ts";
import { load, type Postgres, postgresUrl } from "../../packages.ts";
import type { Database } from "../suite.ts";

type Query = PostgresConnection["query"];

const noRoom = () => Promise.reject(new Error("no room"));

async function refusesAfterAbort(client: Postgres, resource: string): Promise<void> {
  const request = new AbortController();
  const query: Query = async (text, values) => {
    request.signal.throwIfAborted();
    return client.query(text, values);
  };
  const change = () => {
    request.abort();
    return query("SELECT");
  };
  const startMs = performance.now();
  await rejects(fencedPostgresTransaction({ query }, { resource, token: 1 }, change), { name: "AbortError" });
  ok(performance.now() - startMs >= 10_000);
}

async function hidesEndOfSession(client: Postgres, resource: string): Promise<void> {
  let errors = 0;
  const query: Query = (text, values) =>
    client.query(text, values).catch(() => Promise.reject(new Error(`database error ${++errors}`)));
  const change = () => query("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)");
  await rejects(fencedPostgresTransaction({ query }, { resource, token: 1, rollbackMsMax: 300 }, change), {
    message: "database error 1",
  });
}

async function commitsElsewhere(client: Postgres, resource: string, other: PostgresConnection): Promise<void> {
  const query: Query = (text, values) => (/^COMMIT|txid_status/.test(text) ? other : client).query(text, values);
  await rejects(
    fencedPostgresTransaction({ query }, { resource, token: 1 }, async () => undefined),
    { code: "UNKNOWN_OUTCOME" },
  );
}

/** The wrapper that `wrap` returns refuses the first rollback. */
const failing =
  (wrap: (query: Query, client: Postgres) => PooledPostgresConnection, expected: "open" | "closed") =>
  async (client: Postgres, resource: string, observer: PostgresConnection): Promise<void> => {
    let rollbacks = 0;
    const query: Query = (text, values) =>
      text === "ROLLBACK" && ++rollbacks === 1 ? Promise.reject(new Error("timeout")) : client.query(text, values);
    const pool = { totalCount: 1, connect: async () => wrap(query, client) };
    const options = { resource, token: 1, rollbackMsMax: patienceMs };
    await rejects(
      fencedPostgresTransaction(pool, options, (_) => noRoom()),
      /no room/,
    );
    const write = client.query("INSERT INTO writes (scene) VALUES ($1)", [resource]);
    if (expected === "closed") return rejects(write, /not queryable/);
    await write;
    equal((await observer.query("SELECT FROM writes WHERE scene = $1", [resource])).rowCount, 1);
  };

const release = () => undefined;

const scenes = {
  "that refuses statements after its request has ended lets the call end after 10 s": refusesAfterAbort,
  "that hides the end of its session lets the call end with the first error": hidesEndOfSession,
  "that sends the commit on another connection, as a pool may, gets no success": commitsElsewhere,
  "whose end works is closed": failing((query, client) => ({ query, release, end: () => client.end() }), "closed"),
  "whose end fails loses no later write": failing((query) => ({ query, release, end: noRoom }), "open"),
  "from a pool that cannot destroy it loses no later write": failing((query) => ({ query, release }), "open"),
};

/** The warning comes once in a process, so each of these runs in its own. `guard` and `raise` take a database. */
const programs: readonly (readonly [what: string, body: string, warnings: number])[] = [
  [
    "node-postgres's client, a subclass, a pool and its clients get no warning",
    `await guard(client);
     await guard(pool);
     for (const own of [await pool.connect(), await connected(class extends pg.Client {})]) await guard(own);
     await raise(client);`,
    0,
  ],
  [
    "a module with the query of a pool works, and gets one warning",
    "for (const _ of [1, 2]) await guard({ query: (text, values) => pool.query(text, values) });",
    1,
  ],
  ["raisePostgresFence warns of a wrapper", "await raise({ query: client.query.bind(client) });", 1],
];

const programOf = (body: string): string => `
  const pg = require("pg");
  const guards = require(${JSON.stringify(join(root, "dist/src/client/guards/index.cjs"))});
  const fence = { resource: "warning", token: 1 };
  const connected = async (Client) => { const client = new Client(); await client.connect(); return client; };
  const guard = (database) => guards.fencedPostgresTransaction(database, fence, async (lent) => {
    if (lent) await guards.raisePostgresFence(lent, fence);
  });
  const raise = async (connection) => {
    await connection.query("BEGIN");
    await guards.raisePostgresFence(connection, fence);
    await connection.query("COMMIT");
  };
  connected(pg.Client).then(async (client) => {
    const pool = new pg.Pool();
    ${body}
    setImmediate(process.exit);
  });`;

export async function checkWrappers(report: Report, { env, observer }: Database): Promise<void> {
  for (const [name, play] of Object.entries(scenes)) {
    await report.rule(`typescript: a wrapper ${name}`, async () => {
      const client = new (load("pg").Client)(postgresUrl(env));
      await client.on("error", () => undefined).connect();
      await play(client, name, observer).finally(() => client.end());
    });
  }
  for (const [what, body, warnings] of programs) {
    await report.rule(`typescript: ${what}`, async () => {
      const args = ["--throw-deprecation", "--eval", programOf(body)];
      const { code, output } = await run(process.execPath, args, { cwd: join(root, "examples"), env });
      deepEqual([code, output.match(/Warning:/g)?.length ?? 0], [0, warnings], output);
      if (warnings > 0) match(output, /LOCKMGR_WRAPPER.*lockmgr: .*pool loses the writes.*CALL lockmgr_fence/);
    });
  }
}
