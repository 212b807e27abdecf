// How drivers say that a connection will take no more statements. Most of these errors have no code.

const texts = [
  /is not queryable|Connection terminated|pool after calling end/, // node-postgres
  /Unable to set non-blocking/, // pg-native
  /CONNECTION_(CLOSED|ENDED|DESTROYED)/, // Postgres.js
  /released or lost connection|on a disconnected client/, // pg-promise
  /Backend has been terminated|Client is (pending destroy|destroyed)/, // Slonik
  /PGlite is clos/,
  /Query runner already released/, // TypeORM
  /connection manager was closed/, // Sequelize
  /^Unable to acquire a connection$/, // Knex
];

/** The SQLSTATEs with which PostgreSQL ends a session. */
const states: readonly unknown[] = ["57P01", "57P02", "25P03", "25P04"];

/** A wrapper may quote the error of its driver, or give it as a cause. `causes` is how many of them count. */
export function saysGone(failure: unknown, causes: number): boolean {
  const { message, code, cause } = (failure ?? {}) as Readonly<Record<string, unknown>>;
  if (states.includes(code) || texts.some((text) => text.test(String(message)))) return true;
  return causes > 0 && saysGone(cause, causes - 1);
}
