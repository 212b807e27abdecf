// What `runAsLeader` and `sharePartitions` have in common, and the rules of a leader: S1 to S5 of PROTOCOL.md.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { at, withCluster } from "../../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { until } from "../../../support/patience.ts";
import { protect } from "../../../support/protection.ts";
import { assertSafe } from "../../../support/stalls.ts";
import type { Behaviour, Command, LeadFields, Response, Run } from "../driver.ts";
import { assertNewer, brief, type Context, expect, type Scenario } from "../scenario.ts";

/** If a scenario fails before it awaits a request, closing its client must not end the whole run. */
function awaitedLater<Result>(request: Promise<Result>): Promise<Result> {
  request.catch(() => {});
  return request;
}

export interface Loop {
  readonly id: number;
  readonly response: Promise<Response>;
  readonly cancel: () => Promise<Response>;
  readonly behave: (behaviour: Behaviour) => Promise<Response>;
  /** Fails if the loop has ended. */
  readonly runs: () => Promise<readonly Run[]>;
  /** Waits until the runs are as described, and returns them. */
  readonly until: (what: string, isTrue: (runs: readonly Run[]) => boolean) => Promise<readonly Run[]>;
  /** Waits for the run with this number, from 0. */
  readonly run: (index: number) => Promise<Run>;
}

export function startLoop({ driver, send }: Context, command: Command): Loop {
  const { id, response } = driver.send(command);
  let end: Response | undefined;
  void response.then((given) => (end = given));
  const runs = async () => {
    const { runs: all = [] } = await send({ op: "runs", lock: id });
    assert.equal(end, undefined, "the loop has ended");
    return all;
  };
  const untilRuns: Loop["until"] = async (what, isTrue) => {
    let all: readonly Run[] = [];
    await until(
      () => `${what}: ${JSON.stringify(all)}`,
      async () => {
        all = await runs();
        return isTrue(all);
      },
    );
    return all;
  };
  return {
    id,
    response,
    runs,
    until: untilRuns,
    run: async (index) => at(await untilRuns(`run ${index} begins`, (all) => all.length > index), index),
    cancel: () => send({ op: "cancel", lock: id }),
    behave: (behaviour) => send({ op: "behave", lock: id, ...behaviour }),
  };
}

/** Those of the client since the last call, without the reports of its connection and its locks. */
export const warningsOf = async ({ send, name }: Context): Promise<string[]> => {
  const { warnings = [] } = await send({ op: "warnings" });
  return warnings.filter((text) => text.includes(name) && /\b(work|a request) /.test(text));
};

const lead = (context: Context, fields: Partial<LeadFields> = {}): Loop =>
  startLoop(context, { op: "lead", name: context.name, ...fields });

const tokensOf = async ({ other }: Context, lock: string): Promise<number[]> =>
  (await other.check(lock)).holders.map(({ token }) => token);

const untilStopping = (loop: Loop) => loop.until("the work must stop", (runs) => at(runs, 0).mustStop);

/** Each runs one work at a time, under the lock `lockOf(name)`. */
const kinds = {
  runAsLeader: { start: lead, lockOf: (name: string) => name },
  sharePartitions: {
    start: (context: Context, behaviour: Behaviour = {}) =>
      startLoop(context, { op: "share", group: context.name, count: 1, ...behaviour }),
    lockOf: (name: string) => `${name}/partitions/0`,
  },
};

