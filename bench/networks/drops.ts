// Decides which packets the reflector drops. The rules reach it as a UDP datagram through the network itself, and the
// reflected datagram confirms that they apply.

import { socketsOf } from "./sockets.ts";

export interface DropRules {
  /** Each node is a machine, numbered by its place here. `port` serves clients. All clients are one more machine. */
  readonly nodes: readonly { readonly pid: number; readonly port: number }[];
  /** For each two machines, the share of their packets that is dropped. */
  readonly shares: readonly (readonly number[])[];
}

export const rulesPort = 9_999;
export const noDrops: DropRules = { nodes: [], shares: [] };

/** Returns a function that gives the probability with which a TCP packet between two ports is dropped. */
export function lossUnder({ nodes, shares }: DropRules): (sourcePort: number, destinationPort: number) => number {
  const clients = nodes.length;
  const pids = nodes.map(({ pid }) => pid);
  /** By local and remote port. A closed socket stays here, because the kernel still sends its last packets. */
  const machines = new Map<string, number>();
  const readSockets = () => {
    for (const { pid, localPort, remotePort } of socketsOf(pids))
      machines.set(`${localPort} ${remotePort}`, pids.indexOf(pid));
  };
  const known = (local: number, remote: number) => machines.get(`${local} ${remote}`) ?? machines.get(`${local} 0`);
  const machineAt = (local: number, remote: number): number => {
    // Reading /proc delays all packets, so the many connections of clients avoid it.
    if (nodes.some(({ port }) => port === remote)) return clients;
    if (known(local, remote) === undefined) readSockets();
    if (known(local, remote) === undefined) machines.set(`${local} ${remote}`, clients);
    return known(local, remote) ?? clients;
  };
  if (nodes.length === 0) return () => 0;
  readSockets();
  return (source, destination) => shares[machineAt(source, destination)]?.[machineAt(destination, source)] ?? 0;
}
