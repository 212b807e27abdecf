// A lock protects a report in PostgreSQL. The first holder is suspended just before its write, and loses the lock.
// PostgreSQL rejects its late write.
//
//   PGHOST=localhost PGUSER=… PGDATABASE=… node postgres.mjs

import { connect } from "lockmgr";
import { fencedPostgresTransaction, postgresFenceTable } from "lockmgr/guards";
import pg from "pg";
import { endpoints, runScenario } from "./paused-holder.mjs";

const resource = "report:7";

await runScenario(import.meta.filename, {
  before: () =>
    withPool(async (pool) => {
      await pool.query(postgresFenceTable);
      await pool.query("CREATE TABLE IF NOT EXISTS reports (id int PRIMARY KEY, author text)");
    }),

  holder: ({ who, print, pause }) =>
    withPool(async (pool) => {
      const client = await connect(endpoints, { owner: who });
      try {
        await client.withLock(resource, async ({ token, signal }) => {
          print(`holds ${resource} with token ${token}`);
          // The lock is held now, but that can change before the write.
          signal.throwIfAborted();
          await pause();
          await fencedPostgresTransaction(pool, { resource, token, idleMsMax: 10_000 }, (connection) =>
            connection.query(
              "INSERT INTO reports (id, author) VALUES (7, $1) ON CONFLICT (id) DO UPDATE SET author = EXCLUDED.author",
              [who],
            ),
          );
          print("has written");
        });
      } catch (error) {
        if (error.code !== "STALE_TOKEN") throw error;
        print(`was rejected: ${error.message}`);
      } finally {
        await client.close();
      }
    }),

  after: () =>
    withPool(async (pool) => {
      const { rows } = await pool.query("SELECT author FROM reports WHERE id = 7");
      console.log(`the report was written by ${rows[0].author}`);
    }),
});

async function withPool(use) {
  const pool = new pg.Pool();
  try {
    return await use(pool);
  } finally {
    await pool.end();
  }
}
