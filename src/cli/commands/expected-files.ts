// `health --expect`: compares the members and the files that they use with a directory of `init`. Only a node's own
// response counts for it, so a node that cannot be asked is unknown.

import { setTimeout as pause } from "node:timers/promises";
import {
  ClusterServiceService,
  type GetClusterResponse,
  type HealthWarning,
  MemberRole,
  type NodeFiles,
} from "../../transport/generated/lockmgr/v1/cluster.ts";
import type { Call } from "../command.ts";
import { endpointsOf, type GlobalOptions } from "../connection.ts";
import type { ExpectedNode } from "../init/expected.ts";
import { accessError, callNode, callProblem } from "../node-client.ts";

/** A node reads its files every ten seconds, and a new CA can cause an election. */
export const expectMsDefault = 30_000;
const callMsMax = 5_000;
const roundGapMs = 500;

/** With these, a node uses the files of an old `ca`, or cannot start again. */
const relatedKinds: readonly string[] = ["token-returned", "reload-failed"];

/** A path within the directory, as the operator would type it. */
type PathOf = (...parts: string[]) => string;

interface Answer {
  readonly endpoint: string;
  /** Null if the call has failed with `error`. */
  readonly response: GetClusterResponse | null;
  readonly error?: unknown;
}

export interface Comparison {
  readonly differences: HealthWarning[];
  /** The changes that leave a former credential valid, each with the command that ends it. */
  readonly unfinished: readonly string[];
  readonly responses: readonly GetClusterResponse[];
  /** A node that has responded belongs to another cluster than the folder. That is then the only difference. */
  readonly isOtherCluster: boolean;
}

/** Waits until nothing differs. Returns what still differs at the timeout. */
export async function expectFolder(call: Call, folder: string, timeoutMs = expectMsDefault): Promise<Comparison> {
  const { expectedCluster, shellPath } = await import("../init/expected.ts");
  const { id: clusterId, nodes, unfinished } = expectedCluster(folder);
  const pathOf: PathOf = (...parts) => shellPath(folder, ...parts);
  const unrecorded = nodes.filter(({ certificateDigest }) => certificateDigest === null);
  const giveUpAt = performance.now() + timeoutMs;
  for (;;) {
    const answers = await askAll(call.shared, nodes);
    const responses = answers.flatMap(({ response }) => response ?? []);
    const foreign = responses.filter((each) => each.clusterId !== undefined && each.clusterId !== clusterId);
    // Their names may be those of the folder's nodes, and no advice must lead to them.
    if (foreign.length > 0) {
      const differences = [foreignWarning(foreign, clusterId, pathOf)];
      return { differences, unfinished: [], responses, isOtherCluster: true };
    }
    // Waiting does not help, and the other remedies would send these certificates.
    const revoked = nodes.flatMap((node) => revokedWarning(node, pathOf) ?? []);
    if (revoked.length > 0) return { differences: revoked, unfinished, responses, isOtherCluster: false };
    const warnings = [
      ...nodes.flatMap((node) => warningsOf(node, answers, pathOf)),
      ...unexpectedNodes(nodes, answers, pathOf),
    ];
    if (warnings.length === 0 || performance.now() >= giveUpAt) {
      const all = [...warnings, ...unrecorded.map((node) => unrecordedWarning(node, pathOf))];
      const isConfirmed = responses.some((each) => each.clusterId === clusterId);
      const doubt = `no node has named its cluster, so first make sure that ${pathOf()} is the folder of this one`;
      const differences = all.map((each) =>
        isConfirmed ? each : { ...each, remedy: `${doubt}; then ${each.remedy}` },
      );
      return { differences, unfinished, responses, isOtherCluster: false };
    }
    await pause(roundGapMs);
  }
}

function foreignWarning(foreign: readonly GetClusterResponse[], clusterId: string, pathOf: PathOf): HealthWarning {
  const others = [...new Set(foreign.map((each) => each.clusterId))].join(", ");
  return {
    kind: "folder-differs",
    nodeIds: [...new Set(foreign.map(({ node }) => node?.nodeId ?? ""))].sort(),
    message: `${pathOf()} is the folder of another cluster: it has the CLUSTER_ID ${clusterId}, and the nodes have ${others}`,
    remedy: "use the folder and the profile of the same cluster, and check the endpoints",
  };
}

const answersOf = ({ id }: ExpectedNode, answers: readonly Answer[]): GetClusterResponse[] =>
  answers.flatMap(({ response }) => (response?.node?.nodeId === id ? response : []));

/** The endpoints may be other addresses of the nodes, and may omit some. */
async function askAll(shared: GlobalOptions, nodes: readonly ExpectedNode[]): Promise<Answer[]> {
  const ask = (endpoint: string): Promise<Answer> =>
    callNode(shared, endpoint, ClusterServiceService.getCluster, { request: {}, timeoutMs: callMsMax }).then(
      (response) => ({ endpoint, response }),
      (error: unknown) => ({ endpoint, response: null, error }),
    );
  const endpoints = endpointsOf(shared);
  const answers = await Promise.all(endpoints.map(ask));
  const omitted = nodes.filter((node) => answersOf(node, answers).length === 0 && !endpoints.includes(node.endpoint));
  return [...answers, ...(await Promise.all(omitted.map(({ endpoint }) => ask(endpoint))))];
}

const warning = (kind: string, id: string, message: string, remedy: string): HealthWarning => ({
  kind,
  nodeIds: [id],
  message,
  remedy,
});

