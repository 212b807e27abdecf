// The rules of the connection: C1 to C12.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { at } from "../../../../support/nodes/cluster.ts";
import { until } from "../../../../support/patience.ts";
import { unknownHost, unknownMethod, withGateway } from "../../../../support/scripted-node/gateway.ts";
import {
  error,
  noLeader,
  overloaded,
  page,
  queued,
  rateLimited,
  unauthenticated,
  unexpected,
} from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import {
  assertAtLeast,
  assertAtMost,
  assertKept,
  assertPaced,
  assertPending,
  type Context,
  linger,
  patienceMsMax,
  type Script,
} from "../script.ts";
import { searchScripts } from "./searches.ts";
import { silenceScripts } from "./silences.ts";

/** Ends the first session, as a node does when a JWT expires. The message is the same for each reason. */
async function endAccess({ node, send }: Context, reason = "access-changed"): Promise<void> {
  await send({ op: "warnings" });
  node.withhold("hello");
  const message = "the rights or the credentials of this client have changed; connect again";
  at(node.all("hello"), 0).respond({ $case: "error", value: { code: status.UNAVAILABLE, reason, message } });
}

const untilWarned = ({ send }: Context, text: RegExp): Promise<void> =>
  until(`a warning matches ${text}`, async () => text.test(String((await send({ op: "warnings" })).warnings)));