const commonScenarios = Object.entries(kinds).flatMap(([kind, { start, lockOf }]): Scenario[] => [
  {
    rule: `S1 ${kind}: after a loss, the work must stop, and starts again only when it has ended`,
    connect: { hasLogger: true },
    run: async (context) => {
      const loop = start(context, { lingers: true });
      const first = await loop.run(0);
      assert.equal(first.mustStop, false);
      await context.other.forceRelease(lockOf(context.name), { reason: "a test" });
      await untilStopping(loop);
      await pause(1_500);
      assertSafe((await loop.runs()).length === 1, "the work runs twice in one loop");
      await loop.behave({});
      assertNewer((await loop.run(1)).token, first.token);
      assert.deepEqual(await warningsOf(context), []);
    },
  },
  {
    rule: `S1 ${kind}: after a request to yield, the work must stop, and keeps its lock until it has ended`,
    run: async (context) => {
      const [{ other }, lock] = [context, lockOf(context.name)];
      const loop = start(context, { lingers: true });
      const first = await loop.run(0);
      const next = awaitedLater(other.acquire(lock));
      await until("the other client waits", async () => (await other.check(lock)).queueLength === 1);
      await other.askYield(lock, { reason: "a test" });
      await untilStopping(loop);
      assertSafe((await tokensOf(context, lock)).includes(first.token), "the lock has ended before its work");
      await loop.behave({});
      await (await next).release();
      assertNewer((await loop.run(1)).token, (await next).token);
    },
  },
  {
    rule: `S1 ${kind}: the signal is correct immediately after a pause`,
    connect: brief,
    run: async (context) => {
      const { driver, other, name, proxy } = context;
      const loop = start(context, { lingers: true });
      await loop.run(0);
      driver.signal("SIGSTOP");
      // No event may tell it.
      proxy.treat("back", { type: "hold" });
      await using _ = await other.acquire(lockOf(name));
      const runs = loop.runs();
      driver.signal("SIGCONT");
      assertSafe(at(await runs, 0).mustStop, "the work may go on although another client has its lock");
      await loop.behave({});
      proxy.treat("back", { type: "pass" });
    },
  },
  ...(["close", "cancel"] as const).map(
    (ending): Scenario => ({
      rule: `S2 ${kind}: ${ending} tells the work to stop, waits for it, and leaves no lock`,
      connect: { hasLogger: true, closeTimeoutMs: 600_000 },
      run: async (context) => {
        const { send, other, name } = context;
        const loop = start(context, { lingers: true });
        const { token } = await loop.run(0);
        const ended = ending === "close" ? send({ op: "close" }) : loop.cancel();
        await untilStopping(loop);
        await pause(300);
        await loop.runs();
        assertSafe((await tokensOf(context, lockOf(name))).includes(token), "the lock has ended before its work");
        await loop.behave({});
        await expect(loop.response);
        await expect(ended);
        assert.deepEqual(await other.list({ prefix: name }), []);
        assert.deepEqual(await warningsOf(context), []);
      },
    }),
  ),
  {
    rule: `S2 ${kind}: cancel and close also end a loop that waits for its lock, or for the service`,
    run: async (context) => {
      const { send, other, name, proxy } = context;
      await using _ = await other.acquire(lockOf(name));
      const waiting = start(context);
      await pause(500);
      await waiting.cancel();
      await expect(waiting.response);
      await until("nothing waits", async () => (await other.check(lockOf(name))).queueLength === 0);
      proxy.cut(true);
      const [cancelled, closed] = [start(context), start(context)];
      await pause(500);
      await cancelled.cancel();
      await expect(cancelled.response);
      await expect(send({ op: "close" }));
      await expect(closed.response);
    },
  },
  {
    rule: `S3 ${kind}: an outage ends no loop, neither at its start nor for longer than the ttl`,
    connect: null,
    run: async (context) => {
      const { proxy, connect } = context;
      proxy.cut(true);
      await expect(connect({ ...brief, isLazy: true, requestTimeoutMs: 500, hasLogger: true }));
      const loop = start(context);
      await pause(2_000);
      proxy.cut(false);
      const first = await loop.run(0);
      proxy.cut(true);
      await loop.until("the work has stopped", (runs) => runs.every(({ hasEnded }) => hasEnded));
      await pause(2_500);
      proxy.cut(false);
      const runs = await loop.until("the work runs again", (all) => all.some(({ mustStop }) => !mustStop));
      assertNewer(at(runs, runs.length - 1).token, first.token);
      assert.deepEqual(await warningsOf(context), []);
    },
  },
  {
    rule: `S3 ${kind}: a missing permission ends the loop`,
    connect: null,
    run: async (context) => {
      const { node: env, token } = protect(temporaryDirectory());
      const { tokens } = JSON.parse(readFileSync(String(env.ACCESS_FILE), "utf8")).principals.client;
      const client = { tokens, see: [""], hold: [`${context.name}/members`] };
      writeFileSync(String(env.ACCESS_FILE), JSON.stringify({ principals: { client } }));
      await withCluster({ size: 1, env }, async ({ sites }) => {
        const proof = { caFile: String(token.LOCKMGR_CA), token: String(token.LOCKMGR_TOKEN) };
        await expect(context.connect({ endpoints: at(sites, 0).grpc, ...proof }));
        await expect(start(context).response, { error: "FORBIDDEN" });
        await expect(context.send({ op: "close" }));
      });
    },
  },
  ...(["fails", "returns early"] as const).map(
    (how): Scenario => ({
      rule: `S4 ${kind}: work that ${how} is logged, and starts again after a pause that grows`,
      connect: { hasLogger: true },
      run: async (context) => {
        const startedAt = performance.now();
        const loop = start(context, how === "fails" ? { fails: [0] } : { returns: true });
        await loop.until("the work has ended three times", (runs) => runs[2]?.hasEnded === true);
        await loop.behave({});
        await loop.run(3);
        assertSafe(at(await loop.runs(), 2).mustStop, "the signal of work that has ended says that it may go on");
        assertSafe(performance.now() - startedAt >= 6_900, "the pauses were shorter than 1, 2 and 4 s");
        const warnings = await warningsOf(context);
        assert.ok(warnings.length >= 3, warnings.join("\n"));
        for (const warning of warnings) {
          assert.ok(warning.includes(lockOf(context.name)), warning);
          assert.match(warning, how === "fails" ? /failed.*broken work/s : /returned before it was told to stop/);
        }
      },
    }),
  ),
]);

