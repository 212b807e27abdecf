// `npm run bench -- startup`: the time from the start of a process until it has had its first lock, with one node on
// loopback, beside the commands and libraries of etcd and ZooKeeper.

import { once } from "node:events";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { at } from "../../test/support/nodes/cluster.ts";
import { spawnChild } from "../../test/support/nodes/node-process.ts";
import { root } from "../../test/support/run.ts";
import { parsed, serverIn, wholeNumber } from "../options.ts";
import { executable, prepareRuntime } from "../runtime.ts";
import { median } from "../statistics.ts";
import type { System } from "../system.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { findPeers } from "../systems/peers.ts";
import { findProgram } from "../systems/programs.ts";
import { markdownOf } from "../table.ts";
import { exitIfMissing, go, java, python, typescript } from "./languages.ts";
import { startPairs } from "./program.ts";

const help = `npm run bench -- startup [OPTIONS]

  --against NAMES    etcd=PATH and zookeeper=PATH, comma-separated, if a server is not in PATH. etcdctl is beside etcd
  --rounds N         how often each program is measured (default: 5)`;

const options = parsed((args) => {
  const { values } = parseArgs({
    args: args.slice(args[0] === "startup" ? 1 : 0),
    options: { against: { type: "string" }, rounds: { type: "string", default: "5" }, help: { type: "boolean" } },
  });
  if (values.help) return "help";
  const [etcd, zookeeper] = [serverIn(values.against, "etcd"), serverIn(values.against, "zookeeper")];
  return { etcd, zookeeper, rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }) };
}, help);

const languages = [go, python, typescript, java];
exitIfMissing(languages, [options.etcd, options.zookeeper]);
const etcdctl = join(dirname(findProgram(options.etcd.program ?? "etcd") ?? ""), "etcdctl");
if (findProgram(etcdctl) === null) {
  console.error(`${etcdctl} was not found. It comes with etcd.`);
  process.exit(69);
}
await prepareRuntime();
const systems: System[] = [lockmgr(defaultNodes).session];
for (const server of [options.etcd, options.zookeeper]) systems.push(at(findPeers([server], []).found, 0));
const servers = await Promise.all(systems.map((system) => system.start(1)));
const [own = "", etcd = "", zookeeper = ""] = servers.map(({ nodes }) => at(nodes, 0).address);

const cli = [executable, join(root, "dist/src/cli/main.js")];
const table = [["program", "compared with", "lockmgr", "other"]];
await addRow(["`lockmgr run`", "`etcdctl lock`"], timeCommand, [
  ["env", `LOCKMGR_ENDPOINTS=${own}`, ...cli, "run", "job", "--", "echo"],
  ["env", `ETCDCTL_ENDPOINTS=${etcd}`, etcdctl, "lock", "job", "--", "echo"],
]);
for (const { name, peers, build } of languages) {
  const command = await build();
  const [peer, address] = "etcd" in peers ? ["etcd", etcd] : ["zookeeper", zookeeper];
  await addRow([name, `${peers[peer]}`], timeFirstPair, [
    [...command, "lockmgr", own],
    [...command, peer, address],
  ]);
}
await Promise.all(servers.map(({ stop }) => stop()));
console.log("\nMedians of the time until a command runs under its lock, or a library has finished its first pair\n");
console.log(markdownOf(table, 2));

async function addRow(titles: string[], time: (command: string[]) => Promise<number>, commands: string[][]) {
  const sides = commands.map((command) => ({ command, times: [] as number[] }));
  for (let round = 0; round <= options.rounds; round += 1) {
    for (const { command, times } of sides) times.push(await time(command));
  }
  // The first round fills the caches of files and compilers.
  table.push([...titles, ...sides.map(({ times }) => `${Math.round(median(times.slice(1))).toLocaleString("en")} ms`)]);
}

async function timeFirstPair(command: string[]): Promise<number> {
  const { firstPairMs, stop } = await startPairs(`${command.at(-2)}`, command, []);
  await stop();
  return firstPairMs;
}

/** Until the first output. */
async function timeCommand(command: string[]): Promise<number> {
  const startedAt = performance.now();
  const child = spawnChild(command, {});
  child.stderr.pipe(process.stderr);
  const firstOutput = once(child.stdout, "data").then(() => performance.now() - startedAt);
  const [code] = await once(child, "close");
  if (code !== 0) throw new Error(`${command.join(" ")} has ended with ${code}`);
  return firstOutput;
}
