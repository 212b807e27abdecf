// `lockmgr health`: whether the cluster has a leader, and the warnings. A node decides those about its members, and this
// command those about other clusters. They go to standard error. Without --strict, most leave the exit code at 0.
// With --strict or --expect, each endpoint must also show that it serves.

import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import {
  ClusterServiceService,
  type GetClusterResponse,
  type HealthWarning,
  type Stranger,
} from "../../transport/generated/lockmgr/v1/cluster.ts";
import { LockServiceService } from "../../transport/generated/lowkey/v1/lock.ts";
import { type Call, durationOf, setAction } from "../command.ts";
import { endpointsOf, type GlobalOptions, withClient } from "../connection.ts";
import { CommandError, exitCodes, failureOf } from "../exit.ts";
import { accessError, callNode, callProblem } from "../node-client.ts";
import { escaped } from "../output.ts";
import { type Evidence, endpointEvidence, type Findings } from "./endpoint-evidence.ts";
import { expectFolder } from "./expected-files.ts";
import { correctedWarnings } from "./own-answers.ts";
import { type EndpointResponse, reachesLeader, splitWarnings } from "./several-clusters.ts";

/** How long `health` looks for the cause after it has failed. */
const diagnosisMs = 1_000;
/** How long a silent endpoint may delay the result without --strict. */
const stragglerMs = 1_000;
const warningsMsDefault = 10_000;
/** A node waits a second for a leader before it responds. */
const evidenceAfterFailureMs = 3_000;
/** The service then grants a lock twice, or not at all. `other-cluster` is absent: a staging node can cause it. */
const failingKinds: readonly string[] = ["several-clusters", "lock-table-full"];

const expectHelp = `
With --expect, the command waits until every node of the directory is a voter, and uses the access file, the CAs and the
certificate that the directory describes. It waits for 30s unless you give --timeout, and then names each difference
with its remedy. It also checks nodes that are not among the endpoints, but neither clients nor a proxy. Between the
steps of replace-token or replace-ca, it succeeds, and names the command that finishes the task.`;

export function addHealthCommand(program: Command): void {
  const command = program
    .command("health")
    .description("check the cluster and print warnings; exit with 70 for no leader, two clusters or a full lock table")
    .addHelpText("after", expectHelp)
    .option("--timeout <duration>", "how long to keep trying (default: 10s, or until all endpoints refuse connections)")
    .option("--strict", "also exit with 70 on a warning, or if any endpoint is not confirmed to be serving")
    .option(
      "--expect <directory>",
      "also exit with 70 unless all endpoints are serving and use the files in this cluster directory",
    );
  setAction(command, health);
}

async function health(call: Call): Promise<number> {
  const { shared, options } = call;
  const timeoutMs = options.timeout === undefined ? undefined : durationOf(call, "timeout", "--timeout");
  const isStrict = options.strict === true;
  const needsEvidence = isStrict || options.expect !== undefined;
  // This comes first, because the nodes may accept the caller only with the new files.
  const expected = options.expect === undefined ? null : await expectFolder(call, String(options.expect), timeoutMs);
  const { differences = [], unfinished = [], responses = [] } = expected ?? {};
  if (expected?.isOtherCluster) {
    print(call, "the folder is of another cluster", { warnings: differences, notes: [] });
    return exitCodes.server;
  }
  try {
    await checkLeader(shared, timeoutMs);
  } catch (error) {
    if (!needsEvidence || failureOf(error).exitCode === exitCodes.usage) throw error;
    const { warnings, notes } = await endpointEvidence(shared, evidenceAfterFailureMs);
    print(call, "no endpoint serves", { warnings: [...warnings, ...differences], notes });
    throw error;
  }
  const pendingEvidence = needsEvidence ? endpointEvidence(shared, timeoutMs ?? warningsMsDefault) : null;
  const [evidence, cluster] = await Promise.all([
    pendingEvidence ?? { warnings: [], notes: [] },
    clusterFindings(shared, pendingEvidence, responses, timeoutMs),
  ]);
  const demanded = [...evidence.warnings, ...differences];
  const isRepeated = ({ message }: HealthWarning): boolean => differences.some((each) => each.message === message);
  const warnings = [...demanded, ...cluster.warnings.filter((each) => !isRepeated(each))];
  const isHealthy = demanded.length === 0 && !warnings.some(({ kind }) => isStrict || failingKinds.includes(kind));
  const problem = isHealthy ? null : `${warnings.length} ${warnings.length === 1 ? "warning" : "warnings"}`;
  // The evidence names such endpoints with their causes.
  const unconfirmed = needsEvidence ? [] : cluster.unconfirmed;
  print(call, problem, { warnings, notes: [...evidence.notes, ...cluster.notes] }, unfinished, unconfirmed);
  return isHealthy ? exitCodes.done : exitCodes.server;
}