export const connectionScripts: readonly Script[] = [
  {
    rule: "C4 if every response takes over a quarter of the ttl, no lock is lost, and there is only one search",
    routes: 3,
    connect: { ttlMs: 6_000 },
    run: async ({ node, hold }) => {
      const lock = await hold("a");
      node.delayMs = 1_550;
      await assertKept(lock, 5_000);
      const dials = node.dials.length;
      await assertKept(lock, 7_000);
      assert.equal(node.dials.length, dials, "the client has searched again");
    },
  },
  {
    rule: "C1 a hello resumes with the lease, the cluster and the last revision, and with 0 if the events are gone",
    run: async ({ node, hold, session }) => {
      const { leaseId, clusterUid, open } = at(node.all("hello"), 0).value;
      assert.deepEqual([leaseId, clusterUid, Boolean(open?.requestId)], [0n, "", true]);
      const lock = await hold("a");
      node.withhold("hello");
      const stream = await session();
      // The revision goes back, as after an old copy of the data. A page with 0 names none.
      for (const revision of [50n, 30n, 0n]) at(node.all("hello"), 0).respond(page(revision));
      await session();
      stream.end();
      for (const revision of [30n, 0n]) {
        const { value, respond } = await node.next("hello");
        assert.deepEqual([value.leaseId, value.clusterUid, value.afterRevision], [1n, "first", revision]);
        respond(revision === 0n ? undefined : error(status.OUT_OF_RANGE, "revision-gone"));
      }
      await expect(lock.unlock());
    },
  },
  {
    rule: "C2 a ping gets a pong",
    run: async ({ node, session }) => {
      (await session()).send(0n, { $case: "ping", value: {} });
      assert.equal((await node.next("pong")).id, 0n);
    },
  },
  {
    rule: "C3 a new session repeats all open calls with their request ids",
    run: async ({ node, hold, request, send }) => {
      const lock = await hold("a");
      node.withhold("check", "acquire", "release");
      const responses = [send({ op: "check", name: "c" }), request("b").response];
      const [{ stream }, acquire] = [await node.next("check"), await node.next("acquire")];
      acquire.respond(queued);
      responses.push(lock.unlock());
      const release = await node.next("release");
      node.resume("check", "acquire", "release");
      stream.end();
      for (const response of responses) await expect(response);
      assert.equal((await node.next("acquire")).value.requestId, acquire.value.requestId);
      assert.deepEqual((await node.next("release")).value, release.value);
    },
  },
  {
    rule: "C3 the repeated calls are split into requests that a node accepts",
    run: async ({ node, request, session }) => {
      node.withhold("acquire");
      const waits = Array.from({ length: 24 }, (_, index) => request(`a${index}`, { metadata: "x".repeat(4_000) }));
      await node.until("all requests wait", () => node.all("acquire").length >= waits.length);
      node.resume("acquire");
      (await session()).end();
      for (const { response } of waits) await expect(response);
    },
  },
  {
    rule: "C4 a late session serves beside the search, and stays if its renewal comes before a welcome",
    routes: 2,
    run: async ({ node, hold, renewal, session, disconnections, startedAt }) => {
      await hold("a");
      node.withhold("renew", "hello");
      const renew = await renewal();
      const hello = await node.next("hello");
      assertPaced(hello.at - startedAt, patienceMsMax);
      assert.notEqual(hello.stream.node, renew.stream.node);
      assert.equal(await session(), renew.stream);
      node.resume("renew");
      renew.respond();
      await session();
      hello.respond();
      await node.untilClosed(hello.stream);
      assert.equal(await session(), renew.stream);
      assert.equal(await disconnections(), 1);
    },
  },
  {
    rule: "C4 a renewal that keeps failing becomes overdue, but its errors do not end the session",
    routes: 2,
    run: async ({ node, renewal, session, startedAt }) => {
      const first = await session();
      node.withhold("hello");
      node.on("renew", ({ respond }) => respond(noLeader));
      await renewal();
      assertPaced((await node.next("hello")).at - startedAt, patienceMsMax);
      assert.equal(await session(), first);
    },
  },
  ...searchScripts,
  ...silenceScripts,
  {
    rule: "C9 a welcome replaces a late session",
    routes: 2,
    run: async ({ node, hold, renewal, session }) => {
      const lock = await hold("a");
      node.withhold("renew");
      const { stream } = await renewal();
      node.resume("renew");
      await node.untilClosed(stream);
      assert.notEqual((await session()).node, stream.node);
      await expect(lock.unlock());
    },
  },
  {
    rule: "C9 the first welcome wins, and an accepted attempt is closed only after its own",
    routes: 2,
    run: async ({ node, session }) => {
      node.withhold("hello");
      (await session()).end();
      const [slow, fast] = [await node.next("hello"), await node.next("hello")];
      fast.respond();
      assert.equal(await session(), fast.stream);
      await linger();
      assert.ok(slow.stream.isOpen, "an attempt whose welcome would count is closed");
      slow.respond();
      await node.untilClosed(slow.stream);
      assert.equal(await session(), fast.stream);
    },
  },
  {
    rule: "C10 the first connect gives up at once if all routes refuse the credentials or the connection",
    routes: 2,
    connect: null,
    run: async ({ node, send, startedAt }) => {
      const connect = () => send({ op: "connect", endpoints: node.endpoints.join(",") });
      node.on("hello", ({ respond }) => respond(unauthenticated));
      await expect(connect(), { error: "UNAUTHENTICATED" });
      assert.equal(new Set(node.streams.map((stream) => stream.node)).size, 2);
      node.close();
      await expect(connect(), { error: "UNREACHABLE" });
      assertAtMost(performance.now() - startedAt, 9_500);
    },
  },
  ...Object.entries({
    "has no leader": noLeader,
    "is overloaded": overloaded,
    "limits the rate": rateLimited,
    "has an internal error": unexpected,
    "is silent": null,
  }).map(
    ([failure, response]): Script => ({
      rule: `C10 a set timeout outlasts refused connections before and after a node that ${failure}`,
      routes: 2,
      connect: null,
      run: async ({ node, connect }) => {
        const [startFirst, startSecond] = [node.refuse(0), node.refuse(1)];
        node.on("hello", ({ respond }) => response && respond(response));
        const connected = connect({ ttlMs: 3_000 });
        const assertTried = async () => {
          assert.equal(await Promise.race([connected, node.next("hello").then(() => undefined)]), undefined);
          await assertPending(connected, 800);
        };
        await startFirst();
        await assertTried();
        node.refuse(0);
        await assertPending(connected, 800);
        node.on("hello", ({ respond }) => response && respond(response));
        await startSecond();
        await assertTried();
        node.resume("hello");
        await expect(connected);
      },
    }),
  ),
  ...(
    [
      [unauthenticated, "UNAUTHENTICATED"],
      [error(status.INVALID_ARGUMENT, "invalid"), "INVALID"],
    ] as const
  ).map(
    ([rejection, code]): Script => ({
      rule: `C10 ${code} ends the first connect before a set timeout, also beside a node that refuses connections`,
      routes: 2,
      connect: null,
      run: async ({ node, connect }) => {
        node.refuse(0);
        node.on("hello", ({ respond }) => respond(rejection));
        await expect(connect({ connectTimeoutMs: 3_600_000 }), { error: code });
      },
    }),
  ),
  // One script for each, because a client may try until its default timeout, and four of those fill a script's time.
  ...unknownHost.map(
    (ofProxy, index): Script => ({
      rule: `C10 the error of the first connect names the host that a proxy does not know (response ${index + 1})`,
      connect: null,
      run: async ({ send }) => {
        const codes = new Set<unknown>();
        for (const rejection of [unknownMethod, ofProxy]) {
          await withGateway(rejection, async (endpoints) => {
            // A short timeout could end before the client has started.
            const { error: code, message = "" } = await send({ op: "connect", endpoints });
            const expected = rejection === unknownMethod ? "unknown method" : `does not know the host "${endpoints}"`;
            assert.ok(message.includes(expected), message);
            codes.add(code);
          });
        }
        assert.equal(codes.size, 1, "the code is that of any other UNIMPLEMENTED");
      },
    }),
  ),
  {
    rule: "C10 the first connect waits for a silent node until its timeout",
    connect: null,
    run: async ({ node, connect, startedAt }) => {
      node.silentDials = Number.POSITIVE_INFINITY;
      await expect(connect({ connectTimeoutMs: 1_500 }), { error: "UNREACHABLE" });
      assertAtLeast(performance.now() - startedAt, 1_500);
    },
  },
  {
    rule: "C10 a connected client searches beyond its lease and all its timeouts",
    connect: { ttlMs: 2_000, connectTimeoutMs: 3_000, requestTimeoutMs: 3_000 },
    run: async ({ node, request, session }) => {
      node.on("hello", ({ respond }) => respond(noLeader));
      (await session()).end();
      const { response } = request("a");
      await assertPending(response, 4_000);
      node.resume("hello");
      await expect(response);
    },
  },
  {
    rule: "C11 an unused client checks its arguments, and dials nothing, not even to close",
    connect: null,
    run: async ({ node, connect, send, request }) => {
      for (const fields of [{ endpoints: "" }, { ttlMs: -1 }, { tokenFile: "no-such-file" }, { closeTimeoutMs: -1 }]) {
        await expect(connect({ isLazy: true, ...fields }), { error: "INVALID" });
      }
      await expect(connect({ isLazy: true }));
      await linger();
      await expect(send({ op: "close" }));
      await expect(request("a").response, { error: "CLOSED" });
      await linger();
      assert.equal(node.dials.length, 0);
    },
  },
  {
    rule: "C11 first calls at the same time share one lease",
    connect: null,
    run: async ({ node, connect, hold }) => {
      await expect(connect({ isLazy: true }));
      await Promise.all(["a", "b", "c"].map((name) => hold(name)));
      assert.equal(new Set(node.table.grants.map(({ holder }) => holder.leaseId)).size, 1);
    },
  },
  {
    rule: "C11 a slow first welcome is no outage for first calls with a short wait",
    connect: null,
    run: async ({ node, connect, hold }) => {
      node.on("hello", ({ respond }) => setTimeout(respond, 800));
      await expect(connect({ isLazy: true }));
      await Promise.all([hold("a", { waitMs: 0 }), hold("b", { waitMs: 50 })]);
    },
  },
  {
    rule: "C11 in an outage, a first wait outlasts all timeouts, and other calls fail",
    connect: null,
    run: async ({ node, connect, request, send }) => {
      node.on("hello", ({ respond }) => respond(noLeader));
      await expect(connect({ isLazy: true, connectTimeoutMs: 1_000, requestTimeoutMs: 1_000 }));
      const { response } = request("a");
      await node.next("hello");
      const limited = [0, 200].map((waitMs) => request("b", { waitMs }).response);
      for (const failure of await Promise.all([...limited, send({ op: "check", name: "b" })])) {
        assert.match(failure.error ?? "", /^(UNREACHABLE|NO_QUORUM)$/);
      }
      await assertPending(response, 1_500);
      node.resume("hello");
      await expect(response);
    },
  },
  ...(
    [
      ["UNAUTHENTICATED", unauthenticated],
      ["INVALID", error(status.INVALID_ARGUMENT, "invalid")],
    ] as const
  ).map(
    ([code, refusal]): Script => ({
      rule: `C11 a hello that is refused with ${code} fails a wait, and a later call tries again`,
      connect: null,
      run: async ({ node, connect, request }) => {
        node.on("hello", ({ respond }) => respond(refusal));
        await expect(connect({ isLazy: true }));
        await expect(request("a").response, { error: code });
        node.resume("hello");
        // One more refusal may be on its way.
        if ((await request("a").response).error !== undefined) await expect(request("a").response);
      },
    }),
  ),
  {
    rule: "C11 closing ends a wait for the first session",
    connect: null,
    run: async ({ node, connect, request, send }) => {
      node.withhold("hello");
      await expect(connect({ isLazy: true }));
      const { response } = request("a");
      const hello = await node.next("hello");
      await expect(send({ op: "close" }));
      await expect(response, { error: "CLOSED" });
      await node.untilClosed(hello.stream);
    },
  },
  {
    rule: "C12 a change of access logs no warning if a new session follows, even after a failed attempt",
    routes: 2,
    connect: { hasLogger: true },
    run: async (context) => {
      const { node, hold, session, send } = context;
      const lock = await hold("a");
      await endAccess(context);
      (await node.next("hello")).respond(noLeader);
      (await node.next("hello")).respond();
      await session();
      await assertKept(lock, patienceMsMax);
      await expect(send({ op: "warnings" }), { warnings: [] });
    },
  },
  {
    rule: "C12 rejected credentials log a warning, even if the next attempt succeeds",
    connect: { hasLogger: true },
    run: async (context) => {
      await endAccess(context);
      (await context.node.next("hello")).respond(unauthenticated);
      (await context.node.next("hello")).respond();
      await untilWarned(context, /scripted: unauthenticated/);
    },
  },
  {
    rule: "C12 a change of access logs a warning if no session follows within the patience",
    connect: { hasLogger: true },
    run: async (context) => {
      const before = performance.now();
      await endAccess(context);
      await untilWarned(context, /disconnected|not connected/);
      assertPaced(performance.now() - before, patienceMsMax);
    },
  },
  {
    rule: "C12 the end of a session for another reason logs a warning, whatever its message",
    connect: { hasLogger: true },
    run: async (context) => {
      await endAccess(context, "stopping");
      (await context.node.next("hello")).respond();
      await untilWarned(context, /credentials of this client/);
    },
  },
];
