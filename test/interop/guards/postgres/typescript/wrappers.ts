// Wrappers of a connection that keep a statement of the guard from PostgreSQL, as a circuit breaker does.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import {
  fencedPostgresTransaction,
  type PooledPostgresConnection,
  type PostgresConnection,
  type PostgresPool,
} from "../../../../../src/client/guards/index.cts";
import type { Report } from "../../../../support/report.ts";
import { load, postgresUrl } from "../../packages.ts";
import type { Database } from "../suite.ts";

type Query = PostgresConnection["query"];

interface Scene {
  /** Goes past the wrapper. */
  readonly direct: Query;
  readonly end: () => Promise<void>;
  readonly wrapper: { query: Query; end?: () => unknown };
  /** How many of the next statements the wrapper refuses, from when on, and how. */
  readonly breaker: { refusals: number; opensAt?: RegExp | undefined; refuse: Query };
  readonly write: (query: Query) => Promise<unknown>;
  readonly writes: () => Promise<number | null>;
  readonly guard: (change: () => Promise<unknown>, pool?: PostgresPool) => Promise<unknown>;
  /** Runs a guard whose block opens the breaker, and fails. */
  readonly trip: (refusals?: number, pool?: PostgresPool) => Promise<void>;
}

/** With their real pauses, so many attempts would take 20 minutes. */
const many = 100;

const noRoom = () => Promise.reject(new Error("no room"));
const noRows = async () => ({ rows: [], rowCount: 0 });

const poolOf = (connection: PooledPostgresConnection): PostgresPool => ({
  totalCount: 1,
  connect: async () => connection,
});

/** PostgreSQL acknowledges a write in a transaction that is left open too, but nobody else sees it. */
async function keepsLaterWrite({ write, writes, direct }: Scene): Promise<void> {
  await write(direct);
  equal(await writes(), 1);
}

/** After an error, the breaker is open until the guard pauses. */
async function tripAtEachError(scene: Scene, wrap: (error: unknown) => unknown): Promise<void> {
  const { guard, wrapper, direct } = scene;
  let [isOpen, errors] = [false, 0];
  wrapper.query = (text, values) => {
    // This ends a guard that would never give up.
    if (errors > many) return Promise.reject(new Error("Connection terminated after too many trials"));
    if (isOpen) return noRoom();
    return direct(text, values).catch((error: unknown) => {
      [isOpen, errors] = [true, errors + 1];
      setTimeout(() => (isOpen = false), 0);
      throw wrap(error);
    });
  };
  await rejects(
    guard(() => wrapper.query("SELECT 1 / 0").catch(noRoom)),
    /no room/,
  );
  await keepsLaterWrite(scene);
}

