// A lock protects a report in PostgreSQL. The first holder is suspended just before its write, and loses the lock.
// PostgreSQL rejects its late write.
//
//   PGHOST=localhost PGUSER=… PGDATABASE=… node postgres.mjs

import { connect } from "lockmgr";
import { postgresFenceSql } from "lockmgr/guards";
import pg from "pg";
import { endpoints, runScenario } from "./paused-holder.mjs";

const resource = "report:7";

await runScenario(import.meta.filename, {
  before: () =>
    withDatabase(async (database) => {
      await database.query(postgresFenceSql);
      await database.query("CREATE TABLE IF NOT EXISTS reports (id int PRIMARY KEY, author text)");
    }),

  holder: ({ who, print, pause }) =>
    withDatabase(async (database) => {
      const client = await connect(endpoints, { owner: who });
      try {
        await client.withLock(resource, async ({ token, signal }) => {
          print(`holds ${resource} with token ${token}`);
          // The lock is held now, but that can change before the write.
          signal.throwIfAborted();
          await pause();
          await database.query("BEGIN");
          await database.query("SET LOCAL idle_in_transaction_session_timeout = '10s'");
          await database.query("CALL lockmgr_fence($1, $2)", [resource, token]);
          await database.query(
            "INSERT INTO reports (id, author) VALUES (7, $1) ON CONFLICT (id) DO UPDATE SET author = EXCLUDED.author",
            [who],
          );
          await database.query("COMMIT");
          print("has written");
        });
      } catch (error) {
        if (error.code !== "LM001") throw error;
        print(`was rejected: ${error.message}`);
      } finally {
        await client.close();
      }
    }),

  after: () =>
    withDatabase(async (database) => {
      const { rows } = await database.query("SELECT author FROM reports WHERE id = 7");
      console.log(`the report was written by ${rows[0].author}`);
    }),
});

/** Closing the connection rolls back a transaction that has failed. */
async function withDatabase(use) {
  const database = new pg.Client();
  database.on("error", console.error); // Without a listener, a lost connection ends the process.
  await database.connect();
  try {
    return await use(database);
  } finally {
    await database.end();
  }
}
