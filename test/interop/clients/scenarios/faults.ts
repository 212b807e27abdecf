// What every client does when a node, the network or its own process fails.

import assert from "node:assert/strict";
import { at } from "../../../support/nodes/cluster.ts";
import { outlastOutcomes } from "../../../support/nodes/outcomes.ts";
import { passes } from "../../../support/nodes/tcp-proxy.ts";
import { until } from "../../../support/patience.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { assertNewer, brief, type Context, expect, type Scenario } from "../scenario.ts";
import { connectToLeader, displaceEvents } from "./disturbances.ts";

async function failOver(context: Context, signal: "SIGKILL" | "SIGSTOP"): Promise<void> {
  const { name, hold, enqueue, other } = context;
  const stopLeader = await connectToLeader(context);
  const [first, second] = [await hold(), await enqueue()];
  const queue = async () => (await other.waiters(name)).map(({ request }) => request);
  const before = await queue();
  await stopLeader(signal);
  await hold({ names: [`${name}/later`] });
  assert.deepEqual(await queue(), before);
  await expect(first.unlock());
  assertNewer(await second.token(), await first.token());
}

/** Returns a request that has been granted, and whose response is lost. */
async function loseGrant({ name, proxy, request, untilLockHas }: Context, names = [name]) {
  proxy.treat("back", { type: "swallow" });
  const lock = request({ names });
  await untilLockHas({ holders: 1, waiters: 0 });
  return lock;
}

/** All requests meet silence, and end on a new connection. Their first copies arrive when their outcomes are gone. */
async function deliverLateCopies({ name, request, campaign, proxy, other }: Context): Promise<void> {
  const [released, refused, timedOut] = [`${name}/released`, `${name}/refused`, `${name}/timed-out`];
  const blocker = await other.acquire([refused, timedOut]);
  const leader = campaign({ value: "first" });
  await leader.token();
  const deliver = proxy.strand();
  const lock = request({ names: [released] });
  await Promise.all([
    lock.token(),
    expect(request({ names: [refused], waitMs: 0 }).response, { error: "LOCKED" }),
    expect(request({ names: [timedOut], waitMs: 300 }).response, { error: "WAIT_TIMEOUT" }),
    expect(leader.proclaim("old")),
  ]);
  await Promise.all([expect(lock.unlock()), expect(leader.proclaim("new")), blocker.release()]);
  await outlastOutcomes(other);
  await deliver();
  await other.withLock(`${name}/later`, () => undefined);
  for (const each of [released, refused, timedOut])
    assertSafe((await other.check(each)).holders.length === 0, `a late copy has taken ${each}`);
  assertSafe(at((await other.check(name)).holders, 0).metadata === "new", "a late copy has restored an old value");
  await expect(leader.resign());
}

