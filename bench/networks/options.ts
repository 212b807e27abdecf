// The networks, the rows and the options of `npm run bench -- networks`.

import { parseArgs } from "node:util";
import { go, java, type Language, python } from "../libraries/languages.ts";
import type { Load } from "../libraries/program.ts";
import { duration, named, serverIn, wholeNumber } from "../options.ts";
import type { Wanted } from "../systems/peers.ts";

/** Three nodes of each system. The times are those of a round trip. */
export interface Network {
  readonly nodesMs: number;
  /** Between a program and the node that it uses. */
  readonly clientMs: number;
  readonly isOneRegion: boolean;
  /** The share of the warm-up that each row gets again with its own load. It matters where CPU time sets the speed. */
  readonly rowWarmUp: number;
}

const zones: Network = { nodesMs: 1, clientMs: 1, isOneRegion: true, rowWarmUp: 1 / 2 };
const regions: Network = { nodesMs: 30, clientMs: 0, isOneRegion: false, rowWarmUp: 1 / 30 };

export interface Place {
  readonly title: string;
  readonly network: Network;
  /** The nodes that have a program. The leader is 0. */
  readonly nodes: readonly number[];
}

const places = {
  zones: { title: "zones", network: zones, nodes: [0] },
  leader: { title: "regions, at the leader", network: regions, nodes: [0] },
  follower: { title: "regions, at a follower", network: regions, nodes: [1] },
  everywhere: { title: "regions, in all three", network: regions, nodes: [0, 1, 2] },
} satisfies Record<string, Place>;

export interface Row {
  readonly title: string;
  readonly language: Language;
  /** The server of the other library. */
  readonly peer: string;
  readonly load: Load;
  /** Applies to lockmgr. The other libraries always wait. */
  readonly skipsReleaseWait?: boolean;
  /** Whether each task has a client of its own, which is given all nodes. Default: the tasks share one client. */
  readonly hasOwnClients?: boolean;
}

const oneTask: Load = { tasks: 1, locks: 1 };
const ownLocks: Load = { tasks: 64, locks: 64 };
const oneLock: Load = { tasks: 16, locks: 1 };
const inGo = { language: go, peer: "etcd" };
const inJava = { language: java, peer: "zookeeper" };

const rows = {
  "go-1": { ...inGo, title: "Go, one task", load: oneTask },
  "go-64": { ...inGo, title: "Go, 64 tasks", load: ownLocks },
  "go-64-clients": { ...inGo, title: "Go, 64 clients", load: ownLocks, hasOwnClients: true },
  "go-1000-clients": { ...inGo, title: "Go, 1,000 clients", load: { tasks: 1_000, locks: 1_000 }, hasOwnClients: true },
  "go-one-lock": { ...inGo, title: "Go, 16 tasks on one lock", load: oneLock },
  "go-unawaited": { ...inGo, title: "Go, one task, our release not awaited", load: oneTask, skipsReleaseWait: true },
  "python-1": { language: python, peer: "etcd", title: "Python, one task", load: oneTask },
  "java-1": { ...inJava, title: "Java, one thread", load: oneTask },
  "java-64": { ...inJava, title: "Java, 64 threads", load: ownLocks },
  "java-one-lock": { ...inJava, title: "Java, 16 threads on one lock", load: oneLock },
} satisfies Record<string, Row>;

const placeNames = Object.keys(places) as (keyof typeof places)[];
const rowNames = Object.keys(rows) as (keyof typeof rows)[];

export interface Case {
  readonly place: Place;
  readonly row: Row;
}

export interface Options {
  readonly cases: readonly Case[];
  readonly against: readonly Wanted[];
  readonly threads: string;
  readonly rounds: number;
  readonly seconds: number;
  /** Null for the default of each language. */
  readonly warmUpSeconds: number | null;
  readonly save: string | null;
  readonly from: readonly string[] | null;
  readonly chart: string | null;
}

export const help = `npm run bench -- networks [OPTIONS]

Three nodes of each system, on a network with delays. In zones, a round trip between any two programs takes ${zones.nodesMs} ms. In
regions, it takes ${regions.nodesMs} ms between nodes, and each program is beside its node. It needs Linux, and root or user namespaces.

  --places NAMES     comma-separated (default: all): zones; in regions, beside the leader, beside a follower, or
                     everywhere, which spreads the tasks of one lock over all three
  --rows NAMES       comma-separated (default: all):
                     ${rowNames.join(", ")}
                     The tasks share one client, which is given one node. In go-N-clients, each task has its own
                     client, which is given all nodes. These clients connect and settle before each measurement
  --against NAMES    etcd=PATH and zookeeper=PATH, comma-separated, if a server is not in PATH
  --threads KIND     THREADS of lockmgr's nodes: separate or shared (default: separate)
  --rounds N         how often everything is measured (default: 5)
  --seconds S        duration of each measurement (default: 1.5)
  --warm-up S        how long each library first runs many tasks in each network (default: ${go.warmUpSeconds}, for Java ${java.warmUpSeconds})
  --save FILE        writes the figures of all rounds as JSON
  --from FILES       reads such files, comma-separated, and measures nothing. A later file adds or replaces rows
  --chart FILE       writes a chart as SVG`;

/** Throws an error with a message for the user if an option is invalid. */
export function readOptions(args: readonly string[]): Options | "help" {
  const { values } = parseArgs({
    args: args.slice(args[0] === "networks" ? 1 : 0),
    options: {
      places: { type: "string", default: placeNames.join(",") },
      rows: { type: "string", default: rowNames.join(",") },
      against: { type: "string" },
      threads: { type: "string", default: "separate" },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "1.5" },
      "warm-up": { type: "string" },
      save: { type: "string" },
      from: { type: "string" },
      chart: { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  const chosenRows = values.rows.split(",").map((name): Row => rows[named(rowNames, name)]);
  const cases = values.places
    .split(",")
    .flatMap((name) => chosenRows.map((row) => ({ place: places[named(placeNames, name)], row })))
    .filter(({ place, row }) => place.nodes.length === 1 || row.load === oneLock);
  if (cases.length === 0) throw new Error("--places everywhere needs the row go-one-lock or java-one-lock");
  const peers = [...new Set(cases.map(({ row }) => row.peer))];
  return {
    cases,
    against: peers.map((name) => serverIn(values.against, name)),
    threads: named(["separate", "shared"], values.threads),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds),
    warmUpSeconds: values["warm-up"] === undefined ? null : duration("--warm-up", values["warm-up"]),
    save: values.save ?? null,
    from: values.from?.split(",") ?? null,
    chart: values.chart ?? null,
  };
}