function print(
  { output }: Call,
  problem: string | null,
  { warnings, notes }: Findings,
  unfinished: readonly string[] = [],
  unconfirmed: readonly string[] = [],
): void {
  const more = {
    ...(notes.length > 0 && { notes }),
    ...(unfinished.length > 0 && { unfinished }),
    ...(unconfirmed.length > 0 && { unconfirmed }),
  };
  output.either({ healthy: problem === null, warnings, ...more }, () => {
    const verdict = problem === null ? "healthy: the cluster has a leader" : `unhealthy: ${problem}`;
    const doubts =
      unconfirmed.length === 0 ? [] : [`not confirmed to serve: ${escaped(unconfirmed.join(", "))} (see --strict)`];
    output.line([verdict, ...doubts, ...unfinished.map((each) => `unfinished: ${escaped(each)}`)].join("; "));
    for (const { nodeIds, message, remedy } of warnings)
      output.note(`warning: ${nodeIds.length > 0 ? `${nodeIds.join(", ")}: ` : ""}${message}; ${remedy}`);
    for (const note of notes) output.note(`note: ${note}`);
  });
}

/** A session begins only when a quorum has confirmed the leader. A node's own status may name one that is gone. */
async function checkLeader(shared: GlobalOptions, connectTimeoutMs: number | undefined): Promise<void> {
  try {
    const options = connectTimeoutMs === undefined ? {} : { connectTimeoutMs };
    await withClient(shared, options, async () => undefined);
  } catch (error) {
    // After a short timeout, the SDK knows only the errors of the nodes that are down.
    const leaderless = failureOf(error).code === "UNREACHABLE" ? await leaderlessEndpoints(shared) : [];
    if (leaderless.length === 0) throw error;
    const message = `no leader is known at ${leaderless.join(", ")}; find the missing nodes: lockmgr status`;
    throw new CommandError("NO_QUORUM", exitCodes.server, message);
  }
}

async function leaderlessEndpoints(shared: GlobalOptions): Promise<string[]> {
  const endpoints = endpointsOf(shared);
  const options = { request: {}, timeoutMs: diagnosisMs };
  const results = await Promise.allSettled(
    endpoints.map((endpoint) => callNode(shared, endpoint, LockServiceService.getStatus, options)),
  );
  return endpoints.filter((_, index) => {
    const result = results[index];
    return result?.status === "fulfilled" && result.value.leaderAddress === "";
  });
}

/** Takes the first list of a node that has a leader. A node that is cut off would call all others unknown. */
async function clusterFindings(
  shared: GlobalOptions,
  evidence: Promise<Evidence> | null,
  earlier: readonly GetClusterResponse[],
  timeoutMs = warningsMsDefault,
): Promise<Findings & { readonly unconfirmed: readonly string[] }> {
  const hasEvidence = evidence !== null;
  const reached: EndpointResponse[] = [];
  const rejecting: string[] = [];
  const strangers = new Map<string, Stranger>();
  const responses = [...earlier];
  const lists = endpointsOf(shared).map(async (endpoint) => {
    const fail = (problem: string): Promise<never> => Promise.reject(new Error(`${endpoint}: ${problem}`));
    const call = callNode(shared, endpoint, ClusterServiceService.getCluster, { request: {}, timeoutMs });
    const response = await call.catch((error) => {
      if (accessError(error)?.code === "UNAUTHENTICATED") rejecting.push(endpoint);
      return fail(callProblem(error));
    });
    responses.push(response);
    reached.push({ endpoint, cluster: response });
    for (const stranger of response.strangers) strangers.set(`${stranger.clusterUid} ${stranger.nodeId}`, stranger);
    return response.leader === "" ? fail("no leader") : response;
  });
  const listing = await Promise.any(lists).catch(({ errors }: AggregateError): HealthWarning => {
    const message = `the state is unknown (${errors.map((error: Error) => error.message).join("; ")})`;
    return { kind: "unknown", nodeIds: [], message, remedy: "try again" };
  });
  const all = Promise.allSettled(lists);
  await (hasEvidence ? all : Promise.race([all, sleep(stragglerMs, null, { ref: false })]));
  const ofEndpoints = [
    ...splitWarnings(hasEvidence ? (await evidence).responses : reached),
    ...[...strangers.values()].map(strangerWarning),
    // The evidence names these endpoints already.
    ...(hasEvidence ? [] : rejecting.sort().map(rejectionWarning)),
  ];
  const serving = reached.filter(({ cluster }) => reachesLeader(cluster)).map(({ endpoint }) => endpoint);
  const unconfirmed = endpointsOf(shared).filter((endpoint) => !serving.includes(endpoint));
  if ("kind" in listing) return { warnings: [...ofEndpoints, listing], notes: [], unconfirmed };
  return {
    warnings: [...ofEndpoints, ...correctedWarnings(listing, responses)],
    notes: toleranceNotes(listing),
    unconfirmed,
  };
}

const toleranceNotes = ({ members, health }: GetClusterResponse): string[] =>
  members.length > 1 && health?.toleratedFailures === 0
    ? ["the loss of one more node could stop the cluster; start the members that are missing, or add nodes or regions"]
    : [];

const strangerWarning = ({ nodeId, address }: Stranger): HealthWarning => ({
  kind: "other-cluster",
  nodeIds: [],
  message: `${nodeId} of another cluster was met at ${address} in the last minute`,
  remedy: "if clients use both clusters, this is a split brain: see docs/operate/ACCIDENTS.md",
});

/** A cluster that returns after a restore lacks the tokens that were made since then. */
const rejectionWarning = (endpoint: string): HealthWarning => ({
  kind: "credentials-rejected",
  nodeIds: [],
  message: `the endpoint ${endpoint} rejects credentials that another one accepts`,
  remedy: "copy the current ACCESS_FILE to that node, or check whether it belongs to another cluster",
});
