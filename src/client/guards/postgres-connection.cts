// What the guard for PostgreSQL needs from a driver, and how it watches a connection while it uses it. Only `query` is
// required. With node-postgres it also uses the events of the client, and its queue of statements.

import { LockError } from "../errors.cts";

/** One connection, such as `Client` and `PoolClient` of node-postgres. */
export interface PostgresConnection {
  query(text: string, values?: unknown[]): Promise<PostgresResult>;
}

/** The part of a query result that the guards use. */
export interface PostgresResult {
  readonly rows: readonly unknown[];
  readonly rowCount: number | null;
  readonly command?: string;
}

/** A connection from a pool, such as `PoolClient` of node-postgres. */
export interface PooledPostgresConnection extends PostgresConnection {
  release(destroy?: boolean): void;
}

/** A pool, such as `Pool` of node-postgres. */
export interface PostgresPool<Connection extends PooledPostgresConnection = PooledPostgresConnection> {
  readonly totalCount: number;
  connect(): Promise<Connection>;
  /** Never called. TypeScript infers `Connection` only if the overloads match those of node-postgres. */
  connect(callback: never): void;
}

type StatusListener = (message: { readonly status: string }) => void;

/** What a client of node-postgres has beside `query`. */
interface NodePostgresClient extends PostgresConnection {
  on?(event: "error", listener: () => void): unknown;
  off?(event: "error", listener: () => void): unknown;
  readonly connection?: {
    prependListener?(event: "readyForQuery", listener: StatusListener): unknown;
    off?(event: "readyForQuery", listener: StatusListener): unknown;
  };
  readonly _queryQueue?: unknown[];
  /** The name of `_queryQueue` in older versions. */
  readonly queryQueue?: unknown[];
}

/** The first row of a result. Test doubles may return none, or other columns. */
export const rowOf = ({ rows }: PostgresResult): Readonly<Record<string, unknown>> =>
  (rows[0] ?? {}) as Record<string, unknown>;

export const hasSqlState = (error: unknown, state: string): boolean =>
  (error as { code?: unknown } | null)?.code === state;

/** The SQLSTATE of every statement in a transaction in which one has failed. */
export const inFailedTransaction = "25P02";

/** Sends at least one statement, so that a BEGIN which another job has only queued counts too. */
export async function isInTransaction(client: NodePostgresClient): Promise<boolean> {
  const { connection } = client;
  if (connection?.prependListener !== undefined) {
    // Unlike a query, an empty statement lets the other job still choose its isolation level.
    let isOpen: boolean | undefined;
    const listener: StatusListener = ({ status }) => {
      isOpen = status !== "I";
    };
    connection.prependListener("readyForQuery", listener);
    await client.query("").finally(() => connection.off?.("readyForQuery", listener));
    // In a wrapper, `connection` can be something else.
    if (isOpen !== undefined) return isOpen;
  }
  try {
    // A local setting outlasts its statement only in a transaction.
    await client.query("SELECT set_config('lockmgr.probe', 'on', true)");
    return rowOf(await client.query("SELECT current_setting('lockmgr.probe', true) = 'on' AS open")).open === true;
  } catch (error) {
    if (hasSqlState(error, inFailedTransaction)) return true;
    throw error;
  }
}

/** Sends BEGIN. Returns false if another job has queued its own BEGIN ahead of it, while `isInTransaction` waited. */
export async function begin(client: NodePostgresClient): Promise<boolean> {
  const statuses: string[] = [];
  const listener: StatusListener = ({ status }) => statuses.push(status);
  client.connection?.prependListener?.("readyForQuery", listener);
  try {
    await client.query("BEGIN");
    return (statuses.at(-2) ?? "I") === "I";
  } catch (error) {
    if (hasSqlState(error, inFailedTransaction)) return false;
    throw error;
  } finally {
    client.connection?.off?.("readyForQuery", listener);
  }
}

/**
 * Lets `change` use the connection until it ends. A task that outlives it, such as a branch of a rejected
 * `Promise.all`, would write without a fence, or into the transaction of the next user of the pool.
 */
export async function lend<Result>(
  connection: PooledPostgresConnection,
  change: (connection: PooledPostgresConnection) => Promise<Result>,
): Promise<Result> {
  let isLent = true;
  const query: PostgresConnection["query"] = (...statement) =>
    isLent
      ? connection.query(...statement)
      : Promise.reject(new LockError("INVALID", "the fenced transaction is over: await all statements inside it"));
  const release = () => {
    throw new LockError("INVALID", "the change must not release the connection: the guard does that");
  };
  const get = (target: object, key: string | symbol) =>
    key === "query" ? query : key === "release" ? release : Reflect.get(target, key);
  try {
    return await change(new Proxy<PooledPostgresConnection>(connection, { get }));
  } finally {
    isLent = false;
  }
}

const listeners = new WeakMap<PostgresConnection, () => void>();

/**
 * When PostgreSQL closes a connection, node-postgres rejects its queries and also emits `error`, which ends the process
 * if there is no listener. Adds one, unless an earlier call has, and returns a function that undoes this call.
 */
export function surviveErrors(client: NodePostgresClient): () => void {
  if (listeners.has(client)) return () => undefined;
  const listener = () => undefined;
  listeners.set(client, listener);
  client.on?.("error", listener);
  return () => {
    listeners.delete(client);
    client.off?.("error", listener);
  };
}

/**
 * After the end of a transaction, each statement would commit by itself, without a fence. So until `stop`, every end is
 * followed by a read-only transaction, ahead of the statements that are already queued.
 */
export function forbidWritesAfterEnd(client: NodePostgresClient): { hasEnded(): boolean; stop(): void } {
  let hasEnded = false;
  const listener: StatusListener = ({ status }) => {
    if (status !== "I") return;
    hasEnded = true;
    // node-postgres has no public way to send a statement first.
    const queue = client._queryQueue ?? client.queryQueue ?? [];
    const waiting = queue.splice(0);
    // If this fails, the connection is broken, and the waiting statements fail too.
    client.query("BEGIN READ ONLY").catch(() => undefined);
    queue.push(...waiting);
  };
  client.connection?.prependListener?.("readyForQuery", listener);
  return { hasEnded: () => hasEnded, stop: () => void client.connection?.off?.("readyForQuery", listener) };
}
