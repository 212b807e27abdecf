// The rules of closing: E1 to E5.

import assert from "node:assert/strict";
import { at } from "../../../../support/nodes/cluster.ts";
import { until } from "../../../../support/patience.ts";
import type { ScriptedNode } from "../../../../support/scripted-node/node.ts";
import { overloaded, queued } from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import {
  assertAtLeast,
  assertAtMost,
  assertGranted,
  assertNotGivenAway,
  assertPaced,
  assertPending,
  assertStillClosing,
  type Context,
  linger,
  type Script,
} from "../script.ts";

/** A client that waits for the wrong block hangs. */
const unhurried = { closeTimeoutMs: 3_600_000 };
const closeTimeout = /close_?timeout/i;

/** Holds a lock, and leaves this many requests in the queues of others. */
async function holdAndWait({ node, hold, request, session }: Context, waiters: number): Promise<void> {
  await hold("lock-1", { isPlain: true });
  node.withhold("acquire");
  for (let sent = 0; sent < waiters; sent++) {
    request(`waiting-${sent}`);
    (await node.next("acquire")).respond(queued);
  }
  await session();
}

const withoutProgress: Readonly<Record<string, (node: ScriptedNode) => void>> = {
  "is unreachable": (node) => node.refuse(0),
  "is silent": (node) => node.withhold("cancel", "release", "renew", "hello"),
  "rejects the cancellations": (node) => {
    node.withhold("release");
    node.on("cancel", ({ respond }) => respond(overloaded));
  },
};

