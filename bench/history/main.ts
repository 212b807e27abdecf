// `npm run bench -- history`: what the history of locks costs, against a node that keeps none. It knows no targets.

import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { at } from "../../test/support/nodes/cluster.ts";
import { connectClients, runLoad } from "../load.ts";
import { childrenOf, machine, memoryBytes } from "../machine.ts";
import { duration, named, parsed, wholeNumber } from "../options.ts";
import { measureRounds, type Row } from "../rounds.ts";
import type { System } from "../system.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { figure, type Sample, sampleTable, textOf } from "../table.ts";
import { measurePages } from "./pages.ts";

const allRows = ["speed", "memory", "page"] as const;
const help = `npm run bench -- history [OPTIONS]

  --rows NAMES    comma-separated: ${allRows.join(", ")} (default: all)
  --rounds N      how often speed and page are measured (default: 5)
  --seconds S     duration of each measurement of speed (default: 1.5)
  --idle S        how long a node is idle before its memory is read for the last time (default: 45)
  --mebibytes N   the size of the full history (default: 256)`;

function readOptions(args: readonly string[]) {
  const { values } = parseArgs({
    args: args.slice(args[0] === "history" ? 1 : 0),
    options: {
      rows: { type: "string", default: allRows.join(",") },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "1.5" },
      idle: { type: "string", default: "45" },
      mebibytes: { type: "string", default: "256" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  return {
    rows: values.rows.split(",").map((name) => named(allRows, name)),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds),
    idleSeconds: duration("--idle", values.idle),
    bytesMax: wholeNumber("--mebibytes", values.mebibytes, { min: 8, max: 4_096 }) * 2 ** 20,
  };
}

const { rows, rounds, seconds, idleSeconds, bytesMax } = parsed(readOptions, help);
const samples: Sample[] = [];
const warnings = new Set<string>();
const systems = Object.entries({ lockmgr: {}, "no history": { HISTORY_AGE_MAX: "0" } }).map(
  ([name, env]): System => ({ ...lockmgr({ ...defaultNodes, env })["shared-session"], name }),
);
const { cores, cpu, node, load } = machine();
console.log(`${cores} cores (${cpu}), Node.js ${node}, load average ${load.toFixed(1)}`);

if (rows.includes("speed")) await measureSpeed();
// The pages are measured while these nodes are idle.
const idle = rows.includes("memory") ? await Promise.all(systems.map(measureMemory)) : [];
if (rows.includes("page")) for (const sample of await measurePages({ bytesMax, rounds })) record(sample);
await Promise.all(idle.map(({ lastReading }) => lastReading));

console.log("\nMedians, and in parentheses the lowest and the highest ratio of a round");
console.log(textOf(sampleTable(samples)));
for (const warning of warnings) console.log(`WARNING: ${warning}`);

function record(sample: Sample): void {
  samples.push(sample);
  console.log(`${sample.question}, ${sample.side}: ${figure(sample.value, sample.unit)}`);
}

async function measureSpeed(): Promise<void> {
  const onRow = ({ system: side, clients, pairsPerSecond: value, limit, errors }: Row): void => {
    record({ question: clients === 1 ? "1 client" : `${clients} clients`, side, unit: "pairs/s", value });
    if (limit !== null) warnings.add(`some rounds were limited by: ${limit}`);
    for (const error of errors) warnings.add(`${side}: ${error}`);
  };
  const loads = [256, 1].flatMap((clients) => systems.map((system) => ({ system, clients })));
  await measureRounds(loads, { nodes: 1, rounds, seconds, warmUpSeconds: 2 * seconds, rate: null, onRow });
}

/** The history has a process of its own while it is in use, which counts too. Resolves when the node becomes idle. */
async function measureMemory({ name: side, start, connect }: System): Promise<{ lastReading: Promise<void> }> {
  const running = await start(1);
  const { pid, address } = at(running.nodes, 0);
  const read = (question: string): void => {
    // A child shares the pages of the program with its parent.
    const bytes = childrenOf(pid).reduce((sum, child) => sum + memoryBytes(child), memoryBytes(pid, "VmRSS"));
    record({ question, side, unit: "MiB", value: bytes / 2 ** 20 });
  };
  const clients = await connectClients(connect, [address], 1);
  const { errors } = await runLoad(clients, { warmUpMs: 0, measureMs: (idleSeconds / 3) * 1_000, rate: 10, pids: [] });
  for (const error of errors.keys()) warnings.add(`${side}: ${error}`);
  read("memory at 10 pairs/s");
  const lastReading = pause(idleSeconds * 1_000).then(() => {
    read("memory of an idle node");
    return running.stop();
  });
  return { lastReading };
}
