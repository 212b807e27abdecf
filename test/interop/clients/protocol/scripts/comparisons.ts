// The rules for comparing with the service: V1 to V3.

import assert from "node:assert/strict";
import type { ServerPayload } from "../../../../../src/client/threads/messages.ts";
import { Waiter } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { at } from "../../../../support/nodes/cluster.ts";
import { until } from "../../../../support/patience.ts";
import { filled, forbidden, unexpected } from "../../../../support/scripted-node/table.ts";
import { assertSafe } from "../../../../support/stalls.ts";
import { expect } from "../../scenario.ts";
import { assertKept, assertNotGivenAway, type Context, linger, type Script } from "../script.ts";

async function beginTerm({ node, renewal }: Context): Promise<void> {
  node.table.term++;
  await renewal();
}

/** Renews until the condition is true, because a comparison that has failed waits for a renewal. */
async function renewUntil({ renewal }: Context, isTrue: () => boolean): Promise<void> {
  for (let renewals = 0; !isTrue(); renewals++) {
    assert.ok(renewals < 100, "the client does not compare again");
    await renewal();
    await linger(100);
  }
}

export const comparisonScripts: readonly Script[] = [
  ...Object.entries({
    "a new term": beginTerm,
    "a new session": async ({ session }: Context) => (await session()).end(),
  }).map(
    ([occasion, cause]): Script => ({
      rule: `V1 the client compares after ${occasion}, and not after every renewal`,
      run: async (context) => {
        const { node, hold, renewal } = context;
        const lock = await hold("a");
        node.table.grants = [];
        await renewal();
        await assertKept(lock);
        assert.equal(node.all("listLocks").length, 0);
        await cause(context);
        await expect(lock.lost(), { reason: "forced" });
        assert.equal((await node.next("listLocks")).value.leaseId, 1n);
      },
    }),
  ),
  {
    rule: "V1 a comparison is delayed after a slow response",
    run: async ({ node, hold, renewal }) => {
      await hold("a");
      // The delay is random, up to 2 s. So it is below 200 ms eight times in one of 10^8 runs.
      for (let terms = 0; terms < 8; terms++) {
        node.withhold("renew", "listLocks");
        const renew = await renewal();
        await linger(500);
        node.table.term++;
        const respondedAt = performance.now();
        renew.respond();
        const list = await node.next("listLocks");
        if (list.at - respondedAt > 200) return;
        list.respond();
      }
      assert.fail("the client always compares at once");
    },
  },
  {
    rule: "V2 a lock is lost unless a page or verify shows it with this lease",
    run: async (context) => {
      const { node, hold } = context;
      const [gone, taken, unlisted, listed] = [await hold("a"), await hold("b"), await hold("c"), await hold("d")];
      const { grants } = node.table;
      at(grants, 1).holder.leaseId = 2n;
      node.table.grants = [at(grants, 1), at(grants, 3)];
      const current: ServerPayload = { $case: "verified", value: { current: true, holder: at(grants, 2).holder } };
      node.on("verify", ({ value, respond }) => respond(value.lock === "c" ? current : undefined));
      await beginTerm(context);
      for (const lock of [gone, taken]) await expect(lock.lost(), { reason: "forced" });
      await node.until("three locks are verified", () => node.all("verify").length >= 3);
      await Promise.all([assertKept(unlisted), assertKept(listed)]);
      assert.deepEqual(new Set(node.all("verify").map(({ value }) => value.lock)), new Set("abc"));
      assertSafe(node.all("release").length === 0, "a lock was released before its block has ended");
    },
  },
  {
    rule: "V2 a late grant of the former leader is verified",
    run: async (context) => {
      const { node, request } = context;
      node.withhold("acquire");
      const lock = request("a");
      const acquire = await node.next("acquire");
      await beginTerm(context);
      await linger();
      acquire.respond();
      node.table.grants = [];
      const response = await lock.response;
      assert.equal((response.error ? response : await lock.lost()).reason, "forced");
    },
  },
  {
    rule: "V2 without lists each lock is verified, and an error costs none but is tried again",
    run: async (context) => {
      const { node, hold } = context;
      const lock = await hold("a");
      node.on("listLeaseWaiters", ({ respond }) => respond(forbidden));
      node.on("listLocks", ({ respond }) => respond(forbidden));
      node.on("verify", ({ respond }) => respond(unexpected));
      await beginTerm(context);
      await renewUntil(context, () => node.all("verify").length >= 3);
      await expect(lock.unlock());
    },
  },
  {
    rule: "V2 a lock that may not be verified is lost, and only the program releases it",
    run: async (context) => {
      const { node, hold } = context;
      const lock = await hold("a");
      for (const kind of ["listLocks", "verify"] as const) node.on(kind, ({ respond }) => respond(forbidden));
      await beginTerm(context);
      await expect(lock.lost(), { reason: "forced" });
      await linger();
      await assertNotGivenAway(node, lock);
      assert.equal(node.all("release").length, 0);
      await expect(lock.unlock(), { error: "LOST" });
      const { value } = await node.next("release");
      assert.deepEqual([value.token, value.lock], [1n, ""]);
    },
  },
  {
    rule: "V2 a comparison finds a request to yield whose event was missed",
    run: async (context) => {
      const lock = await context.hold("a");
      at(context.node.table.grants, 0).holder.yielding = { reason: "missed", graceMs: 5n, force: false };
      await beginTerm(context);
      await expect(lock.asked(), { yielding: { lock: "a", reason: "missed", graceMs: 5 } });
    },
  },
  {
    rule: "V2 a comparison finds a later request to yield, which shortens the grace period",
    run: async (context) => {
      const lock = await context.hold("a");
      for (const graceMs of [60_000, 5]) {
        at(context.node.table.grants, 0).holder.yielding = { reason: "deploy", graceMs: BigInt(graceMs), force: true };
        await beginTerm(context);
        await until(`the holder has ${graceMs} ms`, async () => (await lock.asked()).yielding?.graceMs === graceMs);
      }
    },
  },
  {
    rule: "V3 an own wait and an own grant that have come back are ended, and those of another program are not",
    run: async (context) => {
      const { node, hold, request, session } = context;
      const lock = await hold("a");
      const own = at(node.table.grants, 0);
      await expect(lock.unlock());
      node.withhold("acquire", "listLeaseWaiters");
      const wait = request("b");
      const { value: acquire } = await node.next("acquire");
      await wait.cancel();
      await node.next("cancel");
      await session();
      const foreign = { ...own, requestId: "foreign", holder: { ...own.holder, token: 7n, context: "foreign" } };
      node.table.grants = [foreign, own];
      await beginTerm(context);
      for (const [task, nextPageToken] of [
        ["foreign", "1"],
        [acquire.context, ""],
      ] as const) {
        const waiters = [filled(Waiter, { request: "listed", leaseId: 1n, context: task, demands: acquire.demands })];
        const list = await node.next("listLeaseWaiters");
        assert.equal(node.all("listLocks").length, 0, "the grants are listed before the waits");
        list.respond({ $case: "leaseWaiters", value: { waiters, nextPageToken, total: 2 } });
      }
      await node.until("both are ended", () => node.all("cancel").length > 1 && node.all("release").length > 1);
      await linger();
      assertSafe(node.table.grants.includes(foreign), "the client has ended the grant of another program");
      assert.deepEqual(node.table.grants, [foreign]);
      for (const { value } of node.all("cancel")) assert.equal(value.requestId, acquire.requestId);
    },
  },
  {
    rule: "V3 a similar wait of another program causes a cancellation only once",
    run: async (context) => {
      const { node, hold } = context;
      await expect((await hold("a")).unlock());
      const { value } = await node.next("acquire");
      const waiters = [
        filled(Waiter, { request: "listed", leaseId: 1n, context: value.context, demands: value.demands }),
      ];
      node.on("listLeaseWaiters", ({ respond }) =>
        respond({ $case: "leaseWaiters", value: { waiters, nextPageToken: "", total: 1 } }),
      );
      for (let terms = 0; terms < 2; terms++) {
        await beginTerm(context);
        await node.next("listLocks");
        await linger();
      }
      assert.deepEqual(
        node.all("cancel").map((cancel) => cancel.value.requestId),
        [value.requestId],
      );
    },
  },
  {
    rule: "V3 a listed grant whose response is on its way is left alone",
    run: async (context) => {
      const { node, hold, request } = context;
      await expect((await hold("a")).unlock());
      node.withhold("acquire");
      const lock = request("a");
      const acquire = await node.next("acquire");
      node.table.execute({ $case: "acquire", value: acquire.value }, acquire.stream.node, 1n);
      await beginTerm(context);
      await node.next("listLocks");
      await linger();
      acquire.respond();
      await expect(lock.response, { token: 2 });
      await assertNotGivenAway(node, lock);
      await assertKept(lock);
    },
  },
];
