// The folder `ca/proxy`, with the two files that the configurations in deploy/proxies read. While it exists, the commands
// that change keys keep it up to date, and new nodes accept the console through the proxy.

import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { readText } from "../../system/text-files.ts";
import { usageError } from "../exit.ts";
import { type Credentials, hostsIn, issueForProxy } from "./certificates.ts";
import { type Change, shellPath } from "./change.ts";
import { type Node, portsOf } from "./nodes.ts";

const identityFile = "ca/proxy/proxy.pem";
const trustFile = "ca/proxy/ca.crt";
/** As in deploy/proxies. */
export const proxyPorts = { grpc: 9090, http: 8080 } as const;

export function hostsInFile(directory: string, name: string): string[] {
  const path = join(directory, name);
  try {
    return existsSync(path) ? hostsIn(readText(path)) : [];
  } catch (error) {
    throw usageError(`${path} has no certificate: ${(error as Error).message}`);
  }
}

/** Empty if the cluster has no proxy. */
export const proxyHosts = (directory: string): string[] => hostsInFile(directory, identityFile);

/** The `HTTP_ORIGINS` of a node behind these hosts. A node accepts browsers at an IP address without an entry. */
export const consoleOrigins = (hosts: readonly string[]): string =>
  hosts.flatMap((host) => (isIP(host) === 0 ? `https://${host}:${proxyPorts.http}` : [])).join();

export const originInstructions = (origins: string): string[] =>
  origins === ""
    ? []
    : [`For the console, each new folder has HTTP_ORIGINS=${origins}. Correct it if the proxy has another HTTP port.`];

export const backendLines = (nodes: readonly Node[]): string[] =>
  nodes.map(({ name, host, port }) => `  ${name} on ${host}: gRPC ${port}, HTTP ${portsOf(port).HTTP_PORT}`);

/** For a command that changes no node. */
export const backendReminder = (nodes: readonly Node[]): string[] => [
  "The configuration of the proxy must have exactly these nodes:",
  ...backendLines(nodes),
];

interface ProxyUpdate {
  readonly nodes: readonly Node[];
  /** The CAs of the nodes. */
  readonly trusted: string;
  /** Without it, the proxy keeps its certificate. */
  readonly issuer?: { readonly authority: Credentials; readonly expiry: Date };
  /** Default: those of its certificate. */
  readonly hosts?: readonly string[];
}

/** Changes nothing if the cluster has no proxy. */
export async function proxyChange(directory: string, update: ProxyUpdate): Promise<Change> {
  const { nodes, trusted, issuer, hosts = proxyHosts(directory) } = update;
  if (hosts.length === 0) return { files: {}, instructions: [] };
  const issued = issuer && (await issueForProxy(issuer.authority, hosts, issuer.expiry));
  const files = { [trustFile]: trusted, ...(issued && { [identityFile]: issued.certificate + issued.key }) };
  const paths = Object.keys(files).map((name) => shellPath(directory, name));
  const copy = `Copy ${paths.join(" and ")} to /etc/lockmgr of the proxy, and reload it.`;
  return { files, instructions: [copy, ...backendReminder(nodes)] };
}
