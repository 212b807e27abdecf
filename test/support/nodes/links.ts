// A cluster of real nodes with a proxy between every two of them, so that each direction of each link can be delayed,
// held, dropped or cut by itself. Nodes identify each other by name, so they do not notice the proxies.

import { type Cluster, type ClusterOptions, startSites } from "./cluster.ts";
import { planSites, removeDirectory, type Site, temporaryDirectory, withPeers } from "./node-process.ts";
import { type Direction, passes, startProxy, type TcpProxy, type Treatment } from "./tcp-proxy.ts";

/** One node, or several, by number. */
type Nodes = number | readonly number[];

/** The network between the nodes of a cluster. */
export interface Network {
  /**
   * Sets how everything that some nodes send to others is treated: on the connections that they opened themselves, and
   * on those that the others opened.
   */
  readonly treat: (from: Nodes, to: Nodes, treatment: Treatment) => void;
  /** Resets all connections between some nodes and others, and prevents new ones until `heal`. */
  readonly cut: (ones: Nodes, others: Nodes) => void;
  readonly heal: () => void;
  /** How many bytes have arrived at `to` from `from`. */
  readonly arrived: (from: Nodes, to: Nodes) => number;
}

/** Nodes and the network between them; `cluster.stop` ends both. */
export interface Linked {
  readonly cluster: Cluster;
  readonly network: Network;
}

interface LinkedOptions extends ClusterOptions {
  /** The additional round trip time between regions. Default: 0. */
  readonly latencyMs?: number;
}

export async function startLinked(options: LinkedOptions): Promise<Linked> {
  const directory = temporaryDirectory();
  const proxies = new Map<string, TcpProxy>();
  const close = async () => {
    await Promise.all([...proxies.values()].map((proxy) => proxy.close()));
    removeDirectory(directory);
  };
  try {
    const plain = await planSites(options.size, directory, options.regions);
    for (const from of plain) {
      for (const to of plain) if (from !== to) proxies.set(linkName(from, to), await startProxy(to.regionPort));
    }
    const between = (from: Site, to: Site): TcpProxy => proxies.get(linkName(from, to)) as TcpProxy;
    const far: Treatment = { type: "pass", delayMs: (options.latencyMs ?? 0) / 2 };
    const network = networkOf(plain, {
      between,
      usual: (from, to) => (from.region === to.region ? passes : far),
    });
    network.heal();
    const cluster = await startSites(
      withPeers(plain, (from, to) => between(from, to).port),
      options,
    );
    const stop = async () => {
      await cluster.stop();
      await close();
    };
    return { cluster: { ...cluster, stop }, network };
  } catch (error) {
    await close();
    throw error;
  }
}

const linkName = (from: Site, to: Site): string => `${from.nodeId} to ${to.nodeId}`;

interface Wiring {
  /** The proxy through which one site connects to another. */
  readonly between: (from: Site, to: Site) => TcpProxy;
  /** How traffic between two sites is treated while there is no fault. */
  readonly usual: (from: Site, to: Site) => Treatment;
}

function networkOf(sites: readonly Site[], { between, usual }: Wiring): Network {
  const all = [...sites.keys()];
  type Use = (proxy: TcpProxy, direction: Direction, usual: Treatment) => void;
  const each = (from: Nodes, to: Nodes, use: Use): void => {
    for (const one of sitesOf(from)) {
      for (const other of sitesOf(to)) {
        if (one === other) continue;
        use(between(one, other), "there", usual(one, other));
        use(between(other, one), "back", usual(one, other));
      }
    }
  };
  const sitesOf = (nodes: Nodes): Site[] => [nodes].flat().map((node) => sites[node] as Site);
  return {
    treat: (from, to, treatment) => each(from, to, (proxy, direction) => proxy.treat(direction, treatment)),
    cut: (ones, others) => each(ones, others, (proxy) => proxy.cut(true)),
    heal: () =>
      each(all, all, (proxy, direction, treatment) => {
        proxy.cut(false);
        proxy.treat(direction, treatment);
      }),
    arrived: (from, to) => {
      let bytes = 0;
      each(from, to, (proxy, direction) => {
        bytes += proxy.arrived(direction);
      });
      return bytes;
    },
  };
}
