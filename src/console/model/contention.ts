// Reads who waits for whom. It begins with the queues behind the oldest grants, and follows their chains, so no number
// of busy locks or elections hides an old hold. The node responds to these reads also without a leader.

import {
  type Blocker,
  blockersOf,
  hasOldHold,
  hasOnlyCandidates,
  isStalled,
  keyOf,
  requestOf,
  unexplained,
} from "./blockers.ts";
import { waitsAround } from "./chains.ts";
import type { Queue, Queues, Wait, Waits } from "./responses.ts";
import { withQuery } from "./routes.ts";

export interface Contention {
  readonly queues: Queues;
  /** Whether the queues that are left out have only candidates. */
  readonly hasAllQueues: boolean;
  /** Whether all queues with the sought prefix were read. */
  readonly isSearchComplete: boolean;
  /** Whether a sought lock has a queue. */
  readonly hasSoughtQueue: boolean;
  readonly waits: readonly Wait[];
  /** Those that are connected with the sought locks. */
  readonly soughtWaits: readonly Wait[];
  /** Whether `waits` has all edges of the queues that were wanted. */
  readonly isComplete: boolean;
  readonly blockers: readonly Blocker[];
  /** Those that a sought lock is blocked by. */
  readonly soughtBlockers: readonly Blocker[];
  /** The stalled queues that no card explains. */
  readonly stalls: readonly Queue[];
}

/** Rejects with an error that has the HTTP `status`. */
export type Get = <Body>(path: string) => Promise<Body>;

/** The limits of the API for one request. */
export const queuesMax = 1_000;
const locksMax = 100;
const edgesMax = 500;
/** The most requests for one graph. */
const graphReadsMax = 20;
/** Proxies commonly limit the first line of a request to 8 KiB. */
const pathLengthMax = 7_000;
/** The most queues that are read one by one. */
const lookupsMax = 3;

const readQueues = (get: Get, prefix: string): Promise<Queues> =>
  get(withQuery("v1/queues", { prefix, order: "grant_age", limit: queuesMax }));

/** The queues of these locks are read first, and only they have cards and stalls. The graph has the others too. */
export interface Sought {
  readonly prefix: string;
  /** Whether the prefix is the whole name. */
  readonly isExact: boolean;
}

export interface Extent extends Sought {
  /** The graph is the largest response. Unless it is drawn, it is read only for old holds and stalled queues. */
  readonly isDrawn: boolean;
}

export async function readContention(get: Get, { isDrawn, prefix, isExact }: Extent): Promise<Contention> {
  const queues = await readQueues(get, "");
  const isSought = (lock: string): boolean => (isExact ? lock === prefix : lock.startsWith(prefix));
  const withPrefix = prefix === "" ? queues : await readQueues(get, prefix);
  const sought = prefix === "" ? [] : withPrefix.queues.filter(({ lock }) => isSought(lock));
  const listed = [...new Map([...sought, ...queues.queues].map((queue) => [queue.lock, queue])).values()];
  const wanted = listed.filter((queue) => isDrawn || hasOldHold(queue) || isStalled(queue));
  const last = queues.queues.at(-1);
  const isCut = queues.total > queues.queues.length || !queues.complete;
  const areMoreWanted = isCut && wanted.includes(last as Queue);
  const { waits, complete, locks } = await readWaits(
    get,
    wanted.map(({ lock }) => lock),
  );
  const ends = areMoreWanted ? await endsOfChains(get, waits, listed) : [];
  const blockers = blockersOf(waits, [...listed, ...ends]);
  return {
    queues,
    hasAllQueues: !isCut || (queues.complete && last !== undefined && hasOnlyCandidates(last)),
    isSearchComplete: withPrefix.complete && withPrefix.total <= withPrefix.queues.length,
    hasSoughtQueue: listed.some(({ lock }) => isSought(lock)),
    waits,
    soughtWaits: waitsAround(waits, isSought),
    isComplete: complete && !areMoreWanted,
    blockers,
    soughtBlockers: blockers.filter((each) => [...each.wanted].some(isSought)),
    stalls: unexplained(
      wanted.filter(({ lock }) => locks.has(lock) && isSought(lock)),
      blockers,
    ),
  };
}

interface Chains extends Pick<Waits, "waits" | "complete"> {
  /** The locks whose chains were read. */
  readonly locks: ReadonlySet<string>;
}

/** Reads the chains that begin at these locks, with as few requests as possible. */
export async function readWaits(get: Get, wanted: readonly string[]): Promise<Chains> {
  const edges = new Map<string, Wait>();
  const locks = new Set<string>();
  let [rest, complete] = [wanted, true];
  for (let reads = 0; rest.length > 0 && reads < graphReadsMax; reads += 1) {
    const { path, named } = graphRequestFor(rest);
    const page = await get<Waits>(path);
    for (const wait of page.waits) {
      edges.set(JSON.stringify([requestOf(wait), keyOf(wait.waiter), wait.lock, keyOf(wait.blocker)]), wait);
    }
    // A full page can end before it reaches some locks, which the next request then names again.
    const reached = new Set(page.waits.map(({ lock }) => lock));
    for (const lock of named) if (page.complete || lock === named[0] || reached.has(lock)) locks.add(lock);
    rest = rest.filter((lock) => !locks.has(lock));
    complete &&= page.complete;
  }
  return { waits: [...edges.values()], complete: complete && rest.length === 0, locks };
}

/** Names as many of the first locks as fit. */
function graphRequestFor(locks: readonly string[]): { readonly path: string; readonly named: readonly string[] } {
  let path = `v1/waits?limit=${edgesMax}`;
  const named: string[] = [];
  for (const lock of locks.slice(0, locksMax)) {
    const longer = `${path}&locks=${encodeURIComponent(lock)}`;
    if (longer.length > pathLengthMax) break;
    path = longer;
    named.push(lock);
  }
  return { path, named };
}

/** A chain can end at a queue that is not listed, because those behind it have older grants. */
async function endsOfChains(get: Get, waits: readonly Wait[], listed: readonly Queue[]): Promise<Queue[]> {
  const missing = blockersOf(waits, listed)
    .flatMap(({ locks }) => locks)
    .filter((end) => !listed.some(({ lock }) => lock === end))
    .slice(0, lookupsMax);
  const pages = await Promise.all(missing.map((lock) => readQueues(get, lock)));
  return pages.flatMap(({ queues }) => queues.filter(({ lock }) => missing.includes(lock)));
}
