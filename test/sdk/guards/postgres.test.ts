import { EventEmitter, on } from "node:events";
import { setTimeout } from "node:timers/promises";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  checkFencedPostgresUpdate,
  fencedPostgresTransaction,
  type PostgresResult,
  raisePostgresFence,
} from "../../../src/client/guards/index.cts";
import { broken } from "../../../src/client/guards/postgres-rollback.cts";
import { patienceMs } from "../../support/patience.ts";
import { rejection } from "../../support/promises.ts";

const fence = { resource: "report:7", token: 34 };
const rows = (...found: unknown[]): PostgresResult => ({ rows: found, rowCount: found.length });
const raised = rows({ token: "34" });
const inside = rows({ inside: true });
const done = rows();

/** A connection that returns a result by the start of the statement, and records all statements. */
function scripted(results: Readonly<Record<string, PostgresResult | Error>>) {
  const statements: string[] = [];
  return {
    statements,
    query: async (text: string, values: unknown[] = []): Promise<PostgresResult> => {
      const beginning = Object.keys(results).find((start) => text.startsWith(start));
      statements.push([beginning ?? text, ...values].join(" "));
      const result = beginning === undefined ? done : results[beginning];
      if (result instanceof Error) throw result;
      return result ?? done;
    },
  };
}

const working = (more: Readonly<Record<string, PostgresResult | Error>> = {}) =>
  scripted({ "INSERT INTO lock_fences": raised, "SELECT txid": inside, ...more });

/** A pool with one connection. It records for each release whether the connection was destroyed. */
function poolOf(connection: ReturnType<typeof scripted>) {
  const releases: (boolean | undefined)[] = [];
  const release = (destroy?: boolean) => void releases.push(destroy);
  return { ...scripted({}), releases, totalCount: 1, connect: async () => ({ ...connection, release }) };
}

const test = suite("sdk/guards/postgres");

test("the token is recorded before the change, in the same transaction", async () => {
  const connection = scripted({ "INSERT INTO lock_fences": raised, "SELECT txid": inside });
  const result = await fencedPostgresTransaction(connection, fence, async () => {
    await connection.query("UPDATE reports");
    return "written";
  });
  assert.is(result, "written");
  assert.equal(
    connection.statements.filter((statement) => !/^(SELECT|DECLARE)/.test(statement)),
    ["BEGIN", "INSERT INTO lock_fences report:7 34", "UPDATE reports", "COMMIT"],
  );
});

test("a stale token rolls back before the change, and the error names the latest token", async () => {
  const connection = scripted({ "INSERT INTO lock_fences": rows(), "SELECT token": rows({ token: "35" }) });
  let hasRun = false;
  const error = await rejection(
    fencedPostgresTransaction(connection, fence, async () => {
      hasRun = true;
    }),
  );
  assert.equal(
    [error.code, error.message],
    ["STALE_TOKEN", 'fencing token 34 for "report:7" is stale: the store has already accepted token 35'],
  );
  assert.is(hasRun, false);
  assert.is(connection.statements.at(-1), "ROLLBACK");
});

for (const [what, methods, outcome] of [
  ["closes the connection, even if `end` never settles", { end: () => new Promise(() => undefined) }, /guard closes/],
  ["cannot close a connection without `end`", {}, /close the connection.*no method end/],
  ["cannot close a connection whose `end` fails", { end: () => Promise.reject(new Error("busy")) }, /could not.*busy/],
] as const) {
  test(`after a failed rollback, the caller gets its error, and a warning says that the guard ${what}`, async () => {
    const connection = { ...working({ ROLLBACK: new Error(what) }), ...methods };
    const warnings = on(process, "warning");
    const error = await rejection(
      fencedPostgresTransaction(connection, fence, () => Promise.reject(new Error("no room"))),
    );
    assert.is(error.message, "no room");
    for await (const [{ message }] of warnings) {
      if (message.includes(`failed (Error: ${what})`) && outcome.test(message)) return;
    }
  });
}

const never = () => new Promise<never>(() => undefined);
const refuse = () => Promise.reject(new Error("refused"));
const noRoom = () => Promise.reject(new Error("no room"));