export const closingScripts: readonly Script[] = [
  {
    rule: "E1 closing cancels and releases, and revokes the lease only after the responses",
    run: async ({ node, hold, request, send }) => {
      await hold("a", { lockDelayMs: 1_000, isPlain: true });
      node.withhold("acquire", "release");
      const wait = request("b", { lockDelayMs: 1_000 });
      const acquire = await node.next("acquire");
      const closed = send({ op: "close" });
      const release = await node.next("release");
      await linger();
      assert.equal(node.all("revokeLease").length, 0);
      release.respond();
      await expect(closed);
      await expect(wait.response, { error: "CLOSED" });
      const cancel = await node.next("cancel");
      assert.equal(cancel.value.requestId, acquire.value.requestId);
      assert.ok(cancel.at < (await node.next("revokeLease")).at);
    },
  },
  {
    rule: "E2 closing waits anew after each confirmed release, and then warns about the remaining lock",
    run: async ({ node, hold, send, stderr }) => {
      for (const name of ["lock-1", "lock-2", "lock-3"]) await hold(name, { isPlain: true });
      node.withhold("release");
      const closed = send({ op: "close" });
      let confirmedAt = 0;
      for (let confirmed = 0; confirmed < 2; confirmed++) {
        const release = await node.next("release");
        await assertPending(closed, 1_700);
        confirmedAt = performance.now();
        release.respond();
      }
      await closed;
      assertPaced(performance.now() - confirmedAt, 3_000);
      await linger();
      assert.deepEqual(new Set(stderr().match(/lock-\d/g)), new Set([at(node.table.grants, 0).name]));
    },
  },
  {
    rule: "E2 closing waits anew after each confirmed cancellation",
    limitMs: 75_000,
    run: async (context) => {
      const { node, send, stderr } = context;
      // Together they take longer than the 20 s after which Python would stop a keeper process that seems to hang.
      const waiters = 13;
      await holdAndWait(context, waiters);
      node.withhold("cancel", "release");
      const closed = send({ op: "close" });
      for (let confirmed = 0; confirmed < waiters; confirmed++) {
        const cancel = await node.next("cancel");
        await assertPending(closed, 1_700);
        cancel.respond();
      }
      (await node.next("release")).respond();
      await Promise.all([expect(closed), node.next("revokeLease")]);
      assert.deepEqual(node.table.grants, []);
      assert.doesNotMatch(stderr(), /may stay held/);
    },
  },
  ...Object.entries(withoutProgress).map(
    ([fails, disturb]): Script => ({
      rule: `E2 closing with waiting requests gives up after 3 s if the node ${fails}`,
      run: async (context) => {
        const { node, send, stderr } = context;
        await holdAndWait(context, 5);
        disturb(node);
        const before = performance.now();
        await send({ op: "close" });
        assertAtMost(performance.now() - before, 5_000);
        await until("the client warns about its lock", () => stderr().includes("lock-1"));
      },
    }),
  ),
  {
    rule: "E3 closing signals the blocks, and releases each lock when its own block has ended",
    connect: unhurried,
    run: async ({ node, hold, request, send }) => {
      const [slow, quick] = [await hold("slow"), await hold("quick")];
      const plain = await hold("plain", { isPlain: true });
      node.withhold("acquire");
      const wait = request("waiting");
      await node.next("acquire");
      const closed = send({ op: "close" });
      for (const lock of [slow, quick, plain]) await expect(lock.lost(), { reason: "closed" });
      for (const { response } of [wait, request("late")]) await expect(response, { error: "CLOSED" });
      const closedAgain = send({ op: "close" });
      await Promise.all([node.next("cancel"), node.next("release")]);
      await linger();
      assertGranted(node, "slow", "quick");
      await expect(quick.unlock(), { error: "LOST", reason: "closed" });
      await node.next("release");
      // Longer than the timer of E2, which must not run while no release is open.
      await assertStillClosing(Promise.race([closed, closedAgain]), 3_500);
      assertGranted(node, "slow");
      await expect(slow.unlock(), { error: "LOST", reason: "closed" });
      await Promise.all([expect(closed), expect(closedAgain), node.next("revokeLease")]);
      assert.deepEqual(node.table.grants, []);
    },
  },
  {
    rule: "E3 closing waits for no plain lock, no leadership and no block that has ended",
    connect: unhurried,
    run: async ({ node, hold, send }) => {
      await hold("plain", { isPlain: true });
      await expect(send({ op: "campaign", name: "election" }));
      await expect((await hold("ended")).unlock());
      await expect(send({ op: "close" }));
      await node.next("revokeLease");
      assert.deepEqual(node.table.grants, []);
    },
  },
  {
    rule: "E3 a closing client resumes and renews its lease, and no comparison ends the grant of a block",
    routes: 2,
    connect: unhurried,
    run: async ({ node, hold, send, session }) => {
      const [lock, first] = [await hold("a"), await session()];
      const closed = send({ op: "close" });
      await lock.lost();
      node.table.term++;
      first.end();
      const renewals = () => node.all("renew").filter(({ stream }) => stream !== first);
      await node.until("the client renews on a new session", () => renewals().length > 0);
      assert.equal(node.all("hello").at(-1)?.value.leaseId, 1n);
      await assertStillClosing(closed);
      assertGranted(node, "a");
      await lock.unlock();
      await expect(closed);
      assert.deepEqual(node.table.grants, []);
    },
  },
  {
    rule: "E3 closing does not revoke a lost lease under which a block still runs",
    connect: { ...unhurried, ttlMs: 3_000 },
    run: async ({ node, hold, send }) => {
      const lock = await hold("a");
      node.withhold("renew");
      node.on("hello", ({ value, respond }) => value.leaseId === 0n && respond());
      await lock.lost();
      node.resume("renew", "hello");
      await hold("b", { isPlain: true });
      const closed = send({ op: "close" });
      await node.next("release");
      await linger();
      await assertNotGivenAway(node, lock);
      await lock.unlock();
      await expect(closed);
    },
  },
  {
    rule: "E3 a grant that races with closing stays while its block runs, or its block never runs",
    connect: null,
    run: async ({ node, connect, request, send }) => {
      node.withhold("acquire");
      for (const headStartMs of [0, 1, 2, 5]) {
        await expect(connect(unhurried));
        const lock = request("a");
        (await node.next("acquire")).respond();
        if (headStartMs > 0) await linger(headStartMs);
        const closed = send({ op: "close" });
        if ((await lock.response).token !== undefined) {
          await assertStillClosing(closed);
          await assertNotGivenAway(node, lock);
          assert.equal(node.table.grants.length, 1);
          await lock.unlock();
        }
        await expect(closed);
        assert.deepEqual(node.table.grants, []);
      }
    },
  },
  {
    rule: "E3 a grant that races with closing is cancelled exactly if its block never runs",
    connect: null,
    run: async ({ node, connect, request, send, stderr }) => {
      node.withhold("acquire");
      for (const headStartMs of [0, 0, 0, 1, 2, 50]) {
        await expect(connect(unhurried));
        const lock = request("a", { holdAtLeastMs: 60_000 });
        const acquire = await node.next("acquire");
        acquire.respond();
        if (headStartMs > 0) await linger(headStartMs);
        const closed = send({ op: "close" });
        const hasRun = (await lock.response).token !== undefined;
        if (hasRun) await lock.unlock();
        await expect(closed);
        const isCancelled = node.all("cancel").some(({ value }) => value.requestId === acquire.value.requestId);
        assert.equal(isCancelled, !hasRun);
      }
      assert.doesNotMatch(stderr(), /may stay held/);
    },
  },
  {
    rule: "E3 the option to close at once releases the lock of a running block",
    connect: { ...unhurried, closeAtOnce: true },
    run: async ({ node, hold, send }) => {
      const lock = await hold("a");
      await expect(send({ op: "close" }));
      await node.next("revokeLease");
      assert.deepEqual(node.table.grants, []);
      await expect(lock.unlock(), { error: "LOST", reason: "closed" });
    },
  },
  ...[0, 1_500].map(
    (closeTimeoutMs): Script => ({
      rule: `E4 after a close timeout of ${closeTimeoutMs} ms, the client warns and leaves only the lock of the block`,
      connect: { closeTimeoutMs },
      run: async ({ node, hold, send, stderr }) => {
        const lock = await hold("lock-1");
        await hold("lock-2", { isPlain: true });
        const before = performance.now();
        await expect(send({ op: "close" }));
        assertAtLeast(performance.now() - before, closeTimeoutMs);
        await node.until("all streams are closed", () => node.streams.every(({ isOpen }) => !isOpen));
        const dials = node.dials.length;
        await until("the warning names the setting", () => closeTimeout.test(stderr()));
        await linger();
        assert.deepEqual(stderr().match(/lock-\d/g), ["lock-1"]);
        assertGranted(node, "lock-1");
        await expect(lock.unlock(), { error: "LOST", reason: "closed" });
        assert.equal(node.dials.length, dials);
      },
    }),
  ),
  {
    rule: "E4 a block that ends in time causes no warning, even if its release is confirmed after the close timeout",
    connect: { closeTimeoutMs: 1_500 },
    run: async ({ node, hold, send, stderr }) => {
      const lock = await hold("lock-1");
      node.withhold("release");
      const closed = send({ op: "close" });
      await lock.lost();
      const unlocked = lock.unlock();
      const release = await node.next("release");
      await assertPending(closed, 1_800);
      release.respond();
      await Promise.all([unlocked, expect(closed), node.next("revokeLease")]);
      await linger();
      assert.doesNotMatch(stderr(), /lock-1/);
    },
  },
  {
    rule: "E5 a close inside nested blocks returns, and their end releases the locks and revokes the lease",
    connect: unhurried,
    run: async ({ node, hold, send }) => {
      const lock = await hold("outer", { nested: "inner" });
      await expect(send({ op: "close", inside: lock.id }));
      await linger();
      assertGranted(node, "outer", "inner");
      await lock.unlock();
      assert.deepEqual(node.table.grants, []);
      assert.ok(node.all("revokeLease").length > 0, "the call of the block has returned before the end of closing");
    },
  },
  {
    rule: "E5 a close inside a block waits for another block, and a close outside waits for both",
    connect: unhurried,
    run: async ({ node, hold, send }) => {
      const [own, other] = [await hold("own"), await hold("other")];
      const inside = send({ op: "close", inside: own.id });
      await other.lost();
      const outside = send({ op: "close" });
      await assertStillClosing(inside);
      await other.unlock();
      await Promise.all([expect(inside), node.next("release")]);
      await assertStillClosing(outside);
      assertGranted(node, "own");
      await own.unlock();
      await expect(outside);
    },
  },
  {
    rule: "E5 two blocks that both close do not wait for each other",
    connect: unhurried,
    run: async ({ node, hold, send }) => {
      const locks = [await hold("a"), await hold("b")];
      await Promise.all(
        locks.map(async ({ id, unlock }) => {
          await expect(send({ op: "close", inside: id }));
          await unlock();
        }),
      );
      await node.next("revokeLease");
      assert.deepEqual(node.table.grants, []);
    },
  },
];
