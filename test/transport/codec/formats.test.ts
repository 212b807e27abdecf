// What is stored or sent to other nodes never changes its format. `formats.txt` has an example of every kind, with its
// bytes. If a line of it fails, nodes of two versions would not understand each other: add a new kind instead of
// changing one. `UPDATE_FORMATS=1 node dist/test/transport/codec/formats.test.js` adds examples of new kinds.

import { readFileSync, writeFileSync } from "node:fs";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import * as replication from "../../../src/transport/codec/replication.ts";
import { type Codec, decode, encode } from "../../../src/transport/codec/schema.ts";
import { decodeItems } from "../../../src/transport/peers/protocol.ts";
import { snapshotRecord } from "../../../src/transport/storage/load.ts";
import { fc } from "../../fast-check.ts";
import { encodedItems } from "../streams.ts";
import {
  entry,
  operationsOfEachKind,
  raftMessage,
  regionMessage,
  request,
  result,
  slice,
} from "./arbitrary-messages.ts";
import { outcomesOfEachKind } from "./arbitrary-outcomes.ts";

const test = suite("transport/codec formats");
const file = "test/transport/codec/formats.txt";

interface Format {
  readonly encode: (value: never) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
  /** Examples of all its kinds. */
  readonly examples: () => readonly unknown[];
  /** The name of a value's kind. */
  readonly kindOf: (value: never) => string;
}

const of = <Value>(codec: Codec<Value>): Pick<Format, "encode" | "decode"> => ({
  encode: (value: Value) => encode(codec, value),
  decode: (bytes) => decode(codec, bytes, "example"),
});

/** So many that every kind is among them. */
const many = <Value>(values: fc.Arbitrary<Value>): Value[] => fc.sample(values, { seed: 1, numRuns: 300 });
const one = <Value>(values: fc.Arbitrary<Value>): Value => fc.sample(values, { seed: 1, numRuns: 1 })[0] as Value;
const [forwarded, response] = [one(request), one(result)];

const formats: Readonly<Record<string, Format>> = {
  entry: {
    ...of(replication.entry),
    examples: () => many(entry),
    kindOf: ({ command, membership }: { command: { type: string; write?: { type: string } }; membership?: object }) =>
      membership === undefined ? `${command.type} ${command.write?.type ?? ""}`.trim() : "with membership",
  },
  slice: { ...of(replication.slice), examples: () => [one(slice)], kindOf: () => "all" },
  "slice of level 2": {
    ...of(replication.slice),
    examples: () =>
      many(slice).filter(({ records: { locks, waiters, delays } }) =>
        [locks, waiters, delays].every((part) => toJson(part).includes('"hold":')),
      ),
    kindOf: () => "minimum holds",
  },
  hardState: {
    ...of(replication.hardState),
    examples: () => [{ term: 7, votedFor: "b" }],
    kindOf: () => "all",
  },
  snapshot: {
    ...of(snapshotRecord),
    examples: () => [{ position: { index: 7, term: 3 }, chunks: 2, generation: 9 }],
    kindOf: () => "all",
  },
  message: {
    encode: (item: Parameters<typeof encodedItems>[0]) => encodedItems(item)[0] as Uint8Array,
    decode: (bytes) => decodeItems(bytes)[0],
    examples: () => [
      ...many(raftMessage).map((message) => ({ type: "raft", message })),
      ...many(regionMessage).map((message) => ({ type: "region", message })),
      ...operationsOfEachKind.map((kind) => ({ type: "request", request: { ...forwarded, operation: one(kind) } })),
      ...outcomesOfEachKind.map((kind) => ({ type: "result", result: { ...response, result: one(kind) } })),
      { type: "tracedRequest", request: forwarded, trace: "context" },
      { type: "rejection", code: "replaced", reason: "why" },
    ],
    kindOf: (item: Record<string, Record<string, { type: string }> & { type: string }>) => {
      const { type, message, request: asked, result: given } = item;
      return `${type} ${message?.type ?? asked?.operation?.type ?? given?.result?.type ?? ""}`.trim();
    },
  },
};

const toJson = (value: unknown): string =>
  JSON.stringify(value, (_, part) =>
    part instanceof Uint8Array ? { bytes64: Buffer.from(part).toString("base64") } : part,
  );
const fromJson = (text: string): unknown =>
  JSON.parse(text, (_, part) => (typeof part?.bytes64 === "string" ? Buffer.from(part.bytes64, "base64") : part));

/** `format: kind`, the value as JSON, and its bytes. */
type Example = readonly [name: string, json: string, bytes: string];
const lines = (): Example[] =>
  readFileSync(file, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => line.split("\t") as unknown as Example);

function allExamples(): Map<string, Example> {
  const found = new Map<string, Example>();
  for (const [format, { encode: toBytes, examples, kindOf }] of Object.entries(formats)) {
    for (const value of examples()) {
      const name = `${format}: ${kindOf(value as never)}`;
      const bytes = Buffer.from(toBytes(value as never)).toString("base64");
      if (!found.has(name)) found.set(name, [name, toJson(value), bytes]);
    }
  }
  return found;
}

if (process.env.UPDATE_FORMATS === "1") {
  const known = new Map(lines().map((example) => [example[0], example]));
  const all = [...new Map([...allExamples(), ...known]).values()];
  writeFileSync(file, `${all.map((example) => example.join("\t")).join("\n")}\n`);
}

test("every kind is encoded and decoded as before", () => {
  for (const [name, json, bytes] of lines()) {
    const format = formats[name.slice(0, name.indexOf(":"))] as Format;
    const value = fromJson(json);
    assert.is(Buffer.from(format.encode(value as never)).toString("base64"), bytes, name);
    assert.equal(fromJson(toJson(format.decode(Buffer.from(bytes, "base64")))), value, name);
  }
});

test("every kind has an example", () => {
  const known = lines().map(([name]) => name);
  assert.equal(
    [...allExamples().keys()].filter((name) => !known.includes(name)),
    [],
  );
});

test.run();
