// Wrappers of a connection that keep a statement of the guard from PostgreSQL, as a circuit breaker does.

import { deepEqual, equal, rejects } from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { fencedPostgresTransaction, type PostgresConnection } from "../../../../../src/client/guards/index.cts";
import type { Report } from "../../../../support/report.ts";
import { load, postgresUrl } from "../../packages.ts";
import type { Database } from "../suite.ts";

type Query = PostgresConnection["query"];

interface Scene {
  /** Goes past the wrapper. */
  readonly direct: Query;
  readonly wrapper: { query: Query; end?: () => unknown };
  /** How many of the next statements the wrapper refuses, from when on, and how. */
  readonly breaker: { refusals: number; opensAt?: RegExp | undefined; refuse: Query };
  readonly write: (query: Query) => Promise<unknown>;
  readonly writes: () => Promise<number | null>;
  readonly guard: (change: () => Promise<unknown>) => Promise<unknown>;
  /** Runs a guard whose block opens the breaker, and fails. */
  readonly trip: (refusals?: number) => Promise<void>;
}

const forEver = Number.POSITIVE_INFINITY;

const scenes: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "that refuses the rollback for a while is left without a transaction": async ({ trip, write, writes, direct }) => {
    await trip(19);
    await write(direct);
    equal(await writes(), 1);
  },
  "that keeps refusing the rollback loses no later write": async ({ trip, write, writes, wrapper, breaker }) => {
    const { query } = wrapper;
    await trip();
    await rejects(write(wrapper.query), /breaker/);
    breaker.refusals = 0;
    const kept = wrapper.query;
    await Promise.all([kept("BEGIN"), write(kept)]);
    await kept("COMMIT");
    deepEqual([await writes(), wrapper.query], [1, query]);
  },
  "keeps a later transaction of the program": async ({ trip, write, writes, wrapper, breaker, direct }) => {
    await trip();
    breaker.refusals = 0;
    await direct("ROLLBACK; BEGIN");
    await write(direct);
    await write(wrapper.query);
    await direct("COMMIT");
    equal(await writes(), 2);
  },
  "that fails right after BEGIN takes no write until a rollback": async (scene) => {
    const { guard, write, writes, wrapper, breaker, direct } = scene;
    breaker.opensAt = /lockmgr.claimed/;
    await rejects(guard(setImmediate), /breaker/);
    breaker.refusals = 0;
    await rejects(write(wrapper.query), { code: "INVALID" });
    await direct("ROLLBACK");
    await write(wrapper.query);
    equal(await writes(), 1);
  },
  "whose end is slow loses no later write": async ({ trip, write, writes, wrapper }) => {
    wrapper.end = () => new Promise(() => undefined);
    await trip(1);
    await write(wrapper.query);
    equal(await writes(), 1);
  },
  "whose connection is gone is not ended, so that it can connect again": async ({ guard, wrapper, direct }) => {
    let ends = 0;
    wrapper.end = () => ends++;
    await rejects(guard(() => direct("SELECT pg_terminate_backend(pg_backend_pid())")));
    equal(ends, 0);
  },
  "that is slow, and hides that its connection is gone, lets the call end": async ({ guard, wrapper, direct }) => {
    let rollbacks = 0;
    wrapper.query = async (text, values) => {
      // This ends a guard that would never give up.
      if (text === "ROLLBACK" && ++rollbacks > 99) return { rows: [], rowCount: 0 };
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);
      return direct(text, values).catch(() => Promise.reject(new Error("trouble")));
    };
    await rejects(guard(() => direct("SELECT pg_terminate_backend(pg_backend_pid())")));
    equal(rollbacks, 20);
  },
  "that answers the commit itself gets no success": async ({ guard, write, writes, direct, breaker }) => {
    breaker.opensAt = /^COMMIT/;
    breaker.refuse = async () => ({ rows: [], rowCount: 0 });
    await rejects(
      guard(() => write(direct)),
      { code: "UNKNOWN_OUTCOME" },
    );
    equal(await writes(), 0);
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
        if (breaker.opensAt?.test(text)) [breaker.refusals, breaker.opensAt] = [forEver, undefined];
        return (breaker.refusals-- > 0 ? breaker.refuse : direct)(text, values);
      };
      const wrapper = { query };
      const guard: Scene["guard"] = (change) =>
        withoutPauses(() => fencedPostgresTransaction(wrapper, { resource: name, token: 1 }, change));
      const trip: Scene["trip"] = (refusals = forEver) =>
        rejects(
          guard(async () => {
            breaker.refusals = refusals;
            throw new Error("no room");
          }),
          /no room/,
        );
      const write: Scene["write"] = (send) => send("INSERT INTO writes (scene) VALUES ($1)", [name]);
      const writes = async () => (await observer.query("SELECT FROM writes WHERE scene = $1", [name])).rowCount;
      await play({ direct, wrapper, breaker, write, writes, guard, trip }).finally(() => client.end());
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
