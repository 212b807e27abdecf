// What is stored or sent to other nodes never changes its format. `formats.txt` has an example of every row, with its
// bytes, and only grows. If a line of it fails, nodes of two versions would not understand each other: add a new kind
// instead of changing one. `UPDATE_FORMATS=1 npm test -- formats` adds examples of new rows.
//
// `digests.txt` does the same for the hashes of the lock table, because nodes stop if their digests differ.

import { appendFileSync, readFileSync } from "node:fs";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Outcome, type OutcomeRow, outcome, outcomeRows } from "../../../../src/actors/formats/operations.ts";
import * as digest from "../../../../src/actors/lock/table/digest.ts";
import { entry, hardState, raftMessage, slice } from "../../../../src/host/codec/replication.ts";
import { type Codec, codecFor, decode, encode } from "../../../../src/host/codec/schema.ts";
import { headerCodec } from "../../../../src/storage/backup/format.ts";
import { snapshotRecord } from "../../../../src/storage/load.ts";
import { logBatch } from "../../../../src/storage/write-ahead-log.ts";
import { answerCodec, helloCodec, peerItem } from "../../../../src/transport/peers/protocol.ts";
import { newExamples } from "./examples.ts";

const test = suite("host/codec formats");
const file = "test/server/host/codec/formats.txt";
const digestsFile = "test/server/host/codec/digests.txt";

/** Everything that reaches a disk or another node. A format comes before those that contain it. */
const formats = {
  entry,
  hardState,
  batch: logBatch,
  outcome: codecFor(outcome),
  slice,
  snapshot: snapshotRecord,
  backup: headerCodec,
  hello: helloCodec,
  answer: answerCodec,
  raft: raftMessage,
  message: peerItem,
} as unknown as Readonly<Record<string, Codec<unknown>>>;

const toJson = (value: unknown): string =>
  JSON.stringify(value, function (this: Record<string, unknown>, key, part) {
    const original = this[key];
    return original instanceof Uint8Array ? { bytes64: Buffer.from(original).toString("base64") } : part;
  });
const fromJson = (text: string): unknown =>
  JSON.parse(text, (_, part) => (typeof part?.bytes64 === "string" ? Buffer.from(part.bytes64, "base64") : part));
const bytesOf = (codec: Codec<unknown>, value: unknown): string => Buffer.from(encode(codec, value)).toString("base64");

/** A name that begins with the format, the value as JSON, and its bytes. */
type Line = readonly [name: string, json: string, bytes: string];
const recorded = (path = file): Line[] =>
  readFileSync(path, "utf8")
    .trimEnd()
    .split(/\r?\n/)
    .map((line) => line.split("\t") as unknown as Line);

function missing(): Line[] {
  const known = new Set(recorded().map(([name]) => name));
  const examplesOf = newExamples();
  return Object.entries(formats)
    .flatMap(([format, codec]) =>
      examplesOf(codec.shape).map(([path, value]): Line => [format + path, toJson(value), bytesOf(codec, value)]),
    )
    .filter(([name]) => !known.has(name));
}

const hashes = {
  lease: digest.leaseHash,
  lock: digest.lockHash,
  waiter: digest.waiterHash,
  delay: digest.delayHash,
  ended: digest.endedHash,
  outcome: digest.outcomeHash,
};

/** Both numbers of the hash, and the memory. `name` begins with the type of the record. */
const hashOf = (name: string, record: unknown): string =>
  Object.values(hashes[name.split(/\W/)[0] as keyof typeof hashes](record as never)).join(" ");

function missingDigests(): Line[] {
  const known = new Set(recorded(digestsFile).map(([name]) => name));
  return newExamples()(codecFor(outcome).shape)
    .filter(([, value]) => (outcomeRows[(value as Outcome).type] as OutcomeRow).digest !== "never")
    .map(([path, value]): Line => {
      const record = { requestId: "request", index: 7, outcome: value, isLasting: false };
      return [`outcome${path}`, toJson(record), hashOf("outcome", record)];
    })
    .filter(([name]) => !known.has(name));
}

if (process.env.UPDATE_FORMATS === "1") {
  for (const line of missing()) appendFileSync(file, `${line.join("\t")}\n`);
  for (const line of missingDigests()) appendFileSync(digestsFile, `${line.join("\t")}\n`);
}

test("every record of the lock table has the recorded hash", () => {
  for (const [name, json, hash] of recorded(digestsFile)) assert.is(hashOf(name, fromJson(json)), hash, name);
});

test("every example is encoded and decoded as recorded", () => {
  for (const [name, json, bytes] of recorded()) {
    const codec = formats[name.split(/\W/)[0] as string] as Codec<unknown>;
    assert.is(bytesOf(codec, fromJson(json)), bytes, name);
    assert.equal(fromJson(toJson(decode(codec, Buffer.from(bytes, "base64"), name))), fromJson(json), name);
  }
});

test("every row has an example", () => {
  assert.equal(
    [...missing(), ...missingDigests()].map(([name]) => name),
    [],
  );
});

test.run();
