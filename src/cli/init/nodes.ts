// Reads nodes that are written as [REGION/]NAME=HOST[:GRPC_PORT], and gives them ports. It looks up no host names,
// because they may exist only where the nodes run.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { isIPv6, SocketAddress } from "node:net";
import { regionsMax, votersMax } from "../../actors/core/scalars.ts";
import { isEverywhere } from "../../config/addresses.ts";
import { addressText, host as hostKind } from "../../config/kinds.ts";
import { table } from "../../config/table.ts";
import { isThisMachine, withoutMapping } from "../../system/hosts.ts";
import { usageError } from "../exit.ts";

export interface Node {
  readonly region: string;
  readonly name: string;
  readonly host: string;
  /** For gRPC. */
  readonly port: number;
}

export type GivenNode = Pick<Node, "name" | "host"> & Partial<Node>;

/** The ports of a node are as far apart as the default ones. */
export const portsOf = (port: number) => ({ GRPC_PORT: port, REGION_PORT: port + 1, HTTP_PORT: port - 1010 });
const portStep = 10;
/** No port of a node needs privileges. */
const portMin = 2_034;
const portMax = 65_534;

export const nodeText = (node: Node): string => `${node.region}/${node.name}=${addressText(node)}`;

/** Names become folders, and some file systems ignore case. */
export function checkName(name: string, taken: readonly string[] = []): void {
  if (!/^[A-Za-z0-9][\w.-]{0,63}$/.test(name))
    throw usageError(`invalid name "${name}": use 1 to 64 of A-Z a-z 0-9 . _ - and begin with a letter or digit`);
  if (taken.some((other) => other.toLowerCase() === name.toLowerCase()))
    throw usageError(`the name ${name} is taken; it must differ from ${taken.join(", ")}`);
}

export function parseNode(text: string): GivenNode {
  const [, region, name, host = "", port] =
    /^(?:([^/=]*)\/)?([^=]*)=(\[.*\]|[^:]+)(?::(\d+))?$/.exec(text.trim()) ?? [];
  if (name === undefined)
    throw usageError(`"${text}" is not [REGION/]NAME=HOST[:GRPC_PORT], with IPv6 hosts in [brackets]`);
  if (region !== undefined) checkName(region);
  if (port !== undefined && (Number(port) < portMin || Number(port) > portMax))
    throw usageError(`the port of ${name} must be from ${portMin} to ${portMax}, not ${port}`);
  return { name, host: parseHost(host), ...(region && { region }), ...(port && { port: Number(port) }) };
}

/** Returns one spelling for each host. */
export function parseHost(text: string): string {
  const parsed = hostKind.parse(text.toLowerCase().replace(/(?<=.)\.$/, ""), 0);
  if ("problem" in parsed) throw usageError(parsed.problem);
  const address = parsed.value;
  if (address.includes("%")) throw usageError(`a certificate cannot name ${text}, because it has a zone`);
  const host = isIPv6(address) ? withoutMapping(new SocketAddress({ address, family: "ipv6" }).address) : address;
  if (isEverywhere({ host, port: 0 })) throw usageError(`${text} is not an address at which others can reach a node`);
  return host;
}

/** Completes the nodes, and checks that they can form a cluster. */
export function placeNodes(given: readonly GivenNode[], principals: readonly string[]): Node[] {
  const nodes: Node[] = [];
  for (const [index, node] of given.entries()) {
    checkName(node.name, ["ca", ...principals, ...nodes.map(({ name }) => name)]);
    if (node.region === undefined && given.some(({ region }) => region !== undefined))
      throw usageError(`${node.name} has no region; write REGION/NAME=HOST for all nodes or none`);
    const others = [...nodes, ...given.slice(index + 1)];
    const remote = others.find(({ host }) => !isThisMachine(host));
    if (isThisMachine(node.host) && remote !== undefined)
      throw usageError(`${remote.name} cannot reach ${node.name} at ${node.host}; use loopback for all nodes or none`);
    const neighbours = others.filter(({ host }) => host === node.host || isThisMachine(node.host));
    nodes.push({ region: table.REGION_ID.defaultValue, ...node, port: portFor(node, neighbours) });
  }
  const regions = new Set(nodes.map(({ region }) => region));
  if (regions.size > regionsMax) throw usageError(`too many regions: ${regions.size} (maximum ${regionsMax})`);
  for (const region of regions) {
    const { length } = nodes.filter((node) => node.region === region);
    if (length > votersMax) throw usageError(`too many nodes in region ${region}: ${length} (maximum ${votersMax})`);
  }
  return nodes;
}

function portFor(node: GivenNode, neighbours: readonly GivenNode[]): number {
  const used = neighbours.flatMap(({ port }) => (port === undefined ? [] : Object.values(portsOf(port))));
  for (let port = node.port ?? Number(table.GRPC_PORT.defaultValue); ; port += portStep) {
    const needed = Object.values(portsOf(port));
    const shared = needed.find((each) => used.includes(each));
    if (shared === undefined) return port;
    const note = isThisMachine(node.host) ? "; all loopback addresses count as one host" : "";
    if (node.port !== undefined)
      throw usageError(
        `${node.name} needs the ports ${needed.join(", ")}, but another node on its host has ${shared}${note}`,
      );
  }
}
