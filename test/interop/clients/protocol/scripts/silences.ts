// How a waiting call makes the client hurry, and when it must not: C4 and C5. The lease lasts for minutes, so a client
// that does not hurry searches after 3 s at the earliest, and leaves 5 s between its attempts.

import assert from "node:assert/strict";
import { at } from "../../../../support/nodes/cluster.ts";
import { leaseUnknown, noLeader, overloaded, queued } from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import { assertAtMost, assertKept, assertPaced, type Context, linger, type Script } from "../script.ts";

const limitMs = 1_000;
const activeMs = 2_000;
const hurriedMsMax = 2_700;

/** Returns the session, after so many quick responses that a slow start has faded from the response time. */
async function quickSession({ session, send }: Context) {
  for (let calls = 0; calls < 12; calls++) await session();
  await send({ op: "warnings" });
  return session();
}

async function assertNothingReported({ disconnections, send }: Context) {
  assert.equal(await disconnections(), 0);
  assert.deepEqual((await send({ op: "warnings" })).warnings, []);
}

/** Returns a request, the renewal that it has made due, and the hello of the search. None has a response yet. */
async function beginQuietSearch(context: Context) {
  const { node, request } = context;
  await quickSession(context);
  node.withhold("acquire", "renew", "hello");
  const lock = request("b");
  const calls = {
    acquire: await node.next("acquire"),
    renew: await node.next("renew"),
    hello: await node.next("hello"),
  };
  node.resume("acquire", "renew", "hello");
  return { lock, ...calls };
}

