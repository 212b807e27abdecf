// Compares peers on real sockets with the simulated network without faults. Messages between nodes arrive once and in
// order, whatever their size and timing. If a connection breaks, only the last messages are lost.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Entry, RaftMessage } from "../../../../src/actors/core/messages.ts";
import { logIndex, millis, nodeId, regionId, requestId, term } from "../../../../src/actors/core/scalars.ts";
import { startPeers } from "../../../../src/transport/peers/peers.ts";
import { defaultTimeouts, type PeerTimeouts } from "../../../../src/transport/peers/stream.ts";
import { settingsOf, type TestContext, testContext } from "../../../server/transport/actor-context.ts";
import { encodedHello, foreignClient } from "../../../server/transport/streams.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { everyMs, patienceMs, until } from "../../../support/patience.ts";
import { createRandom, type Random } from "../plans/random.ts";

const test = suite("sim/contracts/peers");

const seeds = [1, 2, 3, 4, 5, 6];
const host = "127.0.0.1";
const home = regionId("default");

const { helloMs } = defaultTimeouts;
/** Timeouts for slow machines: links break only where a test breaks them. */
const patient: PeerTimeouts = {
  helloMs: patienceMs,
  idleMs: patienceMs,
  responseMs: patienceMs,
  closeMs: patienceMs,
};

/** A node rejects every stream until it has this message. */
const noMembers = {
  type: "members",
  membership: null,
  since: { index: logIndex(0), term: term(0) },
  directory: null,
} as const;

async function start(node: "a" | "b", port: number, other: number, patience = patient) {
  const peer = { regionId: home, nodeId: nodeId(node === "a" ? "b" : "a"), host, port: other };
  const room = testContext<"peers">(
    settingsOf({ node, voters: ["a", "b"], regionAddress: { host, port }, peers: [peer] }),
  );
  const peers = await startPeers(room, patience);
  peers.receive(noMembers);
  return { room, peers };
}

type Node = Awaited<ReturnType<typeof start>>;

async function linkUp({ room }: Node): Promise<void> {
  while ((await room.message("gateway", "link")).clientAddress === null);
}

/** Counts what was sent and received in each of the three message types between nodes. The messages are numbered. */
interface Tally {
  raft: number;
  requests: number;
  results: number;
}

const noTally = (): Tally => ({ raft: 0, requests: 0, results: 0 });

/** An append request of about this many bytes. Its round is the number of the message. */
function numbered(round: number, bytes: number): RaftMessage {
  const entry = (index: number, owner: string): Entry => ({
    index: logIndex(index),
    term: term(1),
    command: {
      type: "write",
      requestId: requestId("r"),
      committedAtArrival: logIndex(0),
      attempt: 1,
      write: { type: "openLease", owner, ttl: millis(1000) },
    },
  });
  const entries = bytes === 0 ? [] : [entry(1, "x".repeat(bytes / 2)), entry(2, "y".repeat(bytes / 2))];
  return {
    type: "appendRequest",
    term: term(1),
    previousIndex: logIndex(0),
    previousTerm: term(0),
    entries,
    commitIndex: logIndex(0),
    round,
    digest: null,
  };
}

function sayMuch(random: Random, from: Node, to: "a" | "b", said: Tally): void {
  const size = random.pick([0, 0, 0, 100, 40_000, 300_000]);
  const times = size > 1000 ? 1 + random.below(8) : 1 + random.below(60);
  for (let at = 0; at < times; at += 1) {
    switch (random.below(3)) {
      case 0:
        from.peers.receive({ type: "send", to: nodeId(to), message: numbered(said.raft++, size) });
        break;
      case 1: {
        const requests = Array.from({ length: random.below(4) }, () => ({
          requestId: requestId(`${said.requests++}`),
          committedAtArrival: logIndex(0),
          operation: { type: "check", lock: "z".repeat(size / 100) } as const,
          bytes: 1,
          budget: millis(1),
          attempt: 1,
          gateway: "i",
        }));
        from.peers.receive({ type: "forward", to: nodeId(to), requests });
        break;
      }
      default: {
        const results = Array.from({ length: random.below(4) }, () => ({
          requestId: requestId(`${said.results++}`),
          result: { type: "free" } as const,
          attempt: 1,
        }));
        from.peers.receive({ type: "reply", to: nodeId(to), results });
      }
    }
  }
}

/** The numbers that have arrived at a node, by message type. */
function heardBy({ room }: Node, from: string): Record<keyof Tally, number[]> {
  const messages = room.posted.map(({ message }) => message).filter((message) => message.from === from);
  const of = (type: string, numbers: (message: (typeof messages)[number]) => number[]): number[] =>
    messages.filter((message) => message.type === type).flatMap(numbers);
  const ids = (items: readonly { requestId: string }[]): number[] => items.map((item) => Number(item.requestId));
  return {
    raft: of("received", ({ message }) => [message.round]),
    requests: of("forwarded", ({ requests }) => ids(requests)),
    results: of("replied", ({ results }) => ids(results)),
  };
}

const isWhole = (heard: readonly number[], count: number): boolean =>
  heard.length === count && heard.every((number, at) => number === at);

