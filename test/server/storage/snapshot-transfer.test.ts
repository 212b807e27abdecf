// A leader sends its snapshot to a follower, with the real raft and storage actors of both. Time is virtual, and the
// tests count round trips.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { RaftMessage, SnapshotSlice } from "../../../src/actors/core/messages.ts";
import { fencingToken, logIndex, type Term, term } from "../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../src/actors/formats/records.ts";
import { lastIndex } from "../../../src/actors/raft/log.ts";
import { raft } from "../../../src/actors/raft/receive.ts";
import type { RaftEffect, RaftState } from "../../../src/actors/raft/state.ts";
import type { IoActor } from "../../../src/host/io-actor.ts";
import type { Said } from "../../model/sim/contracts/model-disk.ts";
import { startReal } from "../../model/sim/contracts/real-storage.ts";
import { everyTurn, until } from "../../support/patience.ts";
import * as build from "../actors/raft/build.ts";
import { sentTo } from "../actors/raft/members.ts";
import { freshDirectory } from "../transport/actor-context.ts";

const test = suite("storage/snapshot-transfer");

/** From the view of each node, its own id is "a" and the other node is "b". */
interface Node {
  state: RaftState;
  storage: IoActor<"storage">;
  readonly dataDir: string;
  /** Messages from storage that have not been processed. */
  readonly outputs: Said[];
  /** Messages in flight to the other node, oldest first. */
  sent: RaftMessage[];
  /** The number of slices in a snapshot of its lock table. */
  readonly slices: number;
  /** The slices of the last restored snapshot. */
  restored: SnapshotSlice[];
}

/** Can drop, repeat or reorder the messages that a node sends in one turn. */
type Wire = (messages: readonly RaftMessage[]) => readonly RaftMessage[];
const whole: Wire = (messages) => messages;

const roundTripMs = 300;
let now = 0;

async function start(state: RaftState, slices: number): Promise<Node> {
  const dataDir = freshDirectory();
  const outputs: Said[] = [];
  const { storage } = await startReal(dataDir, outputs, () => undefined);
  const node: Node = { state, storage, dataDir, outputs, sent: [], slices, restored: [] };
  outputs.length = 0;
  const { durableHardState: hardState, log } = state;
  storage.receive({ type: "append", hardState, entries: log.entries, replacements: 0, release: [] });
  return node;
}

const slicesAt = (index: number, atTerm: Term, count: number): SnapshotSlice[] =>
  Array.from({ length: count }, (_, slice) => ({
    ...emptySlice,
    position: { index: logIndex(index), term: atTerm },
    slice,
    last: slice === count - 1,
    counters: { ...emptySlice.counters, fencingToken: fencingToken(count) },
  }));

function perform(node: Node, effects: readonly RaftEffect[]): void {
  node.sent.push(...sentTo(effects, "b"));
  for (const effect of effects) {
    if (effect.type !== "send") continue;
    if (effect.to === "storage") node.storage.receive(effect.message);
    if (effect.to === "lock" && effect.message.type === "takeSnapshot") takeSnapshot(node);
  }
}

function takeSnapshot({ state, storage, slices }: Node): void {
  for (const slice of slicesAt(state.sentToLock ?? 0, state.term, slices)) {
    storage.receive({ type: "snapshotTaken", slice });
  }
}

const receive = (node: Node, message: Parameters<typeof raft.receive>[1]): void =>
  perform(node, raft.receive(node.state, message, build.at(now)));

function read(node: Node, { to, message }: Said): void {
  if (to === "raft") receive(node, message);
  if (to === "peers" && message.to === build.b) node.sent.push(message.message);
  if (to !== "lock" || message.type !== "restore") return;
  if (message.slice.slice === 0) node.restored = [];
  node.restored.push(message.slice);
  if (message.slice.last) receive(node, { type: "restored", index: message.slice.position.index });
}

/** Resolves when a node has processed all of its messages. */
const settle = (node: Node): Promise<void> =>
  until(
    "a node has done everything",
    () => {
      for (const one of node.outputs.splice(0)) read(node, one);
      const { chunksInStorage, durableIndex, log, isSnapshotInProgress, sentToLock } = node.state;
      const isDone = chunksInStorage === 0 && durableIndex === lastIndex(log) && !isSnapshotInProgress;
      return isDone && sentToLock !== null && node.outputs.length === 0;
    },
    everyTurn,
  );

async function transmit(from: Node, to: Node, wire: Wire): Promise<void> {
  const messages = wire(from.sent);
  from.sent = [];
  for (const message of messages) receive(to, build.received("b", message));
  await settle(to);
}

/** Sends a heartbeat and all messages in flight to the follower, and its responses back. */
async function roundTrip(leader: Node, follower: Node, wire: Wire = whole): Promise<void> {
  now += roundTripMs;
  receive(leader, { type: "timeout", timer: "heartbeat" });
  await transmit(leader, follower, wire);
  await transmit(follower, leader, wire);
}

