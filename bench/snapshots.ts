// `npm run bench -- snapshots`: measures what a large lock table costs in operation. That is the time of a restart,
// the latency of other requests while a backup is saved and while a new member receives the table, and throughput.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { at, type Cluster, withCluster } from "../test/support/nodes/cluster.ts";
import { joining, removeMember, untilVoters } from "../test/support/nodes/members.ts";
import { kill, launch, planSites, type Site } from "../test/support/nodes/node-process.ts";
import { connectClients, runLoad } from "./load.ts";
import { memoryBytes } from "./machine.ts";
import { rowOf } from "./rounds.ts";
import { acquireMessage, openSession, releaseMessage, type Session, tokenOf } from "./session.ts";
import { percentile } from "./statistics.ts";
import { openSharedSessionClient } from "./systems/lockmgr.ts";
import { grouped, span } from "./table.ts";

const cli = fileURLToPath(new URL("../src/cli/main.js", import.meta.url));
/** A node takes a snapshot a minute after its last load. */
const snapshotDueMs = 75_000;
const pairIntervalMs = 2;

const [locks = 1_000_000, rounds = 5] = process.argv.slice(3).map(Number);
if (![locks, rounds].every((count) => Number.isInteger(count) && count > 0) || rounds > 10) {
  console.log(
    "npm run bench -- snapshots [LOCKS [ROUNDS]]    at least 1 lock, and 1 to 10 rounds (default: 1000000 5)",
  );
  process.exit(64);
}

await withCluster({ size: 1 }, async (cluster) => {
  const site = at(cluster.sites, 0);
  console.log(`acquiring ${grouped(locks)} locks`);
  await fill(await openSession("holder", site.grpc));
  console.log(`memory of the node: ${(memoryBytes(at(cluster.nodes, 0).pid) / 2 ** 30).toFixed(2)} GiB`);
  await report("restart after a crash under full load", () => restart(cluster));
  await pause(snapshotDueMs);
  await report("restart from a snapshot alone", () => restart(cluster));
  const session = await openSession("probe", site.grpc);
  await report("p99.9 of acquires", () => latencyDuring(session, pause(4_000)));
  await report("p99.9 during a backup", (round) => {
    const args = [cli, "snapshot", "save", `${site.dataDir}-${round}.backup`, "--endpoints", site.grpc];
    return latencyDuring(session, promisify(execFile)(process.execPath, args));
  });
  const newcomers = await planSites(rounds + 1, join(site.dataDir, ".."));
  await report("p99.9 while a member joins", (round) => joinAndLeave(session, site, at(newcomers, round)));
  await withCluster({ size: 1 }, (empty) => compareThroughput(site, at(empty.sites, 0)));
});

/** The rounds are long enough to contain snapshots. */
async function compareThroughput(full: Site, empty: Site): Promise<void> {
  const [ofFull, ofEmpty] = [await loadOf(full), await loadOf(empty)];
  const ratio = async () => (await ofFull()) / (await ofEmpty());
  await ratio();
  await report("pairs/s, as a share of an empty node's", ratio, (share) => share.toFixed(2));
}

/** Returns a function that measures the pairs per second of 256 clients with shared sessions. */
async function loadOf({ grpc }: Site): Promise<() => Promise<number>> {
  const clients = await connectClients(openSharedSessionClient, [grpc], 256);
  const options = { warmUpMs: 0, measureMs: Math.min(10_000, locks / 100), pids: [] };
  return async () => rowOf(await runLoad(clients, options)).pairsPerSecond;
}

async function report(title: string, measure: (round: number) => Promise<number>, format = span): Promise<void> {
  process.stdout.write(title.padEnd(40));
  for (let round = 1; round <= rounds; round += 1) process.stdout.write(format(await measure(round)).padStart(10));
  console.log();
}

async function acquire(session: Session, lock: string): Promise<bigint> {
  return tokenOf({ $case: "acquired", value: await session.request(acquireMessage(lock, session, 0), "acquired") });
}

async function fill(session: Session): Promise<void> {
  let next = 0;
  const work = async () => {
    while (next < locks) await acquire(session, `resource/${next++}`);
  };
  await Promise.all(Array.from({ length: 500 }, work));
}

/** The time from the start of the process to its first grant. */
async function restart(cluster: Cluster): Promise<number> {
  await cluster.kill(0);
  const startedAt = performance.now();
  await cluster.restart(0);
  await acquire(await openSession("first", at(cluster.sites, 0).grpc), `first/${startedAt}`);
  return performance.now() - startedAt;
}

/** Starts pairs at a fixed rate, also while earlier ones wait, so that a pause of the node counts in full. */
async function latencyDuring(session: Session, task: Promise<unknown>): Promise<number> {
  const pair = async () => {
    const startedAt = performance.now();
    const token = await acquire(session, `probe/${startedAt}`);
    const latencyMs = performance.now() - startedAt;
    await session.request(releaseMessage(session.lease, token), "released");
    return latencyMs;
  };
  const pairs: Promise<number>[] = [];
  const timer = setInterval(() => pairs.push(pair()), pairIntervalMs);
  await task.finally(() => clearInterval(timer));
  return percentile(Float64Array.from(await Promise.all(pairs)).sort(), 0.999);
}

async function joinAndLeave(session: Session, member: Site, newcomer: Site): Promise<number> {
  const node = launch(newcomer, joining(newcomer, [member]));
  try {
    const latencyMs = await latencyDuring(session, untilVoters(member, [member, newcomer]));
    await removeMember(member, newcomer.nodeId);
    return latencyMs;
  } finally {
    await kill(node);
  }
}
