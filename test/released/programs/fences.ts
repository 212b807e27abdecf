// The fences that a release has stored in PostgreSQL stay valid with today's migration, and so do its triggers and calls.

import assert from "node:assert/strict";
import { postgresFenceSql } from "../../../src/client/guards/index.cts";
import { lastRelease, type Release, releasedFile } from "../../../tools/releases.ts";
import { type Database, withDatabase } from "../../interop/guards/database.ts";
import { errorCodeOf, load, type Postgres, postgresUrl } from "../../interop/guards/packages.ts";
import type { Report } from "../../support/report.ts";
import { installExamples } from "../../support/toolchains.ts";

/** The last release whose clients wrote to lock_fences themselves. They needed only this table. */
const releaseWithGuard = "70d25347" satisfies Release;
const tableOfGuard = "CREATE TABLE lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)";

export async function runReleasedFences(report: Report): Promise<void> {
  await installExamples();
  await withDatabase(report, async (database) => {
    await report.rule(`the fences, triggers and calls of ${lastRelease} work before and after today's migration`, () =>
      inNewDatabase(database, "calls", useProcedure),
    );
    const migration = await releasedFile(releaseWithGuard, "sql/lockmgr-fence.sql");
    for (const [name, schema] of Object.entries({ table: tableOfGuard, migration })) {
      await report.rule(`a fence that ${releaseWithGuard} has stored with its ${name} rejects a lower token`, () =>
        inNewDatabase(database, name, (db) => useStoredFence(db, schema)),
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

/** A database may lack the procedure until today's migration. */
async function useStoredFence(db: Postgres, schema: string): Promise<void> {
  // A double cannot tell this token from the one below it.
  const token = 2n ** 53n + 1n;
  await db.query(`${schema}; ${reports}; INSERT INTO lock_fences VALUES ('report:7', ${token})`);
  await db.query(`${postgresFenceSql} ${trigger}`);
  assert.deepEqual(await fenced(db, token - 1n, token, token + 1n), ["LM001", accepted, accepted]);
  await assertWritten(db, [token, token + 1n]);
}
