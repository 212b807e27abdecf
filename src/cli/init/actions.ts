// `init`, `add-node`, `renew-certificates` and `add-principal`. Each decides on all its files before any is written, and
// then says where they go. None of them contacts a node.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { randomBytes } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { addressText } from "../../config/kinds.ts";
import { parseAccessFile, rights } from "../../transport/security/access-file.ts";
import { type Action, argument, type Call, textOf, wholeNumber } from "../command.ts";
import { hashOf, newToken } from "../commands/token.ts";
import { usageError } from "../exit.ts";
import { escaped } from "../output.ts";
import { authorityDays, dayMs, expiryOf, extendAuthority, newAuthority, nodeUri } from "./certificates.ts";
import { type Cluster, descriptionFile, jsonFile, readAccess, readCluster } from "./cluster.ts";
import { exclusively, type Files, markerName, writeFiles } from "./files.ts";
import { certificateFiles, endpointOf, founderSettings, nodeFolder, principalFolder } from "./folders.ts";
import { checkName, type Node, parseNode, placeNodes, portsOf } from "./nodes.ts";

interface Change {
  readonly files: Files;
  readonly instructions: readonly string[];
}

const changing =
  (plan: (call: Call, directory: string) => Promise<Change>): Action =>
  async (call) => {
    const directory = argument(call, 0, "the directory");
    const { files, instructions } = await exclusively(directory, async () => {
      const change = await plan(call, directory);
      writeFiles(directory, change.files);
      return change;
    });
    call.output.either({ files: Object.keys(files).map((name) => join(directory, name)), instructions }, () =>
      call.output.line(instructions.map(escaped).join("\n")),
    );
    return undefined;
  };

export const init: Action = changing(async (call, directory) => {
  const lists = call.options.nodes;
  if (typeof lists !== "object")
    throw usageError("option --nodes is required, such as --nodes n1=HOST,n2=HOST,n3=HOST");
  const token = newToken();
  const principals = {
    operator: { tokens: [hashOf(token)], manage: [""] },
    nodes: { certificates: [nodeUri], manage: [""] },
  };
  const nodes = placeNodes(lists.join().split(",").map(parseNode), Object.keys(principals));
  const expiry = expiryIn(call);
  if (readdirSync(directory).some((name) => name !== markerName))
    throw usageError(`${directory} is not empty; init overwrites nothing, so name a new directory`);
  const id = `lockmgr-${randomBytes(8).toString("hex")}`;
  const access = jsonFile({ principals });
  const cluster = { id, nodes, accessHash: hashOf(access), authority: await newAuthority(id) };
  const files = {
    "ca/ca.key": cluster.authority.key,
    "ca/ca.pem": cluster.authority.certificate,
    "ca/access.json": access,
    ...principalFolder(cluster, "operator", token),
  };
  for (const node of nodes)
    Object.assign(files, await nodeFolder(cluster, node, { settings: founderSettings(cluster, node), access, expiry }));
  return {
    files: { ...files, ...descriptionFile(cluster) },
    instructions: [
      "Move the folder of each node to its host, and start it there. The first start needs all nodes:",
      ...nodes.map((node) => startCommand(directory, node)),
      "Then check the cluster. This folder has a token with all rights:",
      `  lockmgr --profile ${shellPath(directory, "operator")} member list`,
      `Keep ${shellPath(directory, "ca")} safe, and on no node: it has the key of the CA. Before ${dateOf(expiry)}, run:`,
      `  lockmgr renew-certificates ${shellPath(directory)}`,
    ],
  };
});

export const addNode: Action = changing(async (call, directory) => {
  const given = parseNode(argument(call, 1, "the node"));
  const cluster = readCluster(directory);
  const { text: access, principals } = readAccess(directory, cluster);
  const former = cluster.nodes.find(({ name }) => name === given.name);
  if (former !== undefined && !call.options.replace)
    throw usageError(`the node ${given.name} exists already; if its folder is lost, add --replace`);
  if (former === undefined && call.options.replace) throw usageError(`there is no node ${given.name} to replace`);
  const others = cluster.nodes.filter((node) => node !== former);
  if (others.length === 0) throw usageError(`${given.name} is the only node, so it has no cluster to join`);
  checkName(given.name, principals);
  const region = regionIn(cluster, given.region ?? former?.region, call);
  const nodes = placeNodes([...others, { ...(former?.host === given.host && former), ...given, region }], []);
  const node = nodes.at(-1) as Node;
  checkNewFolder(directory, node.name);
  const expiry = expiryIn(call);
  if (expiryOf(cluster.authority) < expiry)
    throw usageError(
      `the CA is valid only until ${dateOf(expiryOf(cluster.authority))}; first run renew-certificates with the same --days`,
    );
  const settings = { JOIN: others.map(addressText).join() };
  return {
    files: {
      ...(await nodeFolder(cluster, node, { settings, access, expiry })),
      ...descriptionFile({ ...cluster, nodes }),
    },
    instructions: [
      "Move the folder of the node to its host, and start it there. The other nodes need no change:",
      startCommand(directory, node),
      `Then add ${endpointOf(node)} to the endpoints of the clients: LOCKMGR_ENDPOINTS in their lockmgr.env.`,
    ],
  };
});

