// Compares the real storage on a real disk with the simulated disk. Both send the same responses in the same order,
// release messages only when the append before them is durable, and have the same contents after a restart.

import { crc32 } from "node:zlib";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type {
  Entry,
  Envelope,
  HardState,
  LockToStorage,
  RaftToStorage,
  SnapshotPosition,
} from "../../../../src/actors/core/messages.ts";
import { term } from "../../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../../src/actors/formats/records.ts";
import { openCompressor } from "../../../../src/storage/snapshot/compression.ts";
import { readLog } from "../../../../src/storage/write-ahead-log.ts";
import { freshDirectory } from "../../../server/transport/actor-context.ts";
import { everyTurn, until } from "../../../support/patience.ts";
import { createRandom } from "../plans/random.ts";
import { modelDisk, type Said } from "./model-disk.ts";
import { startReal } from "./real-storage.ts";
import { drawMark, drawSteps, type Held, type Incoming, noteInstalled, nothingHeld } from "./storage-script.ts";

const test = suite("sim/contracts/storage");

const seeds = Array.from({ length: 24 }, (_, at) => at + 1);
const rounds = 24;
const press = openCompressor();
test.after(() => press.close());

/** The contents of a node's disk at some moment. */
interface OnDisk {
  readonly hardState: HardState;
  /** Null after a snapshot has replaced the log. */
  readonly last: Pick<Entry, "index" | "term"> | null;
}

function readDisk(dataDir: string): OnDisk {
  const { hardState, entries } = readLog(`${dataDir}/log`);
  return { hardState, last: entries.at(-1) ?? null };
}

/**
 * The messages to compare. Reports of durability may be fewer than appends, so only the last one counts. Slices of an
 * abandoned snapshot may be stored or not.
 */
const comparable = (said: readonly Said[]): Said[] =>
  said.filter(({ message }) => message.type !== "persisted" && message.type !== "readyForSlice");

/** The last report, and whether any report had the time. */
function lastPersisted(said: readonly Said[]): unknown {
  const reports = said.filter(({ message }) => message.type === "persisted").map(({ message }) => message);
  return { ...reports.at(-1), flushedAt: reports.some(({ flushedAt }) => flushedAt > 0) };
}

/** Messages by receiver. There is no order across channels. */
async function byChannel(said: readonly Said[]): Promise<Record<string, unknown[]>> {
  const channels: Record<string, unknown[]> = { raft: [], lock: [], peers: [], gateway: [] };
  for (const { to, message } of comparable(said)) channels[to]?.push(await readable(message));
  return channels;
}

/** The bytes of a chunk depend on the codec, so their contents are compared. */
// biome-ignore lint/suspicious/noExplicitAny: a message of any type.
async function readable(message: any): Promise<unknown> {
  if (message.type === "loaded") return { ...message, directory: null, loadedAt: message.loadedAt > 0 };
  if (message.type !== "chunkRead" || message.chunk === null) return message;
  const { bytes, checksum, ...rest } = message.chunk;
  assert.is(crc32(bytes), checksum);
  const text = new TextDecoder().decode(bytes);
  return { ...message, chunk: { ...rest, slice: text.startsWith("{") ? JSON.parse(text) : await press.unpack(bytes) } };
}

const receiveChunk = ({ from, slices, chunk }: Incoming, bytes: Uint8Array): RaftToStorage => ({
  type: "receiveChunk",
  from,
  chunk: {
    position: slices[0]?.position as never,
    chunk,
    chunks: slices.length,
    bytes,
    checksum: crc32(bytes),
  },
});

async function chunksFor(incoming: Incoming): Promise<{ real: RaftToStorage; model: RaftToStorage }> {
  const slice = incoming.slices[incoming.chunk];
  const asJson = new TextEncoder().encode(JSON.stringify(slice));
  return {
    real: receiveChunk(incoming, await press.pack(slice as never)),
    model: receiveChunk(incoming, asJson),
  };
}

