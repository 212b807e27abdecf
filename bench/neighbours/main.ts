// `npm run bench -- neighbours`: measures how much one busy application slows down the quiet clients of the same three
// nodes, beside etcd. Nodes and clients have default settings.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { at } from "../../test/support/nodes/cluster.ts";
import { isInstalled, root } from "../../test/support/run.ts";
import { buildRelease, compatibleReleases, type Release } from "../../tools/releases.ts";
import { chooseCores, pin } from "../cores.ts";
import { type Clients, startClients } from "../faults/clients.ts";
import { buildGo } from "../libraries/languages.ts";
import { enterNetwork } from "../networks/delay.ts";
import { openFilesOf } from "../networks/sockets.ts";
import { duration, named, parsed, wholeNumber } from "../options.ts";
import { executable, prepareRuntime } from "../runtime.ts";
import { median } from "../statistics.ts";
import type { Running } from "../system.ts";
import { startEtcd } from "../systems/etcd.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { releaseNamed, releaseNames } from "../systems/peers.ts";
import { grouped } from "../table.ts";

const help = `npm run bench -- neighbours [OPTIONS]    needs Go, and etcd in PATH

  --scenes NAMES   the busy application, comma-separated: none; CLIENTSxTASKS in Go, with that many tasks per client;
                   tsCLIENTSxTASKS in TypeScript, which etcd skips (default: none,1x5000,4x2000,4x6000)
  --systems NAMES  lockmgr, etcd, release (the last one), release-RELEASE (the nodes and clients of a release, such as
                   release-f0a5b2e2), client-RELEASE (today's nodes with the clients of a release). tools/releases.ts
                   lists the releases (default: lockmgr,etcd)
  --seconds S      duration of each run (default: 15)
  --rounds N       how often each scene is measured, with alternating systems (default: 1)
  --latency MS     puts each node in a region of its own, with this round trip between them. It needs Linux, and root
                   or user namespaces
  --beside NODE    with --latency, the only node that the clients are given: leader or follower (default: leader)`;

interface Contestant {
  readonly name: string;
  /** The releases of lockmgr. Default: the checkout. */
  readonly nodes?: Release;
  readonly client?: Release;
}

interface Scene {
  readonly name: string;
  readonly isTypeScript: boolean;
  readonly clients: number;
  readonly tasks: number;
}

interface Figures extends Readonly<Record<"calls" | "failed" | "lost" | "connections", number>> {
  readonly pairsMs: readonly number[];
  readonly visitsMs: readonly number[];
}

const sampleMs = 50;

function contestantOf(name: string): Contestant {
  named(
    ["lockmgr", "etcd", "release", ...releaseNames, ...compatibleReleases.map((release) => `client-${release}`)],
    name,
  );
  const nodes = releaseNamed(name);
  if (nodes) return { name, nodes, client: nodes };
  const client = compatibleReleases.find((release) => name === `client-${release}`);
  return { name, ...(client && { client }) };
}

function sceneOf(name: string): Scene {
  const [match, language, clients = 0, tasks = 0] = /^(?:none|(ts)?([1-9]\d*)x([1-9]\d*))$/.exec(name) ?? [];
  if (match === undefined) throw new Error(`invalid --scenes: "${name}" (expected a name like none, 4x2000, ts1x8000)`);
  return { name, isTypeScript: language !== undefined, clients: Number(clients), tasks: Number(tasks) };
}

