// What docs/use/FENCING.md promises of the migration, the procedure lockmgr_fence and the trigger.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { postgresFenceSql, postgresFenceTable } from "../../../src/client/guards/index.cts";
import { releasedFile } from "../../../tools/releases.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import { type Environment, errorCodeOf, type Postgres } from "../guards/packages.ts";
import { adapted, fencingPage, onPage, outputOf, project } from "./snippets.ts";

interface Database {
  readonly connect: () => Promise<Postgres>;
  /** The variables of `psql`. */
  readonly env: Environment;
}

const call = "CALL lockmgr_fence($1, $2)";
const table = "CREATE TABLE reports (id bigint PRIMARY KEY, body text); INSERT INTO reports VALUES (7, 'old')";
const write = "UPDATE reports SET body = 'new'";
const accepted = "no error";
const unfenced = { code: "42501", message: "lockmgr: a write to reports needs a fenced transaction" };
const lacksTriggers = {
  code: "42501",
  message: /^lockmgr: cannot check a write to reports, because lock_fences lacks its triggers.* Reject all earlier/,
};

/** A connection to a database with the migration, and a table with the trigger. */
async function prepared({ connect }: Database): Promise<Postgres> {
  const db = await connect();
  await db.query(`${postgresFenceSql} ${table}; ${onPage("CREATE TRIGGER")}`);
  return db;
}

/** The SQLSTATE of a fenced transaction that goes on to commit even after an error. */
async function fenced(db: Postgres, token: unknown, resource: unknown = "report:7"): Promise<string> {
  await db.query("BEGIN");
  const code = await errorCodeOf(db.query(call, [resource, token]));
  await errorCodeOf(db.query("UPDATE reports SET body = $1", [String(token)]));
  await db.query("COMMIT");
  return code;
}

const cell = async (db: Postgres, query: string): Promise<unknown> =>
  Object.values((await db.query(query)).rows[0] ?? {})[0];
const body = (db: Postgres) => cell(db, "SELECT body FROM reports");

const untilBlocked = (db: Postgres, count = 1) =>
  until(
    "the statement waits",
    async () => (await cell(db, "SELECT count(*) FROM pg_locks WHERE NOT granted")) === `${count}`,
  );

/** Drops the table with the fence of a real grant, sends `afterDrop`, and follows the page's repair. */
const checkRepair = (database: Database, afterDrop: string): Promise<void> =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const cwd = project({
      "repair.sh": onPage("set -e"),
      lockmgr: `#!/bin/sh\nexec "${process.execPath}" "${join(root, "dist/src/cli/main.js")}" "$@"`,
    });
    chmodSync(join(cwd, "lockmgr"), 0o755);
    const env = { ...database.env, PATH: `${cwd}:${database.env.PATH}`, LOCKMGR_ENDPOINTS: at(sites, 0).grpc };
    const shell = (command: string) => outputOf(["sh", "-c", command], { cwd, env });
    const grant = async () => BigInt(await shell("lockmgr run report:7 -- printenv LOCK_TOKEN"));
    const db = await prepared(database);
    const [stale, latest] = [await grant(), await grant()];
    equal(await fenced(db, latest), accepted);
    await db.query(`DROP TABLE lock_fences; ${afterDrop}`);
    // A recreated table stores this token.
    await fenced(db, stale);

    await shell(onPage("$ lockmgr run fence-repair").slice(2));
    deepEqual([await fenced(db, stale), await fenced(db, latest), await body(db)], ["23514", "23514", `${latest}`]);
    const [older, newer] = [await grant(), await grant()];
    deepEqual([await fenced(db, newer), await fenced(db, older), await body(db)], [accepted, "LM001", `${newer}`]);
    await rejects(db.query(write), unfenced);
  });

