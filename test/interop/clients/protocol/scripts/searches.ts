// The rules of the search for a session: C5 to C8.

import assert from "node:assert/strict";
import { at } from "../../../../support/nodes/cluster.ts";
import { until } from "../../../../support/patience.ts";
import type { Stream } from "../../../../support/scripted-node/node.ts";
import { noLeader } from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import { assertAtLeast, assertAtMost, assertKept, assertPaced, linger, patienceMsMax, type Script } from "../script.ts";

export const searchScripts: readonly Script[] = [
  {
    rule: "C5 a search tries each route after a gap, and that of the last session last",
    routes: 3,
    run: async ({ node, session }) => {
      const last = await session();
      node.withhold("hello");
      const endedAt = performance.now();
      last.end();
      const hellos = [await node.next("hello"), await node.next("hello"), await node.next("hello")];
      assert.equal(new Set(hellos.map(({ stream }) => stream.node)).size, 3);
      assert.equal(at(hellos, 2).stream.node, last.node);
      for (const [gaps, hello] of hellos.entries()) assertPaced(hello.at - endedAt, (gaps * patienceMsMax) / 2);
    },
  },
  {
    rule: "C5 after a failure the next route is tried at once, and the rounds back off",
    routes: 3,
    run: async ({ node, session }) => {
      const last = await session();
      node.on("hello", ({ respond }) => respond(noLeader));
      const endedAt = performance.now();
      last.end();
      const times: number[] = [];
      while (times.length < 6 * 3 + 1) times.push((await node.next("hello")).at - endedAt);
      assertAtMost(at(times, 2), patienceMsMax / 2);
      assertPaced(at(times, 18), (50 + 100 + 200 + 400 + 800 + 1_600) / 2);
    },
  },
  {
    rule: "C5 a node that ends each session after its welcome causes no busy loop",
    run: async ({ node, session }) => {
      const first = await session();
      node.on("hello", ({ respond, stream }) => {
        respond();
        stream.end();
      });
      const endedAt = performance.now();
      first.end();
      for (let pauses = 0; pauses < 6; pauses++) assertPaced((await node.next("hello")).at - endedAt, 25 * pauses);
    },
  },
  {
    rule: "C5 clients begin at a random route",
    routes: 8,
    connect: null,
    run: async ({ connect, session, send }) => {
      const nodes = new Set<string>();
      for (let clients = 0; nodes.size < 2; clients++) {
        assert.ok(clients < 10, "all clients begin at the same route");
        await expect(connect());
        nodes.add((await session()).node);
        await expect(send({ op: "close" }));
      }
    },
  },
  {
    rule: "C5 the clients of a failed node spread over the others",
    routes: 8,
    connect: null,
    run: async ({ connect, node, session, send }) => {
      const successors = new Map<string, string>();
      for (let clients = 0; ; clients++) {
        assert.ok(clients < 20, "all clients of a node go to the same other node");
        await expect(connect());
        const [first, hellos] = [await session(), node.all("hello").length];
        first.end();
        await until("the client reconnects", () => node.all("hello").length > hellos);
        const next = at(node.all("hello"), hellos).stream.node;
        await expect(send({ op: "close" }));
        if ((successors.get(first.node) ?? next) !== next) return;
        successors.set(first.node, next);
      }
    },
  },
  ...[
    { route: "is silent on the transport", silentDials: 1, waitMs: 1_000, wait: "the patience" },
    { route: "has accepted an attempt", silentDials: 0, waitMs: 3_000, wait: "three times the patience" },
  ].map(
    ({ route, silentDials, waitMs, wait }): Script => ({
      rule: `C6 a route that ${route} is dialled again only after ${wait}`,
      connect: null,
      run: async ({ node, connect }) => {
        node.silentDials = silentDials;
        node.on("hello", ({ respond }) => node.dials.length > 1 && respond());
        await expect(connect({ ttlMs: 6_000 }));
        const spanMs = at(node.dials, 1).at - at(node.dials, 0).at;
        // The first attempt has begun some time before its connection arrives.
        assertPaced(spanMs, 0.6 * waitMs);
        assertAtMost(spanMs, waitMs + 1_800);
      },
    }),
  ),
  ...["one address", "a proxy that accepts every connection"].map(
    (entrance, isProxy): Script => ({
      rule: `C7 a silent node behind ${entrance} costs no lock, although three attempts reach it`,
      connect: { ttlMs: 6_000 },
      run: async ({ node, hold, session }) => {
        const lock = await hold("a");
        (await session()).isSilent = true;
        let hellos = 0;
        if (isProxy) node.on("hello", ({ respond }) => ++hellos > 3 && respond());
        else node.silentDials = 3;
        await assertKept(lock, 6_500);
        await expect(lock.unlock());
      },
    }),
  ),
  {
    rule: "C8 an attempt that is silent beyond the patience can still win, and the others are then closed",
    connect: null,
    run: async ({ node, connect }) => {
      node.silentDials = Number.POSITIVE_INFINITY;
      const connected = connect({ ttlMs: 6_000 });
      await node.until("there are three connections", () => node.dials.length >= 3);
      assert.ok(!at(node.dials, 0).socket.destroyed, "the first attempt is closed");
      at(node.dials, 0).accept();
      await expect(connected);
      // The gRPC library of Python keeps the socket of a closed attempt, so only a stream shows that it is open.
      await linger();
      for (const { socket, accept } of node.dials.slice(1)) if (!socket.destroyed) accept();
      await linger();
      assert.equal(node.streams.length, 1);
    },
  },
  {
    rule: "C5 a client that reconnects to slow nodes opens one connection, and keeps its lock",
    routes: 3,
    connect: { ttlMs: 18_000 },
    run: async ({ node, hold, session }) => {
      const lock = await hold("a");
      const [first, before] = [await session(), node.dials.length];
      // A first connect would dial again during each of the two waits.
      node.silentDials = 1;
      node.withhold("hello");
      first.end();
      await node.until("the client dials", () => node.dials.length > before);
      await linger(1_200);
      at(node.dials, before).accept();
      const hello = await node.next("hello");
      await linger(2_300);
      assert.equal(node.dials.length - before, 1);
      hello.respond();
      await expect(lock.unlock());
    },
  },
  {
    rule: "C8 an urgent search closes the attempts that are not accepted, except the oldest and the newest",
    routes: 3,
    connect: { ttlMs: 16_000 },
    run: async ({ node, hold, session }) => {
      const lock = await hold("a");
      const [first, dials, streams] = [await session(), node.dials.length, node.streams.length];
      node.silentDials = Number.POSITIVE_INFINITY;
      node.withhold("hello");
      first.end();
      await node.until("there are four attempts", () => node.dials.length >= dials + 4);
      await linger(200);
      // The gRPC library of Python keeps the socket of a closed attempt, so only a stream shows that it is open.
      for (const { socket, accept } of node.dials.slice(dials, dials + 3)) if (!socket.destroyed) accept();
      const hello = await node.next("hello");
      await linger();
      assert.equal(node.streams.length - streams, 1);
      hello.respond();
      await expect(lock.unlock());
    },
  },
  {
    rule: "C8 a silent node behind a proxy costs no lock, although the other nodes are slow",
    connect: { ttlMs: 10_000 },
    run: async ({ node, hold, session }) => {
      const lock = await hold("a");
      (await session()).isSilent = true;
      let hellos = 0;
      node.on("hello", ({ respond }) => ++hellos > 1 && setTimeout(respond, 1_200));
      await assertKept(lock, 10_500);
      await expect(lock.unlock());
    },
  },
  {
    rule: "C8 a silent node behind one address costs no lock, although handshakes outlast the urgent gaps",
    connect: { ttlMs: 8_000 },
    run: async ({ node, hold, session }) => {
      const lock = await hold("a");
      const [first, dials] = [await session(), node.dials.length];
      node.silentDials = Number.POSITIVE_INFINITY;
      first.isSilent = true;
      await node.until("there is a second attempt", () => node.dials.length >= dials + 2);
      await linger(700);
      const { socket, accept } = at(node.dials, dials + 1);
      if (!socket.destroyed) accept();
      await assertKept(lock, 2_500);
      await expect(lock.unlock());
    },
  },
  {
    rule: "C8 in a first connect, a ninth attempt replaces the second oldest",
    routes: 10,
    connect: null,
    run: async ({ node, connect }) => {
      node.withhold("hello");
      // Nine attempts take up to 24 s, and the first must outlast them.
      const connected = connect({ ttlMs: 60_000 });
      const streams: Stream[] = [];
      while (streams.length < 9) streams.push((await node.next("hello")).stream);
      await node.until("an attempt is closed", () => streams.some(({ isOpen }) => !isOpen));
      assert.deepEqual(
        streams.flatMap(({ isOpen }, index) => (isOpen ? [] : [index])),
        [1],
      );
      at(node.all("hello"), 8).respond();
      await expect(connected);
    },
  },
  {
    rule: "C8 an accepted attempt ends after one ttl without a welcome",
    connect: null,
    run: async ({ node, connect, startedAt }) => {
      node.withhold("hello");
      const connected = connect({ ttlMs: 3_000 });
      await node.untilClosed((await node.next("hello")).stream);
      assertAtLeast(performance.now() - startedAt, 3_000);
      node.recover();
      await expect(connected);
    },
  },
];