export const silenceScripts: readonly Script[] = [
  ...(["an acquire", "a release", "a query"] as const).map(
    (call): Script => ({
      rule: `C4 ${call} at a silent node makes the client replace the session soon, and report nothing`,
      routes: 3,
      run: async (context) => {
        const { node, hold, request, send, session } = context;
        const lock = await hold("a");
        const first = await quickSession(context);
        const calls = {
          "an acquire": () => request("b").response,
          "a release": () => lock.unlock(),
          "a query": () => send({ op: "check", name: "a" }),
        };
        first.isSilent = true;
        const calledAt = performance.now();
        await expect(calls[call]());
        const spanMs = at(node.dials.toReversed(), 0).at - calledAt;
        assertPaced(spanMs, limitMs);
        assertAtMost(spanMs, hurriedMsMax);
        assert.notEqual((await session()).node, first.node);
        await assertNothingReported(context);
      },
    }),
  ),
  {
    rule: "C4 pings and UNAVAILABLE errors do not end a silence",
    routes: 2,
    run: async (context) => {
      const { node, session } = context;
      const first = await quickSession(context);
      for (const kind of ["check", "renew"] as const) {
        node.on(kind, ({ stream, respond }) => respond(stream === first ? noLeader : undefined));
      }
      const pings = setInterval(() => first.send(0n, { $case: "ping", value: {} }), 200);
      const calledAt = performance.now();
      await session().finally(() => clearInterval(pings));
      assertAtMost(performance.now() - calledAt, hurriedMsMax);
    },
  },
  {
    rule: "C4 calls that give up before the silence limit still reveal a silent node",
    routes: 2,
    connect: { requestTimeoutMs: 400 },
    run: async (context) => {
      (await quickSession(context)).isSilent = true;
      const calledAt = performance.now();
      while ((await context.send({ op: "check", name: "a" })).error !== undefined) await linger(100);
      assertAtMost(performance.now() - calledAt, hurriedMsMax);
    },
  },
  {
    rule: "C4 a slow call causes no search while the node confirms renewals",
    routes: 2,
    run: async (context) => {
      const { node, request } = context;
      await quickSession(context);
      const dials = node.dials.length;
      node.withhold("acquire");
      const lock = request("a");
      const acquire = await node.next("acquire");
      await linger(hurriedMsMax);
      assert.equal(node.dials.length, dials);
      acquire.respond();
      await lock.token();
    },
  },
  {
    rule: "C4 a queued request does not hurry, nor do its repeat and the comparison on the next session",
    routes: 2,
    run: async (context) => {
      const { node, hold, request } = context;
      await hold("a");
      node.withhold("acquire", "listLeaseWaiters", "listLocks");
      request("b");
      (await node.next("acquire")).respond(queued);
      const first = await quickSession(context);
      node.withhold("renew");
      first.end();
      await node.next("acquire");
      await node.next("listLeaseWaiters");
      const dials = node.dials.length;
      await linger(hurriedMsMax);
      assert.equal(node.dials.length, dials);
    },
  },
  {
    rule: "C4 slow responses raise the silence limit, and quick ones lower it again",
    routes: 2,
    run: async (context) => {
      const { node, session } = context;
      await quickSession(context);
      const dials = node.dials.length;
      for (const delayMs of [700, 2_000]) {
        node.delayMs = delayMs;
        await session();
      }
      assert.equal(node.dials.length, dials);
      node.delayMs = 0;
      // A renewal may still be delayed.
      await linger(2_000);
      (await quickSession(context)).isSilent = true;
      const calledAt = performance.now();
      await session();
      assertAtMost(performance.now() - calledAt, hurriedMsMax);
    },
  },
  {
    rule: "C4 an active client hurries although its responses are slow",
    routes: 2,
    run: async ({ node, session }) => {
      node.delayMs = 200;
      (await session()).isSilent = true;
      node.delayMs = 0;
      const calledAt = performance.now();
      await session();
      assertAtMost(performance.now() - calledAt, hurriedMsMax);
    },
  },
  {
    rule: "C4 after a pause of its program, a client with slow responses is patient",
    routes: 2,
    run: async ({ node, session, request }) => {
      node.delayMs = 200;
      await session();
      await linger(activeMs + 100);
      // One call, like the acquire before a release, does not make it active.
      const first = await session();
      const dials = node.dials.length;
      first.isSilent = true;
      request("a");
      await linger(hurriedMsMax);
      assert.equal(node.dials.length, dials);
      first.end();
    },
  },
  {
    rule: "C4 after a pause of its program, a client with quick responses hurries",
    routes: 2,
    run: async (context) => {
      const first = await quickSession(context);
      await linger(activeMs + 100);
      first.isSilent = true;
      await context.session();
      // Without the hurry, only an overdue renewal would have ended the silence.
      await assertNothingReported(context);
    },
  },
  {
    rule: "C4 a needless search fails no call and loses no lock, although it reaches another cluster",
    routes: 2,
    run: async (context) => {
      const { node, hold, session } = context;
      const held = await hold("a");
      const { lock, acquire, renew, hello } = await beginQuietSearch(context);
      node.on("hello", ({ respond }) => respond(leaseUnknown));
      hello.respond(leaseUnknown);
      await node.next("hello");
      renew.respond();
      acquire.respond();
      await lock.token();
      await assertKept(held);
      assert.equal(await session(), acquire.stream);
      const dials = node.dials.length;
      await linger(limitMs);
      assert.equal(node.dials.length, dials);
      await assertNothingReported(context);
      node.resume("hello");
    },
  },
  {
    rule: "C4 a hello that outlasts its quiet search loses no lock to another cluster",
    routes: 2,
    run: async (context) => {
      const { hold, session } = context;
      const held = await hold("a");
      const { lock, acquire, renew, hello } = await beginQuietSearch(context);
      renew.respond();
      acquire.respond();
      await lock.token();
      await session();
      hello.respond(leaseUnknown);
      await assertKept(held);
    },
  },
  {
    rule: "C4 a quiet search fails no call at a node that is overloaded",
    routes: 2,
    run: async (context) => {
      const { node } = context;
      const { lock, hello } = await beginQuietSearch(context);
      node.withhold("acquire");
      hello.respond();
      (await node.next("acquire")).respond(overloaded);
      (await node.next("acquire")).respond();
      await lock.token();
    },
  },
  ...["its renewal is overdue", "its session ends"].map(
    (cause, isEnded): Script => ({
      rule: `C4 a quiet search is reported once when ${cause}`,
      routes: 2,
      run: async (context) => {
        const { node, disconnections } = context;
        const { lock, acquire, hello } = await beginQuietSearch(context);
        node.withhold("hello");
        assert.equal(await disconnections(), 0);
        if (isEnded) acquire.stream.end();
        while ((await disconnections()) === 0) await linger(100);
        node.resume("hello");
        hello.respond();
        await lock.token();
        assert.equal(await disconnections(), 1);
      },
    }),
  ),
  {
    rule: "C5 a waiting call shortens the gaps, which grow with the open attempts",
    routes: 4,
    run: async (context) => {
      const { node, session } = context;
      const first = await quickSession(context);
      const before = node.dials.length;
      node.silentDials = 2;
      const endedAt = performance.now();
      first.end();
      await session();
      const [second, third] = [at(node.dials, before + 1).at - endedAt, at(node.dials, before + 2).at - endedAt];
      assertPaced(second, limitMs);
      assertAtMost(second, hurriedMsMax);
      assertPaced(third, 3 * limitMs);
      assertAtMost(third - second, 4_500);
    },
  },
  {
    rule: "C5 a waiting call does not shorten the gap after slow responses",
    routes: 3,
    run: async ({ node, session }) => {
      node.delayMs = 850;
      const first = await session();
      const before = node.dials.length;
      node.delayMs = 0;
      node.silentDials = 1;
      first.end();
      const served = session();
      await node.until("the client dials", () => node.dials.length > before);
      await linger(hurriedMsMax);
      assert.equal(node.dials.length - before, 1);
      at(node.dials, before).accept();
      await served;
    },
  },
];
