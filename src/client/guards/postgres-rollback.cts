// G8: rolls back, or else closes the connection. A failed ROLLBACK can leave a working connection in its transaction,
// where PostgreSQL would acknowledge later writes and never commit them.

import { LockError } from "../errors.cts";
import {
  checkIdle,
  hasSqlState,
  inFailedTransaction,
  type NodePostgresClient,
  type PostgresConnection,
  reachesServer,
  rowOf,
} from "./postgres-connection.cts";

/** The connections whose ROLLBACK has failed. */
export const broken: WeakSet<PostgresConnection> = new WeakSet();

/**
 * `id` is that of the transaction, if the guard has learned it. Never rejects, because the caller must get the error
 * that caused the rollback.
 */
export async function rollBack(client: NodePostgresClient, id?: unknown): Promise<void> {
  const canEnd = typeof client.end === "function";
  try {
    await (canEnd ? client.query("ROLLBACK") : insistOnRollback(client));
  } catch (failure) {
    broken.add(client);
    const warn = (outcome: string): void =>
      process.emitWarning(`lockmgr: the rollback of a fenced transaction failed (${failure}): ${outcome}`, {
        code: "LOCKMGR_ROLLBACK",
      });
    const leaveOpen = (cause: unknown): void => warn(`close the connection, because the guard could not (${cause})`);
    // Only `end` of node-postgres is known to stop statements at once. That of a wrapper may also stop its reconnects.
    if (!canEnd || client.connection?.prependListener === undefined) {
      if (says(failure, gone)) return warn("the connection is gone");
      if (reachesServer.has(client)) holdBackStatements(client, id);
    }
    if (!canEnd) return leaveOpen("it has no method end");
    // Not awaited: up to version 8.9, `end` of node-postgres never settles on a connection that has ended.
    (async () => client.end?.())().catch(leaveOpen);
    warn("the guard closes the connection");
  }
}

/** node-postgres has dropped the statement from its queue, behind one that still runs. The error has no code. */
const timedOut = /Query read timeout/;
/** The words of node-postgres, Postgres.js and TypeORM. */
const gone = /is not queryable|Connection terminated|CONNECTION_(CLOSED|ENDED)|Query runner already released/;
/**
 * Any other error fits both a living connection and a dead one, on which the call must end. The pauses add up to
 * 48 seconds, because a circuit breaker usually stays open for 30.
 */
const doubtsMax = 20;
const pauseMsAfter = (doubts: number): number => 250 * Math.max(1, doubts);

/** For a wrapper that the guard cannot close. The program may also use the connection behind it. */
async function insistOnRollback(client: PostgresConnection): Promise<unknown> {
  for (let doubts = 0; ; ) {
    try {
      return await client.query("ROLLBACK");
    } catch (failure) {
      if (!says(failure, timedOut)) doubts += 1;
      if (doubts === doubtsMax || says(failure, gone) || !reachesServer.has(client)) throw failure;
      await new Promise((resolve) => setTimeout(resolve, pauseMsAfter(doubts)));
    }
  }
}

/** A wrapper may quote the error of its driver, or give it as a cause. */
const says = (failure: unknown, text: RegExp, depth = 0): boolean =>
  text.test(String((failure as Error | null)?.message)) ||
  (depth < 4 && says((failure as Error | null)?.cause, text, depth + 1));

/** Replaces `query` until the connection has left the transaction. Each statement waits for that, or fails. */
function holdBackStatements(client: PostgresConnection, id: unknown): void {
  const { query } = client;
  let leaving: Promise<unknown> | undefined;
  const apply = async (_: unknown, self: unknown, statement: unknown[]): Promise<unknown> => {
    leaving ??= leave({ query: query.bind(client) }, id).then(
      () => Reflect.set(client, "query", query),
      (failure: unknown) => {
        leaving = undefined;
        throw failure;
      },
    );
    await leaving;
    return Reflect.apply(query, self, statement);
  };
  Reflect.set(client, "query", new Proxy(query, { apply }));
}

/** By now, the wrapper may lead to another transaction, which must not be rolled back. */
async function leave(client: PostgresConnection, id: unknown): Promise<void> {
  if (id === undefined) {
    if ((await checkIdle(client)) !== null) return;
    throw new LockError("INVALID", "the connection may be in a transaction that the guard could not end: close it");
  }
  try {
    const { own } = rowOf(await client.query("SELECT txid_current_if_assigned()::text = $1 AS own", [id]));
    if (own === true) await client.query("ROLLBACK");
  } catch (error) {
    // A failed transaction acknowledges no write.
    if (!hasSqlState(error, inFailedTransaction)) throw error;
  }
}