/** Knows the expected contents of the disk after each append, and the append of each release. */
function createLedger() {
  const states: { hardState: HardState; last: number; lastTerm: number }[] = [];
  const appendOf = new Map<number, number>();
  let shape = { last: 0, lastTerm: 0 };
  const push = (changed: HardState | null): void => {
    const hardState = changed ?? states.at(-1)?.hardState ?? { term: term(0), votedFor: null };
    states.push({ hardState, ...shape });
  };
  return {
    note: (input: RaftToStorage | LockToStorage): void => {
      if (input.type !== "append") return;
      const entry = input.entries.at(-1);
      if (entry !== undefined) shape = { last: entry.index, lastTerm: entry.term };
      for (const { message } of input.release) appendOf.set(message.term, states.length);
      push(input.hardState);
    },
    noteInstalled: (position: SnapshotPosition): void => {
      shape = { last: position.index, lastTerm: position.term };
      push(null);
    },
    /** Whether the disk contains the append of this release, or a later one. */
    isDurable: ({ message }: Envelope, { hardState, last }: OnDisk): boolean =>
      states
        .slice(appendOf.get(message.term))
        .some(
          (state) =>
            (last === null || (state.last === last.index && state.lastTerm === last.term)) &&
            state.hardState.term === hardState.term &&
            state.hardState.votedFor === hardState.votedFor,
        ),
  };
}

async function holdsFor(seed: number): Promise<void> {
  const random = createRandom(seed, "storage");
  const held: Held = nothingHeld(emptySlice);
  const dataDir = freshDirectory();
  const model = modelDisk(seed);
  const said: Said[] = [];
  const ledger = createLedger();
  const early: unknown[] = [];
  const onSaid = ({ to, message }: Said): void => {
    if (to === "peers" && !ledger.isDurable(message, readDisk(dataDir))) early.push(message);
  };
  const begin = async () => {
    const real = await startReal(dataDir, said, onSaid);
    const expected = model.start();
    await until(
      "the first messages have arrived",
      () => comparable(said).length >= comparable(expected).length,
      everyTurn,
    );
    assert.equal(await byChannel(said.splice(0)), await byChannel(expected));
    return real;
  };
  let real = await begin();
  const give = async (forReal: readonly never[], forModel: readonly never[], what: string) => {
    for (const message of forReal) ledger.note(message);
    const expected = model.give(forModel);
    for (const message of forReal) real.storage.receive(message);
    const wanted = comparable(expected).length;
    await until(
      () => `${what}: ${JSON.stringify(comparable(said))} instead of ${JSON.stringify(comparable(expected))}`,
      () => real.failures.length > 0 || comparable(said).length >= wanted,
      everyTurn,
    );
    assert.equal(real.failures, []);
    const told = said.splice(0);
    assert.equal(await byChannel(told), await byChannel(expected), what);
    // A chunk is verified before it is written, so a later append may become durable before it.
    if (!what.endsWith("chunk")) assert.equal(lastPersisted(told), lastPersisted(expected), what);
    assert.equal(early, [], "no message is released before its append is durable");
    const installed = expected.find(({ message }) => message.type === "snapshotInstalled");
    return installed?.message.position ?? null;
  };
  for (let round = 0; round < rounds; round += 1) {
    for (const step of drawSteps(random, held)) {
      const what = `round ${round}, ${step.type}`;
      if (step.type === "restart") {
        await real.storage.stop();
        model.stop();
        // After a restart, chunks that were already received may be requested again. The real storage does so.
        model.disk.incoming = null;
        said.length = 0;
        real = await begin();
      } else if (step.type === "chunk") {
        const { real: forReal, model: forModel } = await chunksFor(step);
        const position = await give([forReal as never], [forModel as never], what);
        if (position === null) continue;
        noteInstalled(held, position, step.slices.length);
        ledger.noteInstalled(position);
      } else {
        // The last message changes nothing. Its release shows that everything before it is done.
        const messages = [...step.messages, drawMark(held)] as never[];
        await give(messages, messages, what);
      }
    }
  }
  await real.storage.stop();
}

// There is one test for all seeds, because the first failure is enough.
test("the real storage matches the simulated one", async () => {
  for (const seed of seeds) {
    try {
      await holdsFor(seed);
    } catch (error) {
      (error as Error).message = `seed ${seed}: ${(error as Error).message}`;
      throw error;
    }
  }
});

test.run();
