// Migrates a schema in PostgreSQL at start-up. Any number of replicas may start at once: each step is applied once, and
// no replica continues before the schema is complete.
//
//   PGHOST=localhost PGUSER=… PGDATABASE=… node migrate.mjs

import { connect } from "lockmgr";
import { fencedPostgresTransaction, postgresFenceTable } from "lockmgr/guards";
import pg from "pg";

const resource = "shop/schema";
const steps = ["CREATE TABLE shop_orders (id int PRIMARY KEY)", "ALTER TABLE shop_orders ADD COLUMN total numeric"];

const pool = new pg.Pool();
const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
try {
  await client.withLock(resource, { waitMs: 10 * 60_000 }, async ({ token, signal }) => {
    await pool.query(postgresFenceTable);
    await pool.query("CREATE TABLE IF NOT EXISTS shop_migrations (step int PRIMARY KEY)");
    const fence = { resource, token, idleMsMax: 60_000 };
    for (const [index, statement] of steps.entries()) {
      signal.throwIfAborted();
      const isNew = await fencedPostgresTransaction(pool, fence, (connection) =>
        applyOnce(connection, index + 1, statement),
      );
      if (isNew) console.log(`applied step ${index + 1}`);
    }
  });
} finally {
  await client.close();
  await pool.end();
}
console.log("the schema is ready");

/** Runs inside a transaction, so a crash leaves either the step with its record, or neither. */
async function applyOnce(connection, step, statement) {
  const { rowCount } = await connection.query("INSERT INTO shop_migrations VALUES ($1) ON CONFLICT DO NOTHING", [step]);
  if (rowCount === 0) return false;
  await connection.query(statement);
  return true;
}
