// The folder `ca/proxy`, with the two files that the configurations in deploy/proxies read. While it exists, the commands
// that change keys keep it up to date.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { readText } from "../../system/text-files.ts";
import { usageError } from "../exit.ts";
import { type Credentials, hostsIn, issueForProxy } from "./certificates.ts";
import { type Change, shellPath } from "./change.ts";

export const identityFile = "ca/proxy/proxy.pem";
const trustFile = "ca/proxy/ca.crt";

export function hostsInFile(directory: string, name: string): string[] {
  const path = join(directory, name);
  try {
    return existsSync(path) ? hostsIn(readText(path)) : [];
  } catch (error) {
    throw usageError(`${path} has no certificate: ${(error as Error).message}`);
  }
}

interface ProxyUpdate {
  /** The CAs of the nodes. */
  readonly trusted: string;
  /** Without it, the proxy keeps its certificate. */
  readonly issuer?: { readonly authority: Credentials; readonly expiry: Date };
  /** Default: those of its certificate. */
  readonly hosts?: readonly string[];
}

/** Changes nothing if the cluster has no proxy. */
export async function proxyChange(directory: string, update: ProxyUpdate): Promise<Change> {
  const { trusted, issuer, hosts = hostsInFile(directory, identityFile) } = update;
  if (hosts.length === 0) return { files: {}, instructions: [] };
  const issued = issuer && (await issueForProxy(issuer.authority, hosts, issuer.expiry));
  const files = { [trustFile]: trusted, ...(issued && { [identityFile]: issued.certificate + issued.key }) };
  const paths = Object.keys(files).map((name) => shellPath(directory, name));
  return { files, instructions: [`Copy ${paths.join(" and ")} to /etc/lockmgr of the proxy, and reload it.`] };
}