export const renewCertificates: Action = changing(async (call, directory) => {
  const cluster = readCluster(directory);
  const expiry = expiryIn(call);
  const files: Files = {};
  for (const node of cluster.nodes) Object.assign(files, await certificateFiles(cluster, node, expiry));
  const instructions = [
    `The new certificates are valid until ${dateOf(expiry)}.`,
    ...copyInstructions(directory, cluster, ["node.key", "node.pem"]),
  ];
  const authorityExpiry = expiryOf(cluster.authority);
  if (authorityExpiry < expiry) {
    files["ca/ca.pem"] = (await extendAuthority(cluster.authority)).certificate;
    instructions.push(
      `The certificate of the CA has been renewed too, because it was valid only until ${dateOf(authorityExpiry)}.`,
      `By then, ALL nodes and clients need ${shellPath(directory, "ca", "ca.pem")} as their ca.pem. Copy it in any order.`,
    );
  }
  return { files, instructions };
});

export const addPrincipal: Action = changing(async (call, directory) => {
  const name = argument(call, 1, "the name");
  if (rights.every((right) => call.options[right] === undefined))
    throw usageError('give at least one of --see, --hold and --manage with a prefix; "" means all locks');
  const cluster = readCluster(directory);
  const { text, principals } = readAccess(directory, cluster);
  checkName(name, ["ca", ...principals, ...cluster.nodes.map((node) => node.name)]);
  checkNewFolder(directory, name);
  const token = newToken();
  const { see, hold, manage } = call.options;
  const rules: { principals: Record<string, object> } = JSON.parse(text);
  rules.principals[name] = { tokens: [hashOf(token)], see, hold, manage };
  const access = jsonFile(rules);
  try {
    for (const warning of parseAccessFile(access).warnings) call.output.note(`access.json: ${warning}`);
  } catch (error) {
    throw usageError((error as Error).message);
  }
  return {
    files: {
      ...principalFolder(cluster, name, token),
      "ca/access.json": access,
      ...Object.fromEntries(cluster.nodes.map((node) => [`${node.name}/access.json`, access])),
      ...descriptionFile({ ...cluster, accessHash: hashOf(access) }),
    },
    instructions: [
      ...copyInstructions(directory, cluster, ["access.json"]),
      `They are copies of ${shellPath(directory, "ca", "access.json")}, and lack any edits that were made only on a node.`,
      `Give ${name} this folder, which has its token:`,
      `  lockmgr --profile ${shellPath(directory, name)} usage`,
    ],
  };
});

function expiryIn(call: Call): Date {
  const days = wholeNumber(textOf(call, "days"), "--days", { min: 1 });
  const daysMax = authorityDays / 2;
  if (days > daysMax) throw usageError(`--days must be at most ${daysMax}, not ${days}`);
  return new Date(Date.now() + days * dayMs);
}

/** A mistyped region would count for the quorum like any other, with a single node. */
function regionIn({ nodes }: Cluster, named: string | undefined, { options }: Call): string {
  const regions = [...new Set(nodes.map(({ region }) => region))];
  if (named !== undefined) {
    if (regions.includes(named) || options.newRegion) return named;
    throw usageError(`the cluster has no region ${named}, only ${regions.join(", ")}; to begin one, add --new-region`);
  }
  if (options.newRegion) throw usageError("--new-region needs the name of the region: write REGION/NAME=HOST");
  if (regions.length > 1) throw usageError(`write REGION/NAME=HOST: the cluster has the regions ${regions.join(", ")}`);
  return regions[0] as string;
}

function checkNewFolder(directory: string, name: string): void {
  if (existsSync(join(directory, name)))
    throw usageError(`${join(directory, name)} exists already; move it away first`);
}

const dateOf = (date: Date): string => date.toISOString().slice(0, 10);

function shellPath(...parts: string[]): string {
  const path = join(...parts).replace(/^[-~]/, "./$&");
  return /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
}

function startCommand(directory: string, { name, host, port }: Node): string {
  const { HTTP_PORT, REGION_PORT } = portsOf(port);
  const place = `on ${host}: gRPC ${port}, HTTP ${HTTP_PORT}, between nodes ${REGION_PORT}`;
  return `  lockmgr serve --dir ${shellPath(directory, name)}   # ${place}`;
}

const copyInstructions = (directory: string, { nodes }: Cluster, names: readonly string[]): string[] => [
  "Copy these files into the folder of each node that runs elsewhere. Nodes read them within ten seconds:",
  ...nodes.map(({ name, host }) => `  to ${host}: ${names.map((file) => shellPath(directory, name, file)).join(" ")}`),
];
