// G8: rolls back, or else closes the connection. A failed ROLLBACK can leave a working connection in its transaction,
// where PostgreSQL would acknowledge later writes and never commit them.

import { type NodePostgresClient, type PostgresConnection, reachesServer } from "./postgres-connection.cts";

/** The connections whose ROLLBACK has failed. */
export const broken: WeakSet<PostgresConnection> = new WeakSet();

/** Never rejects, because the caller must get the error that caused the rollback. */
export async function rollBack(client: NodePostgresClient): Promise<void> {
  const canEnd = typeof client.end === "function";
  try {
    await (canEnd ? client.query("ROLLBACK") : insistOnRollback(client));
  } catch (failure) {
    broken.add(client);
    const warn = (outcome: string): void =>
      process.emitWarning(`lockmgr: the rollback of a fenced transaction failed (${failure}): ${outcome}`, {
        code: "LOCKMGR_ROLLBACK",
      });
    const leaveOpen = (cause: unknown): void => {
      if (reachesServer.has(client)) rollBackFirst(client);
      warn(`close the connection, because the guard could not (${cause})`);
    };
    if (!canEnd) return leaveOpen("it has no method end");
    // Not awaited: up to version 8.9, `end` of node-postgres never settles on a connection that has ended.
    (async () => client.end?.())().catch(leaveOpen);
    warn("the guard closes the connection");
  }
}

/** node-postgres has dropped the statement from its queue, behind one that still runs. The error has no code. */
const timedOut = /Query read timeout/;
const gone = /is not queryable|CONNECTION_(CLOSED|ENDED)/;
/** Any other error fits both a living connection and a dead one, on which the call must end. */
const doubtsMax = 20;
const pauseMs = 250;

/** For a wrapper that the guard cannot close. The program may also use the connection behind it. */
async function insistOnRollback(client: PostgresConnection): Promise<unknown> {
  for (let doubts = 0; ; ) {
    try {
      return await client.query("ROLLBACK");
    } catch (failure) {
      if (!says(failure, timedOut)) doubts += 1;
      if (doubts === doubtsMax || says(failure, gone) || !reachesServer.has(client)) throw failure;
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}

/** A wrapper may quote the error of its driver, or give it as a cause. */
const says = (failure: unknown, text: RegExp, depth = 0): boolean =>
  text.test(String((failure as Error | null)?.message)) ||
  (depth < 4 && says((failure as Error | null)?.cause, text, depth + 1));

/** Replaces `query` until a ROLLBACK has succeeded. Each statement waits for one, and fails with it. */
function rollBackFirst(client: PostgresConnection): void {
  const { query } = client;
  let rollback: Promise<void> | undefined;
  const send = async (): Promise<void> => {
    await query.call(client, "ROLLBACK");
    Reflect.set(client, "query", query);
  };
  const apply = async (_: unknown, self: unknown, statement: unknown[]): Promise<unknown> => {
    rollback ??= send().catch((failure: unknown) => {
      rollback = undefined;
      throw failure;
    });
    await rollback;
    return Reflect.apply(query, self, statement);
  };
  Reflect.set(client, "query", new Proxy(query, { apply }));
}
