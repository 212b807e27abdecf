// The rules of one worker in a group: P1 to P7 of PROTOCOL.md. test/interop/partitions has whole fleets.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../../support/nodes/cluster.ts";
import { until } from "../../../support/patience.ts";
import { assertSafe } from "../../../support/stalls.ts";
import type { Behaviour, Run } from "../driver.ts";
import { brief, type Context, expect, type Scenario } from "../scenario.ts";
import { type Loop, startLoop, warningsOf } from "./loops.ts";

const share = (context: Context, count: number, behaviour: Behaviour = {}): Loop =>
  startLoop(context, { op: "share", group: context.name, count, ...behaviour });

/** A member that takes no partition. */
const addMember = ({ other, name }: Context, count: number) =>
  other.acquire(`${name}/members`, { mode: "shared", metadata: `${count}` });

const ownMembers = async ({ other, name }: Context): Promise<number> =>
  (await other.check(`${name}/members`)).holders.filter(({ owner }) => owner === name).length;

const untilMembers = (context: Context, count: number): Promise<void> =>
  until(`the client is a member ${count} times`, async () => (await ownMembers(context)) === count);

const working = (runs: readonly Run[]): number[] =>
  runs.flatMap(({ partition, mustStop, hasEnded }) => (mustStop || hasEnded ? [] : partition)).sort();

const untilWorking = (loop: Loop, count: number) =>
  loop.until(`${count} partitions have work`, (runs) => working(runs).length === count);

const startsOf = (runs: readonly Run[], partition: number): number =>
  runs.filter((run) => run.partition === partition).length;