export const loopScenarios: readonly Scenario[] = [
  ...commonScenarios,
  {
    rule: "S5 a leader whose work fails leaves the leadership to a healthy candidate, and campaigns again",
    connect: { hasLogger: true },
    run: async (context) => {
      const { other, name, untilLockHas } = context;
      const loop = lead(context, { value: "10.0.0.7", priority: 5 });
      await loop.run(0);
      assert.equal(at((await other.check(name)).holders, 0).metadata, "10.0.0.7");
      const healthy = awaitedLater(other.elect(name));
      await untilLockHas({ holders: 1, waiters: 1 });
      await loop.behave({ fails: [0] });
      await using _ = await healthy;
      await untilLockHas({ holders: 1, waiters: 1 });
      assert.equal((await loop.runs()).length, 1);
    },
  },
  {
    rule: "S5 a leader with a priority does not campaign while a request still uses its leadership",
    run: async (context) => {
      const { other, name, hold, untilLockHas } = context;
      const loop = lead(context, { priority: 5 });
      const { token } = await loop.run(0);
      const request = await hold({ within: loop.id, reentrant: true });
      assert.equal(await request.token(), token);
      const standby = awaitedLater(other.elect(name));
      await untilLockHas({ holders: 1, waiters: 1 });
      await other.askYield(name, { reason: "a test" });
      await loop.until("the work has ended", (runs) => at(runs, 0).hasEnded);
      await pause(500);
      await expect(request.state(), { held: true });
      assertSafe((await other.check(name)).queueLength === 1, "the leader has campaigned against its standby");
      await expect(request.unlock());
      await using _ = await standby;
      await untilLockHas({ holders: 1, waiters: 1 });
    },
  },
  {
    rule: "S5 a campaign with a minimum hold waits, and one whose wait has a limit ends the loop",
    run: async (context) => {
      const { other, name, untilLockHas } = context;
      const rival = await other.elect(name);
      await expect(lead(context, { waitMs: 100 }).response, { error: "WAIT_TIMEOUT" });
      await expect(lead(context, { priority: 99 }).response, { error: "INVALID" });
      const loop = lead(context, { holdAtLeastMs: 1_000 });
      await untilLockHas({ holders: 1, waiters: 1 });
      await rival.resign();
      await loop.run(0);
    },
  },
];