const scenes: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "that refuses the rollback for long loses no later write": async (scene) => {
    Object.freeze(scene.wrapper);
    await scene.trip();
    await keepsLaterWrite(scene);
  },
  "whose breaker opens at each error is rolled back": (scene) => tripAtEachError(scene, (error) => error),
  "whose breaker opens at each error, and names it as the cause, is rolled back": (scene) =>
    tripAtEachError(scene, (cause) => new Error("unavailable", { cause })),
  "whose check is only slow keeps the transaction that follows the rollback": async (scene) => {
    const { guard, wrapper, direct, write, writes } = scene;
    let slow = 0;
    wrapper.query = async (text, values) => {
      const result = await direct(text, values);
      if (!/^ROLLBACK|AS over/.test(text) || slow === 0) return result;
      if (--slow === 0) await Promise.all([direct("BEGIN"), write(direct)]);
      throw new Error("too slow");
    };
    await rejects(
      guard(() => {
        slow = 3;
        return noRoom();
      }),
      /no room/,
    );
    await direct("COMMIT");
    equal(await writes(), 1);
  },
  "that fails right after BEGIN loses no later write": async (scene) => {
    scene.breaker.opensAt = /lockmgr.claimed/;
    await rejects(scene.guard(setImmediate), /breaker/);
    await keepsLaterWrite(scene);
  },
  "that answers the rollback itself loses no later write": async (scene) => {
    scene.breaker.refuse = noRows;
    for (const refusals of [1, many]) await scene.trip(refusals);
    await keepsLaterWrite(scene);
  },
  "that fails right after BEGIN, and answers the rollback itself, loses no later write": async (scene) => {
    let rollbacks = 0;
    scene.wrapper.query = (text, values) =>
      (text.includes("claimed") ? noRoom : text === "ROLLBACK" && ++rollbacks === 1 ? noRows : scene.direct)(
        text,
        values,
      );
    await rejects(scene.guard(setImmediate), /no room/);
    await keepsLaterWrite(scene);
  },
  "that leaves out `command` keeps a transaction that follows the rollback": async (scene) => {
    const { guard, wrapper, direct, write, writes } = scene;
    let other: Promise<unknown> | undefined;
    wrapper.query = async (text, values) => {
      const { rows, rowCount } = await direct(text, values);
      if (text === "ROLLBACK") other ??= Promise.all([direct("BEGIN"), write(direct)]);
      return { rows, rowCount };
    };
    await rejects(guard(noRoom), /no room/);
    await other;
    await direct("COMMIT");
    equal(await writes(), 1);
  },
  "whose rollback fails but arrives keeps the transaction that follows": async (scene) => {
    const { guard, wrapper, direct, write, writes } = scene;
    let rollbacks = 0;
    wrapper.query = async (text, values) => {
      const result = await direct(text, values);
      if (text !== "ROLLBACK" || ++rollbacks > 1) return result;
      await Promise.all([direct("BEGIN"), write(direct)]);
      throw new Error("too slow");
    };
    await rejects(guard(noRoom), /no room/);
    await direct("COMMIT");
    equal(await writes(), 1);
  },
  "that repeats the statements which begin the transaction commits": async (scene) => {
    const { guard, wrapper, direct, write, writes } = scene;
    wrapper.query = async (text, values) => {
      if (/BEGIN|claimed/.test(text)) await direct(text, values);
      return direct(text, values);
    };
    await guard(() => write(direct));
    equal(await writes(), 1);
  },
  "whose BEGIN has met a transaction that then ends rolls nothing back": async ({ guard, wrapper, direct }) => {
    const sent: string[] = [];
    wrapper.query = async (text, values) => {
      sent.push(text);
      if (text.startsWith("BEGIN")) await direct("BEGIN");
      if (text.endsWith("AS late")) await direct("COMMIT");
      return direct(text, values);
    };
    await rejects(guard(noRoom), /already in a transaction/);
    ok(!sent.includes("ROLLBACK"));
  },
  "whose BEGIN meets the transaction of a running guard leaves it alone": async (scene) => {
    const { guard, direct, write, writes } = scene;
    let first: Promise<unknown> | undefined;
    // The second guard has passed its check when the first begins, and goes on while a statement of the first has failed.
    const query: Query = async (text, values) => {
      const result = await direct(text, values);
      if (text.includes("AS open")) {
        await new Promise<void>((entered) => {
          first ??= guard(async () => {
            await write(direct);
            entered();
            await second;
            await direct("ROLLBACK TO early").catch(() => undefined);
          });
        });
      }
      if (text.endsWith("AS late")) await direct("SAVEPOINT early; SELECT 1 / 0").catch(() => undefined);
      return result;
    };
    const second = rejects(fencedPostgresTransaction({ query }, { resource: "second", token: 1 }, noRoom), {
      code: "INVALID",
    });
    await second.finally(() => first);
    equal(await writes(), 1);
  },
  "that names another connection's error as the cause is ended": async ({ trip, wrapper, breaker, direct, end }) => {
    breaker.refuse = () => Promise.reject(new Error("open", { cause: new Error("Connection terminated") }));
    wrapper.end = end;
    await trip();
    await rejects(direct("SELECT"), /not queryable/);
  },
  "whose end is slow loses no later write": async (scene) => {
    scene.wrapper.end = () => new Promise(() => undefined);
    await scene.trip();
    await keepsLaterWrite(scene);
  },
  "whose end fails loses no later write": async (scene) => {
    scene.wrapper.end = noRoom;
    await scene.trip();
    await keepsLaterWrite(scene);
  },
  "whose end works lets the call end while it still refuses": async ({ trip, wrapper, breaker, direct, end }) => {
    wrapper.end = end;
    await trip();
    ok(breaker.refusals > 0);
    await rejects(direct("SELECT"), /not queryable/);
  },
  "from a pool is destroyed without a further attempt": async ({ trip, wrapper, breaker }) => {
    const releases: unknown[] = [];
    await trip(many, poolOf({ ...wrapper, release: (destroy) => releases.push(destroy) }));
    deepEqual([breaker.refusals, releases], [many - 1, [true]]);
  },
  "from a pool that cannot destroy it loses no later write": async (scene) => {
    await scene.trip(many, poolOf({ ...scene.wrapper, release: () => undefined }));
    await keepsLaterWrite(scene);
  },
  "whose connection is gone is not ended, so that it can connect again": async ({ guard, wrapper, direct }) => {
    let ends = 0;
    wrapper.end = () => ends++;
    await rejects(guard(() => direct("SELECT pg_terminate_backend(pg_backend_pid())")));
    equal(ends, 0);
  },
  "that repeats the error which has ended the session lets the call end": async ({ guard, breaker, direct }) => {
    const change = () =>
      direct("SELECT pg_terminate_backend(pg_backend_pid())").catch((error: unknown) => {
        [breaker.refusals, breaker.refuse] = [many, () => Promise.reject(error)];
        throw error;
      });
    await rejects(guard(change), { code: "57P01" });
    equal(breaker.refusals, many - 1);
  },
  "that answers the commit itself gets no success": async ({ guard, write, writes, direct, breaker }) => {
    breaker.opensAt = /^COMMIT/;
    breaker.refuse = noRows;
    await rejects(
      guard(() => write(direct)),
      { code: "UNKNOWN_OUTCOME" },
    );
    equal(await writes(), 0);
  },
  "that answers the probe and the commit with no result gets no success, and loses no later write": async (scene) => {
    const { guard, wrapper, direct, write } = scene;
    wrapper.query = (text, values) =>
      /AS open/.test(text)
        ? noRows()
        : /^COMMIT|txid_status/.test(text)
          ? Promise.resolve(null as never)
          : direct(text, values);
    await rejects(
      guard(() => write(direct)),
      { code: "UNKNOWN_OUTCOME" },
    );
    await keepsLaterWrite(scene);
  },
};

