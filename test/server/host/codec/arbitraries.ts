// Generates values with any content from the shape of a codec, so a new row or field needs no generator of its own.

import type { RaftMessage, SnapshotChunk } from "../../../../src/actors/core/messages.ts";
import type { Field } from "../../../../src/actors/formats/fields.ts";
import { type Demand, demands, operation, result } from "../../../../src/actors/formats/operations.ts";
import * as replication from "../../../../src/host/codec/replication.ts";
import { type Codec, codecFor, type Shape } from "../../../../src/host/codec/schema.ts";
import { fc } from "../../../support/fast-check.ts";

export const valuesOf = <Value>({ shape }: Codec<Value>) => generator(shape) as fc.Arbitrary<Value>;

/** One generator for each row of a union, by the name of the row. */
export function valuesByRow<Value>(union: Field<Value>): ReadonlyMap<string, fc.Arbitrary<Value>> {
  const { shape } = codecFor(union);
  if (shape.type !== "choice") throw new Error(`expected a union, not ${shape.type}`);
  return new Map(Object.entries(shape.kinds).map(([name, kind]) => [name, generator(kind) as fc.Arbitrary<Value>]));
}

function generator(shape: Shape): fc.Arbitrary<unknown> {
  const values = unchecked(shape);
  // These two codecs reject some values of their shape.
  if (shape === codecFor(demands).shape) {
    return (values as fc.Arbitrary<Demand[]>)
      .map((list) => [...new Map(list.map((demand) => [demand.lock, demand])).values()])
      .filter((list) => list.length > 0);
  }
  if (shape !== replication.chunk.shape) return values;
  return (values as fc.Arbitrary<SnapshotChunk>).map((part) => ({ ...part, chunk: part.chunk % 1000, chunks: 1000 }));
}

function unchecked(shape: Shape): fc.Arbitrary<unknown> {
  switch (shape.type) {
    case "integer":
      return fc.maxSafeNat();
    case "real":
      return fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => value + 0);
    case "text":
      return fc.string({ unit: "grapheme", maxLength: 80 });
    case "flag":
      return fc.boolean();
    case "blob":
      return fc.uint8Array({ maxLength: 200 });
    case "constant":
      return fc.constant(shape.value);
    case "nullable":
      return fc.option(generator(shape.of));
    case "optional":
    case "added":
      return generator(shape.of);
    case "list":
      return fc.array(generator(shape.of), { maxLength: 4 });
    case "record": {
      const fields = Object.entries(shape.fields);
      const required = fields.filter(([, { type }]) => type !== "optional" && type !== "added");
      return fc.record(Object.fromEntries(fields.map(([name, field]) => [name, generator(field)])), {
        requiredKeys: required.map(([name]) => name),
      });
    }
    case "choice":
      return fc.oneof(...Object.values(shape.kinds).map(generator));
  }
}

export const operationsOfEachKind = [...valuesByRow(operation).values()];
export const resultsOfEachKind = [...valuesByRow(result).values()];

/** A node accepts only entries that follow each other, and that are not newer than their message. */
export const raftMessage = valuesOf(replication.raftMessage).map((message) => {
  if (message.type !== "appendRequest") return message;
  const previousIndex = message.previousIndex % 2 ** 32;
  const entries = message.entries.map((entry, offset) => ({ ...entry, index: previousIndex + 1 + offset }));
  return { ...message, term: Number.MAX_SAFE_INTEGER, previousIndex, entries } as unknown as RaftMessage;
});
