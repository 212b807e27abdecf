// `npm run bench -- faults`: lost locks and the longest wait of Go clients when machines or links fail, beside etcd.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { isInstalled } from "../../test/support/run.ts";
import { buildGo } from "../libraries/languages.ts";
import { enterNetwork } from "../networks/delay.ts";
import { parsed } from "../options.ts";
import { prepareRuntime } from "../runtime.ts";
import { markdownOf } from "../table.ts";
import { measure } from "./measure.ts";
import { help, holders, readOptions, servers } from "./options.ts";
import { type Result, resultTable, waitText } from "./results.ts";

const options = parsed(readOptions, help);
const usedServers = new Set(options.systems.map((system) => servers[system]));
const program = await enterNetwork(prepare);
// All machines have one address, so TCP would start the next cluster with what it has learned during a fault.
writeFileSync("/proc/sys/net/ipv4/tcp_no_metrics_save", "1");

const results: Result[] = [];
const total = options.rounds * options.faults.length * options.systems.length;
for (let round = 0; round < options.rounds; round += 1) {
  for (const fault of options.faults) {
    for (const server of usedServers) {
      const systems = options.systems.filter((system) => servers[system] === server);
      for (const result of await measure({ fault, systems, program }, options)) {
        results.push(result);
        const figures = `${result.lost} locks lost, longest wait ${waitText(result)}`;
        const warnings = server === "lockmgr" ? `, ${result.warnings} warnings` : "";
        console.log(`${results.length}/${total}  ${fault.title}: ${result.system}: ${figures}${warnings}`);
      }
    }
  }
}
console.log(
  `\n${holders} locks with a TTL of ${options.ttlSeconds} s. ">" marks a call that was still waiting at the end.\n`,
);
console.log(markdownOf(resultTable(results), 1));

async function prepare(): Promise<string> {
  const missing = ["go", ...(usedServers.has("etcd") ? ["etcd"] : [])].filter((tool) => !isInstalled(tool));
  if (missing.length > 0) {
    console.error(`Not in PATH: ${missing.join(", ")}. --systems lockmgr needs no etcd.`);
    process.exit(69);
  }
  await prepareRuntime();
  if (usedServers.has("etcd")) console.log(execFileSync("etcd", ["--version"], { encoding: "utf8" }).split("\n")[0]);
  return buildGo("faults", "./faults");
}