/** Answers the guard's first check as PostgreSQL does. `rollBack` gets the number of the attempt. */
function wrapper(rollBack: (attempt: number) => Promise<unknown>) {
  const { query } = working({ "SELECT current_setting": rows({ open: false, simple: true }) });
  const connection = {
    rollbacks: 0,
    query: async (text: string, values?: unknown[]) => {
      if (text === "ROLLBACK") await rollBack(++connection.rollbacks);
      return query(text, values);
    },
  };
  return connection;
}

for (const [what, rollBack, methods] of [
  ["every rollback fails", refuse, {}],
  ["the first rollback never settles", never, {}],
  ["a repeated rollback never settles", (attempt: number) => (attempt === 1 ? refuse() : never()), {}],
  ["`end` never settles", refuse, { end: never }],
] as const) {
  test(`if ${what}, the guard warns after rollbackMsMax, and rejects with the first error`, async () => {
    const connection = Object.assign(wrapper(rollBack), methods);
    const [warnings, startMs] = [on(process, "warning"), performance.now()];
    const error = await rejection(fencedPostgresTransaction(connection, { ...fence, rollbackMsMax: 250 }, noRoom));
    assert.equal([error.message, performance.now() - startMs >= 250], ["no room", true]);
    for await (const [{ message }] of warnings) if (message.includes("rollbackMsMax (250) has passed")) return;
  });
}

const thirdWorks = (attempt: number) => (attempt < 3 ? refuse() : Promise.resolve());
const nativeClient = { connectionParameters: {}, on: () => undefined, end: never };

for (const [what, rollbackMsMax, methods, rollbacks] of [
  ["is repeated until it succeeds", Number.POSITIVE_INFINITY, {}, 3],
  ["is repeated while `end` has not settled", Number.MAX_SAFE_INTEGER, { end: never }, 3],
  ["is not repeated with a limit of 0", 0, {}, 1],
  ["is not repeated once `end` has resolved", patienceMs, { end: async () => undefined }, 1],
  ["is not repeated on a client of node-postgres", patienceMs, nativeClient, 1],
] as const) {
  test(`a failed rollback ${what}`, async () => {
    const connection = Object.assign(wrapper(thirdWorks), methods);
    const error = await rejection(fencedPostgresTransaction(connection, { ...fence, rollbackMsMax }, noRoom));
    assert.equal([error.message, connection.rollbacks], ["no room", rollbacks]);
  });
}

test("a failed rollback is not repeated on a test double, or if the pool destroys the connection", async () => {
  const [double, pooled] = [working({ ROLLBACK: new Error("refused") }), wrapper(refuse)];
  const pool = poolOf({ ...pooled, statements: [] });
  await rejection(fencedPostgresTransaction(double, fence, noRoom));
  await rejection(fencedPostgresTransaction(pool, fence, (_) => noRoom()));
  const rollbacks = double.statements.filter((statement) => statement === "ROLLBACK").length;
  assert.equal([rollbacks, pooled.rollbacks, pool.releases], [1, 1, [true]]);
});

test("a limit of 0 does not close a connection whose rollback only takes a moment", async () => {
  let ends = 0;
  const connection = { ...wrapper(() => setTimeout(20)), end: () => ends++ };
  await rejection(fencedPostgresTransaction(connection, { ...fence, rollbackMsMax: 0 }, noRoom));
  assert.is(ends, 0);
});

test("a client of node-postgres stays open if its rollback waits longer than the limit for a running statement", async () => {
  const connection = Object.assign(
    wrapper(() => setTimeout(1_200)),
    nativeClient,
  );
  await rejection(fencedPostgresTransaction(connection, { ...fence, rollbackMsMax: 0 }, noRoom));
  assert.not(broken.has(connection));
});

for (const rollbackMsMax of [-1, Number.NaN, "5", null] as number[]) {
  test(`${rollbackMsMax} is rejected as rollbackMsMax, before any statement`, async () => {
    const connection = working();
    const error = await rejection(fencedPostgresTransaction(connection, { ...fence, rollbackMsMax }, noRoom));
    assert.equal([error.code, connection.statements], ["INVALID", []]);
    assert.match(error.message, "invalid rollbackMsMax");
  });
}