/** A leader whose log begins after a snapshot with this number of slices. */
async function leaderWith(slices: number, { at = 2 } = {}): Promise<Node> {
  now += 2000;
  const node = await start(
    build.leader({ term: at, log: Array(9).fill(at), commitIndex: 9, matched: { b: 0 } }),
    slices,
  );
  node.state.isSnapshotInProgress = true;
  takeSnapshot(node);
  await settle(node);
  assert.is(node.state.log.base.index, 7);
  // So far the follower was silent, and nothing was kept for it.
  build.progressOf(node.state, "b").lastContactAt = build.at(now);
  return node;
}

const blankFollower = (): Promise<Node> => start(build.follower({ term: 2, leader: "b" }), 1);

const isSending = (leader: Node): boolean => build.progressOf(leader.state, "b").mode === "snapshot";

/** The number of round trips until the follower has the snapshot. */
async function complete(leader: Node, follower: Node, wire: Wire = whole): Promise<number> {
  let roundTrips = 0;
  while (isSending(leader)) {
    await roundTrip(leader, follower, wire);
    roundTrips += 1;
    assert.ok(roundTrips < 200, "the transfer ends");
  }
  return roundTrips;
}

async function stop(...nodes: readonly Node[]): Promise<void> {
  for (const { storage } of nodes) await storage.stop();
}

test("a snapshot of 100 chunks takes 4 round trips", async () => {
  const [leader, follower] = [await leaderWith(100), await blankFollower()];
  await roundTrip(leader, follower);
  assert.ok(isSending(leader), "the follower has reported that its log is too short");
  assert.is(await complete(leader, follower), 4);
  assert.equal(follower.restored, slicesAt(9, term(2), 100));
  await stop(leader, follower);
});

test("a snapshot arrives although messages are lost, repeated and reordered", async () => {
  const [leader, follower] = [await leaderWith(100), await blankFollower()];
  let count = 0;
  const bad: Wire = (messages) =>
    messages.flatMap((message, place) => {
      count += 1;
      if (count % 37 === 0) return [];
      if (count % 11 === 0) return [message, messages[Math.max(0, place - 3)] as RaftMessage];
      return [message];
    });
  await roundTrip(leader, follower);
  await complete(leader, follower, bad);
  assert.equal(follower.restored, slicesAt(9, term(2), 100));
  await stop(leader, follower);
});

test("after a crash during the transfer, the follower receives the snapshot from the first chunk", async () => {
  const [leader, follower] = [await leaderWith(100), await blankFollower()];
  for (let trips = 0; trips < 3; trips += 1) await roundTrip(leader, follower);
  await follower.storage.stop();
  follower.outputs.length = 0;
  follower.state = raft.start(build.config());
  follower.storage = (await startReal(follower.dataDir, follower.outputs, () => undefined)).storage;
  await settle(follower);
  assert.ok(isSending(leader));
  assert.ok((await complete(leader, follower)) <= 6);
  assert.equal(follower.restored, slicesAt(9, term(2), 100));
  await stop(leader, follower);
});

test("the chunks of a new leader's snapshot are not mixed with those of the old leader", async () => {
  const [next, old, follower] = [await leaderWith(90, { at: 3 }), await leaderWith(100), await blankFollower()];
  let late: readonly RaftMessage[] = [];
  const hasChunks = (messages: readonly RaftMessage[]) => messages.some(({ type }) => type === "snapshotRequest");
  const remember: Wire = (messages) => {
    if (hasChunks(messages)) late = messages;
    return messages;
  };
  for (let trips = 0; trips < 3; trips += 1) await roundTrip(old, follower, remember);
  assert.ok(hasChunks(late));
  build.progressOf(next.state, "b").lastContactAt = build.at(now);
  await roundTrip(next, follower);
  await complete(next, follower, (messages) => (hasChunks(messages) ? [...messages, ...late] : messages));
  assert.equal(follower.restored, slicesAt(9, term(3), 90));
  await stop(old, next, follower);
});

test("under sustained load, the follower receives one snapshot and then the entries after it", async () => {
  const [leader, follower] = [await leaderWith(200), await blankFollower()];
  const { config } = leader.state;
  // Without the transfer, the leader would take a snapshot every two round trips.
  const limits = { snapshotEntries: 100, trailingEntries: 20, appendEntriesMax: 64, appendsInflightMax: 3 };
  leader.state = { ...leader.state, config: { ...config, node: { ...config.node, ...limits } } };
  const snapshots = new Set<number>();
  const watch: Wire = (messages) => {
    for (const message of messages) {
      if (message.type === "snapshotRequest") snapshots.add(message.chunk.position.index);
    }
    return messages;
  };
  const behind = (): number => lastIndex(leader.state.log) - build.progressOf(leader.state, "b").matchIndex;
  for (let trips = 0; trips < 20; trips += 1) {
    receive(leader, { type: "propose", commands: Array(50).fill(build.noop) });
    receive(leader, { type: "timeout", timer: "append" });
    await settle(leader);
    const matchIndex = lastIndex(leader.state.log);
    receive(leader, build.received("c", build.appendResponse({ term: term(2), matchIndex })));
    await settle(leader);
    await roundTrip(leader, follower, watch);
  }
  assert.equal([...snapshots], [9]);
  assert.ok(leader.state.snapshot.index > 900, "the leader takes snapshots again");
  assert.ok(behind() <= 50, "the follower has caught up");
  await stop(leader, follower);
});

test.run();
