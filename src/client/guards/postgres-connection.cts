// What the guard for PostgreSQL needs from a driver, and how it watches a connection while it uses it. Only `query` is
// required. With node-postgres it also uses `end`, the events of the client, and its queue of statements.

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
export interface NodePostgresClient extends PostgresConnection {
  end?(): unknown;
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

/** The connections that have answered a check as only PostgreSQL does, and no test double. */
export const reachesServer: WeakSet<PostgresConnection> = new WeakSet();

/** In a wrapper, `connection` can be something else. */
export const isNodePostgres = (client: NodePostgresClient): boolean => client.connection?.prependListener !== undefined;

/**
 * Sends BEGIN. Returns false if another job has begun the transaction since the check. No other running guard may have
 * the same `name`.
 */
export type Begin = (name: string) => Promise<boolean>;

/**
 * Returns how to begin a transaction, or null if one is open. Sends at least one statement, so that a BEGIN which
 * another job has only queued counts too.
 */
export async function checkIdle(client: NodePostgresClient): Promise<Begin | null> {
  // Another emitter in `connection` reports no status.
  if (isNodePostgres(client)) {
    // Unlike a query, an empty statement lets the other job still choose its isolation level.
    const status = (await statusesUntil(client, "")).at(-1);
    if (status !== undefined) reachesServer.add(client);
    if (status === "I") return async () => ((await statusesUntil(client, "BEGIN")).at(-2) ?? "I") === "I";
    if (status !== undefined) return null;
  }
  try {
    // A local setting outlasts its statement only in a transaction.
    await client.query("SELECT set_config('lockmgr.probe', 'on', true)");
    const { open, simple } = rowOf(
      await client.query(`SELECT current_setting('lockmgr.probe', true) = 'on' AS open, ${isFirstMessage} AS simple`),
    );
    if (simple !== undefined) reachesServer.add(client);
    return open === true ? null : (name) => beginInWrapper(client, simple === true, name);
  } catch (error) {
    if (hasSqlState(error, inFailedTransaction)) return null;
    throw error;
  }
}

/** Whether the connection has left the transaction `id`, or without an id, is in none. */
export async function isOver(client: PostgresConnection, id: unknown): Promise<boolean> {
  const { over } = rowOf(
    await client.query("SELECT coalesce(txid_current_if_assigned()::text <> $1, true) AS over", [id ?? ""]),
  );
  return over === true && (id !== undefined || (await checkIdle(client)) !== null);
}

/** The status of the transaction after each statement that is queued, and after this one. */
async function statusesUntil(client: NodePostgresClient, text: string): Promise<string[]> {
  const statuses: string[] = [];
  const listener: StatusListener = ({ status }) => statuses.push(status);
  client.connection?.prependListener?.("readyForQuery", listener);
  await client.query(text).finally(() => client.connection?.off?.("readyForQuery", listener));
  return statuses;
}

/** Whether this message has begun the transaction. In the extended protocol, a statement has several messages. */
const isFirstMessage = "statement_timestamp() = transaction_timestamp()";

/**
 * G3: marks whether a transaction is already open, in one step with BEGIN. That is one message in the simple protocol.
 * The extended protocol rejects such a text, so there both statements enter the queue of the driver together.
 */
async function beginInWrapper(client: PostgresConnection, isSimple: boolean, name: string): Promise<boolean> {
  const marks = "current_setting('lockmgr.late', true)";
  const mark = `SELECT set_config('lockmgr.late', concat(${marks}, ${isFirstMessage}, '${name}'), true)`;
  const texts = isSimple ? [`BEGIN; ${mark}`] : [mark, "BEGIN"];
  const answered: string[] = [];
  await Promise.allSettled(texts.map(async (text) => client.query(text).then(() => answered.push(text))));
  // A wrapper may fail at two results or at two calls. A second BEGIN changes nothing.
  if (answered.length < texts.length) await client.query("BEGIN");
  // A mark that was sent behind BEGIN says nothing.
  if (answered[0] === "BEGIN") return true;
  // If a wrapper repeats the message that has begun the transaction, both marks are there.
  const isLate = `strpos(${marks}, 'f${name}') > 0 AND strpos(${marks}, 't${name}') = 0`;
  const { late } = rowOf(await client.query(`SELECT ${isLate} AS late`));
  return late !== true;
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
