import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  checkFencedPostgresUpdate,
  fencedPostgresTransaction,
  type PostgresResult,
  raisePostgresFence,
} from "../../../src/client/guards/index.cts";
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

const test = suite("client/guards/postgres");

test("the token is recorded before the change, in the same transaction", async () => {
  const connection = scripted({ "INSERT INTO lock_fences": raised, "SELECT txid": inside });
  const result = await fencedPostgresTransaction(connection, fence, async () => {
    await connection.query("UPDATE reports");
    return "written";
  });
  assert.is(result, "written");
  assert.equal(connection.statements, [
    "BEGIN",
    "INSERT INTO lock_fences report:7 34",
    "SELECT txid",
    "UPDATE reports",
    "COMMIT",
  ]);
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

test("an error in the change rolls back, and hides an error of the rollback", async () => {
  const connection = scripted({
    "INSERT INTO lock_fences": raised,
    "SELECT txid": inside,
    ROLLBACK: new Error("the connection is gone"),
  });
  const error = await rejection(
    fencedPostgresTransaction(connection, fence, async () => {
      throw new Error("no room");
    }),
  );
  assert.is(error.message, "no room");
  assert.is(connection.statements.at(-1), "ROLLBACK");
});

test("a COMMIT that ends in a rollback is an error", async () => {
  const connection = scripted({
    "INSERT INTO lock_fences": raised,
    "SELECT txid": inside,
    COMMIT: { ...done, command: "ROLLBACK" },
  });
  const error = await rejection(fencedPostgresTransaction(connection, fence, async () => 1));
  assert.match(error.message, /was rolled back/);
});

test("idleMsMax applies only to the transaction", async () => {
  const connection = scripted({ "INSERT INTO lock_fences": raised, "SELECT txid": inside, "SELECT set_config": done });
  await fencedPostgresTransaction(connection, { ...fence, idleMsMax: 2_500 }, async () => undefined);
  assert.equal(connection.statements.slice(0, 2), ["BEGIN", "SELECT set_config 2500"]);
});

test("raisePostgresFence fails outside a transaction", async () => {
  const connection = scripted({ "INSERT INTO lock_fences": raised, "SELECT txid": rows({ inside: false }) });
  const error = await rejection(raisePostgresFence(connection, fence));
  assert.match(error.message, /BEGIN first/);
});

test("a pool is rejected", async () => {
  const pool = { ...scripted({}), totalCount: 3 };
  const error = await rejection(fencedPostgresTransaction(pool, fence, async () => undefined));
  assert.equal([error.code, pool.statements], ["INVALID", []]);
});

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

test.run();
