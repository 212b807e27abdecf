// The rows and the options of `npm run bench -- libraries`.

import { parseArgs } from "node:util";
import { clusterSizes, duration, named, wanted, wholeNumber } from "../options.ts";
import type { Wanted } from "../systems/peers.ts";
import { go, java, type Language, python, typescript } from "./languages.ts";
import type { Load } from "./program.ts";

export interface Row {
  readonly name: string;
  readonly language: Language;
  readonly load: Load;
}

export const ownLocks: Load = { tasks: 64, locks: 64 };
const oneLock: Load = { tasks: 64, locks: 1 };
const oneTask: Load = { tasks: 1, locks: 1 };

const rows = {
  "go-64": { language: go, load: ownLocks },
  "go-one-lock": { language: go, load: oneLock },
  "go-1": { language: go, load: oneTask },
  "java-64": { language: java, load: ownLocks },
  "java-one-lock": { language: java, load: oneLock },
  "java-1": { language: java, load: oneTask },
  "python-64": { language: python, load: ownLocks },
  "python-1": { language: python, load: oneTask },
  "typescript-64": { language: typescript, load: ownLocks },
};
const rowNames = Object.keys(rows) as (keyof typeof rows)[];

export interface Options {
  readonly rows: readonly Row[];
  readonly against: readonly Wanted[];
  readonly nodes: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  /** Null for the default of each language. */
  readonly warmUpSeconds: number | null;
}

export const help = `npm run bench -- libraries [OPTIONS]

  --rows NAMES       language and number of tasks, or 64 tasks on one lock, comma-separated (default: all):
                     ${rowNames.join(", ")}
  --against NAMES    comma-separated: etcd for all but Java, zookeeper for Java, redis for Java and TypeScript, release
                     for the library and the node of lockmgr's last release, shared for nodes with THREADS=shared,
                     observer for a client with an observer that counts its events.
                     NAME=PATH if a server is not in PATH (default: etcd,redis)
  --nodes NUMBERS    1, 3 or both, comma-separated (default: 1). Redis is measured only with 1
  --rounds N         how often everything is measured (default: 5)
  --seconds S        duration of each measurement (default: 2)
  --warm-up S        how long each program first runs 64 tasks (default: ${go.warmUpSeconds}, for Java ${java.warmUpSeconds}). Another load then
                     runs for a third of that time before its first round`;

/** Throws an error with a message for the user if an option is invalid. */
export function readOptions(args: readonly string[]): Options | "help" {
  const { values } = parseArgs({
    args: args.slice(args[0] === "libraries" ? 1 : 0),
    options: {
      rows: { type: "string", default: rowNames.join(",") },
      against: { type: "string", default: "etcd,redis" },
      nodes: { type: "string", default: "1" },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "2" },
      "warm-up": { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  return {
    rows: values.rows.split(",").map((name) => ({ name, ...rows[named(rowNames, name)] })),
    against: values.against
      .split(",")
      .map((text) => wanted(["etcd", "zookeeper", "redis", "release", "shared", "observer"], text)),
    nodes: clusterSizes(values.nodes),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds),
    warmUpSeconds: values["warm-up"] === undefined ? null : duration("--warm-up", values["warm-up"]),
  };
}
