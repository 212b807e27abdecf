// A mutant is the service with one deliberate bug: a single change in the text of one source file. This is only its
// definition, with the searches that must find it. The sources do not know of mutants.

import type { Bounds } from "../../explorer/world.ts";
import type { HunterName } from "./hunters.ts";

/** Seeds of a mode of the simulator, or of a story. */
export interface Simulation {
  readonly by: HunterName;
  /** The seed that is known to find the mutant, 1 by default. It is tried first. */
  readonly at?: number;
  /** If a change of the service has spoilt that seed, one of the seeds from 1 to this must find the mutant. */
  readonly seeds: number;
  /** The rule that must be reported as broken. */
  readonly says: RegExp;
}

/** A test file, for a part that the simulator replaces by a model. */
export interface Contract {
  readonly test: `test/${string}.test.ts`;
  /** The name of a test that must fail. */
  readonly says: RegExp;
}

/** A search of the explorer. */
export interface Exploration {
  readonly explore: string;
  /** Changes to the bounds of that configuration. */
  readonly bounds?: Partial<Bounds>;
  /** The rule that must be reported as broken. */
  readonly says: RegExp;
}

export type Hunt = Simulation | Contract | Exploration;

export interface Mutant {
  /** Short, for the command line. */
  readonly name: string;
  /** What is wrong with it, in the present tense. */
  readonly bug: string;
  /** Under `src`. */
  readonly file: string;
  /** Must occur in the file exactly once. */
  readonly search: string;
  /** By default the text is deleted. */
  readonly replace?: string;
  /** Each of them must find the mutant. */
  readonly hunts: readonly [Hunt, ...Hunt[]];
}

/** Mutants by name. */
export type Mutants = Readonly<Record<string, Omit<Mutant, "name">>>;

/** The result of a hunt. */
export interface Report {
  readonly isFound: boolean;
  /** The rule that was reported as broken, or why there is none. */
  readonly message: string;
  /** The seed that broke it. */
  readonly seed?: number;
  /** The events that lead to it, if the explorer has searched. */
  readonly trace?: readonly string[];
}