for (const seed of seeds) {
  test(`messages between nodes arrive once and in order (seed ${seed})`, async () => {
    const random = createRandom(seed, "peers");
    const ports = { a: await freePort(), b: await freePort() };
    const a = await start("a", ports.a, ports.b);
    let b = await start("b", ports.b, ports.a);
    await Promise.all([linkUp(a), linkUp(b)]);
    const said = { a: noTally(), b: noTally() };
    const ways = ["raft", "requests", "results"] as const;
    const arrived = (at: Node, from: "a" | "b"): boolean =>
      ways.every((way) => heardBy(at, from)[way].length >= said[from][way]);
    for (let turn = 0; turn < 25; turn += 1) {
      sayMuch(random, a, "b", said.a);
      sayMuch(random, b, "a", said.b);
      if (random.chance(0.6)) await new Promise(setImmediate);
      if (random.chance(0.3))
        await until("all messages so far have arrived", () => arrived(b, "a") && arrived(a, "b"), everyMs);
    }
    await until("all messages have arrived", () => arrived(b, "a") && arrived(a, "b"), everyMs);
    for (const way of ways) {
      assert.ok(isWhole(heardBy(b, "a")[way], said.a[way]), `${way} from a`);
      assert.ok(isWhole(heardBy(a, "b")[way], said.b[way]), `${way} from b`);
    }
    // A clean stop first sends all messages. Then the messages of the other node are lost, and later ones arrive
    // without a gap.
    const before = said.b.raft;
    b.peers.receive({ type: "send", to: nodeId("a"), message: numbered(said.b.raft++, 12_000_000) });
    await b.peers.stop();
    await until("the last message of b has arrived", () => heardBy(a, "b").raft.length > before, everyMs);
    await until(
      "the link of a is down",
      () =>
        a.room.posted.findLast(({ to, message }) => to === "gateway" && message.type === "link")?.message
          .clientAddress === null,
      everyMs,
    );
    for (let at = 0; at < 5; at += 1) a.peers.receive({ type: "send", to: nodeId("b"), message: numbered(9999, 0) });
    b = await start("b", ports.b, ports.a);
    await Promise.all([linkUp(b), linkUp(a)]);
    for (let round = 0; round < 20; round += 1) {
      a.peers.receive({ type: "send", to: nodeId("b"), message: numbered(round, 0) });
    }
    await until("the restarted b has the messages of a", () => heardBy(b, "a").raft.length >= 20, everyMs);
    assert.ok(isWhole(heardBy(b, "a").raft, 20), "messages that were sent while the link was down never arrive");
    await Promise.all([a.peers.stop(), b.peers.stop()]);
  });
}

test("two nodes with a difference in any shared setting do not connect", async () => {
  const config = settingsOf({ node: "b", voters: ["a", "b"] }).config;
  const { cluster } = config;
  const others = [
    { ...cluster, clusterId: "another" },
    { ...cluster, regionId: "elsewhere" as never },
    { ...cluster, voters: ["a", "b", "c"].map(nodeId) },
    { ...cluster, clockRateErrorMax: 0.02 },
    { ...cluster, clockAllowanceMs: millis(51) },
    { ...cluster, digestEntries: 101 },
  ];
  for (const [at, other] of others.entries()) {
    const ports = { a: await freePort(), b: await freePort() };
    const a = await start("a", ports.a, ports.b);
    const peer = { regionId: home, nodeId: nodeId("a"), host, port: ports.a };
    const regionAddress = { host, port: ports.b };
    const room: TestContext<"peers"> = testContext(
      settingsOf({ node: "b", regionAddress, peers: [peer], config: { ...config, cluster: other } }),
    );
    const peers = await startPeers(room, patient);
    peers.receive(noMembers);
    const refused = (): number => Number(a.peers.inspect().streamsRefused) + Number(peers.inspect().streamsRefused);
    const learned = () => [...a.room.posted, ...room.posted].filter(({ to }) => to !== "founding");
    await until(`stream ${at} is refused or accepted`, () => refused() > 0 || learned().length > 0, everyMs);
    a.peers.receive({ type: "send", to: nodeId("b"), message: numbered(1, 0) });
    peers.receive({ type: "send", to: nodeId("a"), message: numbered(1, 0) });
    await new Promise(setImmediate);
    await Promise.all([a.peers.stop(), peers.stop()]);
    assert.equal(learned(), [], `difference ${at}`);
  }
});

test("a newer stream of a node replaces the older one, and does not time out after its greeting", async () => {
  const a = await start("a", 0, await freePort(), { ...patient, helloMs });
  const port = Number(a.peers.inspect().port);
  const greeting = encodedHello(settingsOf({ node: "b", voters: ["a", "b"] }), "a");
  const older = foreignClient(port, greeting);
  await older.accepted();
  const begun = performance.now();
  const newer = foreignClient(port, greeting);
  await newer.accepted();
  assert.is((await older.ended)?.code, "replaced");
  // Longer than the timeout for a greeting.
  await until("the hello timeout has passed", () => performance.now() - begun > helloMs + 500, everyMs);
  assert.is(newer.socket.closed, false);
  assert.is(a.peers.inspect().streamsOpen, 1);
  newer.close();
  await a.peers.stop();
});

test.run();
