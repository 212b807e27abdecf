// The systems and the options of `npm run bench -- faults`.

import { parseArgs } from "node:util";
import { duration, named, wholeNumber } from "../options.ts";
import { type Fault, faults } from "./faults.ts";

/** The server of each kind of clients. */
export const servers = { lockmgr: "lockmgr", etcd: "etcd", "etcd-tuned": "etcd" } as const;
export type SystemName = keyof typeof servers;

export const holders = 30;
export const callers = 6;

export interface Options {
  readonly faults: readonly Fault[];
  readonly systems: readonly SystemName[];
  readonly rounds: number;
  readonly ttlSeconds: number;
  readonly seconds: number;
  readonly callTimeoutSeconds: number;
}

const faultNames = Object.keys(faults) as (keyof typeof faults)[];
const systemNames = Object.keys(servers) as SystemName[];

export const help = `npm run bench -- faults [OPTIONS]    needs Go, etcd in PATH, Linux, and root or user namespaces

Each fault hits a new cluster on a simulated network. ${holders} Go clients hold a lock each, and ${callers} make five calls per second.
The table shows how many of the held locks are lost, and the longest time that a call needs, including its retries.

  --faults NAMES     comma-separated (default: all):
${faultNames.map((name) => `                       ${name.padEnd(13)}${faults[name].title}`).join("\n")}
  --systems NAMES    comma-separated (default: all): lockmgr; etcd, with the defaults of its library; etcd-tuned, with
                     the keepalive and the call timeout of etcdctl, and WithRequireLeader
  --rounds N         how often everything is measured (default: 1)
  --ttl S            the TTL of all leases, in whole seconds (default: 10)
  --seconds S        how long the clients are watched after the fault begins. A lost lock shows only after the TTL
                     (default: the TTL and 10 more)
  --call-timeout S   the call timeout of etcd-tuned (default: 5)`;

/** Throws an error with a message for the user if an option is invalid. */
export function readOptions(args: readonly string[]): Options | "help" {
  const { values } = parseArgs({
    args: args.slice(args[0] === "faults" ? 1 : 0),
    options: {
      faults: { type: "string", default: faultNames.join(",") },
      systems: { type: "string", default: systemNames.join(",") },
      rounds: { type: "string", default: "1" },
      ttl: { type: "string", default: "10" },
      seconds: { type: "string" },
      "call-timeout": { type: "string", default: "5" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  // etcd raises a shorter TTL to 2 s.
  const ttlSeconds = wholeNumber("--ttl", values.ttl, { min: 2, max: 600 });
  return {
    faults: [...new Set(values.faults.split(","))].map((name) => faults[named(faultNames, name)]),
    systems: [...new Set(values.systems.split(","))].map((name) => named(systemNames, name)),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    ttlSeconds,
    seconds: duration("--seconds", values.seconds ?? `${ttlSeconds + 10}`),
    callTimeoutSeconds: duration("--call-timeout", values["call-timeout"]),
  };
}
