// What each principal uses, for the metrics, and who may see it. Names come only from access files, so clients cannot
// add series.

import { isWithin } from "../../../actors/formats/principals.ts";
import type { NodeInspection } from "../../../host/control.ts";
import type { Identity } from "../../security/access-file.ts";
import { callsKey } from "../metrics.ts";

export const resources = ["leases", "locks", "waiting", "bytes"] as const;
export type Resource = (typeof resources)[number];

export interface PrincipalUsage {
  readonly name: string;
  /** In the lock table. Null if the lock actor has not responded. */
  readonly used: Readonly<Record<Resource, number>> | null;
  readonly limits: Readonly<Partial<Record<Resource, number | undefined>>>;
  /** On this node; see `callsKey`. Null if the actor `clients` has not responded. */
  readonly calls: readonly number[] | null;
}

/** The lock actor reports under this prefix and a name: the `resources`, followed by its share of the table. */
const usagePrefix = "usage ";

/**
 * The principals of the access file, and former ones that still have something in the lock table. `reader` sees only
 * itself, unless it may see all locks.
 */
export function principalUsages(
  { lock, clients }: NodeInspection,
  principals: readonly Identity[],
  reader: Identity | null,
): PrincipalUsage[] {
  const quotas = new Map(principals.map(({ name, principal }) => [name, principal.quotas]));
  const inTable = Object.keys(lock ?? {}).flatMap((key) =>
    key.startsWith(usagePrefix) ? key.slice(usagePrefix.length) : [],
  );
  const names = reader === null || isWithin("", reader.may.see) ? [...quotas.keys(), ...inTable] : [reader.name];
  return [...new Set(names)].map((name) => {
    const [leases = 0, locks = 0, waiting = 0, bytes = 0, share] = numbersIn(lock?.[usagePrefix + name]);
    const own = quotas.get(name);
    return {
      name,
      used: lock === undefined ? null : { leases, locks, waiting, bytes },
      limits: { ...own, bytes: share === undefined ? own?.bytes : Math.min(share, own?.bytes ?? share) },
      calls: clients === undefined ? null : numbersIn(clients[callsKey(name)]),
    };
  });
}

const numbersIn = (value: unknown): readonly number[] => (Array.isArray(value) ? value : []);
