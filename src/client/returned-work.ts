// The work that the function of `withLock` returns instead of doing it. The lock covers promises. A generator runs only
// when its caller reads it, after the release, so it is refused.

import { types } from "node:util";
import { invalid } from "./validation.ts";

const refusal = () =>
  invalid(
    "withLock cannot cover a generator or an async iterator, which would run after the release: " +
      "read it to its end inside the function, or call acquire inside the generator",
  );

export function refuseGeneratorFunction(use: unknown): void {
  if (types.isGeneratorFunction(use)) throw refusal();
}

/** Waits for the promises in an array, such as that of `items.map(async …)`. Their results are left to the caller. */
export async function finishWork(result: unknown): Promise<void> {
  const items: readonly unknown[] = Array.isArray(result) ? result : [result];
  const outcomes = await Promise.allSettled(items.filter(types.isPromise));
  if (items.some(isLazy) || outcomes.some((each) => each.status === "fulfilled" && isLazy(each.value))) throw refusal();
}

function isLazy(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const tag = (value as { [Symbol.toStringTag]?: string })[Symbol.toStringTag];
  return (
    types.isGeneratorObject(value) || tag === "Iterator Helper" || (Symbol.asyncIterator in value && "next" in value)
  );
}
