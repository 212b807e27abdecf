// The rules for moving to the leader: M1 to M4.

import assert from "node:assert/strict";
import { EventKind } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import type { Call, ScriptedNode, Stream } from "../../../../support/scripted-node/node.ts";
import { leaseUnknown, overloaded, queued, Table } from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import { assertKept, type Context, linger, patienceMsMax, type Script } from "../script.ts";

const busyRequests = 32;

async function sendRequests({ hold }: Context, count = busyRequests): Promise<void> {
  for (let sent = 0; sent < count; sent++) await expect((await hold("busy")).unlock());
}

/** Names another node than that of the session as the leader, and returns the session. */
async function nameLeader({ node, session, renewal }: Context): Promise<Stream> {
  const stream = await session();
  node.table.leader = stream.node === "n0" ? "n1" : "n0";
  await renewal();
  return stream;
}

/** Asserts that a renewal that names the leader causes no attempt within the delay of a move. */
async function assertStays({ node, session, renewal }: Context, stream: Stream, dials = node.dials.length) {
  await renewal();
  await linger(1_500);
  assert.equal(node.dials.length, dials, "the client looks for the leader");
  assert.equal(await session(), stream);
}

type Failures = Readonly<Record<string, (hello: Call<"hello">, node: ScriptedNode) => void>>;

/** The other cluster may have a lease and a grant with the same numbers. */
const otherClusters: Failures = {
  "belongs to another cluster": ({ respond }) => respond(leaseUnknown),
  "sends the events and the welcome of another cluster": ({ value, stream, respond }) => {
    // After the welcome, the client might close the stream before it reads them.
    stream.tell({ kind: EventKind.EVENT_KIND_FORCED }, { kind: EventKind.EVENT_KIND_REVOKED });
    const unchecked = { $case: "hello", value: { ...value, clusterUid: "" } } as const;
    respond(new Table("second").execute(unchecked, stream.node, 0n) ?? undefined);
  },
};

const failures: Failures = {
  ...otherClusters,
  "is silent": () => undefined,
  "is overloaded": ({ respond }) => respond(overloaded),
  "has another name": ({ value, respond }, { table }) =>
    respond(table.execute({ $case: "hello", value }, "other", 0n) ?? undefined),
};

export const moveScripts: readonly Script[] = [
  {
    rule: "M1 a client moves to the leader only after 32 requests for locks",
    routes: 3,
    run: async (context) => {
      const { node, session, renewal } = context;
      const dials = node.dials.length;
      await sendRequests(context, busyRequests - 1);
      const first = await nameLeader(context);
      await assertStays(context, first, dials);
      await sendRequests(context, 1);
      await renewal();
      await node.untilClosed(first);
      assert.equal((await session()).node, node.table.leader);
    },
  },
  ...[
    { client: "with one route", routes: 1, connect: {} },
    { client: "that is told to stay", routes: 2, connect: { followLeader: false } },
  ].map(
    ({ client, ...settings }): Script => ({
      rule: `M1 a client ${client} does not move`,
      ...settings,
      run: async (context) => {
        await sendRequests(context);
        const dials = context.node.dials.length;
        await assertStays(context, await nameLeader(context), dials);
      },
    }),
  ),
  {
    rule: "M1 a client moves to a node that names another leader, and needs 32 new requests to move again",
    routes: 2,
    run: async (context) => {
      const { node } = context;
      await sendRequests(context);
      node.withhold("hello");
      const first = await nameLeader(context);
      const hello = await node.next("hello");
      node.table.leader = first.node;
      hello.respond();
      await node.untilClosed(first);
      await assertStays(context, hello.stream);
    },
  },
  {
    rule: "M1 requests that are repeated after a move do not count for the next one",
    routes: 2,
    run: async (context) => {
      const { node, request, session } = context;
      node.withhold("acquire");
      for (let sent = 0; sent < busyRequests; sent++) {
        request(`a${sent}`);
        (await node.next("acquire")).respond(queued);
      }
      const first = await nameLeader(context);
      await node.untilClosed(first);
      node.table.leader = first.node;
      await assertStays(context, await session());
    },
  },
  {
    rule: "M2 a client does not move while its program has an open watch",
    routes: 2,
    run: async (context) => {
      const { node, watch, renewal } = context;
      const reader = watch();
      void reader.next();
      await node.next("watch");
      await sendRequests(context);
      const dials = node.dials.length;
      const first = await nameLeader(context);
      await assertStays(context, first, dials);
      await reader.stop();
      await renewal();
      await node.untilClosed(first);
    },
  },
  {
    rule: "M3 a move is no disconnection, and its open calls are retried if the leader is overloaded",
    routes: 2,
    run: async (context) => {
      const { node, request, disconnections } = context;
      await sendRequests(context);
      node.withhold("hello", "acquire");
      const first = await nameLeader(context);
      const hello = await node.next("hello");
      const { response } = request("a");
      const acquire = await node.next("acquire");
      assert.equal(acquire.stream, first);
      hello.respond();
      const repeated = await node.next("acquire");
      assert.deepEqual([repeated.stream, repeated.value.requestId], [hello.stream, acquire.value.requestId]);
      node.resume("acquire");
      repeated.respond(overloaded);
      await expect(response);
      assert.equal(await disconnections(), 0);
    },
  },
  ...Object.entries(failures).map(
    ([fault, respond]): Script => ({
      rule: `M4 a move to a node that ${fault} changes nothing, and is not repeated`,
      routes: 2,
      run: async (context) => {
        const { node, hold, disconnections } = context;
        const lock = await hold("a");
        await sendRequests(context);
        const dials = node.dials.length;
        node.on("hello", (hello) => respond(hello, node));
        const first = await nameLeader(context);
        await Promise.race([node.untilClosed((await node.next("hello")).stream), linger(patienceMsMax + 500)]);
        await assertStays(context, first, dials + 1);
        await expect(lock.unlock());
        assert.equal(await disconnections(), 0);
      },
    }),
  ),
  ...Object.entries(otherClusters).map(
    ([fault, respond]): Script => ({
      rule: `M4 a move that outlasts its session loses no lock at a node that ${fault}`,
      routes: 2,
      run: async (context) => {
        const { node, hold } = context;
        const lock = await hold("a");
        await sendRequests(context);
        node.withhold("hello");
        const first = await nameLeader(context);
        const ofMove = await node.next("hello");
        first.end();
        const ofSearch = await node.next("hello");
        respond(ofMove, node);
        await assertKept(lock);
        ofSearch.respond();
        await expect(lock.unlock());
      },
    }),
  ),
  {
    rule: "M4 a leader that has ended the session does not draw the client back",
    routes: 2,
    run: async (context) => {
      const { node, session } = context;
      await sendRequests(context);
      await node.untilClosed(await nameLeader(context));
      (await session()).end();
      const stream = await session();
      assert.notEqual(stream.node, node.table.leader);
      await sendRequests(context);
      await assertStays(context, stream);
    },
  },
];
