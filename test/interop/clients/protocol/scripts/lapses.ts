// The rules of a lease whose deadline passes while its requests wait: L10 and L11, and L4 beside them.

import assert from "node:assert/strict";
import { at } from "../../../../support/nodes/cluster.ts";
import { leaseUnknown, queued, unauthenticated, usableMs } from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import { assertPending, type Context, linger, pauseUntil, type Script } from "../script.ts";

const connect = { ttlMs: 3_000 };

/** Queues a request, and confirms no renewal until the client has left its session at the deadline. */
async function waitBeyondDeadline({ node, request, session }: Context) {
  node.withhold("acquire");
  const wait = request("a");
  const acquire = await node.next("acquire");
  acquire.respond(queued);
  const stream = await session();
  node.withhold("renew", "hello");
  node.resume("acquire");
  await node.untilClosed(stream);
  return { wait, first: acquire.value };
}

/** Waits for the next hello without the lease. */
async function nextWithoutLease({ node }: Context) {
  for (;;) {
    const hello = await node.next("hello");
    if (hello.value.withoutLease) return hello;
  }
}

export const lapseScripts: readonly Script[] = [
  {
    rule: "L10 a lease without a lock is resumed after its deadline, and its request is repeated unchanged",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait, first } = await waitBeyondDeadline(context);
      node.recover();
      await wait.token();
      await expect(wait.state(), { held: true });
      assert.deepEqual(node.values("acquire"), [first, first]);
      assert.deepEqual([node.values("hello").at(-1)?.leaseId, node.all("cancel").length], [1n, 0]);
    },
  },
  {
    rule: "L10 the deadline of a resumed lease counts from its hello",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait } = await waitBeyondDeadline(context);
      node.withhold("hello");
      const hello = await node.next("hello");
      await linger(700);
      hello.respond();
      await wait.token();
      await pauseUntil(hello.at + usableMs(connect.ttlMs));
      await expect(wait.state(), { held: false });
    },
  },
  {
    rule: "L10 a welcome with less than half of its time left begins no session, and costs no position",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait, first } = await waitBeyondDeadline(context);
      node.withhold("hello");
      const hello = await node.next("hello");
      await pauseUntil(hello.at + connect.ttlMs / 2);
      hello.respond();
      await assertPending(wait.response);
      node.recover();
      await wait.token();
      assert.deepEqual(node.values("acquire"), [first, first]);
    },
  },
  {
    rule: "L10 a lease whose welcomes stay late is given up, because each hello renews it",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait } = await waitBeyondDeadline(context);
      node.recover();
      node.on("hello", ({ value, respond }) => void (value.leaseId === 1n ? setTimeout(respond, 1_700) : respond()));
      await wait.token();
      assert.notEqual(node.table.grants.at(-1)?.holder.leaseId, 1n);
    },
  },
  {
    rule: "L10 if the service has ended a lapsed lease, its request continues under the next one",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait, first } = await waitBeyondDeadline(context);
      node.recover();
      node.on("hello", ({ value, respond }) => respond(value.leaseId === 1n ? leaseUnknown : undefined));
      await wait.token();
      const { holder, requestId } = at(node.table.grants, 0);
      assert.deepEqual([holder.leaseId, requestId === first.requestId], [2n, false]);
    },
  },
  {
    rule: "L10 a request that is given up during a lapse is cancelled when the lease is resumed",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait, first } = await waitBeyondDeadline(context);
      await wait.cancel();
      await expect(wait.response, { error: "ABORTED" });
      node.recover();
      assert.equal((await node.next("cancel")).value.requestId, first.requestId);
      assert.deepEqual([node.values("hello").at(-1)?.leaseId, node.all("acquire").length], [1n, 1]);
    },
  },
  {
    rule: "L10 rejected credentials end the waits of a lapsed lease",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait } = await waitBeyondDeadline(context);
      node.recover();
      node.on("hello", ({ respond }) => respond(unauthenticated));
      await expect(wait.response, { error: "UNAUTHENTICATED" });
    },
  },
  ...(["get no response", "fail"] as const).map(
    (fate): Script => ({
      rule: `L11 hellos that ${fate} stop naming a lapsed lease, because each renews it`,
      connect,
      run: async (context) => {
        const { node } = context;
        await waitBeyondDeadline(context);
        if (fate === "fail") node.on("hello", ({ stream }) => stream.end());
        await nextWithoutLease(context);
        const { at: since } = await nextWithoutLease(context);
        await linger(connect.ttlMs);
        const later = node.all("hello").filter((hello) => hello.at > since);
        assert.deepEqual(
          new Set(later.map(({ value }) => [value.leaseId, value.withoutLease].join())),
          new Set(["0,true"]),
        );
      },
    }),
  ),
  {
    rule: "L11 the node that welcomes a hello without the lease gets the lease next, and the request keeps its position",
    routes: 3,
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait, first } = await waitBeyondDeadline(context);
      const hello = await nextWithoutLease(context);
      hello.respond();
      const next = await node.next("hello");
      assert.deepEqual([next.value.leaseId, next.stream.node], [1n, hello.stream.node]);
      await node.untilClosed(hello.stream);
      node.resume("renew", "hello");
      next.respond();
      await wait.token();
      assert.deepEqual(node.values("acquire"), [first, first]);
    },
  },
  {
    rule: "L11 welcomes that arrive together after an outage count as one, in each outage",
    connect,
    run: async (context) => {
      const { node, session } = context;
      const { wait } = await waitBeyondDeadline(context);
      node.withhold("acquire");
      for (let outages = 0; outages < 2; outages++) {
        if (outages > 0) {
          const stream = await session();
          node.withhold("renew", "hello");
          await node.untilClosed(stream);
        }
        const hellos = [await nextWithoutLease(context), await nextWithoutLease(context)];
        node.resume("renew", "hello");
        for (const { respond } of hellos) respond();
        await node.next("acquire");
      }
      node.recover();
      await wait.token();
      assert.equal(at(node.table.grants, 0).holder.leaseId, 1n);
    },
  },
  {
    rule: "L11 a lapsed lease is given up if only the hellos without it get a welcome",
    connect,
    run: async (context) => {
      const { node } = context;
      const { wait } = await waitBeyondDeadline(context);
      node.recover();
      node.on("hello", ({ value, respond }) => void (value.leaseId === 1n || respond()));
      await wait.token();
      assert.notEqual(at(node.table.grants, 0).holder.leaseId, 1n);
    },
  },
  {
    rule: "L4 a lease with a lost lock is not resumed for a request that waits, even after the release of that lock",
    connect,
    run: async (context) => {
      const { node, hold } = context;
      const lock = await hold("b");
      const { wait } = await waitBeyondDeadline(context);
      await expect(lock.unlock(), { error: "LOST" });
      node.recover();
      await wait.token();
      assert.notEqual(node.table.grants.at(-1)?.holder.leaseId, 1n);
    },
  },
];
