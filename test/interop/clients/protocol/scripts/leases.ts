// The rules of the lease: L1 to L9.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import type { ServerPayload } from "../../../../../src/client/threads/messages.ts";
import { WaitEnd } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { EventKind, Lease } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { at } from "../../../../support/nodes/cluster.ts";
import type { Call } from "../../../../support/scripted-node/node.ts";
import {
  error,
  filled,
  forbidden,
  leaseUnknown,
  noLeader,
  Table,
  unauthenticated,
  usableMs,
  waitEnded,
} from "../../../../support/scripted-node/table.ts";
import { expect, patient } from "../../scenario.ts";
import {
  assertAtLeast,
  assertAtMost,
  assertKept,
  assertNotGivenAway,
  assertPaced,
  assertPending,
  type Context,
  linger,
  pauseUntil,
  type Script,
} from "../script.ts";

const ttlMs = 6_000;

/** The latest deadline that the response to this call can give, because the call was sent before it arrived. */
const deadlineOf = (call: Pick<Call, "at">): number => call.at + usableMs(ttlMs);

const listed = (fields: Partial<Lease>): ServerPayload => ({
  $case: "leases",
  value: { leases: [filled(Lease, { leaseId: 2n, ...fields })], nextPageToken: "" },
});

/**
 * Uses a lock with a ttl of its own, and returns the question about its idle lease 2. A client without further leases
 * has nothing to ask: it must use the lease of its session, and keep that.
 */
async function idleLease({ node, hold }: Context): Promise<Call<"listLeases"> | null> {
  node.withhold("listLeases");
  node.on("openLease", ({ value: { ttlMs }, respond }) => {
    const leaseId = BigInt(node.all("openLease").length + 1);
    respond({ $case: "leaseOpened", value: { leaseId, ttlMs, usableMs: BigInt(usableMs(Number(ttlMs))) } });
  });
  await expect((await hold("a", { ttlMs: patient.ttlMs + 1 })).unlock());
  if (node.all("openLease").length > 0) return node.next("listLeases");
  await node.next("renew");
  assert.deepEqual([at(node.all("release"), 0).value.leaseId, node.all("revokeLease").length], [1n, 0]);
  return null;
}

const spared: Readonly<Record<string, ServerPayload>> = {
  "another program holds a lock under it": listed({ locks: 1 }),
  "another program waits under it": listed({ waiting: 1 }),
  "the list has another lease": listed({ leaseId: 3n }),
  "the list fails": forbidden,
};

const respondToRenewal = (response: ServerPayload) => async (context: Context) => {
  context.node.withhold("renew");
  (await context.renewal()).respond(response);
  context.node.resume("renew");
};

const signsOfTheEnd: Readonly<Record<string, (context: Context) => Promise<void>>> = {
  "lease-unknown for a renewal": respondToRenewal(leaseUnknown),
  "lease-ended for a renewal": respondToRenewal(error(status.FAILED_PRECONDITION, "lease-ended")),
  "lease-unknown for a hello": async ({ node, session }) => {
    node.on("hello", ({ value, respond }) => respond(value.leaseId === 1n ? leaseUnknown : undefined));
    (await session()).end();
  },
  "an event EXPIRED": async ({ session }) => (await session()).tell({ kind: EventKind.EVENT_KIND_EXPIRED }),
  "an event REVOKED": async ({ session }) => (await session()).tell({ kind: EventKind.EVENT_KIND_REVOKED }),
  WAIT_END_LEASE_ENDED: async ({ node, request }) => {
    node.withhold("acquire");
    request("waiting");
    (await node.next("acquire")).respond(waitEnded(WaitEnd.WAIT_END_LEASE_ENDED));
    node.resume("acquire");
  },
};

/** Ends the session of a holder, lets `search` answer its attempts, and returns the message of the loss. */
async function lossAfter({ node, hold, session }: Context, search: () => Promise<void>): Promise<string> {
  const [lock, stream] = [await hold("a"), await session()];
  node.withhold("hello");
  stream.end();
  await search();
  const loss = lock.lost({ withMessage: true });
  await expect(loss, { reason: "unreachable" });
  return String((await loss).message);
}

