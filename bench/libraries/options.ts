// The rows and the options of `npm run bench -- libraries`.

import { parseArgs } from "node:util";
import { clusterSizes, duration, named, wanted, wholeNumber } from "../options.ts";
import { releaseNames, type Wanted } from "../systems/peers.ts";
import { go, java, type Language, python, typescript } from "./languages.ts";
import type { Load } from "./program.ts";

export interface Row {
  readonly name: string;
  readonly language: Language;
  readonly load: Load;
  /** Whether each task has a client of its own, which is given all nodes. Default: the tasks share one client. */
  readonly hasOwnClients?: boolean;
}

export const ownLocks: Load = { tasks: 64, locks: 64 };
const oneLock: Load = { tasks: 64, locks: 1 };
const oneTask: Load = { tasks: 1, locks: 1 };

const rows = {
  "go-64": { language: go, load: ownLocks },
  "go-one-lock": { language: go, load: oneLock },
  "go-1": { language: go, load: oneTask },
  "go-64-clients": { language: go, load: ownLocks, hasOwnClients: true },
  "go-1000-clients": { language: go, load: { tasks: 1_000, locks: 1_000 }, hasOwnClients: true },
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
  /** The number of spans that are measured in each new cluster. Null if the clusters are warmed up instead. */
  readonly coldSpans: number | null;
  readonly pinsCores: boolean;
}

export const help = `npm run bench -- libraries [OPTIONS]

  --rows NAMES       language and number of tasks, or 64 tasks on one lock, comma-separated (default: all):
                     ${rowNames.join(", ")}
                     The tasks share one client, which is given the leader. In go-N-clients, each task has its own
                     client, which is given all nodes. These clients connect and settle before each measurement
  --against NAMES    comma-separated: etcd for all but Java, zookeeper for Java, redis for Java and TypeScript, release
                     for the library and the node of lockmgr's last release, release-RELEASE for those of a release in
                     tools/releases.ts (such as release-f0a5b2e2), shared for nodes with THREADS=shared, observer for
                     a client with an observer that counts its events (not in go-N-clients).
                     NAME=PATH if a server is not in PATH (default: etcd,redis)
  --nodes NUMBERS    1, 3 or both, comma-separated (default: 1). Redis is measured only with 1
  --rounds N         how often everything is measured (default: 5)
  --seconds S        duration of each measurement (default: 2, with --cold 12)
  --warm-up S        how long each program first runs 64 tasks (default: ${go.warmUpSeconds}, for Java ${java.warmUpSeconds}). Another load then
                     runs for a third of that time before its first round
  --cold             starts a new cluster for each round and system, and measures consecutive spans of --seconds from
                     the start of the load, without a warm-up (default row: go-1000-clients)
  --spans N          with --cold, the number of spans (default: 4)
  --pin              pins the servers to one core, and the clients to another. It needs taskset`;

/** Throws an error with a message for the user if an option is invalid. */
export function readOptions(args: readonly string[]): Options | "help" {
  const { values } = parseArgs({
    args: args.slice(args[0] === "libraries" ? 1 : 0),
    options: {
      rows: { type: "string" },
      against: { type: "string", default: "etcd,redis" },
      nodes: { type: "string", default: "1" },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string" },
      "warm-up": { type: "string" },
      cold: { type: "boolean", default: false },
      spans: { type: "string" },
      pin: { type: "boolean", default: false },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  if (values.cold && values["warm-up"] !== undefined) throw new Error("--cold has no warm-up; remove --warm-up");
  if (!values.cold && values.spans !== undefined) throw new Error("--spans needs --cold");
  const chosen = values.rows?.split(",") ?? (values.cold ? ["go-1000-clients"] : rowNames);
  return {
    rows: chosen.map((name) => ({ name, ...rows[named(rowNames, name)] })),
    against: values.against
      .split(",")
      .map((text) => wanted(["etcd", "zookeeper", "redis", "release", "shared", "observer", ...releaseNames], text)),
    nodes: clusterSizes(values.nodes),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds ?? (values.cold ? "12" : "2")),
    warmUpSeconds: values["warm-up"] === undefined ? null : duration("--warm-up", values["warm-up"]),
    coldSpans: values.cold ? wholeNumber("--spans", values.spans ?? "4", { min: 1, max: 1_000 }) : null,
    pinsCores: values.pin,
  };
}
