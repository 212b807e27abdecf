// Migrates a schema in PostgreSQL at start-up. Any number of replicas may start at once: each step is applied once, and
// no replica continues before the schema is complete.
//
//   PGHOST=localhost PGUSER=… PGDATABASE=… node migrate.mjs

import { connect } from "lockmgr";
import { postgresFenceSql } from "lockmgr/guards";
import pg from "pg";

const resource = "shop/schema";
const steps = ["CREATE TABLE shop_orders (id int PRIMARY KEY)", "ALTER TABLE shop_orders ADD COLUMN total numeric"];

const database = new pg.Client();
database.on("error", console.error); // Without a listener, a lost connection ends the process.
const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090", { connectTimeoutMs: 120_000 });
try {
  await client.withLock(resource, { waitMs: 10 * 60_000 }, async ({ token, signal }) => {
    await database.connect();
    await database.query(postgresFenceSql);
    await database.query("CREATE TABLE IF NOT EXISTS shop_migrations (step int PRIMARY KEY)");
    for (const [index, statement] of steps.entries()) {
      signal.throwIfAborted();
      await database.query("BEGIN");
      await database.query("SET LOCAL idle_in_transaction_session_timeout = '10s'");
      await database.query("CALL lockmgr_fence($1, $2)", [resource, token]);
      const isNew = await applyOnce(index + 1, statement);
      await database.query("COMMIT");
      if (isNew) console.log(`applied step ${index + 1}`);
    }
  });
} finally {
  await client.close();
  // This also rolls back after an error.
  await database.end();
}
console.log("the schema is ready");

/** Runs inside a transaction, so a crash leaves either the step with its record, or neither. */
async function applyOnce(step, statement) {
  const { rowCount } = await database.query("INSERT INTO shop_migrations VALUES ($1) ON CONFLICT DO NOTHING", [step]);
  if (rowCount === 0) return false;
  await database.query(statement);
  return true;
}