const options = parsed((args) => {
  const { values } = parseArgs({
    args: args[0] === "neighbours" ? args.slice(1) : [...args],
    options: {
      scenes: { type: "string", default: "none,1x5000,4x2000,4x6000" },
      systems: { type: "string", default: "lockmgr,etcd" },
      seconds: { type: "string", default: "15" },
      rounds: { type: "string", default: "1" },
      latency: { type: "string", default: "0" },
      beside: { type: "string", default: "leader" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  const [scenes, systems] = [values.scenes.split(",").map(sceneOf), values.systems.split(",").map(contestantOf)];
  const usesEtcd = systems.some(({ name }) => name === "etcd");
  if (!isInstalled("go")) throw new Error("go is not in PATH");
  if (usesEtcd && !isInstalled("etcd")) throw new Error("etcd is not in PATH; install it, or use --systems lockmgr");
  return {
    scenes,
    systems,
    usesEtcd,
    durationMs: Math.ceil(1_000 * duration("--seconds", values.seconds)),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    latencyMs: wholeNumber("--latency", values.latency, { min: 0, max: 10_000 }),
    beside: named(["leader", "follower"], values.beside),
  };
}, help);
const { durationMs, latencyMs } = options;

const programs = await (latencyMs > 0 ? enterNetwork(prepare) : prepare());
const cores = chooseCores();
if (latencyMs > 0) console.log(`Three regions, ${latencyMs} ms apart. The clients are beside the ${options.beside}.`);
console.log("Quiet clients: 30 holders, three callers with five pairs per second each, and one newcomer per second.");
console.log("The columns from calls/s on describe the busy application. A pair is two calls.");
const columns = [
  ...["system".padStart(16), "scene".padStart(8), "longest pair", "median pair", "longest visit", "lost", "failed"],
  ...["calls/s", "app failed", "app lost", "new connections"],
];
const line = (cells: readonly string[]): void =>
  console.log(cells.map((cell, index) => cell.padStart(at(columns, index).length)).join("  "));
line(columns);
for (const scene of options.scenes) {
  const systems = options.systems.filter(({ name }) => !(scene.isTypeScript && name === "etcd"));
  for (let round = 0; round < options.rounds; round += 1) {
    for (const system of systems) line([system.name, scene.name, ...(await measure(system, scene))]);
  }
}

/** Returns the Go program for each release of the client. */
async function prepare(): Promise<Record<string, string>> {
  await prepareRuntime();
  if (options.usesEtcd) console.log(execFileSync("etcd", ["--version"], { encoding: "utf8" }).split("\n")[0]);
  const built: Record<string, string> = {};
  for (const { client } of options.systems) {
    built[client ?? "checkout"] ??= await buildGo("neighbours", "./neighbours", client);
  }
  return built;
}

function startNodes({ name, nodes }: Contestant): Promise<Running> {
  if (name === "etcd") return startEtcd("etcd", 3, latencyMs);
  // The default, which the nodes of tests raise.
  const env = { QUORUM_TIMEOUT_MS: "5000" };
  const release = nodes && { release: { name: nodes, executable } };
  return lockmgr({ ...defaultNodes, env, latencyMs, ...release }).session.start(3);
}

async function endpointsOf(running: Running): Promise<string> {
  const leader = (await running.leader()).address;
  const all = running.nodes.map(({ address }) => address);
  if (latencyMs === 0) return all.join();
  return String(all.find((address) => (address === leader) === (options.beside === "leader")));
}

async function measure(system: Contestant, { isTypeScript, clients, tasks }: Scene): Promise<string[]> {
  pin(cores?.nodes);
  const running = await startNodes(system);
  const started: Clients<Figures>[] = [];
  const start = async (program: string, args: readonly string[]) =>
    at(started, started.push(await startClients<Figures>(program, args)) - 1);
  try {
    pin(cores?.clients);
    const endpoints = await endpointsOf(running);
    const library = system.name === "etcd" ? "etcd" : "lockmgr";
    const go = String(programs[system.client ?? "checkout"]);
    const args = [`-library=${library}`, `-endpoints=${endpoints}`, `-duration=${durationMs}ms`];
    let runApplication = async (): Promise<Figures | null> => null;
    if (isTypeScript) {
      const program = fileURLToPath(new URL("application.js", import.meta.url));
      const folder = system.client ? await buildRelease(system.client) : root;
      const application = await start(executable, [program, folder, endpoints, durationMs, clients, tasks].map(String));
      runApplication = () => reportWithSockets(application);
    } else if (clients > 0) {
      runApplication = (await start(go, [...args, `-clients=${clients}`, `-tasks=${tasks}`])).report;
    }
    // The quiet clients connect last, so that the set-up of the application cannot cost them a lock.
    const [quiet, busy] = await Promise.all([(await start(go, args)).report(), runApplication()]);
    const times = [Math.max(...quiet.pairsMs), median(quiet.pairsMs), Math.max(...quiet.visitsMs)];
    const application = busy && [(1_000 * busy.calls) / durationMs, busy.failed, busy.lost, busy.connections];
    return [
      ...times.map((ms) => `${grouped(ms)} ms`),
      ...[quiet.lost, quiet.failed, ...(application ?? [])].map(grouped),
    ];
  } finally {
    for (const { stop } of started) stop();
    await running.stop();
  }
}

/** The SDK connects in a thread of its own, so its sockets are sampled from outside. Short connections are missed. */
async function reportWithSockets({ pid, report }: Clients<Figures>): Promise<Figures> {
  const sockets = () => openFilesOf(pid).filter((file) => file.startsWith("socket:"));
  const seen = new Set(sockets());
  const before = seen.size;
  const sampling = setInterval(() => {
    for (const socket of sockets()) seen.add(socket);
  }, sampleMs);
  const figures = await report().finally(() => clearInterval(sampling));
  return { ...figures, connections: before === 0 ? Number.NaN : seen.size - before };
}
