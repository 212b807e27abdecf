// The assertion of the tests that search a configuration.

import * as assert from "uvu/assert";
import { configurationNamed } from "./configurations.ts";
import { prepare } from "./preparation.ts";
import { explore, retrace } from "./search.ts";
import type { Bounds } from "./world.ts";

export interface Sample {
  readonly name: string;
  readonly bounds?: Partial<Bounds>;
  readonly states: number;
  /** Whether the configuration has fewer states, so that all of them are checked. */
  readonly isComplete: boolean;
}

export const titleOf = ({ name, states, isComplete }: Sample): string =>
  `${name}: every rule holds in ${isComplete ? "every state" : `the first ${states} states`}`;

export function checkSample({ name, bounds = {}, states, isComplete }: Sample): void {
  const { system, first } = prepare(configurationNamed(name), bounds);
  const found = explore(system, first, { depth: 1000, states });
  if (found.counterexample !== null) assert.unreachable(retrace(system, first, found.counterexample.path).join("\n"));
  assert.is(found.complete, isComplete);
  assert.ok(found.states > 100);
}
