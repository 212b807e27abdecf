// `npm run bench -- crowd`: measures how many clients keep their locks when the leader of three nodes fails, beside etcd.
// They are real clients with default settings, in Go, because one process can run thousands of those.

import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { at } from "../../test/support/nodes/cluster.ts";
import { temporaryDirectory } from "../../test/support/nodes/node-process.ts";
import { protect } from "../../test/support/protection.ts";
import { isInstalled } from "../../test/support/run.ts";
import { compatibleReleases, type Release } from "../../tools/releases.ts";
import { buildGo } from "../libraries/languages.ts";
import { limitOf, watchUsage } from "../machine.ts";
import { duration, parsed, wholeNumber } from "../options.ts";
import { executable, prepareRuntime } from "../runtime.ts";
import type { Running, Tls } from "../system.ts";
import { startEtcd } from "../systems/etcd.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { grouped, span } from "../table.ts";
import { Crowd } from "./clients.ts";

/** The last campaigns and moves end within this time, and each client of a busy crowd has begun its pairs. */
const settleMs = 5_000;
/** Two renewals of each client. */
const idleMs = 6_500;
const recoveryMsMax = 60_000;

const help = `npm run bench -- crowd [OPTIONS]    needs Go, and etcd in PATH

  --clients NUMBERS  numbers of clients, comma-separated (default: 1000,3000,5000)
  --systems NAMES    lockmgr, etcd, release (the last one), released-client (its client with today's nodes)
                     (default: lockmgr,etcd)
  --faults NAMES     what happens to the leader: kill, stop (SIGTERM), pause, none (default: kill)
  --tls              clients connect over TLS
  --at-leader        all clients use the leader
  --busy             each client also acquires and releases a lock every 5 s
  --seconds S        how long the crowd is watched after the fault, or up to ${recoveryMsMax / 1_000} while clients are disconnected. A lost
                     lock shows only after the TTL of 10 s (default: 20)
  --rounds N         how often each is measured (default: 3)
  --profile DIR      directory for CPU profiles of the lockmgr nodes that are not killed, one per thread`;

/** The signal 0 has no effect. */
const signals = { kill: "SIGKILL", stop: "SIGTERM", pause: "SIGSTOP", none: 0 } as const;
type Fault = keyof typeof signals;

interface Contestant {
  readonly start: () => Promise<Running>;
  readonly library: "lockmgr" | "etcd";
  readonly client?: Release;
}

const lastRelease = at(compatibleReleases, compatibleReleases.length - 1);
const systems: Readonly<Record<"lockmgr" | "etcd" | "release" | "released-client", Contestant>> = {
  lockmgr: { start: () => startNodes(), library: "lockmgr" },
  etcd: { start: () => startEtcd("etcd", 3, 0, tls), library: "etcd" },
  release: { start: () => startNodes(lastRelease), library: "lockmgr", client: lastRelease },
  "released-client": { start: () => startNodes(), library: "lockmgr", client: lastRelease },
};

const namesIn = <Name extends string>(flag: string, text: string, table: Readonly<Record<Name, unknown>>): Name[] =>
  text.split(",").map((name) => {
    if (Object.hasOwn(table, name)) return name as Name;
    throw new Error(`invalid ${flag}: "${name}" (expected ${Object.keys(table).join(", ")})`);
  });

