// Measures one fault in a new cluster. Both kinds of etcd's clients share a cluster, so they meet the same election. If
// this fails, servers and clients end with this process.

import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import { addressAt, dropPackets } from "../networks/delay.ts";
import { noDrops } from "../networks/drops.ts";
import type { Running, RunningNode } from "../system.ts";
import { startEtcd } from "../systems/etcd.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { type Clients, startClients } from "./clients.ts";
import { type Fault, sharesOf } from "./faults.ts";
import { callers, holders, type Options, type SystemName, servers } from "./options.ts";
import type { Result } from "./results.ts";

/** As between zones. */
const roundTripMs = 1;
/** A move to the leader begins within a second. */
const settleMs = 2_000;
const attemptsMax = 3;

export interface Trial {
  readonly fault: Fault;
  /** They have the same server. */
  readonly systems: readonly SystemName[];
  readonly program: string;
}

interface Side {
  readonly system: SystemName;
  readonly holding: Clients;
  readonly calling: Clients;
}

const portOf = ({ address }: RunningNode): number => Number(address.split(":")[1]);

export async function measure(trial: Trial, options: Options): Promise<Result[]> {
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const cluster = await startCluster(trial);
    const leader = await cluster.leader();
    const nodes = [leader, ...cluster.nodes.filter((node) => node !== leader)];
    const starting = trial.systems.map((system) => startSide(system, nodes, { ...options, program: trial.program }));
    const sides = await Promise.all(starting);
    try {
      await pause(settleMs);
      const problem = (await cluster.leader()) === leader ? await problemOf(sides, nodes) : "The leader has changed";
      if (problem !== null) {
        console.log(`WARNING: ${problem} before the fault, so the cluster is started again.`);
        continue;
      }
      await inflict(trial.fault, nodes, 1_000 * options.seconds);
      return await Promise.all(sides.map((side) => resultOf(trial.fault, side)));
    } finally {
      for (const { holding, calling } of sides) for (const clients of [holding, calling]) clients.stop();
      await cluster.stop();
      await dropPackets(noDrops);
    }
  }
  throw new Error(`the cluster was not ready for the fault in ${attemptsMax} attempts`);
}

function startCluster({ fault, systems }: Trial): Promise<Running> {
  if (servers[at(systems, 0)] === "etcd") return startEtcd("etcd", fault.nodes, roundTripMs);
  // The default, which the nodes of tests raise.
  const env = { QUORUM_TIMEOUT_MS: "5000" };
  return lockmgr({ ...defaultNodes, latencyMs: roundTripMs, isOneRegion: true, env }).session.start(fault.nodes);
}

async function startSide(
  system: SystemName,
  nodes: readonly RunningNode[],
  { program, ttlSeconds, callTimeoutSeconds }: Options & Pick<Trial, "program">,
): Promise<Side> {
  const endpoints = nodes.map(({ address }) => addressAt(roundTripMs, address));
  const args = [`-library=${system}`, `-endpoints=${endpoints}`, `-ttl=${ttlSeconds}s`];
  const start = (role: string) => startClients(program, [...args, `-call-timeout=${callTimeoutSeconds}s`, role]);
  const [holding, calling] = await Promise.all([start(`-holders=${holders}`), start(`-callers=${callers}`)]);
  return { system, holding, calling };
}

/** Why the fault would miss some of the clients that it should hit, or null. It also resets their figures. */
async function problemOf(sides: readonly Side[], nodes: readonly RunningNode[]): Promise<string | null> {
  const ports = nodes.map(portOf);
  for (const { system, holding, calling } of sides) {
    const used = holding.ports();
    if (!ports.every((port) => used.includes(port))) return "A node has no holder";
    // etcd's library sends its calls to all nodes in turn.
    if (system === "lockmgr" && calling.ports().some((port) => port !== ports[0]))
      return "A caller has not moved to the leader";
    if ((await holding.report()).lost > 0) return "A lock was lost";
    await calling.report();
  }
  return null;
}

/** The leader is the first node. Resolves after `watchMs`. */
async function inflict(fault: Fault, nodes: readonly RunningNode[], watchMs: number): Promise<void> {
  if (fault.signal) process.kill(at(nodes, 0).pid, fault.signal);
  if (fault.loss)
    await dropPackets({ nodes: nodes.map((node) => ({ pid: node.pid, port: portOf(node) })), shares: sharesOf(fault) });
  const watched = pause(watchMs);
  if (fault.lastsMs !== undefined && fault.lastsMs < watchMs) {
    await pause(fault.lastsMs);
    await dropPackets(noDrops);
  }
  await watched;
}

async function resultOf({ title }: Fault, { system, holding, calling }: Side): Promise<Result> {
  const [{ lost, warnings }, waits] = await Promise.all([holding.report(), calling.report()]);
  return { ...waits, lost, warnings: warnings + waits.warnings, system, fault: title };
}
