import { suite } from "uvu";
import * as assert from "uvu/assert";
import * as fields from "../../../../src/actors/formats/fields.ts";
import { Reader, Writer } from "../../../../src/host/codec/bytes.ts";
import { MalformedError, UnknownKindError } from "../../../../src/host/codec/errors.ts";
import {
  blob,
  type Codec,
  codecFor,
  decode,
  encode,
  flag,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  real,
  record,
  sequence,
  text,
  union,
} from "../../../../src/host/codec/schema.ts";
import { fc } from "../../../support/fast-check.ts";

const test = suite("host/codec schema");

const copyOf = <Value>(codec: Codec<Value>, value: Value): Value => decode(codec, encode(codec, value), "value");

async function survives<Value>(codec: Codec<Value>, values: fc.Arbitrary<Value>): Promise<void> {
  await fc.assert(fc.property(values, (value) => assert.equal(copyOf(codec, value), value)));
}

/** A text with any UTF-16 units, including halves of surrogate pairs, and of any length. */
const anyText = fc.array(fc.nat(0xffff), { maxLength: 100 }).map((units) => String.fromCharCode(...units));

test("every scalar is unchanged after encoding and decoding", async () => {
  await survives<number>(integer, fc.maxSafeNat());
  await survives<number>(integer, fc.nat(300));
  await survives<number>(real, fc.double({ noNaN: true, noDefaultInfinity: true }));
  await survives<string>(text, fc.string({ unit: "binary", maxLength: 100 }));
  await survives<string>(text, fc.string({ unit: "grapheme", maxLength: 300 }));
  await survives<string>(text, anyText);
  await survives(flag, fc.boolean());
  for (const value of [0, 127, 128, Number.MAX_SAFE_INTEGER]) assert.is(copyOf<number>(integer, value), value);
});

test("bytes get a buffer of their own, so that they do not keep a whole message in memory", () => {
  const copy = copyOf(blob, new Uint8Array([1, 2, 3]));
  assert.equal([...copy], [1, 2, 3]);
  assert.is(copy.buffer.byteLength, 3);
});

interface Part {
  readonly name: string;
  readonly note?: string;
  readonly next: number | null;
}
type Shape = { readonly type: "none" } | { readonly type: "parts"; readonly parts: readonly Part[] };
const part = record<Part>({ name: text, note: optional(text), next: nullable(integer) });
const shape = union<Shape>("shape", { none: [0, {}], parts: [1, { parts: list(part) }] });

test("a missing field differs from an empty one, and null from 0", () => {
  const parts = [
    { name: "", next: null },
    { name: "a", note: "", next: 0 },
  ];
  for (const value of [{ type: "none" }, { type: "parts", parts }] as const) assert.equal(copyOf(shape, value), value);
  assert.not("note" in copyOf(part, { name: "a", next: null }));
});

test("an object with one of several fields is unchanged", () => {
  const under = codecFor(fields.either<object>("under", { lease: [0, fields.lease], ttl: [1, fields.span] }));
  for (const value of [{ lease: 0 }, { ttl: 7 }]) assert.equal(copyOf(under, value), value);
  assert.throws(() => decode(under, new Uint8Array([2, 0]), "value"), isUnknown);
});

test("a sequence fills the rest of the bytes", () => {
  assert.equal(copyOf(sequence(shape), [{ type: "none" }, { type: "none" }]), [{ type: "none" }, { type: "none" }]);
});

const isUnknown = (error: Error): boolean => error instanceof UnknownKindError;
const isMalformed = (error: Error): boolean => error instanceof MalformedError && !isUnknown(error);

test("an unknown kind is an error that names the type", () => {
  assert.throws(() => decode(shape, new Uint8Array([2]), "value"), /unknown kind of shape/);
  assert.throws(() => decode(oneOf("mode", { a: 0, b: 1 }), new Uint8Array([2]), "value"), /unknown kind of mode/);
});

test("a kind is written as the number of its row, wherever the row stands", () => {
  assert.equal([...encode(oneOf("mode", { a: 7, b: 0 }), "a")], [7]);
  const reordered = union<Shape>("shape", { parts: [1, { parts: list(part) }], none: [0, {}] });
  assert.equal(encode(reordered, { type: "none" }), encode(shape, { type: "none" }));
});

test("a number that is taken, or that does not fit beside the mark of added fields, is rejected", () => {
  for (const b of [0, 255, -1, 0.5]) assert.throws(() => oneOf("mode", { a: 0, b }), /invalid number of mode "b"/);
});

test("bytes that end too early, or too late, are malformed", () => {
  const bytes = encode(shape, { type: "parts", parts: [{ name: "long name", note: "n", next: 300 }] });
  for (let length = 0; length < bytes.length; length++) {
    assert.throws(() => decode(shape, bytes.subarray(0, length), "value"), isMalformed, `${length} bytes`);
  }
  assert.throws(() => decode(shape, new Uint8Array([...bytes, 0]), "value"), /after the end/);
  // A length of 2^40, which would exhaust the memory.
  const huge = [0x80, 0x80, 0x80, 0x80, 0x80, 0x20];
  for (const codec of [list(integer), text, blob] as Codec<unknown, unknown>[]) {
    assert.throws(() => codec.read(new Reader(new Uint8Array(huge))), isMalformed);
  }
});

test("numbers that a double cannot represent exactly, and spans that are not finite, are malformed", () => {
  assert.throws(() => decode(integer, new Uint8Array([...Array(8).fill(0xff), 1]), "value"), /too large/);
  for (const value of [Number.NaN, Number.POSITIVE_INFINITY]) {
    assert.throws(() => copyOf<number>(real, value), /not a valid time span/);
  }
  for (const value of [-1, 0.5, 2 ** 53, Number.NaN]) assert.throws(() => encode(integer, value), /not a whole number/);
});

test("a value that cannot be encoded leaves nothing behind, and does not affect others", () => {
  const writer = new Writer();
  writer.append(part, { name: "a", next: 1 });
  const { length } = writer;
  assert.throws(() => writer.append(part, { name: "b", next: -1 }));
  assert.is(writer.length, length);
  assert.throws(() => encode(part, { name: "a", next: -1 }));
  assert.equal(copyOf(part, { name: "b", next: 1 }), { name: "b", next: 1 });
});

test("a large value does not make a writer keep a large buffer", () => {
  const writer = new Writer();
  writer.append(blob, new Uint8Array(8_000_000));
  assert.ok(writer.capacity > 8_000_000);
  assert.is(writer.take().length, 8_000_004);
  assert.ok(writer.capacity < 10_000);
});

test("a measured part is copied without a change of any byte", () => {
  const [first, second] = [new Writer(), new Writer()];
  first.measured(
    blob,
    Uint8Array.from({ length: 1000 }, (_, at) => at),
  );
  const bytes = first.take();
  second.copyMeasured(new Reader(bytes).measured());
  assert.equal(second.take(), bytes);
});

test.run();
