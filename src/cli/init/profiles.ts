// Updates the folders of principals. Those that are still in the directory change in place. For the others, the files
// that all principals share are written to `ca/clients`. If the cluster has a proxy, clients get its address.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { readText } from "../../system/text-files.ts";
import { type Change, shellPath } from "./change.ts";
import type { Files } from "./files.ts";
import { endpointOf, profileSettings } from "./folders.ts";
import type { Node } from "./nodes.ts";
import { backendLines, proxyHosts, proxyPorts } from "./proxy.ts";

export const clientsFolder = "ca/clients";
export const clientSettings = `${clientsFolder}/lockmgr.env`;
export const profileFiles: readonly string[] = ["token", "ca.pem", "lockmgr.env"];

export const profilesIn = (directory: string): string[] =>
  readdirSync(directory).filter((name) => profileFiles.every((file) => existsSync(join(directory, name, file))));

export const copyToClients = (directory: string, file: string): string =>
  `Copy ${shellPath(directory, clientsFolder, file)} into the folder of each principal that is elsewhere.`;

const endpointList = /(?<=^LOCKMGR_ENDPOINTS=).*/gm;
const endpointsIn = (text: string): string[] => text.match(endpointList)?.join().split(",") ?? [];

/** Whether all endpoints have one of these hosts. A node may share its host with the proxy. */
function namesProxy(endpoints: readonly string[], hosts: readonly string[], nodes: readonly Node[]): boolean {
  const hostOf = (endpoint: string) => endpoint.toLowerCase().replaceAll(/^https:\/\/|:\d+$|[[\]]/g, "");
  const isProxy = (endpoint: string) => hosts.includes(hostOf(endpoint)) && !nodes.map(endpointOf).includes(endpoint);
  return endpoints.length > 0 && endpoints.every(isProxy);
}

/**
 * Where clients reach the proxy with these hosts, if `ca/clients` records that. Its certificate names no port, and a
 * guessed one could belong to a node or to nothing.
 */
export function proxyEndpoints(directory: string, hosts: readonly string[], nodes: readonly Node[]): string[] | null {
  const path = join(directory, clientSettings);
  const listed = existsSync(path) ? endpointsIn(readText(path)) : [];
  return namesProxy(listed, hosts, nodes) ? listed : null;
}

/** The address that the shipped configurations give a proxy on the first host; null if a node has it. */
export function shippedEndpoints(hosts: readonly string[], nodes: readonly Node[]): string[] | null {
  const endpoints = hosts.slice(0, 1).map((host) => endpointOf({ host, port: proxyPorts.grpc }));
  return namesProxy(endpoints, hosts, nodes) ? endpoints : null;
}

export const recordInstruction = (directory: string): string =>
  `For later profiles, write the proxy's address as LOCKMGR_ENDPOINTS into ${shellPath(directory, clientSettings)}.`;

export const proxyInstructions = (nodes: readonly Node[]): string[] => [
  "Put exactly these nodes into the configuration of the proxy, and reload it:",
  ...backendLines(nodes),
  "Clients keep the address of the proxy.",
];

/** Keeps a list with other addresses than those of the nodes, such as that of a proxy. */
export function endpointsChange(directory: string, before: readonly Node[], after: readonly Node[]): Change {
  const [former, endpoints] = [before.map(endpointOf), after.map(endpointOf)];
  const hosts = proxyHosts(directory);
  const proxy = proxyEndpoints(directory, hosts, before);
  const files: Files = { [clientSettings]: profileSettings(proxy ?? endpoints) };
  const instructions = hosts.length === 0 ? [] : proxyInstructions(after);
  if ([...former].sort().join() === [...endpoints].sort().join()) return { files, instructions };
  if (hosts.length === 0) instructions.push(`The endpoints have changed. ${copyToClients(directory, "lockmgr.env")}`);
  else instructions.push(operatorInstruction(after));
  for (const name of profilesIn(directory).map((folder) => `${folder}/lockmgr.env`)) {
    const text = readText(join(directory, name));
    const listed = endpointsIn(text);
    if (listed.length > 0 && listed.every((endpoint) => former.includes(endpoint)))
      files[name] = text.replace(endpointList, endpoints.join());
    else if (!namesProxy(listed, hosts, before))
      instructions.push(`${shellPath(directory, name)} has other endpoints than the nodes, so it is unchanged.`);
  }
  return { files, instructions };
}

/** `health` checks each node, so the operator connects to them directly. */
export const operatorInstruction = (nodes: readonly Node[]): string =>
  `Only the operator's profile names the nodes. Each copy of it needs LOCKMGR_ENDPOINTS=${nodes.map(endpointOf).join()}`;
