// Locks the note that its argument names, reads a line, and stores it in PostgreSQL behind a fence.

import { once } from "node:events";
import { createInterface } from "node:readline";
import { connect } from "lockmgr";
import pg from "pg";

const store = "INSERT INTO notes VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body";
const name = process.argv[2];

const database = new pg.Client();
database.on("error", console.error); // Without a listener, a lost connection ends the process.
await database.connect();
const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
try {
  await client.withLock(name, async ({ token }) => {
    console.log(`holds token ${token}; type the note`);
    const input = createInterface({ input: process.stdin });
    const [body] = await once(input, "line");
    input.close();
    await database.query("BEGIN");
    await database.query("SET LOCAL idle_in_transaction_session_timeout = '10s'");
    await database.query("CALL lockmgr_fence($1, $2)", [name, token]);
    await database.query(store, [name, body]);
    await database.query("COMMIT");
    console.log("stored");
  });
} catch (error) {
  if (error.code !== "LM001") throw error;
  console.log("rejected: a later holder has written");
} finally {
  await client.close();
  // This also rolls back after an error.
  await database.end();
}
