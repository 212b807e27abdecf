// Adds up the calls that the I/O threads of this node have counted for each client, and selects those that the node
// reports to itself and to the other members. It never looks up the owner of a lease.

import type { NodeInspection } from "../host/control.ts";
import type { ClientRate, Name } from "./api/admission/call-counts.ts";
import type { ReportedClient } from "./peers/protocol.ts";

/** Each I/O thread reports its `ClientRate`s under this key. */
export const ratesKey = (instance: number): string => `client rates ${instance}`;

export const shownMax = 5;
/** More than are shown, because a client that has reconnected was counted under its owner, and then under its lease. */
export const candidatesMax = 2 * shownMax;
/** Clients without a session show the owner that at least this part of their calls names. */
const namedShareMin = 1 / 3;

/** The sums over all threads. Null until each has measured an interval. */
export function ratesOf({ clients }: NodeInspection, threads: number): ClientRate[] | null {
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

/** The busiest clients of each principal, because a viewer may see only its own. Null until they are measured. */
export function reportedClients(node: NodeInspection, threads: number): ReportedClient[] | null {
  const rates = ratesOf(node, threads);
  if (rates === null) return null;
  const seen = new Map<string, number>();
  const isAmongFirst = ({ principal }: ClientRate): boolean => {
    const before = seen.get(principal) ?? 0;
    seen.set(principal, before + 1);
    return before < candidatesMax;
  };
  return rates
    .filter(({ perSecond }) => perSecond > 0)
    .sort((one, other) => other.perSecond - one.perSecond)
    .filter(isAmongFirst)
    .map(toReported);
}

export function toReported(rate: ClientRate): ReportedClient {
  const { address, principal, perSecond } = rate;
  const name = rate.name ?? mostNamed(rate);
  if (typeof name === "string") return { owner: name, lease: null, address, principal, perSecond };
  // A client can name any number, but only a safe integer is a lease, and can be encoded.
  return { owner: "", lease: Number.isSafeInteger(name) && name >= 1 ? name : null, address, principal, perSecond };
}

function mostNamed({ names, perSecond }: ClientRate): Name {
  const sums = new Map<Name, number>();
  for (const [name, rate] of names) sums.set(name, rate + (sums.get(name) ?? 0));
  const [name, rate] = [...sums].sort(([, one], [, other]) => other - one)[0] ?? ["", 0];
  return rate >= namedShareMin * perSecond ? name : "";
}
