// `npm run bench`: starts lockmgr and the systems to compare with, measures them, and prints tables.

import { existsSync } from "node:fs";
import { intervalMs, loseLeader } from "./leader-loss.ts";
import { machine } from "./machine.ts";
import { help, parsed, readOptions } from "./options.ts";
import { comparisonsOf, measureRounds, mediansOf, type Row } from "./rounds.ts";
import { lockmgr } from "./systems/lockmgr.ts";
import { findPeers } from "./systems/peers.ts";
import { comparisonTable, grouped, nodesText, rowTable, span, textOf } from "./table.ts";

const options = parsed(readOptions, help);
const before = machine();
const kinds = lockmgr(options);
const own = options.loads.map((load) => kinds[load]);
const { found, missing } = findPeers(options.against, own);
const systems = [...own, ...found];
const warnings = [...missing];
if (before.load > 0.3 * before.cores) warnings.push("The machine is busy, so the figures are too low and vary.");
const rows: Row[] = [];

console.log(`${before.cores} cores (${before.cpu}), load average ${before.load.toFixed(1)}`);
for (const warning of warnings) console.log(`WARNING: ${warning}`);
for (const nodes of options.nodes) rows.push(...(await measureNodes(nodes)));
if (options.nodes.includes(3) && !options.keepsLeader) await loseLeaders();
summarize();

async function measureNodes(nodes: number): Promise<Row[]> {
  const { clients, rounds, seconds, warmUpSeconds, rate } = options;
  const loads = clients.flatMap((count) =>
    systems
      .filter(({ nodesMax, clientsMax = count }) => nodes <= nodesMax && count <= clientsMax)
      .map((system) => ({ system, clients: count })),
  );
  const total = rounds * loads.length;
  const minutes = Math.ceil((total * (seconds + Math.min(1, seconds / 2) + warmUpSeconds / rounds)) / 60);
  console.log(`\n${nodesText(nodes)}. Measurements: ${total}, about ${minutes} min`);
  let done = 0;
  const onRow = ({ system, clients, pairsPerSecond, p50, p99, limit, errors }: Row) => {
    done += 1;
    const figures = `${grouped(pairsPerSecond)} pairs/s, p50 ${span(p50)}, p99 ${span(p99)}`;
    const load = clients === 1 ? "1 client" : `${clients} clients`;
    console.log(`${done}/${total}  ${system}, ${load}: ${figures}${limit ? `, limited by: ${limit}` : ""}`);
    for (const error of errors) console.log(`    ${error}`);
  };
  return measureRounds(loads, { nodes, rounds, seconds, warmUpSeconds, rate, onRow });
}

async function loseLeaders(): Promise<void> {
  console.log(`\nThe leader of three nodes is killed, and every ${intervalMs} ms a client uses one of the other two`);
  for (const system of systems.filter(({ nodesMax }) => nodesMax === 3)) {
    const loss = await loseLeader(system);
    console.log(`${system.name}: no grant for ${span(loss.outageMs)}, slowest pair ${span(loss.slowestMs)}`);
  }
}

function summarize(): void {
  const medians = mediansOf(rows);
  for (const nodes of options.nodes) {
    console.log(`\n${nodesText(nodes)}, medians. A pair is acquire and release.`);
    console.log(textOf(rowTable(medians.filter((row) => row.nodes === nodes))));
  }
  const comparisons = comparisonsOf(
    rows,
    found.map(({ name }) => name),
  );
  if (comparisons.length > 0) {
    console.log("\nRatios of the medians, and in parentheses the lowest and the highest ratio of a round");
    console.log(textOf(comparisonTable(comparisons)));
  }
  const limits = new Set(medians.flatMap(({ limit }) => limit ?? []));
  if (limits.size > 0) warnings.push(`Some rows show a limit other than the system: ${[...limits].join(", ")}.`);
  if (!existsSync("/proc/stat")) warnings.push("This system has no /proc, so the CPU times of servers are unknown.");
  for (const warning of warnings) console.log(`WARNING: ${warning}`);
}
