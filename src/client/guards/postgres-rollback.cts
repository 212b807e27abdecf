// G8: rolls back, or else closes the connection. A failed ROLLBACK can leave a working connection in its transaction,
// where PostgreSQL would acknowledge later writes and never commit them. So the call lasts until one of both is certain.

import {
  hasSqlState,
  inFailedTransaction,
  isNodePostgres,
  isOver,
  type NodePostgresClient,
  type PostgresConnection,
  reachesServer,
} from "./postgres-connection.cts";
import { saysGone } from "./postgres-gone.cts";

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
    // A circuit breaker may give the error of another connection as the cause. `end` settles that doubt.
    const isGone = (error: unknown): boolean => saysGone(error, client.end === undefined ? 4 : 0);
    // `end` of a wrapper may also stop its reconnects.
    if (isGone(failure) && !isNodePostgres(client)) return warn("the connection is gone");
    const closed = close(client, warn);
    // Up to version 8.9, `end` of node-postgres never settles on a connection that has ended.
    if (isGone(failure) || closedByPool.has(client) || !reachesServer.has(client)) return;
    let hasFailed = false;
    for (let pauseMs = 250; ; pauseMs += 250) {
      if (await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, pauseMs, false))])) return;
      // A ROLLBACK that has timed out may have arrived, and another transaction may have followed.
      const state: State = id === undefined || hasFailed ? "unknown" : await stateOf(client, id);
      if (state === "over") return;
      // The error of that check may have opened a circuit breaker, whose next trial must go to the ROLLBACK.
      hasFailed = state === "failed";
      if (await sendRollback(client, id).then(() => true, isGone)) return;
    }
  }
}

type State = "over" | "failed" | "unknown";

const stateOf = (client: PostgresConnection, id: unknown): Promise<State> =>
  isOver(client, id).then(
    (hasEnded) => (hasEnded ? "over" : "unknown"),
    (error?: Error) =>
      [error, error?.cause].some((each) => hasSqlState(each, inFailedTransaction)) ? "failed" : "unknown",
  );

/** A wrapper may leave out `command`, but it may also answer in place of PostgreSQL, as a circuit breaker does. */
async function sendRollback(client: PostgresConnection, id: unknown): Promise<void> {
  const result = await client.query("ROLLBACK");
  if (result?.command === "ROLLBACK" || !reachesServer.has(client)) return;
  if (!(await isOver(client, id))) throw new Error("it has not reached PostgreSQL");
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
