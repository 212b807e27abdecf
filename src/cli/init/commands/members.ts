// `add-node` and `remove-node`: the nodes in the description of a cluster.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { addressText } from "../../../config/kinds.ts";
import { type Action, argument, type Call } from "../../command.ts";
import { usageError } from "../../exit.ts";
import {
  changing,
  confirmCommand,
  copyInstructions,
  expiryUnder,
  returnInstructions,
  startCommand,
} from "../change.ts";
import { accessFiles, type Cluster, descriptionFile, readAccess, readCluster, withAccess } from "../cluster.ts";
import { checkNewFolders, endpointOf, issuedFile, nodeFolder, nodeUpdates } from "../folders.ts";
import { checkName, type Node, parseNode, placeNodes } from "../nodes.ts";
import { endpointsChange, operatorInstruction, proxyInstructions } from "../profiles.ts";
import { consoleOrigins, originInstructions, proxyHosts } from "../proxy.ts";
import { withRevocation } from "../revocations.ts";

export const addNode: Action = changing(async (call, directory) => {
  const given = parseNode(argument(call, 1, "the node"));
  const cluster = readCluster(directory);
  const { text, principals, returning } = readAccess(directory, cluster);
  const former = cluster.nodes.find(({ name }) => name === given.name);
  if (former !== undefined && !call.options.replace)
    throw usageError(`the node ${given.name} exists already; if its folder is lost, add --replace`);
  if (former === undefined && call.options.replace) throw usageError(`there is no node ${given.name} to replace`);
  const others = cluster.nodes.filter((node) => node !== former);
  if (others.length === 0)
    throw usageError(`${given.name} is the only node, so it has no cluster to join; use restore-cluster`);
  checkName(given.name, principals);
  const region = regionIn(cluster, given.region ?? former?.region, call);
  const nodes = placeNodes([...others, { ...(former?.host === given.host && former), ...given, region }], []);
  const node = nodes.at(-1) as Node;
  checkNewFolders(directory, [node.name], nodeUpdates);
  const access = former === undefined ? text : withRevocation(former, text);
  const expiry = expiryUnder(cluster.authority, call);
  const hosts = proxyHosts(directory);
  const settings = { JOIN: others.map(addressText).join(), HTTP_ORIGINS: consoleOrigins(hosts) };
  const byHand =
    hosts.length === 0
      ? [`Then add ${endpointOf(node)} to the endpoints of the clients: LOCKMGR_ENDPOINTS in their lockmgr.env.`]
      : [...proxyInstructions(nodes), operatorInstruction(nodes)];
  const clients = call.options.updateProfiles
    ? endpointsChange(directory, cluster.nodes, nodes)
    : { files: {}, instructions: byHand };
  return {
    files: {
      ...(await nodeFolder(cluster, node, { settings, access, expiry })),
      ...clients.files,
      ...(former === undefined
        ? descriptionFile(withAccess({ ...cluster, nodes }, access))
        : accessFiles({ ...cluster, nodes }, access)),
    },
    instructions: [
      ...returnInstructions(directory, returning),
      `Move the folder of the node to its host, and start it there${former === undefined ? ". The other nodes need no change" : ""}:`,
      startCommand(directory, node),
      ...originInstructions(settings.HTTP_ORIGINS),
      ...clients.instructions,
      ...(former === undefined ? [] : revocationInstructions(directory, { ...cluster, nodes: others }, former)),
    ],
  };
});

export const removeNode: Action = changing(async (call, directory) => {
  const name = argument(call, 1, "the name");
  const cluster = readCluster(directory);
  const removed = cluster.nodes.find((node) => node.name === name || `${node.region}/${node.name}` === name);
  const nodes = cluster.nodes.filter((node) => node !== removed);
  if (removed === undefined)
    throw usageError(`there is no node ${name}, only ${nodes.map((node) => node.name).join(", ")}`);
  if (nodes.length === 0) throw usageError(`${name} is the only node, so it cannot be removed`);
  const clients = endpointsChange(directory, cluster.nodes, nodes);
  const { text, returning } = readAccess(directory, cluster);
  return {
    files: {
      ...clients.files,
      [issuedFile(removed)]: null,
      ...accessFiles({ ...cluster, nodes }, withRevocation(removed, text)),
    },
    instructions: [
      ...returnInstructions(directory, returning),
      ...clients.instructions,
      `If lockmgr member list still shows ${name}, remove it with lockmgr member remove BEFORE you copy access.json. Then stop it.`,
      ...revocationInstructions(directory, { ...cluster, nodes }, removed),
    ],
  };
});

const revocationInstructions = (directory: string, remaining: Cluster, { name }: Node): string[] => [
  `The new access.json revokes all keys that ${name} has had.`,
  ...copyInstructions(directory, remaining, ["access.json"]),
  "A node accepts these keys until it has that file.",
  "This command names each node that still accepts them:",
  confirmCommand(directory),
];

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