export const leaseScripts: readonly Script[] = [
  {
    rule: "L1 the deadline counts from before the renewal was sent, and a grant does not move it",
    connect: { ttlMs },
    run: async ({ node, hold, renewal }) => {
      node.withhold("renew", "hello");
      const renew = await renewal();
      await linger(2_000);
      renew.respond();
      const lock = await hold("a");
      await pauseUntil(deadlineOf(renew));
      await expect(lock.state(), { held: false });
    },
  },
  {
    rule: "L1 the hellos that open a lease share a request id, and count from the first",
    routes: 2,
    connect: null,
    run: async ({ node, connect, hold }) => {
      node.withhold("renew", "hello");
      const connected = connect({ ttlMs });
      const [first, second] = [await node.next("hello"), await node.next("hello")];
      assert.deepEqual(second.value.open, first.value.open);
      second.respond();
      await expect(connected);
      const lock = await hold("a");
      await pauseUntil(deadlineOf(first));
      await expect(lock.state(), { held: false });
    },
  },
  {
    rule: "L1 a hello gets a new request id after half of the ttl",
    connect: null,
    run: async ({ node, connect, startedAt }) => {
      const isNew = ({ value }: Call<"hello">) => value.open?.requestId !== node.all("hello")[0]?.value.open?.requestId;
      node.on("hello", (hello) => hello.respond(isNew(hello) ? undefined : noLeader));
      await expect(connect({ ttlMs: 4_000 }));
      assertAtLeast(at(node.all("hello").filter(isNew), 0).at - startedAt, 2_000);
    },
  },
  {
    rule: "L2 a renewal counts although its response takes more than twice the patience",
    connect: { ttlMs },
    run: async ({ node, hold }) => {
      const lock = await hold("a");
      node.withhold("renew", "hello");
      const renew = await node.next("renew");
      await linger(2_500);
      renew.respond();
      await pauseUntil(deadlineOf(renew) - 1_500);
      await expect(lock.state(), { held: true });
    },
  },
  {
    rule: "L2 a welcome counts although its stream does not become the session",
    routes: 2,
    connect: { ttlMs },
    run: async ({ node, hold, renewal, session }) => {
      const lock = await hold("a");
      node.withhold("renew", "hello");
      const renew = await renewal();
      const hello = await node.next("hello");
      renew.respond();
      await session();
      hello.respond();
      await pauseUntil(deadlineOf(renew));
      await expect(lock.state(), { held: true });
    },
  },
  {
    rule: "L2 the welcome of an older hello does not move the deadline back",
    routes: 2,
    connect: { ttlMs },
    run: async ({ node, hold, session }) => {
      const lock = await hold("a");
      node.withhold("renew", "hello");
      (await session()).end();
      const [older, newer] = [await node.next("hello"), await node.next("hello")];
      newer.respond();
      await session();
      older.respond();
      await pauseUntil(deadlineOf(older));
      await expect(lock.state(), { held: true });
    },
  },
  {
    rule: "L2 if every response takes a quarter of a short ttl, the client connects and loses no lock",
    routes: 3,
    connect: null,
    run: async ({ node, connect, hold }) => {
      node.delayMs = 500;
      await expect(connect({ ttlMs: 2_000 }));
      const lock = await hold("a");
      await assertKept(lock, 4_000);
      await expect(lock.unlock());
    },
  },
  {
    rule: "L3 the interval is a third of the ttl, less a jitter, and counts from the sending",
    connect: { ttlMs: 3_000 },
    run: async ({ node }) => {
      node.delayMs = 100;
      await node.until("there are nine renewals", () => node.all("renew").length > 8);
      const spanMs = at(node.all("renew"), 8).at - at(node.all("renew"), 0).at;
      assertPaced(spanMs, 8 * 900);
      assertAtMost(spanMs, 8 * 990);
    },
  },
  {
    rule: "L3 a long lease is renewed after 5 s",
    run: async ({ node, startedAt }) => {
      const renew = await node.next("renew");
      assertPaced(renew.at - startedAt, 4_500);
      assertAtMost(renew.at - at(node.all("hello"), 0).at, 8_000);
    },
  },
  {
    rule: "L3 UNAVAILABLE makes the renewal due at once, and only one is open",
    run: async ({ node, renewal }) => {
      node.withhold("renew", "hello");
      assertAtMost((await renewal()).at - at(node.all("hello"), 0).at, 4_000);
      await Promise.race([renewal(), linger(5_500)]);
      assert.equal(node.all("renew").length, 1);
    },
  },
  {
    rule: "L4 a late response revives no lease, which is revoked only after its last lock is released",
    connect: { ttlMs: 3_000 },
    run: async ({ node, hold }) => {
      const lock = await hold("a");
      node.withhold("renew", "hello");
      const renew = await node.next("renew");
      await lock.lost();
      node.resume("renew", "hello");
      renew.respond();
      for (const hello of node.all("hello").slice(1)) hello.respond();
      await hold("b");
      await expect(lock.state(), { held: false });
      await linger();
      await assertNotGivenAway(node, lock);
      assert.notEqual(at(node.table.grants, 1).holder.leaseId, 1n);
      assert.equal(node.all("revokeLease").length, 0);
      await expect(lock.unlock(), { error: "LOST" });
      assert.equal((await node.next("revokeLease")).value.leaseId, 1n);
      assert.ok(node.all("renew").every((later) => later.at <= renew.at || later.value.leaseId !== 1n));
    },
  },
  ...Object.entries(signsOfTheEnd).map(
    ([sign, give]): Script => ({
      rule: `L5 after ${sign}, all locks are lost, and the next has a new lease`,
      run: async (context) => {
        const locks = [await context.hold("a"), await context.hold("b")];
        await give(context);
        for (const lock of locks) assert.match(String((await lock.lost()).reason), /expired|revoked/);
        await context.hold("c");
        assert.equal(context.node.table.grants.at(-1)?.holder.leaseId, 2n);
      },
    }),
  ),
  {
    rule: "L6 a holder is told of the risk in the last third of the ttl, and a renewal ends it",
    connect: { ttlMs },
    run: async ({ node, hold, startedAt }) => {
      const lock = await hold("a");
      node.withhold("renew", "hello");
      await expect(lock.atRisk());
      assertAtLeast(performance.now() - startedAt, usableMs(ttlMs) - ttlMs / 3);
      await expect(lock.state(), { held: true });
      node.resume("renew");
      (await node.next("renew")).respond();
      await linger();
      await assertPending(lock.atRisk());
    },
  },
  {
    rule: "L7 another cluster gets no lease id, token or revision of the former one",
    run: async ({ node, hold, session, watch }) => {
      const former = await hold("a");
      const event = watch().next();
      await node.next("watch");
      const stream = await session();
      node.table = new Table("second");
      stream.end();
      await former.lost();
      await expect(event, { error: "REVISION_GONE" });
      const current = await hold("a");
      assert.equal(await current.token(), await former.token());
      await expect(former.unlock(), { error: "LOST" });
      await linger();
      await assertNotGivenAway(node, current);
      const kinds = ["release", "cancel", "revokeLease", "watch"] as const;
      assert.deepEqual(
        kinds.map((kind) => node.all(kind).length),
        [0, 0, 0, 1],
      );
      await expect(current.unlock());
    },
  },
  {
    rule: "L8 an idle further lease is revoked, and a quota fails no request until then",
    run: async (context) => {
      const { node, request, session } = context;
      const question = await idleLease(context);
      if (question === null) return;
      assert.equal(question.value.pageToken, "1");
      node.withhold("openLease");
      const next = request("b", { ttlMs: patient.ttlMs + 2 });
      const refused = await node.next("openLease");
      question.respond(listed({}));
      await node.until("it revokes", () => node.all("revokeUnusedLease").length + node.all("revokeLease").length > 0);
      assert.equal(node.values("revokeUnusedLease")[0]?.leaseId, 2n);
      await session();
      refused.respond(error(status.RESOURCE_EXHAUSTED, "quota"));
      const { value, respond } = await node.next("openLease");
      assert.notEqual(value.requestId, refused.value.requestId);
      respond({ $case: "leaseOpened", value: { leaseId: 3n, ttlMs: value.ttlMs, usableMs: value.ttlMs } });
      await next.token();
    },
  },
  ...Object.entries(spared).map(
    ([why, response]): Script => ({
      rule: `L8 an idle further lease is spared if ${why}`,
      run: async (context) => {
        (await idleLease(context))?.respond(response);
        // After the first query the client has the response, and the second follows what it has sent then.
        await context.session();
        await context.session();
        assert.deepEqual([...context.node.all("revokeLease"), ...context.node.all("revokeUnusedLease")], []);
      },
    }),
  ),
  {
    rule: "L9 a loss names rejected credentials, also if another node has no leader",
    routes: 2,
    connect: { ttlMs },
    run: async (context) => {
      const rejecting = (await context.session()).node;
      const message = await lossAfter(context, async () =>
        context.node.on("hello", ({ stream, respond }) =>
          respond(stream.node === rejecting ? unauthenticated : noLeader),
        ),
      );
      assert.match(message, /the service rejected the credentials/);
    },
  },
  {
    rule: "L9 a loss in an outage does not name credentials that the same node has rejected before",
    connect: { ttlMs },
    run: async (context) => {
      const message = await lossAfter(context, async () => {
        (await context.node.next("hello")).respond(unauthenticated);
        context.node.on("hello", ({ respond }) => respond(noLeader));
      });
      assert.match(message, /\(unreachable\)$|the service did not respond$/);
    },
  },
  {
    rule: "L9 a loss in silence does not name credentials that were rejected before the last session",
    connect: { ttlMs },
    run: async (context) => {
      const message = await lossAfter(context, async () => {
        (await context.node.next("hello")).respond(unauthenticated);
        context.node.withhold("renew");
        (await context.node.next("hello")).respond();
      });
      assert.match(message, /\(unreachable\)$|the service did not respond$/);
    },
  },
];
