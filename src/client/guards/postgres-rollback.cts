// F8: rolls back, or else closes the connection. A failed ROLLBACK can leave a working connection in its transaction,
// where PostgreSQL would acknowledge later writes and never commit them: after `query_timeout`, node-postgres drops a
// statement that is still queued. The repeats have a limit, because the caller usually holds a lock.

import { isNodePostgres, type NodePostgresClient, type PostgresConnection } from "./postgres-connection.cts";

/** The first ROLLBACK always gets this long, so that a small limit does not close a healthy connection. */
const firstMsMin = 1_000;
const pauseMs = 100;
const timerMsMax = 2 ** 31 - 1;

/** The connections whose ROLLBACK has failed. */
export const broken: WeakSet<PostgresConnection> = new WeakSet();

export interface RollbackLimits {
  readonly msMax: number;
  /** The pool destroys the connection if it is `broken`. */
  readonly isClosedByPool: boolean;
  readonly isTestDouble: boolean;
}

/**
 * Through a wrapper, a failed rollback is repeated until it succeeds, `end` has closed the connection, or `msMax` has
 * passed. Never rejects, because the caller must get the error that caused the rollback.
 */
export async function rollBack(
  client: NodePostgresClient,
  { msMax, isClosedByPool, isTestDouble }: RollbackLimits,
): Promise<void> {
  const deadline = performance.now() + msMax;
  let failure: unknown = "no response in time";
  const attempt = async (): Promise<boolean> => {
    try {
      await client.query("ROLLBACK");
      return true;
    } catch (error) {
      failure = error;
      return false;
    }
  };
  // The program's own client may still run a long statement, and must stay usable. Its driver sets the limit.
  const isOwnClient = isNodePostgres(client) && !isClosedByPool;
  if (await (isOwnClient ? attempt() : within(Math.max(msMax, firstMsMin), attempt()))) return;
  broken.add(client);
  const warn = (outcome: string): void =>
    process.emitWarning(`lockmgr: the rollback of a fenced transaction failed (${failure}): ${outcome}`, {
      code: "LOCKMGR_ROLLBACK",
    });
  if (isClosedByPool) return warn("the guard closes the connection");
  const closed = close(client, warn);
  // node-postgres refuses statements as soon as `end` is called. Up to version 8.9, that call may never settle.
  if (isOwnClient || isTestDouble) return;
  while (!(await within(pauseMs, closed))) {
    const leftMs = deadline - performance.now();
    if (leftMs <= 0) return warn(`rollbackMsMax (${msMax}) has passed. Close the connection, or it may lose writes`);
    if (await within(leftMs, Promise.race([closed, attempt()]))) return;
  }
}

/** Resolves once `end` has closed the connection, and otherwise never. */
function close(client: NodePostgresClient, warn: (outcome: string) => void): Promise<true> {
  return new Promise((resolve) => {
    const leaveOpen = (cause: unknown): void => warn(`the guard could not close the connection (${cause})`);
    if (typeof client.end !== "function") return leaveOpen("it has no method end");
    warn("the guard closes the connection");
    (async () => client.end?.())().then(() => resolve(true), leaveOpen);
  });
}

/** False if the time passes first. */
function within(ms: number, work: Promise<boolean>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, Math.min(ms, timerMsMax), false);
    void work.then(resolve).finally(() => clearTimeout(timer));
  });
}
