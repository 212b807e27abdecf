// The options of `npm run bench -- small`, and what its measurements are given.

import { parseArgs } from "node:util";
import { clusterSizes, duration, named, wanted, wholeNumber } from "../options.ts";
import type { System } from "../system.ts";
import type { Wanted } from "../systems/peers.ts";
import type { Sample } from "../table.ts";

const descriptions = {
  start: "start with an existing directory until ready, against the start of an empty node",
  run: "lockmgr run x -- true, likewise",
  "shared-sessions": "pairs per second of 256 clients on shared sessions",
  unary: "pairs per second of 256 clients with unary calls, on one node",
  "one-lock": "grants per second while 64 clients wait for one lock",
  "one-client": "p50 of a pair of a single client",
  "sdk-client": "the same for a client of the SDK that knows all endpoints",
  "no-wait": "its p50 in withLock with waitForRelease: false, against waiting",
  "load-memory": "memory of a node right after 256 clients have used it for two warm-ups, and later",
  "idle-memory": "memory of an idle node",
  "idle-cpu": "CPU time of three idle nodes",
  sdk: "CPU time of the TypeScript SDK per pair with 256 tasks, against that of the node",
} as const;

export type RowName = keyof typeof descriptions;
const rowNames = Object.keys(descriptions) as RowName[];

export interface Options {
  readonly rows: readonly RowName[];
  readonly against: readonly Wanted[];
  readonly nodes: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly idleSeconds: number;
  readonly laterSeconds: number;
}

/** lockmgr or a peer, with the kinds of clients that it has. They share their nodes. */
export interface Side {
  readonly name: string;
  readonly ownLocks?: System | undefined;
  readonly oneLock?: System | undefined;
  readonly unary?: System | undefined;
  readonly sdkClient?: System | undefined;
  readonly noWait?: System | undefined;
}

export interface Run extends Options {
  /** lockmgr, and then its peers. The sides of each call have their own nodes. */
  readonly sides: () => readonly Side[];
  readonly record: (sample: Sample) => void;
  readonly warn: (warning: string) => void;
}

export const help = `npm run bench -- small [OPTIONS]

  --against NAMES    comma-separated: etcd (etcd=PATH if the program is not in PATH), release (the last one of
                     lockmgr), grpc-js (with constant responses, for the row unary)
  --rows NAMES       comma-separated (default: all, which takes about eight minutes)
${rowNames.map((name) => `      ${name.padEnd(17)}${descriptions[name]}`).join("\n")}
  --nodes NUMBERS    for the rows of speed: 1, 3 or both, comma-separated (default: 1,3)
  --rounds N         how often everything is measured (default: 3)
  --seconds S        duration of each measurement under load (default: 1.2)
  --warm-up S        how long each load runs before it is measured (default: 5)
  --idle S           how long idle nodes settle, and how long they are then measured (default: 10)
  --later S          time from the end of the load to the second reading of the memory (default: 120)`;

/** Throws an error with a message for the user if an option is invalid. */
export function readOptions(args: readonly string[]): Options | "help" {
  const { values } = parseArgs({
    args: args.slice(args[0] === "small" ? 1 : 0),
    options: {
      against: { type: "string" },
      rows: { type: "string", default: rowNames.join(",") },
      nodes: { type: "string", default: "1,3" },
      rounds: { type: "string", default: "3" },
      seconds: { type: "string", default: "1.2" },
      "warm-up": { type: "string", default: "5" },
      idle: { type: "string", default: "10" },
      later: { type: "string", default: "120" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  return {
    rows: values.rows.split(",").map((name) => named(rowNames, name)),
    against: values.against?.split(",").map((text) => wanted(["etcd", "release", "grpc-js"], text)) ?? [],
    nodes: clusterSizes(values.nodes),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds),
    warmUpSeconds: duration("--warm-up", values["warm-up"]),
    idleSeconds: duration("--idle", values.idle),
    laterSeconds: duration("--later", values.later),
  };
}