function warningsOf(node: ExpectedNode, answers: readonly Answer[], pathOf: PathOf): HealthWarning[] {
  const responses = answersOf(node, answers);
  if (responses.length === 0) return [silenceWarning(node, answers, pathOf)];
  const warnings = responses.flatMap((response) => [
    ...fileWarnings(node, response.node?.files, pathOf),
    ...membershipWarnings(node, response),
    ...(response.health?.warnings ?? [])
      .filter(({ kind, nodeIds }) => relatedKinds.includes(kind) && nodeIds.includes(node.id))
      .map((related) => ({ ...related, nodeIds: [node.id] })),
  ]);
  // Several endpoints can lead to one node.
  return [...new Map(warnings.map((each) => [each.message, each])).values()];
}

/** The advice to copy must not bring back revoked tokens. */
const accessRemedy = (pathOf: PathOf): string =>
  `if ${pathOf("ca")} is your newest copy, send ${pathOf("ca", "access.json")} to the node; an older one restores revoked tokens`;

function silenceWarning(
  { id, name, endpoint }: ExpectedNode,
  answers: readonly Answer[],
  pathOf: PathOf,
): HealthWarning {
  const { response, error } = answers.find((answer) => answer.endpoint === endpoint) as Answer;
  const unknown = (cause: string, remedy: string): HealthWarning =>
    warning("files-unknown", id, `its files are unknown, because ${cause}`, remedy);
  if (response !== null)
    return unknown(`${response.node?.nodeId} responds at ${endpoint}`, `start the folder ${name} on that host`);
  if (accessError(error) !== null)
    return unknown(
      "it rejects the credentials of this command",
      `check the token of your profile; ${accessRemedy(pathOf)}`,
    );
  return unknown(
    `the call to ${endpoint} has failed (${callProblem(error)})`,
    `start the node, send it the files in ${pathOf(name)}, or check the network and the ca.pem of your profile`,
  );
}

function fileWarnings(node: ExpectedNode, files: NodeFiles | undefined, pathOf: PathOf): HealthWarning[] {
  const { id, name, accessDigest, caDigest, certificateDigest } = node;
  if (files === undefined) return [warning("files-unknown", id, "it has not reported its files", "try again")];
  const warnings: HealthWarning[] = [];
  const differs = (file: string, remedy: string): void =>
    void warnings.push(warning("file-differs", id, `its ${file} differs from what ${pathOf()} describes`, remedy));
  const ifNewest = `if ${pathOf("ca")} is your newest copy, send the node`;
  if (files.accessDigest === "") {
    const message = "its access.json is unknown: it has none, or you may not manage the cluster";
    warnings.push(warning("files-unknown", id, message, "use the profile of the operator, and check its ACCESS_FILE"));
  } else if (files.accessDigest !== accessDigest) differs("access.json", accessRemedy(pathOf));
  if (files.caDigest !== caDigest || files.peerCaDigest !== caDigest)
    differs("ca.pem", `${ifNewest} ${pathOf(name, "ca.pem")}; to keep a CA that you have added, put it into that file`);
  const isIssued = files.certificateDigest === certificateDigest && files.peerCertificateDigest === certificateDigest;
  if (certificateDigest !== null && !isIssued)
    differs("node.pem", `${ifNewest} ${pathOf(name, "node.key")} and ${pathOf(name, "node.pem")}, or renew them`);
  return warnings;
}

const unrecordedWarning = ({ id }: ExpectedNode, pathOf: PathOf): HealthWarning =>
  warning(
    "files-unknown",
    id,
    `its certificate is unknown, because ${pathOf("ca", "issued")} does not have it`,
    `run lockmgr renew-certificates ${pathOf()}, and send the new files`,
  );

function revokedWarning({ id, name, revocation }: ExpectedNode, pathOf: PathOf): HealthWarning | null {
  if (revocation === null) return null;
  const message = `${revocation} in ${pathOf("ca", "access.json")}, so the other nodes reject its new connections`;
  const files = `${pathOf(name, "node.key")} and ${pathOf(name, "node.pem")}`;
  const remedy = `before any restart, run lockmgr renew-certificates ${pathOf()}, and send each node its files, such as ${files}`;
  return warning("certificate-revoked", id, message, remedy);
}

function membershipWarnings({ id }: ExpectedNode, { members }: GetClusterResponse): HealthWarning[] {
  const role = members.find(({ nodeId }) => nodeId === id)?.role;
  if (role === MemberRole.MEMBER_ROLE_LEADER || role === MemberRole.MEMBER_ROLE_FOLLOWER) return [];
  const problem = members.length === 0 ? "it reaches no leader" : "it is no voter of the cluster";
  return [warning("members-differ", id, problem, "wait if it is new, or read its log; see lockmgr member list")];
}

function unexpectedNodes(nodes: readonly ExpectedNode[], answers: readonly Answer[], pathOf: PathOf): HealthWarning[] {
  const members = new Set(answers.flatMap(({ response }) => response?.members.map(({ nodeId }) => nodeId) ?? []));
  const responders = answers.flatMap(({ response }) => response?.node?.nodeId ?? []);
  return [...new Set([...members, ...responders])]
    .filter((id) => !nodes.some((node) => node.id === id))
    .map((id) => {
      const removal = members.has(id) ? `run lockmgr member remove ${id}` : "stop it, and correct the endpoints";
      const remedy = `use your newest copy of ${pathOf("ca")}; if the node should go, ${removal}`;
      return warning("members-differ", id, `${pathOf("ca")} does not describe this node`, remedy);
    });
}
