// The rows and the options of `npm run bench -- libraries`.

import { parseArgs } from "node:util";
import { duration, named, wanted, wholeNumber } from "../options.ts";
import type { Wanted } from "../systems/peers.ts";
import { go, java, type Language, python, typescript } from "./languages.ts";

export interface Row {
  readonly name: string;
  readonly language: Language;
  readonly tasks: number;
}

const rows = {
  "go-64": { language: go, tasks: 64 },
  "python-64": { language: python, tasks: 64 },
  "java-64": { language: java, tasks: 64 },
  "python-1": { language: python, tasks: 1 },
  "go-1": { language: go, tasks: 1 },
  "typescript-64": { language: typescript, tasks: 64 },
};
const rowNames = Object.keys(rows) as (keyof typeof rows)[];

export interface Options {
  readonly rows: readonly Row[];
  readonly against: readonly Wanted[];
  readonly rounds: number;
  readonly seconds: number;
  /** Null for the default of each language. */
  readonly warmUpSeconds: number | null;
}

export const help = `npm run bench -- libraries [OPTIONS]

  --rows NAMES       language and number of tasks, comma-separated (default: all):
                     ${rowNames.join(", ")}
  --against NAMES    comma-separated: etcd for Go and Python, redis for Java and TypeScript, release for the library and
                     the node of lockmgr's last release. NAME=PATH if a server is not in PATH (default: etcd,redis)
  --rounds N         how often everything is measured (default: 5)
  --seconds S        duration of each measurement (default: 2)
  --warm-up S        how long each program runs before the first round (default: ${go.warmUpSeconds}, for Java ${java.warmUpSeconds})`;

/** Throws an error with a message for the user if an option is invalid. */
export function readOptions(args: readonly string[]): Options | "help" {
  const { values } = parseArgs({
    args: args.slice(args[0] === "libraries" ? 1 : 0),
    options: {
      rows: { type: "string", default: rowNames.join(",") },
      against: { type: "string", default: "etcd,redis" },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "2" },
      "warm-up": { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  return {
    rows: values.rows.split(",").map((name) => ({ name, ...rows[named(rowNames, name)] })),
    against: values.against.split(",").map((text) => wanted(["etcd", "redis", "release"], text)),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds),
    warmUpSeconds: values["warm-up"] === undefined ? null : duration("--warm-up", values["warm-up"]),
  };
}