export const procedureRules: Readonly<Record<string, (database: Database) => Promise<void>>> = {
  "the three steps of the page work in psql, without a node": async ({ connect, env }) => {
    const db = await connect();
    await db.query(table);
    const lockmgr = `lockmgr() { "${process.execPath}" "${join(root, "dist/src/cli/main.js")}" "$@"; }`;
    const [command = "", printed] = onPage("$ lockmgr fence-sql").slice(2).split("\n");
    equal((await run("sh", ["-c", `${lockmgr}; ${command}`], { env })).output, `${printed}\n`);
    await db.query(onPage("CREATE TRIGGER"));
    const transaction = () => run("psql", ["-v", "VERBOSITY=verbose", "-c", onPage("BEGIN;")], { env });
    equal((await transaction()).code, 0);
    equal(await body(db), "new");
    equal(await fenced(db, 35), accepted);
    match(
      (await transaction()).output,
      /LM001: fencing token 34 for "report:7" is stale: the store has already accepted token 35\n/,
    );
    equal(await body(db), "35");
  },

  "an equal or greater token writes, and a smaller one does not, even if its error is ignored": async (database) => {
    const db = await prepared(database);
    const large = 2n ** 53n;
    for (const token of [1n, 1n, large + 1n]) equal(await fenced(db, token), accepted);
    equal(await fenced(db, large), "LM001");
    equal(await body(db), `${large + 1n}`);
    equal(await fenced(db, 2, 'it\'s "another" resource %'), accepted);
  },

  "a missing resource or token is LM002": async (database) => {
    const db = await prepared(database);
    for (const token of [0, -1, null]) equal(await fenced(db, token), "LM002");
    for (const resource of ["", null]) equal(await fenced(db, 1, resource), "LM002");
    await rejects(db.query(call, ["a", 0]), { message: /at least 1, but got 'a' and 0$/ });
    equal(await body(db), "old");
  },

  "a call outside a transaction is LM002, and stores nothing": async (database) => {
    const db = await prepared(database);
    const outside = { code: "LM002", message: "lockmgr_fence must be called in the transaction that writes" };
    await rejects(db.query(call, ["report:7", 5]), outside);
    await rejects(db.query("CALL lockmgr_fence('report:7', 5)"), outside);
    equal(await cell(db, "SELECT count(*) FROM lock_fences"), "0");
  },

  "a savepoint, several statements in one message and a function are transactions": async (database) => {
    const db = await prepared(database);
    const fence = "CALL lockmgr_fence(resource => 'report:7', token => 5)";
    await db.query(
      `CREATE FUNCTION store() RETURNS void LANGUAGE plpgsql AS 'BEGIN ${fence.replaceAll("'", "''")}; END'`,
    );
    for (const statements of [
      ["BEGIN", "SAVEPOINT inner_block", fence, "RELEASE inner_block", write, "COMMIT"],
      [`${fence}; ${write}`],
      ["SELECT store()"],
    ]) {
      for (const statement of statements) await db.query(statement);
    }
    equal(await body(db), "new");
  },

  "a holder waits for an open transaction, and is compared with the token that it commits": async (database) => {
    const [first, second] = [await prepared(database), await database.connect()];
    for (const [held, end, offered, code] of [
      [5, "COMMIT", 4, "LM001"],
      [6, "COMMIT", 7, accepted],
      [9, "ROLLBACK", 8, accepted],
    ] as const) {
      await first.query(`BEGIN; CALL lockmgr_fence('report:7', ${held}); ${write}`);
      const waiting = fenced(second, offered);
      await untilBlocked(first);
      await first.query(end);
      equal(await waiting, code);
      equal(await body(first), code === accepted ? `${offered}` : "new");
    }
  },

  "above READ COMMITTED, a holder that has waited gets 40001, and its retry is judged": async (database) => {
    const [first, second] = [await prepared(database), await database.connect()];
    await second.query("SET default_transaction_isolation = 'repeatable read'");
    await first.query("BEGIN; CALL lockmgr_fence('report:7', 5)");
    const waiting = fenced(second, 4);
    await untilBlocked(first);
    await first.query("COMMIT");
    deepEqual([await waiting, await fenced(second, 4), await fenced(second, 6)], ["40001", "LM001", accepted]);
  },

  "with the page's idle timeout, a paused holder stops blocking the next one, and writes nothing": async (database) => {
    const [next, paused] = [await prepared(database), await database.connect()];
    const unfinished = adapted(onPage("BEGIN;"), { "'10s'": "100", "34": "5", "COMMIT;": "" });
    // PostgreSQL closes the connection.
    paused.on("error", () => undefined);
    await paused.query(unfinished);
    await next.query(`SET lock_timeout = ${patienceMs}`);
    equal(await fenced(next, 6), accepted);
    await rejects(paused.query("COMMIT"));
    equal(await body(next), "6");
  },

  "the trigger rejects each mistake of the page, and accepts a writer that needs no lock": async (database) => {
    const db = await prepared(database);
    await fenced(db, 5);
    const fence = (token: number) => `CALL lockmgr_fence('report:7', ${token})`;
    for (const before of [
      [],
      ["BEGIN", fence(5), "COMMIT"],
      ["BEGIN", fence(5), "ROLLBACK"],
      ["BEGIN", "SAVEPOINT inner_block", fence(4), "ROLLBACK TO inner_block"],
      ["BEGIN", "SAVEPOINT inner_block", fence(5), "ROLLBACK TO inner_block"],
    ]) {
      for (const statement of before) await errorCodeOf(db.query(statement));
      await rejects(db.query(write), unfenced);
      await db.query("ROLLBACK");
    }
    await db.query(`BEGIN; SET LOCAL lockmgr.fenced = 'on'; ${write}; COMMIT`);
    equal(await body(db), "new");
  },

  "a caller needs only SELECT, INSERT and UPDATE on lock_fences": async (database) => {
    const db = await prepared(database);
    await db.query("CREATE ROLE application; GRANT UPDATE ON reports TO application; SET ROLE application");
    equal(await fenced(db, 5), "42501");
    await db.query("RESET ROLE; GRANT SELECT, INSERT, UPDATE ON lock_fences TO application; SET ROLE application");
    deepEqual([await fenced(db, 5), await fenced(db, 4)], [accepted, "LM001"]);
  },

  "the migration keeps the fences and triggers of a release, also from another schema": async ({ connect }) => {
    const db = await connect();
    const released = await releasedFile("c571f2e0", "examples/fenced-write/require-fence.sql");
    await db.query(`${postgresFenceTable}; ${released}; ${table}; ${onPage("CREATE TRIGGER")}`);
    await db.query("INSERT INTO lock_fences VALUES ('report:7', 5)");
    for (const before of ["", "", "CREATE SCHEMA shop; SET search_path = shop, public;"]) {
      await db.query(`${before} ${postgresFenceSql}`);
      deepEqual([await fenced(db, 4), await fenced(db, 5), await body(db)], ["LM001", accepted, "5"]);
      equal(await errorCodeOf(db.query(write)), "42501");
    }
  },

  "the migration upgrades a database of 0.5.0 or 0.6.0, whose trigger still rejects TRUNCATE": async ({ connect }) => {
    const db = await connect();
    for (const released of [
      `${postgresFenceTable}; ${await releasedFile("3bb8e2fe", "examples/fenced-write/require-fence.sql")}`,
      await releasedFile("3c98feea", "sql/lockmgr-fence.sql"),
    ]) {
      await db.query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${released} ${table};
        CREATE TRIGGER require_fence BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reports
          EXECUTE FUNCTION require_fence()`);
      await db.query("INSERT INTO lock_fences VALUES ('report:7', 5)");
      await db.query(postgresFenceSql);
      deepEqual([await fenced(db, 4), await fenced(db, 5), await body(db)], ["LM001", accepted, "5"]);
      for (const statement of [write, "TRUNCATE reports"]) await rejects(db.query(statement), unfenced);
    }
  },

  "if lock_fences lacks a trigger, the error names that cause and a section of the page": async (database) => {
    const db = await prepared(database);
    for (const accident of [
      `DROP TABLE lock_fences; ${postgresFenceTable}`,
      "DROP TRIGGER token_offered ON lock_fences",
      "DROP TRIGGER token_stored ON lock_fences",
    ]) {
      await db.query(`BEGIN; ${accident}; CALL lockmgr_fence('report:7', 5)`);
      await rejects(db.query(write), lacksTriggers);
      await db.query("ROLLBACK");
    }
    const section = /under "(.*)" in FENCING.md/.exec(postgresFenceSql)?.[1];
    ok(fencingPage().includes(`\n### ${section}\n`), section);
  },

  "with intact triggers, an unfenced writer is blamed, even if it cannot see lock_fences": async (database) => {
    const db = await prepared(database);
    await db.query("CREATE ROLE stranger; GRANT UPDATE ON reports TO stranger");
    for (const setting of ["", "SET ROLE stranger", "SET search_path = ''"]) {
      await db.query(setting);
      await rejects(db.query("UPDATE public.reports SET body = 'new'"), unfenced);
    }
  },

  "after the repair of a dropped table, no earlier token writes": (database) => checkRepair(database, ""),

  "after the repair of a table without triggers, no earlier token writes": (database) =>
    checkRepair(database, postgresFenceTable),

  "after a fence is deleted with its entity, a stale holder can only insert it again": async (database) => {
    const db = await prepared(database);
    equal(await fenced(db, 34), accepted);
    await db.query(onPage("BEGIN;", "DELETE FROM lock_fences"));
    equal(await cell(db, "SELECT count(*) FROM lock_fences"), "0");
    deepEqual([await fenced(db, 33), await body(db)], [accepted, undefined]);
    await db.query("BEGIN; CALL lockmgr_fence('report:7', 33); INSERT INTO reports VALUES (7, 'stale'); COMMIT");
    equal(await body(db), "stale");
  },

  "a stale holder deletes neither the entity nor its fence": async (database) => {
    const db = await prepared(database);
    equal(await fenced(db, 36), accepted);
    await rejects(db.query(onPage("BEGIN;", "DELETE FROM lock_fences")), { code: "LM001" });
    await db.query("ROLLBACK");
    deepEqual([await fenced(db, 35), await body(db)], ["LM001", "36"]);
  },

  "a fence has the size that the page gives, within 15 %": async (database) => {
    const db = await prepared(database);
    const sizes = [...fencingPage().matchAll(/about (\d+) bytes/g)].map(([, bytes]) => Number(bytes));
    const rows = 20_000;
    for (const [index, id] of ["100000 + i", "md5(text(i))::uuid"].entries()) {
      await db.query(`TRUNCATE lock_fences;
        INSERT INTO lock_fences SELECT concat('report:', ${id}), i FROM generate_series(1, ${rows}) i`);
      const bytes = Number(await cell(db, "SELECT pg_total_relation_size('lock_fences')")) / rows;
      ok(Math.abs(bytes / Number(sizes[index]) - 1) < 0.15, `${bytes} bytes for ${id}`);
    }
  },

  "migrations that run at the same time all succeed": async ({ connect }) => {
    const [first, ...others] = [await connect(), await connect(), await connect()];
    for (const _ of ["creating", "replacing"]) {
      await first.query(`BEGIN; ${postgresFenceSql}`);
      const waiting = Promise.all(others.map((db) => errorCodeOf(db.query(postgresFenceSql))));
      await untilBlocked(first, others.length);
      await first.query("COMMIT");
      deepEqual(await waiting, [accepted, accepted]);
    }
  },

  "a repeated migration does not wait for a fenced transaction": async (database) => {
    const [holder, db] = [await prepared(database), await database.connect()];
    await holder.query("BEGIN; CALL lockmgr_fence('report:7', 5)");
    await db.query(`SET lock_timeout = 1000; ${postgresFenceSql}`);
    await holder.query(`${write}; COMMIT`);
    equal(await body(db), "new");
  },

  "the migration can be prepared, and has nothing that a driver takes for a parameter": async ({ connect }) => {
    doesNotMatch(postgresFenceSql, /[%?{}]|:\w|\$\d/);
    const db = await connect();
    await db.query({ name: "migration", text: postgresFenceSql } as never);
    equal(await cell(db, "SELECT count(*) FROM lock_fences"), "0");
  },
};
