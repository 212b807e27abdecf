// What an operator's action is, and which locks it would end. A grant can have several locks, and a lock several
// holders, so the row that the operator has clicked does not show that.

import type { Get } from "./contention.ts";
import type { Holder, Lock, LockPage, Verification, Waiter, WaiterPage, Yielding } from "./responses.ts";
import { lockPath, withQuery } from "./routes.ts";

export interface Grant {
  readonly lock: string;
  readonly holder: Holder;
}

/** It names one grant, request or lease, so it cannot hit a successor. */
export type Action =
  | ({ readonly type: "force" | "yield" } & Grant)
  | { readonly type: "cancel"; readonly waiter: Waiter }
  | { readonly type: "revoke"; readonly lease: number; readonly owner: string };

/** Equal for an action and its repetition. */
export function keyOfAction(action: Action): string {
  if (action.type === "cancel") return `cancel ${action.waiter.request}`;
  return `${action.type} ${action.type === "revoke" ? action.lease : action.holder.token}`;
}

/** The last yield request for one lock of a grant. A new request replaces only that of the same lock. */
export interface PendingYield extends Yielding {
  readonly lock: string;
}

export interface Scope {
  /** The locks that the client would lose. The one that the operator has chosen comes first. */
  readonly held: readonly string[];
  /** Those of them that have other grants, with their owners. */
  readonly remaining: readonly { readonly lock: string; readonly owners: readonly string[] }[];
  /** The locks whose queues it would leave. */
  readonly awaited: readonly string[];
  /** For a yield request: those that the grant has already. That of the chosen lock comes first. */
  readonly yields: readonly PendingYield[];
  /** False if the lease has more locks or requests than were read. */
  readonly isComplete: boolean;
}

export const scopePagesMax = 5;
const distinct = (names: readonly string[]): string[] => [...new Set(names)];

export const locksOfWaiter = ({ demands }: Waiter): string[] => demands.map(({ lock }) => lock);

export async function readScope(get: Get, action: Action): Promise<Scope> {
  if (action.type === "cancel") {
    return { held: [], remaining: [], awaited: locksOfWaiter(action.waiter), yields: [], isComplete: true };
  }
  const isLease = action.type === "revoke";
  const lease_id = isLease ? action.lease : action.holder.lease_id;
  const ends = (holder: Holder): boolean =>
    isLease ? holder.lease_id === lease_id : holder.token === action.holder.token;
  const lockPages = await readPages<LockPage>(get, "v1/locks", lease_id);
  const waiterPages = isLease ? await readPages<WaiterPage>(get, "v1/waiters", lease_id) : [];
  const listed = lockPages.flatMap(({ locks }) => locks);
  const isChosen = ({ name }: Lock): number => Number(!isLease && name === action.lock);
  const locks = listed.filter(({ holders }) => isLease || holders.some(ends)).sort((a, b) => isChosen(b) - isChosen(a));
  // The node lists only the oldest holders of a lock.
  const hasAllGrants = isLease || listed.every(({ holders }) => holders.some((each) => each.lease_id === lease_id));
  return {
    held: locks.map(({ name }) => name),
    remaining: locks
      .map(({ name, holders }) => ({
        lock: name,
        owners: distinct(holders.filter((holder) => !ends(holder)).map(({ owner }) => owner)),
      }))
      .filter(({ owners }) => owners.length > 0),
    awaited: distinct(waiterPages.flatMap(({ waiters }) => waiters.flatMap(locksOfWaiter))),
    yields: action.type === "yield" ? await readYields(get, action, locks) : [],
    isComplete: hasAllGrants && [lockPages, waiterPages].every((pages) => !pages.at(-1)?.next_page_token),
  };
}

/** Unlike a list, this read is confirmed by the leader, and finds a grant among any number of holders. */
export async function readYielding(get: Get, { lock, holder: { token } }: Grant): Promise<Yielding | undefined> {
  return (await get<Verification>(withQuery(`${lockPath(lock)}:verify`, { token }))).holder?.yielding;
}

async function readYields(get: Get, grant: Grant, locks: readonly Lock[]): Promise<PendingYield[]> {
  const others = locks
    .filter(({ name }) => name !== grant.lock)
    .map(({ name, holders }) => [name, holders.find(({ token }) => token === grant.holder.token)?.yielding] as const);
  const all = [[grant.lock, await readYielding(get, grant)] as const, ...others];
  return all.flatMap(([lock, yielding]) => (yielding === undefined ? [] : [{ ...yielding, lock }]));
}

async function readPages<Page extends LockPage | WaiterPage>(get: Get, path: string, lease: number): Promise<Page[]> {
  const pages: Page[] = [];
  do {
    const query = { lease_id: lease, page_size: 1_000, page_token: pages.at(-1)?.next_page_token ?? "" };
    pages.push(await get<Page>(withQuery(path, query)));
  } while (pages.at(-1)?.next_page_token && pages.length < scopePagesMax);
  return pages;
}
