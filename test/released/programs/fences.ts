// The fences that a release has stored in PostgreSQL stay valid with today's migration, and so do its triggers and calls.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { postgresFenceSql } from "../../../src/client/guards/index.cts";
import { buildRelease, lastRelease, type Release, releasedFile } from "../../../tools/releases.ts";
import { type Database, withDatabase } from "../../interop/guards/database.ts";
import { errorCodeOf, load, type Postgres, postgresUrl } from "../../interop/guards/packages.ts";
import type { Report } from "../../support/report.ts";
import { installExamples } from "../../support/toolchains.ts";

/** 0.12.0, the last release whose clients wrote to lock_fences themselves. */
const releaseWithGuard = "70d25347" satisfies Release;

interface Fence {
  readonly resource: string;
  readonly token: bigint;
}

interface ReleasedGuard {
  readonly postgresFenceSql: string;
  readonly postgresFenceTable: string;
  readonly fencedPostgresTransaction: (db: Postgres, fence: Fence, change: () => Promise<unknown>) => Promise<unknown>;
  readonly raisePostgresFence: (db: Postgres, fence: Fence) => Promise<void>;
}

export async function runReleasedFences(report: Report): Promise<void> {
  await installExamples();
  await withDatabase(report, async (database) => {
    await report.rule(`the fences, triggers and calls of ${lastRelease} work before and after today's migration`, () =>
      inNewDatabase(database, "calls", useProcedure),
    );
    for (const schema of ["postgresFenceTable", "postgresFenceSql"] as const) {
      await report.rule(`a fence of the guard of ${releaseWithGuard} rejects a lower token, after its ${schema}`, () =>
        inNewDatabase(database, schema, (db) => useFencesOfGuard(db, schema)),
      );
    }
  });
}

async function inNewDatabase({ env, observer }: Database, name: string, use: (db: Postgres) => Promise<void>) {
  await observer.query(`CREATE DATABASE "${name}"`);
  const db = new (load("pg").Client)(postgresUrl({ ...env, PGDATABASE: name }));
  await db.connect();
  await use(db).finally(() => db.end());
}

const call = (token: number | bigint) => `CALL lockmgr_fence(resource => 'report:7', token => ${token})`;
const write = (token: number | bigint) => `INSERT INTO reports VALUES (${token})`;
const reports = "CREATE TABLE reports (token bigint)";
const trigger = "CREATE TRIGGER require_fence BEFORE INSERT ON reports EXECUTE FUNCTION require_fence()";
const accepted = "no error";

/** The SQLSTATE of a fenced transaction for each token. */
async function fenced(db: Postgres, ...tokens: readonly (number | bigint)[]): Promise<string[]> {
  const codes = [];
  for (const token of tokens) {
    await db.query("BEGIN");
    codes.push(await errorCodeOf(db.query(`${call(token)}; ${write(token)}`)));
    await db.query("COMMIT");
  }
  return codes;
}

async function assertWritten(db: Postgres, tokens: readonly (number | bigint)[]): Promise<void> {
  const { rows } = await db.query("SELECT token FROM reports ORDER BY token");
  assert.deepEqual(
    rows,
    tokens.map((token) => ({ token: String(token) })),
  );
}

/** Programs tell the failures of `lockmgr_fence` apart by their SQLSTATE. */
async function useProcedure(db: Postgres): Promise<void> {
  await db.query(`${await releasedFile(lastRelease, "sql/lockmgr-fence.sql")} ${reports}; ${trigger}`);
  assert.deepEqual(await fenced(db, 5), [accepted]);
  for (const migration of ["", postgresFenceSql]) {
    await db.query(migration);
    assert.deepEqual(await fenced(db, 4, 0, 5), ["LM001", "LM002", accepted]);
    assert.equal(await errorCodeOf(db.query(call(6))), "LM002");
    assert.equal(await errorCodeOf(db.query(write(6))), "42501");
  }
  await assertWritten(db, [5, 5, 5]);
}

/** The guard needed only the table, so a database may lack the procedure until today's migration. */
async function useFencesOfGuard(db: Postgres, schema: "postgresFenceTable" | "postgresFenceSql"): Promise<void> {
  const entry = join(await buildRelease(releaseWithGuard), "dist/src/client/guards/index.cjs");
  const guard: ReleasedGuard = createRequire(import.meta.url)(entry);
  const guarded = (token: bigint) =>
    errorCodeOf(guard.fencedPostgresTransaction(db, { resource: "report:7", token }, () => db.query(write(token))));
  // A double cannot tell this token from the one below it.
  const token = 2n ** 53n + 1n;
  await db.query(`${guard[schema]}; ${reports}`);
  assert.equal(await guarded(token), accepted);

  await db.query(`${postgresFenceSql} ${trigger}`);
  assert.deepEqual(await fenced(db, token - 1n, token, token + 1n), ["LM001", accepted, accepted]);

  // While an application is upgraded, some of its replicas still use the guard.
  assert.deepEqual([await guarded(token), await guarded(token + 2n)], ["STALE_TOKEN", accepted]);
  await db.query("BEGIN");
  await guard.raisePostgresFence(db, { resource: "report:7", token: token + 3n });
  await db.query("COMMIT");
  assert.deepEqual(await fenced(db, token + 2n, token + 3n), ["LM001", accepted]);
  await assertWritten(db, [token, token, token + 1n, token + 2n, token + 3n]);
}