test("a COMMIT that ends in a rollback is an error", async () => {
  const connection = scripted({
    "INSERT INTO lock_fences": raised,
    "SELECT txid": inside,
    COMMIT: { ...done, command: "ROLLBACK" },
  });
  const error = await rejection(fencedPostgresTransaction(connection, fence, async () => 1));
  assert.match(error.message, /was rolled back/);
});

test("a second guard on the same connection is refused before it sends a statement", async () => {
  const alone = working();
  await fencedPostgresTransaction(alone, fence, async () => undefined);
  const shared = working();
  const first = fencedPostgresTransaction(shared, fence, async () => undefined);
  const error = await rejection(fencedPostgresTransaction(shared, fence, async () => undefined));
  await first;
  assert.equal([error.code, shared.statements], ["INVALID", alone.statements]);
});

test("with a connection, the change gets no argument that could replace a default", async () => {
  assert.is(await fencedPostgresTransaction(working(), fence, async (limit = 10) => limit), 10);
});

test("the listener for errors is removed after a success, and only one stays after failures", async () => {
  const connection = Object.assign(new EventEmitter(), working());
  await fencedPostgresTransaction(connection, fence, async () => connection.emit("error", new Error("closed")));
  assert.is(connection.listenerCount("error"), 0);
  for (const message of ["closed", "still closed"]) {
    await rejection(fencedPostgresTransaction(connection, fence, () => Promise.reject(new Error(message))));
  }
  assert.is(connection.listenerCount("error"), 1);
});

test("raisePostgresFence fails outside a transaction", async () => {
  const connection = scripted({ "INSERT INTO lock_fences": raised, "SELECT txid": rows({ inside: false }) });
  const error = await rejection(raisePostgresFence(connection, fence));
  assert.match(error.message, /BEGIN first/);
});

test("with a pool, a change without a parameter is refused, and so is raisePostgresFence", async () => {
  const pool = poolOf(working());
  const transaction = await rejection(fencedPostgresTransaction(pool, fence, () => pool.query("UPDATE reports")));
  const raise = await rejection(raisePostgresFence(pool, fence));
  assert.equal([transaction.code, raise.code, pool.statements, pool.releases], ["INVALID", "INVALID", [], []]);
});

for (const [what, results, isDestroyed] of [
  ["returns to the pool after a rollback", {}, false],
  ["is destroyed if its rollback fails", { ROLLBACK: new Error("timed out") }, true],
] as const) {
  test(`the connection of a change ${what}`, async () => {
    const pool = poolOf(working({ ...results, UPDATE: new Error("no room") }));
    const error = await rejection(fencedPostgresTransaction(pool, fence, (lent) => lent.query("UPDATE reports")));
    assert.equal([error.message, pool.statements, pool.releases], ["no room", [], [isDestroyed]]);
  });
}

test("an UPDATE that changed no row means a stale token", () => {
  checkFencedPostgresUpdate({ rowCount: 1 }, fence);
  for (const rowCount of [0, null]) {
    assert.throws(
      () => checkFencedPostgresUpdate({ rowCount }, fence),
      (error: { code?: string }) => error.code === "STALE_TOKEN",
    );
  }
});

for (const token of [0, -1, 1.5, Number.NaN, 2 ** 53, 0n, -1n]) {
  test(`${token} is rejected as a fencing token`, async () => {
    const connection = scripted({});
    const error = await rejection(fencedPostgresTransaction(connection, { ...fence, token }, async () => undefined));
    assert.is(error.code, "INVALID");
    assert.not(connection.statements.some((statement) => statement.startsWith("INSERT")));
  });
}

test("a change cannot release the connection of a pool, or use it after the transaction", async () => {
  const connection = working();
  const pool = poolOf(connection);
  const lent = await fencedPostgresTransaction(pool, fence, async (given) => {
    assert.throws(() => (given as unknown as { release: () => void }).release(), /must not release the connection/);
    return { given };
  });
  assert.match((await rejection(lent.given.query("UPDATE reports"))).message, "the fenced transaction is over");
  assert.equal([pool.releases.length, connection.statements.includes("UPDATE reports")], [1, false]);
});

test.run();
