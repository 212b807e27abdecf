// What concerns only TypeScript's guard and node-postgres. ../scripts.ts has the rules of all languages.

import { deepEqual, equal, rejects, throws } from "node:assert/strict";
import { setImmediate, setTimeout } from "node:timers/promises";
import {
  checkFencedPostgresUpdate,
  fencedPostgresTransaction,
  type PostgresConnection,
} from "../../../../../src/client/guards/index.cts";
import { patienceMs } from "../../../../support/patience.ts";
import type { Report } from "../../../../support/report.ts";
import { errorCodeOf, load, postgresUrl } from "../../packages.ts";
import type { Database } from "../suite.ts";

export async function checkNodePostgres(report: Report, { env, observer }: Database): Promise<void> {
  const { Client, Pool } = load("pg");
  const [client, pool] = [new Client(postgresUrl(env)), new Pool({ connectionString: postgresUrl(env) })];
  await client.connect();
  const fence = { resource: "node-postgres", token: 1 };
  const insert = "INSERT INTO writes (scene) VALUES ($1)";
  const writesOf = async (scene: string) =>
    (await observer.query("SELECT FROM writes WHERE scene = $1", [scene])).rowCount;

  await report.rule("typescript: a BEGIN that another job has only queued is refused, and stays as it is", async () => {
    const begun = client.query("BEGIN");
    equal(await errorCodeOf(fencedPostgresTransaction(client, fence, async () => undefined)), "INVALID");
    await begun;
    // This fails outside a transaction, and after a query in it.
    await client.query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SAVEPOINT inside; ROLLBACK");
  });

  await report.rule(
    "typescript: a BEGIN that overtakes that of the guard is refused, and keeps its writes",
    async () => {
      const guarded = errorCodeOf(fencedPostgresTransaction(client, fence, () => Promise.reject(new Error("ran"))));
      await Promise.all([client.query("BEGIN"), client.query(insert, ["overtaking"])]);
      equal(await guarded, "INVALID");
      await client.query("COMMIT");
      equal(await writesOf("overtaking"), 1);
    },
  );

  const wrappers: Readonly<Record<string, PostgresConnection["query"]>> = {
    "delays its statements": (text, values) => setImmediate().then(() => client.query(text, values)),
    "expects one result": (text, values) =>
      client.query(text, values).then(({ rows }) => ({ rows, rowCount: rows.length })),
    "prepares every statement": (text, values) => client.query({ text, queryMode: "extended" } as never, values),
  };
  for (const [how, send] of Object.entries(wrappers)) {
    await report.rule(
      `typescript: a wrapper that ${how} is refused only if an overtaking transaction lasts`,
      async () => {
        // The other job sends its text behind the first or the second statement of the guard's check.
        const overtaken = (position: number, other: string) => {
          let count = 0;
          const query: typeof send = (text, values) =>
            ++count === position ? send(text, values).finally(() => client.query(other)) : send(text, values);
          return errorCodeOf(fencedPostgresTransaction({ query }, fence, () => client.query(insert, [how])));
        };
        for (const position of [1, 2]) {
          equal(await overtaken(position, "BEGIN"), "INVALID");
          await client.query("SAVEPOINT still_open; COMMIT");
          equal(await overtaken(position, "BEGIN; COMMIT"), "no error");
        }
        equal(await writesOf(how), 2);
      },
    );
  }

  await report.rule("typescript: a wrapper may reorder or reject statements that are sent together", async () => {
    for (const isRejected of [false, true]) {
      let open = 0;
      const query: PostgresConnection["query"] = async (text, values) => {
        if (isRejected && open > 0) throw new Error("busy");
        if (open++ === 0) await setImmediate();
        return client.query({ text, queryMode: "extended" } as never, values).finally(() => open--);
      };
      await fencedPostgresTransaction({ query }, fence, async () => undefined);
    }
  });

  await report.rule("typescript: a wrapper whose `connection` is the client is refused in a transaction", async () => {
    const wrapper = { connection: client, query: client.query.bind(client) };
    await client.query("BEGIN");
    const inside = await errorCodeOf(fencedPostgresTransaction(wrapper, fence, async () => undefined));
    await client.query("ROLLBACK");
    const outside = await errorCodeOf(fencedPostgresTransaction(wrapper, fence, async () => undefined));
    deepEqual([inside, outside], ["INVALID", "no error"]);
  });

  /** On a busy machine, a timeout can expire in the turn of the event loop that has set it. */
  const pausing = <Sent>(sent: Sent): Sent => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
    return sent;
  };
  for (const [fate, expected, isLazy] of [
    ["only slow", 1, false],
    ["gone", 0, false],
    ["only slow, and it delays and wraps errors", 1, true],
    ["gone, and it delays and wraps errors", 0, true],
  ] as const) {
    await report.rule(`typescript: a wrapper without end loses no later write if it is ${fate}`, async () => {
      const own = new Client(postgresUrl(env));
      await own.on("error", () => undefined).connect();
      await client.query("SELECT pg_advisory_lock(8)");
      let rollbacks = 0;
      const query: PostgresConnection["query"] = async (text, values) => {
        if (text === "ROLLBACK") {
          rollbacks++;
          if (expected === 0) await own.end();
          else if (rollbacks === 3) await client.query("SELECT pg_advisory_unlock(8)");
        }
        const isHasty = text.includes("advisory") || (rollbacks > 0 && rollbacks < 3);
        const send = () => own.query({ text, ...(isHasty && { query_timeout: 50 }) } as never, values);
        if (!isLazy) return pausing(send());
        return setTimeout(10)
          .then(send)
          .catch((cause) => Promise.reject(new Error("timeout or other trouble", { cause })));
      };
      const change = () => query("SELECT pg_advisory_xact_lock(8)");
      // Only the limit ends the repeats on a connection that is gone.
      const options = { resource: fate, token: 1, rollbackMsMax: expected === 0 ? 300 : patienceMs };
      await rejects(fencedPostgresTransaction({ query }, options, change), /timeout/);
      await client.query("SELECT pg_advisory_unlock_all()");
      const acknowledged = await query(insert, [fate]).then(
        () => 1,
        () => 0,
      );
      await own.end();
      deepEqual([acknowledged, await writesOf(fate)], [expected, expected]);
    });
  }

  await report.rule("typescript: a COMMIT that another job has only queued is awaited", async () => {
    await client.query("BEGIN");
    const committed = client.query("COMMIT");
    await fencedPostgresTransaction(client, fence, () => client.query(insert, ["after a commit"]));
    await committed;
    equal(await writesOf("after a commit"), 1);
  });

  await report.rule("typescript: a write that is queued behind a ROLLBACK is not committed", async () => {
    const change = () => Promise.all([client.query("ROLLBACK"), client.query(insert, ["queued"])]);
    equal(await errorCodeOf(fencedPostgresTransaction(client, fence, change)), "INVALID");
    equal(await writesOf("queued"), 0);
  });

  await report.rule(
    "typescript: a task that outlives the block cannot write, and the block cannot release",
    async () => {
      const kept = await fencedPostgresTransaction(pool, fence, async (connection) => {
        throws(() => connection.release(), { code: "INVALID" });
        await connection.query(insert, ["lent"]);
        return connection;
      });
      await rejects(kept.query(insert, ["lent"]), { code: "INVALID" });
      deepEqual([await writesOf("lent"), pool.totalCount, pool.idleCount], [1, 1, 1]);
    },
  );

  await report.rule("typescript: a fence in the row itself rejects a smaller token", async () => {
    await client.query("CREATE TEMP TABLE jobs AS SELECT 5 AS fence");
    const update = async (token: number) =>
      checkFencedPostgresUpdate(await client.query("UPDATE jobs SET fence = $1 WHERE fence <= $1", [token]), fence);
    deepEqual([await errorCodeOf(update(6)), await errorCodeOf(update(5))], ["no error", "STALE_TOKEN"]);
  });
  await Promise.all([client.end(), pool.end()]);
}
