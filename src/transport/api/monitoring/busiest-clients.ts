// Names the busiest clients of this node and of the cluster, for `GetCluster` and the log. A session that resumes a
// lease sends no owner, so the lock table is asked. That happens only for clients that are shown. A member whose
// clients are unknown is listed as missing, never as idle.

import type { Logger } from "pino";
import { type LeaseId, leaseId, millis } from "../../../actors/core/scalars.ts";
import { isWithin } from "../../../actors/formats/principals.ts";
import type { NodeInspection } from "../../../host/control.ts";
import { candidatesMax, ratesOf, reportedClients, shownMax, toReported } from "../../client-rates.ts";
import type { BusiestClients, BusyClient, ClusterClients, MemberClient } from "../../generated/lockmgr/v1/cluster.ts";
import { type ClientReporter, factsOf } from "../../node-facts.ts";
import type { ReportedClient } from "../../peers/protocol.ts";
import type { Identity } from "../../security/access-file.ts";
import type { RequestContext as Context } from "../request-context.ts";
import { internal, run, thisNode } from "../requests/request.ts";

type Candidate = ReportedClient & Pick<MemberClient, "nodeId">;

const lookUpMsMax = millis(500);
const ownersMax = 256;
const warningPauseMs = 60_000;

const missingReasons = { silent: "no-report", unmeasured: "not-measured" } as const;

/** A viewer sees the clients whose leases it may list. Null: there is no access file. Undefined: it sees all. */
const onlyPrincipalOf = (viewer: Identity | null): string | undefined =>
  viewer === null || isWithin("", viewer.may.see) ? undefined : viewer.name;

/** Of this node. */
export async function busiestClients(
  context: Context,
  node: NodeInspection,
  viewer: Identity | null,
): Promise<BusiestClients> {
  const principal = onlyPrincipalOf(viewer);
  const own = ownReporter(context, node);
  const busiest = await busiestOf(context, candidatesOf(own), principal);
  return {
    clients: busiest.map(({ nodeId: _, ...client }) => client),
    measured: own.clients !== "unmeasured",
    principal,
  };
}

/** Of all members, including this node. */
export async function clusterClients(
  context: Context,
  node: NodeInspection,
  viewer: Identity | null,
): Promise<ClusterClients> {
  const principal = onlyPrincipalOf(viewer);
  const { raft, peers } = factsOf(node);
  const own = ownReporter(context, node);
  const reporters = [own, ...(peers?.clientReporters ?? [])];
  const members = [...new Set([own.node, ...(raft?.members ?? [])])]
    .sort()
    .map((id): ClientReporter => reporters.find((each) => each.node === id) ?? { node: id, clients: "silent" });
  const missing = members.flatMap(({ node: nodeId, clients }) =>
    typeof clients === "string" ? { nodeId, reason: missingReasons[clients] } : [],
  );
  return { clients: await busiestOf(context, members.flatMap(candidatesOf), principal), missing, principal };
}

const ownReporter = ({ settings }: Context, node: NodeInspection): ClientReporter => ({
  node: settings.config.node.nodeId,
  clients: reportedClients(node, settings.ioThreads) ?? "unmeasured",
});

const candidatesOf = ({ node: nodeId, clients }: ClientReporter): Candidate[] =>
  typeof clients === "string" ? [] : clients.map((client) => ({ ...client, nodeId }));

async function busiestOf(
  context: Context,
  candidates: readonly Candidate[],
  principal: string | undefined,
): Promise<MemberClient[]> {
  const named = candidates
    .filter((client) => principal === undefined || client.principal === principal)
    .sort((one, other) => other.perSecond - one.perSecond)
    .slice(0, candidatesMax)
    .map(async (client) => ({ nodeId: client.nodeId, ...(await withOwner(context, client)) }));
  // A client that has reconnected was counted under its owner, and then under its lease.
  const clients = new Map<string, MemberClient>();
  for (const client of await Promise.all(named)) {
    const key = JSON.stringify([client.nodeId, client.principal, client.address, client.owner || clients.size]);
    clients.set(key, { ...client, callsPerSecond: client.callsPerSecond + (clients.get(key)?.callsPerSecond ?? 0) });
  }
  const busiest = [...clients.values()].sort((one, other) => other.callsPerSecond - one.callsPerSecond);
  return busiest.slice(0, shownMax).map(rounded);
}

/** Warns about the held-back client with the most waiting calls, at most once a minute. */
export function newHeldBackLog(context: Context, log: Logger): (node: NodeInspection) => Promise<void> {
  let warnedAt = Number.NEGATIVE_INFINITY;
  return async (node) => {
    if (context.now() - warnedAt < warningPauseMs) return;
    const [rate] = (ratesOf(node, context.settings.ioThreads) ?? []).sort((one, other) => other.waiting - one.waiting);
    if (rate === undefined || rate.waiting === 0) return;
    warnedAt = context.now();
    log.warn(
      { ...rounded(await withOwner(context, toReported(rate))), waitingCalls: rate.waiting },
      "a busy client's calls have been held back for 10 s; reduce its concurrency",
    );
  };
}

async function withOwner(context: Context, client: ReportedClient): Promise<BusyClient> {
  const { lease, address, principal, perSecond } = client;
  const owner = lease === null ? client.owner : await ownerOf(context, lease, principal);
  return { owner, address, principal, callsPerSecond: perSecond };
}

const rounded = <Client extends BusyClient>(client: Client): Client => ({
  ...client,
  callsPerSecond: Math.round(10 * client.callsPerSecond) / 10,
});

/** By thread. The owner of a lease never changes. */
const knownOwners = new WeakMap<Context, Map<string, Promise<string>>>();

/** Empty if the lease has ended, belongs to another principal, or the leader does not respond in time. */
async function ownerOf(context: Context, lease: LeaseId, principal: string): Promise<string> {
  const { calls, clusterStatus } = context;
  const owners = knownOwners.get(context) ?? new Map<string, Promise<string>>();
  knownOwners.set(context, owners);
  const key = `${lease} ${principal}`;
  const known = owners.get(key);
  if (known !== undefined) return known;
  if (lease < 1 || calls.isClosed() || clusterStatus()?.leaderReachable !== true) return "";
  if (owners.size >= ownersMax) owners.clear();
  const owner = new Promise<string>((resolve) => {
    const filter = { owner: "", after: leaseId(lease - 1), limit: 1, ...(principal !== "" && { principal }) };
    const lookUp = { input: { type: "leases", ...filter }, caller: thisNode, left: lookUpMsMax } as const;
    run(context, internal(), lookUp, (result) => {
      const leases = "leases" in result && result.type === "leaseList" ? result.leases : null;
      if (leases === null) owners.delete(key);
      resolve(leases?.[0]?.lease === lease ? leases[0].owner : "");
    });
  });
  owners.set(key, owner);
  return owner;
}
