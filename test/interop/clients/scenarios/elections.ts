// How every client campaigns, leads and observes.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { Leader, Leadership } from "../../../../src/client/index.ts";
import { passes } from "../../../support/nodes/tcp-proxy.ts";
import { until } from "../../../support/patience.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { assertNewer, brief, type Context, expect, type Scenario } from "../scenario.ts";
import { connectToLeader } from "./disturbances.ts";

const hourMs = 3_600_000;

/** The owner, token and value of each holder of the election. */
const leadersOf = async ({ name, other }: Context) =>
  (await other.check(name)).holders.map(({ owner, token, metadata }) => [owner, token, metadata]);

async function assertStillLeads(context: Context, { token }: Leadership, value: string): Promise<void> {
  const leaders = await leadersOf(context);
  assertSafe(isDeepStrictEqual(leaders, [["other", token, value]]), `a former leader has left [${leaders.join("; ")}]`);
}

/** How an observer sees a leadership of the other client. */
const seen = ({ token, lock }: Leadership, value: string): Leader => ({
  owner: "other",
  leaseId: lock.leaseId,
  token,
  value,
});

export const electionScenarios: readonly Scenario[] = [
  {
    rule: "a campaign makes the client the leader, until it resigns",
    run: async (context) => {
      const { name, campaign, other, untilLockHas } = context;
      const leader = campaign({ value: "größe" });
      const token = await leader.token();
      assert.deepEqual(await leadersOf(context), [[name, token, "größe"]]);
      await expect(leader.state(), { held: true });
      await expect(campaign({ waitMs: 0 }).response, { error: "LOCKED", holder: name });
      const next = other.elect(name);
      await untilLockHas({ holders: 1, waiters: 1 });
      await expect(leader.resign());
      const successor = await next;
      await expect(leader.resign());
      await expect(leader.proclaim("late"), { error: "NOT_HELD" });
      await assertStillLeads(context, successor, "");
    },
  },
  {
    rule: "a candidate waits until the leader resigns, and then leads with a higher token",
    run: async (context) => {
      const { name, campaign, other, untilLockHas } = context;
      const first = await other.elect(name);
      const candidate = campaign({ value: "second" });
      await untilLockHas({ holders: 1, waiters: 1 });
      await until("a wait ends while the node responds", async () => {
        const { error = "" } = await campaign({ waitMs: 500 }).response;
        assert.match(error, /^(WAIT_TIMEOUT|UNREACHABLE|NO_QUORUM)$/);
        return error === "WAIT_TIMEOUT";
      });
      await first.resign();
      assertNewer(await candidate.token(), first.token);
      assert.deepEqual(await leadersOf(context), [[name, await candidate.token(), "second"]]);
    },
  },
  {
    rule: "a cancelled campaign leaves no candidate, and no leader if it had just won",
    run: async ({ name, campaign, other, proxy, untilLockHas }) => {
      const first = await other.elect(name);
      const waiting = campaign();
      await untilLockHas({ holders: 1, waiters: 1 });
      await waiting.cancel();
      await expect(waiting.response, { error: "ABORTED" });
      await untilLockHas({ holders: 1, waiters: 0 });

      const winner = campaign();
      await untilLockHas({ holders: 1, waiters: 1 });
      proxy.treat("back", { type: "swallow" });
      await first.resign();
      await untilLockHas({ holders: 1, waiters: 0 });
      proxy.cut(true);
      await winner.cancel();
      await expect(winner.response, { error: "ABORTED" });
      proxy.treat("back", passes);
      proxy.cut(false);
      await untilLockHas({ holders: 0, waiters: 0 });
    },
  },
  {
    rule: "proclaim changes the value once, also if its response is lost",
    run: async (context) => {
      const { name, campaign, other, proxy } = context;
      const leader = campaign({ value: "first" });
      const token = await leader.token();
      const events = other.watch({ lock: name })[Symbol.asyncIterator]();
      const next = () => events.next().then(({ value }) => [value.kind, value.token, value.text]);
      assert.deepEqual(await next(), ["present", token, "first"]);
      proxy.treat("back", { type: "swallow" });
      const proclaimed = leader.proclaim("second");
      const event = next();
      // A client that is just reconnecting sends nothing before it gets responses again.
      await Promise.race([event, pause(brief.ttlMs)]);
      proxy.treat("back", passes);
      assert.deepEqual(await event, ["proclaimed", token, "second"]);
      await expect(proclaimed);
      await expect(leader.proclaim(""));
      assert.deepEqual(await next(), ["proclaimed", token, ""]);
    },
  },
  {
    rule: "proclaim and resign after a loss do not affect the next leader",
    run: async (context) => {
      const { name, campaign, other, proxy } = context;
      const leader = campaign();
      await leader.token();
      proxy.treat("back", { type: "hold" });
      await other.forceRelease(name, { reason: "test" });
      const successor = await other.elect(name, { value: "successor" });
      const before = proxy.arrived("there");
      const unaware = leader.proclaim("unaware");
      await until("the client has sent more", () => proxy.arrived("there") > before);
      proxy.treat("back", passes);
      assertSafe((await unaware).error !== undefined, "a former leader has proclaimed a value");
      assert.match((await unaware).error ?? "", /^(LOST|NOT_HELD|STALE_TOKEN)$/);
      await expect(leader.lost(), { reason: "forced" });
      await expect(leader.proclaim("aware"), { error: "LOST", reason: "forced" });
      await expect(leader.resign());
      await assertStillLeads(context, successor, "successor");
    },
  },
  {
    rule: "a leader that is cut off knows of its loss before the next one leads",
    connect: brief,
    run: async ({ name, campaign, other, proxy }) => {
      const leader = campaign();
      await leader.token();
      for (const direction of ["there", "back"] as const) proxy.treat(direction, { type: "hold" });
      await other.elect(name);
      await expect(leader.state(), { held: false });
      assert.match((await leader.lost()).reason ?? "", /^(unreachable|expired)$/);
      await expect(leader.proclaim("late"), { error: "LOST" });
    },
  },
  {
    rule: "observe yields the current leader and every change, and no vacancy in a handover",
    isForReverseProxies: true,
    run: async ({ name, observe, other, untilLockHas }) => {
      const early = observe();
      assert.equal(await early.leader(), null);
      const first = await other.elect(name, { value: "a" });
      assert.deepEqual(await early.leader(), seen(first, "a"));
      const late = observe();
      assert.deepEqual(await late.leader(), seen(first, "a"));

      await other.elect(`${name}/unrelated`);
      for (const value of ["b", "b", "a"]) await first.proclaim(value);
      const waiting = other.elect(name, { value: "a", lockDelayMs: hourMs });
      await untilLockHas({ holders: 1, waiters: 1 });
      await first.resign();
      const second = await waiting;
      await other.forceRelease(name, { reason: "test" });
      for (const leader of [seen(first, "b"), seen(first, "a"), seen(second, "a"), null]) {
        for (const observer of [early, late]) assert.deepEqual(await observer.leader(), leader);
      }
      assert.equal(await observe().leader(), null);
    },
  },
  {
    rule: "a leader, its candidates and an observer continue through a killed leader of the cluster",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { name, campaign, observe, other, untilLockHas } = context;
      const stopLeader = await connectToLeader(context);
      const first = campaign({ value: "first" });
      await first.token();
      const second = campaign({ value: "second" });
      await untilLockHas({ holders: 1, waiters: 1 });
      const third = other.elect(name, { value: "third" });
      await untilLockHas({ holders: 1, waiters: 2 });
      const observer = observe();
      assert.equal((await observer.leader())?.value, "first");

      await stopLeader("SIGKILL");
      await expect(first.proclaim("still first"));
      await expect(first.resign());
      assert.equal(await Promise.race([second.token().then(() => "second"), third.then(() => "third")]), "second");
      await expect(second.resign());
      await (await third).resign();
      for (const value of ["still first", "second", "third", undefined]) {
        assert.equal((await observer.leader())?.value, value);
      }
    },
  },
];