/** The slowest come first. */
export const partitionScenarios: readonly Scenario[] = [
  {
    rule: "P7 a worker whose work all keeps failing leaves its partitions to a healthy one, and tries again later",
    connect: { ...brief, hasLogger: true },
    run: async (context) => {
      const { other, name } = context;
      const [healthy, ending] = [new Set<number>(), new AbortController()];
      const ended = other.sharePartitions(name, 4, { signal: ending.signal }, async (partition, { signal }) => {
        healthy.add(partition);
        while (!signal.aborted) await pause(20);
        healthy.delete(partition);
      });
      try {
        await until("the healthy worker has all", () => healthy.size === 4);
        const loop = share(context, 4, { fails: [0, 1, 2, 3] });
        await loop.run(0);
        const failedAt = performance.now();
        await untilMembers(context, 0);
        await until("the healthy worker has all again", () => healthy.size === 4);
        assert.match((await warningsOf(context)).join("\n"), /all work of this worker keeps failing/);
        await loop.behave({});
        await untilWorking(loop, 2);
        assertSafe(performance.now() - failedAt >= 30_000, "the worker has returned too early");
      } finally {
        ending.abort();
        await ended;
      }
    },
  },
  {
    rule: "P7 a worker leaves if its partitions keep failing in turn, but not while one of them has recovered",
    connect: { ...brief, hasLogger: true },
    run: async (context) => {
      await using _ = await addMember(context, 4);
      await using _theirs = await context.other.acquire([2, 3].map((number) => `${context.name}/partitions/${number}`));
      const loop = share(context, 4);
      await untilWorking(loop, 2);
      for (const partition of [0, 1]) {
        await loop.behave({ fails: [partition] });
        const failures = (runs: readonly Run[]) => runs.filter((run) => run.partition === partition && run.hasEnded);
        await loop.until("the partition has failed three times", (runs) => failures(runs).length >= 3);
        await loop.behave({});
        await untilWorking(loop, 2);
      }
      assert.doesNotMatch((await warningsOf(context)).join("\n"), /keeps failing/);
      await loop.behave({ fails: [0] });
      await untilMembers(context, 0);
    },
  },
  {
    rule: "P7 while all work fails everywhere, no worker ends, and the group recovers by itself",
    connect: { ...brief, hasLogger: true },
    run: async (context) => {
      const loops = [share(context, 4), share(context, 4)];
      const allRuns = async () => (await Promise.all(loops.map((loop) => loop.runs()))).flat();
      for (const loop of loops) await untilWorking(loop, 2);
      for (const loop of loops) await loop.behave({ fails: [0, 1, 2, 3] });
      await pause(10_000);
      const starts = (await allRuns()).length;
      assertSafe(starts <= 60, `the work has started ${starts} times`);
      for (const loop of loops) await loop.behave({});
      await until("all partitions have work", async () => working(await allRuns()).join() === "0,1,2,3");
    },
  },
  {
    rule: "P7 the only member stays although all its work fails, and a worker that has left returns to an empty group",
    connect: { ...brief, hasLogger: true },
    run: async (context) => {
      const loop = share(context, 1, { fails: [0] });
      await loop.until("the work has failed four times", (runs) => runs[3]?.hasEnded === true);
      assert.doesNotMatch((await warningsOf(context)).join("\n"), /keeps failing/);
      const member = await addMember(context, 1);
      await untilMembers(context, 0);
      await loop.behave({});
      const leftAt = performance.now();
      await member.release();
      await untilWorking(loop, 1);
      assert.ok(performance.now() - leftAt < 20_000, "the worker has waited for the end of its absence");
    },
  },
  {
    rule: "P6 a partition that always fails stops no other, and its worker stays",
    connect: { ...brief, hasLogger: true },
    run: async (context) => {
      await using _ = await addMember(context, 4);
      await using _theirs = await context.other.acquire([2, 3].map((number) => `${context.name}/partitions/${number}`));
      const loop = share(context, 4, { fails: [0] });
      const runs = await loop.until("partition 0 has started four times", (all) => startsOf(all, 0) >= 4);
      assert.deepEqual([startsOf(runs, 1), working(runs).includes(1), await ownMembers(context)], [1, true, 1]);
      assert.doesNotMatch((await warningsOf(context)).join("\n"), /keeps failing|partitions\/1/);
    },
  },
  {
    rule: "P2 a worker waits one ttl before it joins a group that has a member",
    connect: brief,
    run: async (context) => {
      await using _ = await addMember(context, 2);
      const startedAt = performance.now();
      const loop = share(context, 2);
      await untilMembers(context, 1);
      assertSafe(performance.now() - startedAt >= brief.ttlMs - 50, "the worker has joined too early");
      await untilWorking(loop, 1);
    },
  },
  {
    rule: "P2 a waiting worker joins as soon as the group is empty, and joins again without a wait after a loss",
    run: async (context) => {
      const { other, name } = context;
      const former = await addMember(context, 2);
      const loop = share(context, 2);
      await pause(500);
      assert.equal(await ownMembers(context), 0);
      await former.release();
      await untilWorking(loop, 2);
      const { token } = at((await other.check(`${name}/members`)).holders, 0);
      await using _ = await addMember(context, 2);
      await other.forceRelease(`${name}/members`, { token, reason: "a test" });
      await untilMembers(context, 1);
      assert.equal((await untilWorking(loop, 1)).length, 2);
    },
  },
  {
    rule: "P3 the oldest members get the remainder, and a worker takes the share of one that leaves",
    run: async (context) => {
      const loop = share(context, 5);
      await untilWorking(loop, 5);
      const members = [await addMember(context, 5), await addMember(context, 5)];
      await untilWorking(loop, 2);
      await at(members, 0).release();
      assert.equal((await untilWorking(loop, 3)).length, 6);
      await at(members, 1).release();
    },
  },
  {
    rule: "P3 a number of partitions that is out of range, or not that of the group, is invalid",
    connect: brief,
    run: async (context) => {
      for (const count of [0, -1, 8_193]) await expect(share(context, count).response, { error: "INVALID" });
      await using _ = await addMember(context, 3);
      const { error, message = "" } = await share(context, 4).response;
      assert.deepEqual([error, /has 3 partitions, not 4/.test(message)], ["INVALID", true], message);
      assert.equal(await ownMembers(context), 0);
    },
  },
  {
    rule: "P4 a partition that moves keeps its lock until its work has ended",
    run: async (context) => {
      const { other, name } = context;
      const loop = share(context, 2, { lingers: true });
      await untilWorking(loop, 2);
      await using _ = await addMember(context, 2);
      const moved = (await untilWorking(loop, 1)).find(({ mustStop }) => mustStop) ?? assert.fail();
      const isHeld = async () => (await other.check(`${name}/partitions/${moved.partition}`)).holders.length > 0;
      await pause(300);
      assertSafe(await isHeld(), "the lock has ended before its work");
      await loop.behave({});
      await until("the partition is free", async () => !(await isHeld()));
      assert.equal((await untilWorking(loop, 1)).length, 2);
    },
  },
  {
    rule: "P4 a worker gives up a partition that fails before one that works",
    connect: { hasLogger: true },
    run: async (context) => {
      const loop = share(context, 3, { fails: [1] });
      await loop.until("partition 1 has failed", (runs) => startsOf(runs, 1) >= 2);
      await using _ = await addMember(context, 3);
      await pause(3_000);
      const runs = await loop.runs();
      assert.deepEqual([startsOf(runs, 0), startsOf(runs, 2), working(runs)], [1, 1, [0, 2]]);
    },
  },
  {
    rule: "P5 a partition that another program holds is taken after its lock-delay, without a warning",
    connect: { hasLogger: true },
    run: async (context) => {
      const [{ other }, lock] = [context, `${context.name}/partitions/0`];
      const { token } = await other.acquireDetached(lock, { ttlMs: 300_000, lockDelayMs: 1_000 });
      const loop = share(context, 2);
      assert.deepEqual(working(await untilWorking(loop, 1)), [1]);
      await other.forceRelease(lock, { token, reason: "a test" });
      await untilWorking(loop, 2);
      assert.deepEqual(await warningsOf(context), []);
    },
  },
  {
    rule: "P1 a worker keeps its partitions through a broken connection, and learns of the members that came meanwhile",
    run: async (context) => {
      const loop = share(context, 2);
      await untilWorking(loop, 2);
      context.proxy.cut(true);
      await using _ = await addMember(context, 2);
      context.proxy.cut(false);
      assert.equal((await untilWorking(loop, 1)).length, 2);
    },
  },
];
