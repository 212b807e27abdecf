// A cluster of real nodes, numbered from 0: starts and stops them, and reads their status.

import { setTimeout as pause } from "node:timers/promises";
import { patienceMs } from "../patience.ts";
import {
  type Ended,
  kill,
  type LaunchOptions,
  launch,
  type NodeProcess,
  planSites,
  removeDirectory,
  type Site,
  temporaryDirectory,
  untilReady,
} from "./node-process.ts";

export interface Cluster {
  readonly sites: readonly Site[];
  /** The current process of each node. */
  readonly nodes: readonly NodeProcess[];
  /** Starts a node that has ended, with its old data. `env` is added to its first environment. */
  readonly restart: (node: number, env?: LaunchOptions["env"]) => Promise<void>;
  readonly kill: (node: number) => Promise<Ended>;
  readonly stop: () => Promise<void>;
}

export interface ClusterOptions extends LaunchOptions {
  /** How many nodes there are in each region. */
  readonly size: number;
  /** Default: 1. */
  readonly regions?: number;
}

export interface Status {
  readonly nodeId: string;
  readonly isLeader: boolean;
  readonly leaderAddress: string;
  readonly state: string;
  readonly leases: number;
  readonly locks: number;
  readonly fencingCounter: number;
  /** The other regions. */
  readonly regions: readonly RegionStatus[];
}

/** How a node sees another region. */
interface RegionStatus {
  readonly name: string;
  readonly isReachable: boolean;
  readonly leader: string;
}

/** A paused node accepts connections and never responds. */
const responseMsMax = 5_000;

/** Starts nodes and waits until all of them are ready. */
export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  const directory = temporaryDirectory();
  const cluster = await startSites(await planSites(options.size, directory, options.regions), options);
  return {
    ...cluster,
    stop: async () => {
      await cluster.stop();
      removeDirectory(directory);
    },
  };
}

/** Starts nodes on prepared sites, and keeps their data when they stop. */
export async function startSites(sites: readonly Site[], options: LaunchOptions = {}): Promise<Cluster> {
  const nodes = sites.map((site) => launch(site, options));
  const stop = async () => void (await Promise.all(nodes.map(kill)));
  try {
    await Promise.all(nodes.map(untilReady));
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    sites,
    nodes,
    restart: async (node, env) => {
      nodes[node] = launch(at(sites, node), { ...options, env: { ...options.env, ...env } });
      await untilReady(at(nodes, node));
    },
    kill: (node) => kill(at(nodes, node)),
    stop,
  };
}

/** Runs `use` with a new cluster and stops it afterwards. */
export async function withCluster(options: ClusterOptions, use: (cluster: Cluster) => Promise<void>): Promise<void> {
  const cluster = await startCluster(options);
  try {
    await withLogsOnFailure(cluster, () => use(cluster));
  } finally {
    await cluster.stop();
  }
}

/** Runs `use`. If it fails, the last log lines of all nodes are printed. */
export async function withLogsOnFailure(cluster: Cluster, use: () => Promise<void>): Promise<void> {
  try {
    await use();
  } catch (error) {
    for (const node of cluster.nodes) {
      const log = `${node.stdout()}${node.stderr()}`.trimEnd().split("\n").slice(-15).join("\n");
      console.error(`── last log lines of ${node.site.nodeId} (${node.isRunning() ? "running" : "ended"})\n${log}`);
    }
    throw error;
  }
}

/** The status of a node, as soon as it responds. */
export async function untilStatusOf(site: Site): Promise<Status> {
  const giveUpAt = performance.now() + patienceMs;
  for (;;) {
    const status = await statusOf(site);
    if (status !== null) return status;
    if (performance.now() > giveUpAt) throw new Error(`timed out waiting for the status of ${site.nodeId}`);
    await pause(20);
  }
}

/** The status of a node, or null if it does not respond: it may be stopped, paused or slow. */
export async function statusOf(site: Site): Promise<Status | null> {
  try {
    const response = await fetch(`${site.http}/v1/status`, { signal: AbortSignal.timeout(responseMsMax) });
    if (!response.ok) return null;
    const body = (await response.json()) as {
      readonly nodeId: string;
      readonly isLeader: boolean;
      readonly leaderAddress: string;
      readonly state: string;
      readonly stats: { readonly leases: number; readonly locks: number; readonly fencingCounter: string };
      readonly regions?: readonly { regionId: string; reachable: boolean; leader: string }[];
    };
    return {
      nodeId: body.nodeId,
      isLeader: body.isLeader,
      leaderAddress: body.leaderAddress,
      state: body.state,
      leases: body.stats.leases,
      locks: body.stats.locks,
      fencingCounter: Number(body.stats.fencingCounter),
      regions: (body.regions ?? []).map(({ regionId: name, reachable: isReachable, leader }) => ({
        name,
        isReachable,
        leader,
      })),
    };
  } catch {
    return null;
  }
}

/** The number of the node that leads according to its own status, ignoring those in `except`. Waits for one. */
export async function leaderOf(cluster: Cluster, except: readonly number[] = []): Promise<number> {
  const giveUpAt = performance.now() + patienceMs;
  while (performance.now() < giveUpAt) {
    for (const [node, site] of cluster.sites.entries()) {
      if (!except.includes(node) && (await statusOf(site))?.isLeader) return node;
    }
    await pause(20);
  }
  throw new Error("timed out waiting for a leader");
}

/** The numbers of the nodes in the region of `node`. */
export const regionOf = ({ sites }: Cluster, node: number): number[] =>
  [...sites.keys()].filter((other) => at(sites, other).region === at(sites, node).region);

/** The numbers of all nodes except `excepted`. */
export const others = (cluster: Cluster, ...excepted: readonly number[]): number[] =>
  [...cluster.sites.keys()].filter((node) => !excepted.includes(node));

/** The element at `index`, which must exist. */
export function at<Element>(elements: readonly Element[], index: number): Element {
  const element = elements[index];
  if (element === undefined) throw new Error(`there is no element ${index}`);
  return element;
}
