// G8: rolls back, or else closes the connection. A failed ROLLBACK can leave a working connection in its transaction,
// where PostgreSQL would acknowledge later writes and never commit them. So the call lasts until one of both is certain.

import {
  checkIdle,
  type NodePostgresClient,
  type PostgresConnection,
  reachesServer,
  rowOf,
} from "./postgres-connection.cts";

/** The connections whose ROLLBACK has failed. */
export const broken: WeakSet<PostgresConnection> = new WeakSet();

/** The connections that the guard has taken from a pool which closes them if they are broken. */
export const closedByPool: WeakSet<PostgresConnection> = new WeakSet();

/**
 * `id` is that of the transaction, if the guard has learned it. Never rejects, because the caller must get the error
 * that caused the rollback.
 */
export async function rollBack(client: NodePostgresClient, id?: unknown): Promise<void> {
  try {
    await sendRollback(client, id);
  } catch (failure) {
    broken.add(client);
    const warn = (outcome: string): void =>
      process.emitWarning(`lockmgr: the rollback of a fenced transaction failed (${failure}): ${outcome}`, {
        code: "LOCKMGR_ROLLBACK",
      });
    // `end` of a wrapper may also stop its reconnects.
    if (isGone(failure) && client.connection?.prependListener === undefined) return warn("the connection is gone");
    const closed = close(client, warn);
    // Up to version 8.9, `end` of node-postgres never settles on a connection that has ended.
    if (isGone(failure) || closedByPool.has(client) || !reachesServer.has(client)) return;
    for (let pauseMs = 250; ; pauseMs += 250) {
      if (await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, pauseMs, false))])) return;
      if (await sendRollback(client, id).then(() => true, isGone)) return;
    }
  }
}

/** A wrapper may leave out `command`, but it may also answer in place of PostgreSQL, as a circuit breaker does. */
async function sendRollback(client: PostgresConnection, id: unknown): Promise<void> {
  const result = await client.query("ROLLBACK");
  if (result?.command === "ROLLBACK" || !reachesServer.has(client)) return;
  // With the id, a transaction that another job has begun since does not count.
  const { over } = rowOf(
    await client.query("SELECT coalesce(txid_current_if_assigned()::text <> $1, true) AS over", [id ?? ""]),
  );
  if (over !== true || (id === undefined && (await checkIdle(client)) === null)) {
    throw new Error("it has not reached PostgreSQL");
  }
}

/** Resolves once `end` has closed the connection, and otherwise never. */
function close(client: NodePostgresClient, warn: (outcome: string) => void): Promise<true> {
  return new Promise((resolve) => {
    const leaveOpen = (cause: unknown): void =>
      warn(`close the connection, because the guard could not (${cause}). The call waits for that, or for a rollback`);
    if (typeof client.end === "function") (async () => client.end?.())().then(() => resolve(true), leaveOpen);
    else if (!closedByPool.has(client)) return leaveOpen("it has no method end");
    warn("the guard closes the connection");
  });
}

/** Most of these errors have no code. */
const gone = [
  /is not queryable|Connection terminated/, // node-postgres
  /CONNECTION_(CLOSED|ENDED|DESTROYED)/, // Postgres.js
  /Query runner already released/, // TypeORM
  /released or lost connection|on a disconnected client/, // pg-promise
  /Backend has been terminated|Client is destroyed/, // Slonik
  /PGlite is clos/,
];

/** A wrapper may quote the error of its driver, or give it as a cause. */
const isGone = (failure: unknown, depth = 0): boolean =>
  gone.some((text) => text.test(String((failure as Error | null)?.message))) ||
  (depth < 4 && isGone((failure as Error | null)?.cause, depth + 1));
