// Names the busiest clients of this node, for `GetCluster` and the log, from the reports of its I/O threads. A session
// that resumes a lease sends no owner, so the lock table is asked. That happens only for clients that are shown.

import type { Logger } from "pino";
import { type LeaseId, leaseId, millis } from "../../../actors/core/scalars.ts";
import { isWithin } from "../../../actors/formats/principals.ts";
import type { NodeInspection } from "../../../host/control.ts";
import type { BusiestClients, BusyClient } from "../../generated/lockmgr/v1/cluster.ts";
import type { Identity } from "../../security/access-file.ts";
import type { ClientRate, Name } from "../admission/call-counts.ts";
import { requestMessage } from "../authorization.ts";
import { type RequestContext, requestBytesExtra } from "../request-context.ts";

type Context = Pick<RequestContext, "settings" | "calls" | "post" | "now" | "clusterStatus">;

/** Each I/O thread reports its `ClientRate`s under this key. */
export const ratesKey = (instance: number): string => `client rates ${instance}`;

const shownMax = 5;
/** Clients without a session show the owner that at least this part of their calls names. */
const namedShareMin = 1 / 3;
const lookUpMsMax = millis(500);
const ownersMax = 256;
const warningPauseMs = 60_000;

/** A viewer sees the clients whose leases it may list. Null: there is no access file. */
export async function busiestClients(
  context: Context,
  node: NodeInspection,
  viewer: Identity | null,
): Promise<BusiestClients> {
  const principal = viewer === null || isWithin("", viewer.may.see) ? undefined : viewer.name;
  const rates = ratesOf(node, context.settings.ioThreads);
  const candidates = (rates ?? [])
    .filter((rate) => rate.perSecond > 0 && (principal === undefined || rate.principal === principal))
    .sort((one, other) => other.perSecond - one.perSecond)
    .slice(0, 2 * shownMax);
  // A client that has reconnected was counted under its owner, and then under its lease.
  const clients = new Map<string, BusyClient>();
  for (const client of await Promise.all(candidates.map((rate) => withOwner(context, rate)))) {
    const key = JSON.stringify([client.principal, client.address, client.owner || clients.size]);
    clients.set(key, { ...client, callsPerSecond: client.callsPerSecond + (clients.get(key)?.callsPerSecond ?? 0) });
  }
  const busiest = [...clients.values()].sort((one, other) => other.callsPerSecond - one.callsPerSecond);
  return { clients: busiest.slice(0, shownMax).map(rounded), measured: rates !== null, principal };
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
      { ...rounded(await withOwner(context, rate)), waitingCalls: rate.waiting },
      "a busy client's calls have been held back for 10 s; reduce its concurrency",
    );
  };
}

/** The sums over all threads. Null until each has measured an interval. */
function ratesOf({ clients }: NodeInspection, threads: number): ClientRate[] | null {
  const sums = new Map<string, ClientRate>();
  for (let instance = 0; instance < threads; instance += 1) {
    const rates = clients?.[ratesKey(instance)] as readonly ClientRate[] | undefined;
    if (rates === undefined) return null;
    for (const rate of rates) {
      const { perSecond = 0, waiting = 0, names = [] } = sums.get(rate.key) ?? {};
      const added = { perSecond: perSecond + rate.perSecond, waiting: waiting + rate.waiting };
      sums.set(rate.key, { ...rate, ...added, names: [...names, ...rate.names] });
    }
  }
  return [...sums.values()];
}

function mostNamed({ names, perSecond }: ClientRate): Name {
  const sums = new Map<Name, number>();
  for (const [name, rate] of names) sums.set(name, rate + (sums.get(name) ?? 0));
  const [name, rate] = [...sums].sort(([, one], [, other]) => other - one)[0] ?? ["", 0];
  return rate >= namedShareMin * perSecond ? name : "";
}

async function withOwner(context: Context, rate: ClientRate): Promise<BusyClient> {
  const { address, principal, perSecond } = rate;
  const name = rate.name ?? mostNamed(rate);
  const owner = typeof name === "string" ? name : await ownerOf(context, name, principal);
  return { owner, address, principal, callsPerSecond: perSecond };
}

const rounded = (client: BusyClient): BusyClient => ({
  ...client,
  callsPerSecond: Math.round(10 * client.callsPerSecond) / 10,
});

/** By thread. The owner of a lease never changes. */
const knownOwners = new WeakMap<Context, Map<string, Promise<string>>>();

/** Empty if the lease has ended, belongs to another principal, or the leader does not respond in time. */
async function ownerOf(context: Context, lease: LeaseId, principal: string): Promise<string> {
  const { calls, post, clusterStatus } = context;
  const owners = knownOwners.get(context) ?? new Map<string, Promise<string>>();
  knownOwners.set(context, owners);
  const key = `${lease} ${principal}`;
  const known = owners.get(key);
  if (known !== undefined) return known;
  if (lease < 1 || calls.isClosed() || clusterStatus()?.leaderReachable !== true) return "";
  if (owners.size >= ownersMax) owners.clear();
  const owner = new Promise<string>((resolve) => {
    const call = calls.open({
      onResult: (result) => {
        if (result.type !== "leaseList") owners.delete(key);
        const [view] = result.type === "leaseList" ? result.leases : [];
        resolve(view?.lease === lease ? view.owner : "");
      },
    });
    const filter = { owner: "", after: leaseId(lease - 1), limit: 1, ...(principal !== "" && { principal }) };
    const request = { operation: { type: "leases", ...filter }, requestId: null } as const;
    post(requestMessage(request, { call, bytes: requestBytesExtra, budget: lookUpMsMax }));
  });
  owners.set(key, owner);
  return owner;
}