const options = parsed((args) => {
  const { values } = parseArgs({
    args: args[0] === "crowd" ? args.slice(1) : [...args],
    options: {
      clients: { type: "string", default: "1000,3000,5000" },
      systems: { type: "string", default: "lockmgr,etcd" },
      faults: { type: "string", default: "kill" },
      tls: { type: "boolean" },
      "at-leader": { type: "boolean" },
      busy: { type: "boolean" },
      seconds: { type: "string", default: "20" },
      rounds: { type: "string", default: "3" },
      profile: { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  const chosen = namesIn("--systems", values.systems, systems);
  if (!isInstalled("go")) throw new Error("go is not in PATH");
  if (chosen.includes("etcd") && !isInstalled("etcd"))
    throw new Error("etcd is not in PATH; install it, or use --systems lockmgr");
  return {
    clients: values.clients.split(",").map((text) => wholeNumber("--clients", text, { min: 1, max: 40_000 })),
    systems: chosen,
    faults: namesIn("--faults", values.faults, signals),
    usesTls: values.tls === true,
    isAtLeader: values["at-leader"] === true,
    isBusy: values.busy === true,
    afterMs: 1_000 * duration("--seconds", values.seconds),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    profile: values.profile ?? null,
  };
}, help);

await prepareRuntime();
const tls: Tls | undefined = options.usesTls ? newCertificates() : undefined;
const programs = new Map<Release | undefined, string>();
for (const client of new Set(options.systems.map((name) => systems[name].client))) {
  programs.set(client, await buildGo("crowd", "./crowd", client));
}
const columns = [
  "system".padStart(15),
  "fault",
  "clients",
  options.isBusy ? "busy µs/s" : "idle µs/s",
  "lost before",
  "lost after",
  "disconnected",
  "all back",
  "connections",
  "warnings",
  ...(options.isBusy ? ["pairs/s"] : []),
];
const line = (cells: readonly string[]): void =>
  console.log(cells.map((cell, index) => cell.padStart(at(columns, index).length)).join("  "));
console.log("Per client: the nodes' CPU time before the fault, and the peak number of connections after it.");
console.log("Warnings are all disconnections of the run, also repeated ones and those before the fault.");
if (options.isBusy)
  console.log("Pairs are counted after the fault. A cluster that keeps up completes one per client in 5 s.");
line(columns);
for (const clients of options.clients) {
  for (const fault of options.faults) {
    for (let round = 0; round < options.rounds; round += 1) {
      for (const name of options.systems) {
        line([name, fault, grouped(clients), ...(await measure(systems[name], fault, clients))]);
      }
    }
  }
}

function newCertificates(): Tls {
  const { node } = protect(temporaryDirectory());
  return { cert: String(node.TLS_CERT), key: String(node.TLS_KEY), ca: String(node.TLS_CA) };
}

function startNodes(name?: Release): Promise<Running> {
  // The default, which the nodes of tests raise.
  const env = { QUORUM_TIMEOUT_MS: "5000" };
  const release = name && { release: { name, executable } };
  return lockmgr({ ...defaultNodes, profile: options.profile, tls, env, ...release }).session.start(3);
}

async function measure({ start, library, client }: Contestant, fault: Fault, clients: number): Promise<string[]> {
  const [running, crowd] = [await start(), new Crowd()];
  try {
    const args = [`-library=${library}`, `-endpoints=${running.nodes.map(({ address }) => address)}`];
    if (tls) args.push(`-ca=${tls.ca}`);
    if (options.isAtLeader) args.push(`-leader=${(await running.leader()).address}`);
    await crowd.join(String(programs.get(client)), args, clients);
    if (options.isBusy) crowd.makeBusy();
    await pause(settleMs);
    const cpu = grouped((await nodeMicroseconds(running, crowd)) / clients);
    const leader = await running.leader();
    const [lostBefore, failedAt] = [crowd.lost, performance.now()];
    crowd.disconnected.clear();
    crowd.connectionsMax = 0;
    crowd.pairs = 0;
    process.kill(leader.pid, signals[fault]);
    const elapsedMs = () => performance.now() - failedAt;
    await crowd.watchUntil(() => elapsedMs() > Math.max(options.afterMs, crowd.away.size > 0 ? recoveryMsMax : 0));
    if (fault === "pause") leader.kill();
    return [
      cpu,
      ...[lostBefore, crowd.lost - lostBefore, crowd.disconnected.size].map((count) => grouped(count)),
      crowd.away.size > 0 ? "never" : span(Math.max(0, crowd.backAt - failedAt)),
      (crowd.connectionsMax / clients).toFixed(2),
      grouped(crowd.warnings),
      ...(options.isBusy ? [grouped((1_000 * crowd.pairs) / elapsedMs())] : []),
    ];
  } finally {
    crowd.stop();
    await running.stop();
  }
}

/** The CPU time that the nodes use in a second. */
async function nodeMicroseconds({ nodes }: Running, crowd: Crowd): Promise<number> {
  const pids = nodes.map(({ pid }) => pid);
  const [ofNodes, ofAll, startedAt] = [watchUsage(pids), watchUsage([...pids, ...crowd.pids]), performance.now()];
  await pause(idleMs);
  if (limitOf(ofAll(), idleMs) === "other programs") console.log("WARNING: Other programs kept the machine busy.");
  return (1e6 * ofNodes().servers) / (performance.now() - startedAt);
}