export async function checkWrappers(report: Report, { env, observer }: Database): Promise<void> {
  for (const [name, play] of Object.entries(scenes)) {
    await report.rule(`typescript: a wrapper ${name}`, async () => {
      const client = new (load("pg").Client)(postgresUrl(env));
      await client.on("error", () => undefined).connect();
      const direct: Query = (text, values) => client.query(text, values);
      const breaker: Scene["breaker"] = { refusals: 0, refuse: () => Promise.reject(new Error("the breaker is open")) };
      const query: Query = (text, values) => {
        if (breaker.opensAt?.test(text)) [breaker.refusals, breaker.opensAt] = [many, undefined];
        return (breaker.refusals-- > 0 ? breaker.refuse : direct)(text, values);
      };
      const [wrapper, fence] = [{ query }, { resource: name, token: 1 }];
      const guard: Scene["guard"] = (change, pool) =>
        withoutPauses(() =>
          pool
            ? fencedPostgresTransaction(pool, fence, (_) => change())
            : fencedPostgresTransaction(wrapper, fence, change),
        );
      const trip: Scene["trip"] = (refusals = many, pool) =>
        rejects(
          guard(async () => {
            breaker.refusals = refusals;
            throw new Error("no room");
          }, pool),
          /no room/,
        );
      const write: Scene["write"] = (send) => send("INSERT INTO writes (scene) VALUES ($1)", [name]);
      const writes = async () => (await observer.query("SELECT FROM writes WHERE scene = $1", [name])).rowCount;
      const end = () => client.end();
      await play({ direct, end, wrapper, breaker, write, writes, guard, trip }).finally(end);
    });
  }
}

/** Shortens only the timers that the guard sets, because other checks run in this process. */
async function withoutPauses<Result>(body: () => Promise<Result>): Promise<Result> {
  const real = globalThis.setTimeout;
  globalThis.setTimeout = new Proxy(real, {
    apply: (_, self, [run, ms, ...rest]) =>
      Reflect.apply(real, self, [run, new Error().stack?.includes("postgres-rollback") ? 0 : ms, ...rest]),
  });
  try {
    return await body();
  } finally {
    globalThis.setTimeout = real;
  }
}
