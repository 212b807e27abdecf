// Searches the result of a function for work. It calls no getter and no `then`, so the search itself starts nothing.

import { ChildProcess } from "node:child_process";
import { Readable, Stream, type Writable } from "node:stream";
import { types } from "node:util";
import { Worker } from "node:worker_threads";

/** Limits of one search. A larger result is data, so that a function may return any number of rows. */
export const searchLimits = { depth: 16, containers: 10_000, values: 1_000_000 } as const;

export type Work =
  | { readonly kind: "promise"; readonly promise: PromiseLike<unknown>; readonly depth: number }
  | { readonly kind: "stream"; readonly stream: Writable }
  | { readonly kind: "source"; readonly source: Readable }
  | { readonly kind: "task"; readonly task: ChildProcess | Worker }
  /** `excess`: a limit ended the search at a depth that has work, so there is probably more of it. */
  | { readonly kind: "iterator" | "observable" | "thenable" | "excess" };

/** Searches breadth first. `seen` has the objects of earlier searches, and `start` is the depth of `result`. */
export function workIn(result: unknown, start: number, seen: Set<object>): Work[] {
  const found: Work[] = [];
  const left = { containers: searchLimits.containers as number, values: searchLimits.values as number };
  let level: object[] = [[result]];
  for (let depth = start; depth <= searchLimits.depth && level.length > 0; depth++) {
    const next: object[] = [];
    const foundBefore = found.length;
    const cut = (): Work[] => (found.length > foundBefore ? [...found, { kind: "excess" }] : found);
    for (const container of level) {
      if (left.containers-- === 0) return cut();
      for (const value of valuesOf(container)) {
        if (left.values-- === 0) return cut();
        if (typeof value !== "object" || value === null || seen.has(value) || isRevoked(value)) continue;
        seen.add(value);
        const work = asWork(value, depth);
        if (work !== null) found.push(work);
        else if (isContainer(value)) next.push(value);
      }
    }
    level = next;
  }
  return found;
}

function asWork(value: object, depth: number): Work | null {
  // Bluebird and Q have `isPending`. Their promises have started, and `then` only observes them.
  if (types.isPromise(value) || (has(value, "then") && has(value, "isPending")))
    return { kind: "promise", promise: value as PromiseLike<unknown>, depth };
  if (types.isGeneratorObject(value)) return { kind: "iterator" };
  if (
    has(value, "next") &&
    (has(value, Symbol.asyncIterator) || dataOf(value, Symbol.toStringTag) === "Iterator Helper")
  )
    return { kind: "iterator" };
  if (has(value, "then") && !isResource(value)) return { kind: "thenable" };
  if (value instanceof ChildProcess || value instanceof Worker) return { kind: "task", task: value };
  if (has(value, "write") && value instanceof Stream) return { kind: "stream", stream: value as Writable };
  if (value instanceof ReadableStream && !value.locked) return { kind: "iterator" };
  if (value instanceof Readable) return { kind: "source", source: value };
  return isObservable(value) ? { kind: "observable" } : null;
}

/** An RxJS Observable. Stores and Redis clients have no `pipe`, and a Subject, which has `next`, is a resource. */
const isObservable = (value: object): boolean =>
  has(value, "subscribe") && has(value, "pipe") && !has(value, "next") && !isContainer(value);

/** Instances of classes and resources are not searched: a promise such as their `closed` may never settle. */
function isContainer(value: object): boolean {
  if (Array.isArray(value) || types.isMap(value) || types.isSet(value)) return true;
  const prototype: object | null = Object.getPrototypeOf(value);
  return (prototype === null || Object.getPrototypeOf(prototype) === null) && !isResource(value);
}

const isResource = (value: object): boolean =>
  has(value, "close") || has(value, Symbol.dispose) || has(value, Symbol.asyncDispose);

function* valuesOf(container: object): Generator<unknown> {
  if (types.isMap(container)) for (const entry of Map.prototype.entries.call(container)) yield* entry;
  else if (types.isSet(container)) yield* Set.prototype.values.call(container);
  else {
    const keys = Array.isArray(container) ? Array.prototype.keys.call(container) : Object.keys(container);
    for (const key of keys) yield Object.getOwnPropertyDescriptor(container, key)?.value;
  }
}

const has = (value: object, method: PropertyKey): boolean => typeof dataOf(value, method) === "function";

/** An own or inherited property; undefined if it is a getter. */
function dataOf(value: object, key: PropertyKey): unknown {
  for (let owner: object | null = value; owner !== null; owner = Object.getPrototypeOf(owner)) {
    const property = Object.getOwnPropertyDescriptor(owner, key);
    if (property !== undefined) return property.value;
  }
  return undefined;
}

/** Every operation on a revoked proxy throws. */
function isRevoked(value: object): boolean {
  try {
    Array.isArray(value);
    return false;
  } catch {
    return true;
  }
}
