// States as plain values. They are copied before an actor changes them in place, and converted to text, so that equal
// states are recognised whatever events led to them.

import { LargeMap } from "../../../src/actors/collections/large-map.ts";
import { emptyDigest } from "../../../src/actors/lock/table/digest.ts";
import { RecordQueue } from "../../../src/actors/lock/table/record-queue.ts";

/**
 * Parts of a state that cannot influence an actor here: settings, which never change, statistics, and data for
 * watchers, which no configuration has.
 */
const blind = new Set([
  "config",
  "electorate",
  "peers",
  "responded",
  "refused",
  "proposed",
  "looks",
  "paces",
  "statistics",
  "watching",
  "compare",
  "receivedAt",
  "routedAt",
]);

const shared = new Set(["config", "statistics"]);

/**
 * A deep copy of the state of an actor. An object that occurs twice is copied once. `config` is shared, because it
 * never changes, and so are `statistics`, which nothing reads here.
 */
export function copyState<Value>(value: Value, copies = new Map<object, unknown>()): Value {
  if (typeof value !== "object" || value === null) return value;
  const known = copies.get(value);
  if (known !== undefined) return known as Value;
  const copy = emptyLike(value);
  copies.set(value, copy);
  if (Array.isArray(value)) for (const item of value) (copy as unknown[]).push(copyState(item, copies));
  else if (value instanceof RecordQueue) {
    for (const item of value.values()) (copy as typeof value).add(item, emptyDigest());
  } else if (value instanceof Map || value instanceof LargeMap) {
    for (const [key, item] of value) (copy as Map<unknown, unknown>).set(key, copyState(item, copies));
  } else if (value instanceof Set) for (const item of value) (copy as Set<unknown>).add(copyState(item, copies));
  else {
    for (const key in value) {
      (copy as Record<string, unknown>)[key] = shared.has(key) ? value[key] : copyState(value[key], copies);
    }
  }
  return copy as Value;
}

function emptyLike(value: object): object {
  if (Array.isArray(value)) return [];
  if (value instanceof Map) return new Map();
  if (value instanceof LargeMap) return new LargeMap(1);
  if (value instanceof RecordQueue) return new RecordQueue(1, value.keyOf, value.digestOf);
  return value instanceof Set ? new Set() : {};
}

/** A text that is equal for equal states. Maps keep their order, because an actor may depend on it. */
export function toText(value: unknown): string {
  if (typeof value !== "object" || value === null) {
    return typeof value === "string" ? JSON.stringify(value) : String(value);
  }
  if (Array.isArray(value)) return `[${value.map(toText).join(",")}]`;
  if (value instanceof Map) return `M${toText([...value])}`;
  // It has no particular order.
  if (value instanceof LargeMap) return `L${[...value].map(toText).sort()}`;
  if (value instanceof RecordQueue) return `Q${toText(value.values())}`;
  if (value instanceof Set) return `S${toText([...value])}`;
  const parts: string[] = [];
  for (const key in value) {
    const item = (value as Record<string, unknown>)[key];
    // Booleans are kept: they say whether something was proposed, not how often.
    if (key !== "lackedLeader" && (!blind.has(key) || typeof item === "boolean")) parts.push(`${key}:${toText(item)}`);
  }
  return `{${parts.join(",")}}`;
}

/** Assigns a number to every distinct value. The values must not change afterwards. */
export interface Pool<Value> {
  readonly values: Value[];
  readonly texts: string[];
  readonly numbers: Map<string, number>;
}

export const createPool = <Value>(): Pool<Value> => ({ values: [], texts: [], numbers: new Map() });

export function numberOf<Value>(pool: Pool<Value>, value: Value, text = toText(value)): number {
  const known = pool.numbers.get(text);
  if (known !== undefined) return known;
  const number = pool.values.length;
  pool.values.push(value);
  pool.texts.push(text);
  pool.numbers.set(text, number);
  return number;
}

export const itemOf = <Value>(pool: Pool<Value>, number: number): Value => pool.values[number] as Value;