export const faultScenarios: readonly Scenario[] = [
  { rule: "a copy that arrives after its outcome was dropped is not executed", run: deliverLateCopies },
  {
    rule: "locks and queue positions survive a paused leader",
    nodes: 3,
    connect: null,
    run: (context) => failOver(context, "SIGSTOP"),
  },
  {
    rule: "a wait that ends while the node is silent is not a wait timeout",
    connect: { requestTimeoutMs: 3_000 },
    run: async ({ request, proxy, untilLockHas, name, hold }) => {
      proxy.treat("there", { type: "hold" });
      assert.match((await request({ waitMs: 300 }).response).error ?? "", /^(UNREACHABLE|NO_QUORUM)$/);
      proxy.treat("there", passes);
      await hold({ names: [`${name}/later`] });
      await untilLockHas({ holders: 0, waiters: 0 });
    },
  },
  {
    rule: "a wait during which the node becomes silent is not a wait timeout",
    connect: { requestTimeoutMs: 3_000 },
    run: async ({ name, request, proxy, other }) => {
      await other.acquire(name);
      const [start, waitMs] = [performance.now(), 3_000];
      const isOver = () => performance.now() - start >= waitMs;
      const waiting = request({ waitMs });
      await until("the request waits", async () => isOver() || (await other.check(name)).queueLength === 1);
      proxy.treat("back", { type: "hold" });
      // On a very slow machine the wait may have ended before the fault.
      const expected = isOver() ? /^(UNREACHABLE|NO_QUORUM|WAIT_TIMEOUT)$/ : /^(UNREACHABLE|NO_QUORUM)$/;
      assert.match((await waiting.response).error ?? "", expected);
    },
  },
  {
    rule: "a blocked program keeps its lock",
    connect: { ttlMs: 6_000 },
    run: async ({ name, send, hold, other }) => {
      const lock = await hold();
      await expect(send({ op: "block", ms: 7_000 }));
      const { current } = await other.verify(name, await lock.token());
      await expect(lock.unlock());
      assert.ok(current);
    },
  },
  {
    rule: "a delayed response to a renewal does not extend the lock beyond the lease",
    connect: { ttlMs: 6_000 },
    run: async ({ name, hold, proxy, other }) => {
      const lock = await hold();
      proxy.treat("back", { type: "pass", delayMs: 700 });
      let remainingMs = Infinity;
      await until("the lease is renewed or has ended", async () => {
        const beforeMs = remainingMs;
        remainingMs = (await other.check(name)).holders[0]?.remainingMs ?? 0;
        return remainingMs > beforeMs || remainingMs === 0;
      });
      proxy.treat("there", { type: "hold" });
      await other.acquire(name);
      await expect(lock.state(), { held: false });
    },
  },
  {
    rule: "a client that is cut off signals the loss, and works again later",
    connect: brief,
    run: async ({ hold, proxy }) => {
      const lock = await hold();
      proxy.cut(true);
      assert.match((await lock.lost()).reason ?? "", /^(unreachable|expired)$/);
      await expect(lock.unlock(), { error: "LOST" });
      proxy.cut(false);
      assertNewer(await (await hold()).token(), await lock.token());
    },
  },
  {
    rule: "a lost lock stays lost, and is not given away while the program is in its block",
    connect: { ttlMs: 6_000 },
    run: async ({ name, hold, proxy, other }) => {
      // The first event of this lock shows that the watch has begun.
      await other.acquire(`${name}/marker`);
      const events = other.watch({ prefix: name })[Symbol.asyncIterator]();
      await events.next();
      const lock = await hold();
      // A renewal still arrives, so the lease lasts longer on the service than in the client.
      proxy.treat("back", { type: "hold" });
      await lock.lost();
      proxy.treat("back", passes);
      // A client that was paused may have given up an earlier grant.
      const token = await lock.token();
      const kinds: string[] = [];
      while (kinds.length < 2) {
        const { value } = await events.next();
        if (value.token === token) kinds.push(value.kind);
      }
      await expect(lock.state(), { held: false });
      assertSafe(kinds[1] === "expired", `the grant has ended before its block: ${kinds.join(", ")}`);
      assert.equal(kinds[0], "granted");
    },
  },
  {
    rule: "a paused holder knows of its loss as soon as it continues",
    connect: brief,
    run: async ({ name, driver, hold, proxy, other }) => {
      const lock = await hold();
      driver.signal("SIGSTOP");
      proxy.treat("back", { type: "hold" });
      await other.acquire(name);
      const state = lock.state();
      driver.signal("SIGCONT");
      await expect(state, { held: false });
      await expect(lock.unlock(), { error: "LOST" });
    },
  },
  {
    rule: "a client that was frozen between requests replaces its expired lease and its dead connection",
    connect: brief,
    run: async ({ name, driver, hold, request, proxy, other }) => {
      await expect((await hold()).unlock());
      driver.signal("SIGSTOP");
      await until("the lease expires", async () => (await other.leases()).every(({ owner }) => owner !== name));
      proxy.silence(0);
      const next = request();
      driver.signal("SIGCONT");
      await next.token();
      await expect(next.unlock());
    },
  },
  {
    rule: "a paused waiter does not use a grant that has expired",
    connect: brief,
    run: async ({ name, driver, enqueue, other }) => {
      const first = await other.acquire(name);
      const waiting = await enqueue();
      driver.signal("SIGSTOP");
      await first.release();
      const second = await other.acquire(name);
      driver.signal("SIGCONT");
      await second.release();
      assertNewer(await waiting.token(), second.token);
    },
  },
  {
    rule: "the lock of a killed client expires",
    connect: brief,
    run: async ({ driver, hold, untilLockHas }) => {
      await hold();
      await driver.kill();
      await untilLockHas({ holders: 0, waiters: 0 });
    },
  },
  {
    rule: "locks and queue positions survive a killed leader",
    nodes: 3,
    connect: null,
    run: (context) => failOver(context, "SIGKILL"),
  },
  {
    rule: "a request whose response is lost is granted once",
    isForReverseProxies: true,
    run: async (context) => {
      const { name, proxy, other } = context;
      const lock = await loseGrant(context);
      const { token } = at((await other.check(name)).holders, 0);
      proxy.treat("back", passes);
      await expect(lock.response, { token });
    },
  },
  {
    rule: "a request that is cancelled without a connection leaves no grant",
    run: async (context) => {
      const { proxy, untilLockHas } = context;
      const lock = await loseGrant(context);
      proxy.cut(true);
      await lock.cancel();
      await expect(lock.response, { error: "ABORTED" });
      proxy.treat("back", passes);
      proxy.cut(false);
      await untilLockHas({ holders: 0, waiters: 0 });
    },
  },
  {
    rule: "a release whose response is lost succeeds",
    run: async ({ hold, proxy, untilLockHas }) => {
      const lock = await hold();
      proxy.treat("back", { type: "swallow" });
      const released = lock.unlock();
      await untilLockHas({ holders: 0, waiters: 0 });
      proxy.treat("back", passes);
      await expect(released);
    },
  },
  {
    rule: "a force-release is noticed after a reconnect",
    run: async ({ name, hold, proxy, other }) => {
      const lock = await hold();
      proxy.cut(true);
      await other.forceRelease(name, { reason: "test" });
      proxy.cut(false);
      await expect(lock.lost(), { reason: "forced" });
    },
  },
  {
    rule: "a force-release is noticed although the node no longer has its event",
    nodes: 1,
    run: async ({ name, hold, proxy, other }) => {
      const [kept, lock] = [await hold({ names: [`${name}/kept`] }), await hold()];
      proxy.cut(true);
      await other.forceRelease(name, { reason: "test" });
      await displaceEvents(other, name);
      proxy.cut(false);
      await expect(lock.lost(), { reason: "forced" });
      await expect(kept.unlock());
    },
  },
  {
    rule: "a force-release that overtakes a grant of several locks is noticed",
    run: async (context) => {
      const { name, proxy, other, untilLockHas } = context;
      const both = await loseGrant(context, [`${name}/forced`, name]);
      await other.forceRelease(`${name}/forced`, { reason: "test" });
      proxy.treat("back", passes);
      const hasEntered = (await both.response).error === undefined;
      await expect(hasEntered ? both.lost().then(both.unlock) : both.response, { error: "LOST", reason: "forced" });
      await untilLockHas({ holders: 0, waiters: 0 });
    },
  },
  {
    rule: "an outage is reported as such, and a wait without a limit outlasts it",
    nodes: 1,
    connect: null,
    run: async ({ cluster, connect, hold, enqueue, request }) => {
      await expect(connect({ endpoints: at(cluster.sites, 0).grpc, requestTimeoutMs: 3_600_000 }));
      const [first, second] = [await hold(), await enqueue()];
      await cluster.kill(0);
      await expect(request({ waitMs: 0 }).response, { error: "UNREACHABLE" });
      await expect(request({ waitMs: 300 }).response, { error: "UNREACHABLE" });
      await cluster.restart(0);
      await expect(first.unlock());
      await second.token();
    },
  },
];
