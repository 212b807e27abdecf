// `add-node` and `remove-node`: the nodes in the description of a cluster.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { addressText } from "../../../config/kinds.ts";
import { type Action, argument, type Call } from "../../command.ts";
import { usageError } from "../../exit.ts";
import { changing, expiryUnder, returnInstructions, shellPath, startCommand } from "../change.ts";
import { type Cluster, descriptionFile, readAccess, readCluster, withAccess } from "../cluster.ts";
import { checkNewFolders, endpointOf, issuedFile, nodeFolder, nodeUpdates } from "../folders.ts";
import { checkName, type Node, parseNode, placeNodes } from "../nodes.ts";
import { endpointsChange, operatorInstruction, proxyInstructions } from "../profiles.ts";
import { consoleOrigins, originInstructions, proxyHosts } from "../proxy.ts";

export const addNode: Action = changing(async (call, directory) => {
  const given = parseNode(argument(call, 1, "the node"));
  const cluster = readCluster(directory);
  const { text: access, principals, returning } = readAccess(directory, cluster);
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
      ...descriptionFile(withAccess({ ...cluster, nodes }, access)),
    },
    instructions: [
      ...returnInstructions(directory, returning),
      "Move the folder of the node to its host, and start it there. The other nodes need no change:",
      startCommand(directory, node),
      ...originInstructions(settings.HTTP_ORIGINS),
      ...clients.instructions,
    ],
  };
});

export const removeNode: Action = changing(async (call, directory) => {
  const name = argument(call, 1, "the name");
  const cluster = readCluster(directory);
  const nodes = cluster.nodes.filter((node) => node.name !== name && `${node.region}/${node.name}` !== name);
  if (nodes.length === cluster.nodes.length)
    throw usageError(`there is no node ${name}, only ${nodes.map((node) => node.name).join(", ")}`);
  if (nodes.length === 0) throw usageError(`${name} is the only node, so it cannot be removed`);
  const clients = endpointsChange(directory, cluster.nodes, nodes);
  const removed = cluster.nodes.filter((node) => !nodes.includes(node));
  return {
    files: {
      ...clients.files,
      ...Object.fromEntries(removed.map((node) => [issuedFile(node), null])),
      ...descriptionFile({ ...cluster, nodes }),
    },
    instructions: [
      ...clients.instructions,
      `If lockmgr member list still shows ${name}, remove it with lockmgr member remove. Then stop it.`,
      "Its key keeps ALL rights until it expires. Destroy every copy of it, or shut it out:",
      `  lockmgr replace-ca ${shellPath(directory)} --step 1`,
    ],
  };
});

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
