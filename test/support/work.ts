// Counts work instead of measuring time: how often V8 executes the blocks of the actors' code, according to its
// coverage counters, and how many items built-in functions iterate over for them. The measured code is not
// instrumented, so hidden loops are counted too.

import { Session } from "node:inspector";
import { setFlagsFromString } from "node:v8";

interface Coverage {
  readonly result: readonly {
    readonly url: string;
    readonly functions: readonly { readonly ranges: readonly { readonly count: number }[] }[];
  }[];
}

const session = new Session();
session.connect();

/** Calls the inspector of this thread, which responds synchronously. */
function post(method: string, parameters: object = {}): unknown {
  let response: unknown;
  session.post(method, parameters, (error, result) => {
    if (error !== null) throw new Error(`${method}: ${error.message}`);
    response = result;
  });
  return response;
}

const startCounting = () => post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });

post("Profiler.enable");
// From the beginning, because V8 counts no loops in functions that were compiled before.
startCounting();

/**
 * The number of executions since counting began. V8 omits blocks that run as often as the enclosing block, so a
 * function counts as often as its most frequent block.
 */
function takeBlocks(): number {
  let blocks = 0;
  for (const { url, functions } of (post("Profiler.takePreciseCoverage") as Coverage).result) {
    if (!url.includes("/src/actors/")) continue;
    for (const { ranges } of functions) blocks += ranges.reduce((most, { count }) => Math.max(most, count), 0);
  }
  return blocks;
}

type Method = (this: unknown, ...given: unknown[]) => unknown;

const iterators = [new Map().values(), new Set().values()].map((iterator) => Object.getPrototypeOf(iterator));
const sizeOf = (items: unknown): number => (items as unknown[]).length;
/** How many items these array methods read or move. */
const itemCounts: Readonly<Record<string, (self: unknown, given: readonly unknown[], result: unknown) => number>> = {
  indexOf: sizeOf,
  includes: sizeOf,
  shift: sizeOf,
  unshift: sizeOf,
  join: sizeOf,
  reverse: sizeOf,
  slice: (_self, _given, result) => sizeOf(result),
  concat: (_self, _given, result) => sizeOf(result),
  flat: (_self, _given, result) => sizeOf(result),
  splice: (self, [start], result) => sizeOf(self) + sizeOf(result) - Number(start),
};

/**
 * Calls `count` with the number of items that a built-in function iterates over. Returns a function that undoes this.
 */
function watchBuiltIns(count: (items: number) => void): () => void {
  const undo: (() => void)[] = [];
  const replace = (owner: Record<string, Method>, name: string, itemsOf: (typeof itemCounts)[string]): void => {
    const method = owner[name] as Method;
    owner[name] = function (...given) {
      const result = method.apply(this, given);
      count(itemsOf(this, given, result));
      return result;
    };
    undo.push(() => {
      owner[name] = method;
    });
  };
  for (const iterator of iterators) replace(iterator, "next", () => 1);
  for (const [name, itemsOf] of Object.entries(itemCounts)) {
    replace(Array.prototype as unknown as Record<string, Method>, name, itemsOf);
  }
  return () => {
    for (const each of undo) each();
  };
}

/** How much work the actors do in `act`. */
export const workOf = (act: () => void): number => worksOf([act])[0] as number;

/**
 * How much work the actors do in each of `acts`, which run one after the other. V8 walks the whole heap when this
 * begins, so with a large state one call for all acts is much faster than one for each.
 */
export function worksOf(acts: readonly (() => void)[]): number[] {
  let walked = 0;
  // V8 does not count optimized code, and optimizes at different moments in every run.
  setFlagsFromString("--no-opt");
  // This replaces all code that has been optimized.
  startCounting();
  takeBlocks();
  const undo = watchBuiltIns((items) => {
    walked += items;
  });
  try {
    return acts.map((act) => {
      walked = 0;
      act();
      return takeBlocks() + walked;
    });
  } finally {
    undo();
    setFlagsFromString("--opt");
  }
}
