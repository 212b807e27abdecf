// Injects faults into a cluster, one at a time, chosen by a seed. Each lasts for a while and is then repaired.

import { setTimeout as pause } from "node:timers/promises";
import { type Recording, recordFault } from "../../cluster/recording/recording.ts";
import { createRandom } from "../../model/sim/plans/random.ts";
import { at, others, regionOf, statusOf } from "./cluster.ts";
import type { Linked } from "./links.ts";
import type { Treatment } from "./tcp-proxy.ts";

/** Injects a fault into some nodes and returns the function that repairs it. */
type InjectFault = (linked: Linked, nodes: readonly number[], random: () => number) => () => void | Promise<void>;

/** Changes how traffic between some nodes and all others is treated. */
const treat =
  (ways: readonly ("out" | "in")[], treatmentOf: (random: () => number) => Treatment): InjectFault =>
  ({ network, cluster }, nodes, random) => {
    const treatment = treatmentOf(random);
    const rest = others(cluster, ...nodes);
    if (ways.includes("out")) network.treat(nodes, rest, treatment);
    if (ways.includes("in")) network.treat(rest, nodes, treatment);
    return network.heal;
  };

const end =
  (signal: NodeJS.Signals): InjectFault =>
  ({ cluster }, nodes) => {
    const processes = nodes.map((node) => at(cluster.nodes, node));
    for (const process of processes) process.signal(signal);
    return async () => {
      await Promise.all(processes.map(({ ended }) => ended));
      await Promise.all(nodes.map((node) => cluster.restart(node)));
    };
  };

export const faults = {
  kill: end("SIGKILL"),
  stop: end("SIGTERM"),
  pause: ({ cluster }, nodes) => {
    const processes = nodes.map((node) => at(cluster.nodes, node));
    for (const process of processes) process.signal("SIGSTOP");
    return () => {
      for (const process of processes) process.signal("SIGCONT");
    };
  },
  cut: ({ network, cluster }, nodes) => {
    network.cut(nodes, others(cluster, ...nodes));
    return network.heal;
  },
  swallow: treat(["out", "in"], () => ({ type: "swallow" })),
  mute: treat(["out"], () => ({ type: "swallow" })),
  deafen: treat(["in"], () => ({ type: "swallow" })),
  hold: treat(["out", "in"], () => ({ type: "hold" })),
  slow: treat(["out", "in"], (random) => ({ type: "pass", delayMs: 20 + random() * 150 })),
} as const satisfies Record<string, InjectFault>;

export type FaultName = keyof typeof faults;
export const faultNames = Object.keys(faults) as FaultName[];

interface FaultOptions {
  readonly recording: Recording;
  readonly kinds: readonly FaultName[];
  readonly seconds: number;
}

/**
 * Injects faults for `seconds` and repairs all of them. Half of the faults hit the leader. With several regions a
 * fault may also hit some or all other nodes of the same region.
 */
export async function injectFaults(linked: Linked, { recording, kinds, seconds }: FaultOptions): Promise<void> {
  const { cluster } = linked;
  const { seed, ttlMs, regions } = recording.header;
  const random = createRandom(seed, "faults").next;
  const endAt = performance.now() + seconds * 1_000;
  // Every kind of fault occurs once before any occurs again.
  let left: FaultName[] = [];
  while (performance.now() < endAt) {
    if (left.length === 0) left = [...kinds];
    const [kind] = left.splice(Math.floor(random() * left.length), 1);
    if (kind === undefined) return;
    const randomNode = Math.floor(random() * cluster.sites.length);
    const statuses = random() < 0.5 ? await Promise.all(cluster.sites.map(statusOf)) : [];
    const leader = statuses.findIndex((status) => status?.isLeader);
    const node = leader < 0 ? randomNode : leader;
    const neighbours = regions === 1 ? [] : regionOf(cluster, node).filter((other) => other !== node);
    const nodes = [node, ...neighbours.slice(0, Math.floor(random() * (neighbours.length + 1)))];
    const names = nodes.map((each) => at(cluster.sites, each).nodeId).join();
    recordFault(recording, kind, names);
    const undo = faults[kind](linked, nodes, random);
    await pause(ttlMs * (0.25 + random() * 1.25));
    await undo();
    recordFault(recording, `${kind} ends`, names);
    await pause(ttlMs * random() * 0.5);
  }
}
