// Every kind of log entry, message and snapshot is decoded to its original value, and malformed bytes are rejected.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term } from "../../../../src/actors/core/scalars.ts";
import * as rows from "../../../../src/actors/formats/operations.ts";
import { attemptResult, forwardedRequest, regionMessage } from "../../../../src/host/codec/channels.ts";
import { MalformedError, UnknownEntryError } from "../../../../src/host/codec/errors.ts";
import * as replication from "../../../../src/host/codec/replication.ts";
import { type Codec, codecFor, decode, encode } from "../../../../src/host/codec/schema.ts";
import { checkedBody, withChecksum } from "../../../../src/storage/checksum.ts";
import { decodeItems } from "../../../../src/transport/peers/protocol.ts";
import { fc } from "../../../support/fast-check.ts";
import { appendRequest, chunk, entries } from "../../actors/raft/build.ts";
import { encodedItems } from "../../transport/streams.ts";
import { operationsOfEachKind, raftMessage, resultsOfEachKind, valuesByRow, valuesOf } from "./arbitraries.ts";

const test = suite("host/codec messages");

/** fast-check sometimes generates objects without a prototype. Decoded messages are plain objects. */
const plain = <Value>(value: Value): Value => structuredClone(value);

async function survives<Value>(codec: Codec<Value>, values: fc.Arbitrary<Value>, numRuns = 100): Promise<void> {
  const isUnchanged = (value: Value) => assert.equal(decode(codec, encode(codec, value), "value"), plain(value));
  await fc.assert(fc.property(values, isUnchanged), { numRuns });
}

test("every kind of operation and outcome is unchanged after encoding and decoding", async () => {
  for (const kind of valuesByRow(rows.write).values()) await survives(codecFor(rows.write), kind, 20);
  for (const kind of operationsOfEachKind) await survives(codecFor(rows.operation), kind, 20);
  for (const kind of resultsOfEachKind) await survives(codecFor(rows.result), kind, 20);
});

test("entries and slices of snapshots are unchanged after encoding and decoding", async () => {
  await survives(replication.entry, valuesOf(replication.entry));
  await survives(replication.slice, valuesOf(replication.slice));
  await survives(forwardedRequest, valuesOf(forwardedRequest));
});

const peerItem = fc.oneof(
  raftMessage.map((message) => ({ type: "raft", message }) as const),
  valuesOf(forwardedRequest).map((forwarded) => ({ type: "request", request: forwarded }) as const),
  valuesOf(attemptResult).map((response) => ({ type: "result", result: response }) as const),
  valuesOf(regionMessage).map((message) => ({ type: "region", message }) as const),
);

test("all messages between nodes are unchanged after encoding and decoding", async () => {
  await fc.assert(
    fc.property(fc.array(peerItem, { maxLength: 8 }), (items) => {
      assert.equal(encodedItems(...items).flatMap(decodeItems), plain(items));
    }),
  );
});

function attempt(read: () => unknown): void {
  try {
    read();
  } catch (error) {
    assert.instance(error, MalformedError);
  }
}

test("random bytes, and messages with changed bytes, cause no other error than `MalformedError`", async () => {
  const { entry: entryCodec, slice: sliceCodec } = replication;
  const random = fc.uint8Array({ maxLength: 300 });
  await fc.assert(
    fc.property(random, (bytes) => {
      attempt(() => decode(entryCodec, bytes, "entry"));
      attempt(() => decode(sliceCodec, bytes, "slice"));
      attempt(() => decodeItems(bytes));
    }),
  );
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });
  await fc.assert(
    fc.property(peerItem, changes, (item, changed) => {
      const [bytes] = encodedItems(item) as [Buffer];
      for (const [at, value] of changed) bytes[at % bytes.length] = value;
      attempt(() => decodeItems(bytes));
    }),
  );
});

test("an unknown command or operation is an error that names the entry, and is never skipped", () => {
  const [noop] = entries([1]) as [Parameters<typeof plain>[0]];
  const bytes = encode(replication.entry, noop as never);
  // The kind of the command is followed by the flags of `counter` and `membership`.
  bytes[bytes.length - 3] = 99;
  const isUnknownEntry = (error: Error) => error instanceof UnknownEntryError && /^entry 1: /.test(error.message);
  assert.throws(() => decode(replication.entry, bytes, "entry"), isUnknownEntry);
  assert.throws(() => decodeItems(new Uint8Array([99])), /unknown kind of message/);
});

const isMalformed = (error: Error): boolean => error instanceof MalformedError;

test("messages that no node sends are malformed", () => {
  const [first] = entries([1]) as [ReturnType<typeof entries>[number]];
  const appended = [[{ ...first, term: term(2) }], [{ ...first, index: logIndex(2) }], [first, first]];
  const messages = [
    ...appended.map((sent) => appendRequest(1, { entries: sent })),
    { type: "snapshotRequest", term: term(1), chunk: chunk(1, 1, 2, 2) } as const,
  ];
  for (const [at, message] of messages.entries()) {
    const [bytes] = encodedItems({ type: "raft", message }) as [Buffer];
    assert.throws(() => decodeItems(bytes), isMalformed, `message ${at}`);
  }
});

test("a request without locks, or with the same lock twice, is malformed", () => {
  const demands = codecFor(rows.demands);
  const demand = { lock: "a", mode: "exclusive", permits: 1, limit: 0 } as const;
  const other = { ...demand, lock: "b" };
  for (const requested of [[], [demand, demand], [demand, other, { ...demand, mode: "shared" as const }]]) {
    assert.throws(() => decode(demands, encode(demands, requested), "demands"), isMalformed);
  }
  assert.equal(decode(demands, encode(demands, [demand, other]), "demands"), [demand, other]);
});

test("the checksum of a record detects any changed bit", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), fc.nat(), fc.nat(7), (body, at, bit) => {
      const record = withChecksum(body);
      assert.equal([...checkedBody(record)], [...body]);
      const place = at % record.length;
      record[place] = (record[place] as number) ^ (1 << bit);
      assert.throws(() => checkedBody(record), isMalformed);
    }),
  );
  assert.throws(() => checkedBody(Buffer.from([1, 2])), /too short/);
});

test.run();
