// The contents of the folders of nodes and principals. Paths in them are relative, so a folder can be moved.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { existsSync, readdirSync, statSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { addressText } from "../../config/kinds.ts";
import type { Variable } from "../../config/table.ts";
import { isThisMachine } from "../../system/hosts.ts";
import { usageError } from "../exit.ts";
import { issue } from "./certificates.ts";
import { type Cluster, trustedBy } from "./cluster.ts";
import type { Files } from "./files.ts";
import { type Node, portsOf } from "./nodes.ts";
import { commonNameFor } from "./revocations.ts";

type NodeSettings = Partial<Record<Variable, string | number>>;

const envFile = (values: Readonly<Record<string, string | number>>): string =>
  Object.entries(values)
    .flatMap(([name, value]) => (value === "" ? [] : `${name}=${value}\n`))
    .join("");

const peerAddress = ({ host, port }: Node): string => addressText({ host, port: portsOf(port).REGION_PORT });

export const endpointOf = (node: Pick<Node, "host" | "port">): string => `https://${addressText(node)}`;

export function peerSettings({ nodes }: Cluster, node: Node): NodeSettings {
  const near = nodes.filter((other) => other.region === node.region && other !== node);
  const far = nodes.filter((other) => other.region !== node.region);
  return {
    RAFT_PEERS: near.map((other) => `${other.name}:${peerAddress(other)}`).join(),
    REGION_PEERS: far.map((other) => `${other.region}:${peerAddress(other)}`).join(),
  };
}

/** The last certificate of a node, for when its folder is elsewhere. A directory of an older release can lack it. */
export const issuedFile = ({ name }: Pick<Node, "name">): string => `ca/issued/${name}.pem`;

export async function certificateFiles(
  { authority }: Cluster,
  node: Node,
  access: string,
  expiry: Date,
): Promise<Files> {
  const { certificate, key } = await issue(authority, commonNameFor(node, access), node.host, expiry);
  return { [`${node.name}/node.key`]: key, [`${node.name}/node.pem`]: certificate, [issuedFile(node)]: certificate };
}

interface NodeOptions {
  /** How the node finds the others, and the origins of a proxy. */
  readonly settings: NodeSettings;
  readonly access: string;
  readonly expiry: Date;
}

export async function nodeFolder(
  cluster: Cluster,
  node: Node,
  { settings, access, expiry }: NodeOptions,
): Promise<Files> {
  const { name, region, host, port } = node;
  return {
    ...(await certificateFiles(cluster, node, access, expiry)),
    [`${name}/ca.pem`]: trustedBy(cluster),
    ...(settings.CREATED_FILE !== undefined && { [`${name}/state/`]: "" }),
    [`${name}/access.json`]: access,
    [`${name}/lockmgr.env`]: envFile({
      CLUSTER_ID: cluster.id,
      REGION_ID: region,
      NODE_ID: name,
      ...(isThisMachine(host) && { LISTEN_HOST: isIP(host) === 0 ? "127.0.0.1" : host }),
      ...portsOf(port),
      REGION_ADDRESS: peerAddress(node),
      ...settings,
      FIRST_TOKEN: "clock",
      TLS_CERT: "node.pem",
      TLS_KEY: "node.key",
      TLS_CA: "ca.pem",
      ACCESS_FILE: "access.json",
      BACKUP_AGE_MAX_HOURS: cluster.backupAgeMaxHours || "",
    } satisfies NodeSettings),
  };
}

export const profileSettings = (endpoints: readonly string[]): string =>
  envFile({ LOCKMGR_ENDPOINTS: endpoints.join(), LOCKMGR_CA: "ca.pem", LOCKMGR_TOKEN_FILE: "token" });

export const principalFolder = (
  cluster: Cluster,
  name: string,
  token: string,
  endpoints: readonly string[] = cluster.nodes.map(endpointOf),
): Files => ({
  [`${name}/token`]: `${token}\n`,
  [`${name}/ca.pem`]: trustedBy(cluster),
  [`${name}/lockmgr.env`]: profileSettings(endpoints),
});

/** What commands write for a node whose folder is elsewhere. */
export const nodeUpdates: readonly string[] = ["access.json", "ca.pem", "node.key", "node.pem"];

/** Refuses unless each folder is missing, or has only files that may be replaced. */
export function checkNewFolders(directory: string, names: readonly string[], replaceable: readonly string[]): void {
  const isFree = (path: string): boolean =>
    !existsSync(path) ||
    (statSync(path).isDirectory() && readdirSync(path).every((file) => replaceable.includes(file)));
  const taken = names.map((name) => join(directory, name)).filter((path) => !isFree(path));
  if (taken.length === 1) throw usageError(`${taken[0]} exists already; move it away first`);
  if (taken.length > 1) throw usageError(`${taken.join(", ")} exist already; move them away first`);
}
