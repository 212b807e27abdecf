// Reads who waits for whom. It begins with the queues behind the oldest grants, and follows their chains, so no number
// of busy locks or elections hides an old hold. The node responds to these reads also without a leader.

import { type Blocker, blockersOf, byGrantAge, hasOldHold, isStalled, unexplained } from "./blockers.ts";
import type { Queue, Queues, Wait, Waits } from "./responses.ts";
import { withQuery } from "./routes.ts";

export interface Contention {
  readonly queues: Queues;
  readonly waits: readonly Wait[];
  /** Whether `waits` has all edges of the queues that were wanted. */
  readonly isComplete: boolean;
  readonly blockers: readonly Blocker[];
  /** The stalled queues that no card explains. */
  readonly stalls: readonly Queue[];
}

/** Rejects with an error that has the HTTP `status`. */
export type Get = <Body>(path: string) => Promise<Body>;

const queuesMax = 100;
const edgesMax = 500;
/** Proxies commonly limit the first line of a request to 8 KiB. */
const pathLengthMax = 7_000;
/** The most queues that are read one by one. */
const lookupsMax = 3;

interface FirstQueues extends Queues {
  /** Whether the queues that are left out have younger grants. */
  readonly areOldest: boolean;
}

/** Behind a load balancer, a node of an earlier version may respond, which rejects the order by the age of grants. */
async function readQueues(get: Get, prefix: string): Promise<FirstQueues> {
  const read = (order: string): Promise<Queues> => get(withQuery("v1/queues", { prefix, order, limit: queuesMax }));
  try {
    return { ...(await read("grant_age")), areOldest: true };
  } catch (error) {
    if ((error as { status?: number }).status !== 400) throw error;
    const page = await read("waiting_time");
    const queues = page.queues.map((queue) => ({ ...queue, no_progress_ms: queue.no_progress_ms ?? queue.stalled_ms }));
    return { ...page, queues: queues.sort(byGrantAge), areOldest: false };
  }
}

/** The graph is the largest response. Unless `isDrawn`, it is read only for old holds and stalled queues. */
export async function readContention(get: Get, { isDrawn }: { readonly isDrawn: boolean }): Promise<Contention> {
  const queues = await readQueues(get, "");
  const wanted = queues.queues.filter((queue) => isDrawn || hasOldHold(queue) || isStalled(queue));
  const isCut = queues.total > queues.queues.length || !queues.complete;
  const areMoreWanted = isCut && (!queues.areOldest || wanted.at(-1) === queues.queues.at(-1));
  const { path, locks } = graphRequestFor(wanted);
  const { waits, complete } = locks === 0 ? { waits: [], complete: true } : await get<Waits>(path);
  const known = [...queues.queues, ...(areMoreWanted ? await endsOfChains(get, waits, queues.queues) : [])];
  const blockers = blockersOf(waits, known);
  return {
    queues,
    waits,
    isComplete: complete && locks === wanted.length && !areMoreWanted,
    blockers,
    stalls: unexplained(wanted.slice(0, locks), blockers),
  };
}

/** Names as many of the first queues as fit. */
function graphRequestFor(queues: readonly Queue[]): { readonly path: string; readonly locks: number } {
  let path = `v1/waits?limit=${edgesMax}`;
  let locks = 0;
  for (const { lock } of queues) {
    const longer = `${path}&locks=${encodeURIComponent(lock)}`;
    if (longer.length > pathLengthMax) break;
    path = longer;
    locks += 1;
  }
  return { path, locks };
}

/** A chain can end at a queue that is not listed, because those behind it have older grants. */
async function endsOfChains(get: Get, waits: readonly Wait[], listed: readonly Queue[]): Promise<Queue[]> {
  const missing = blockersOf(waits, listed)
    .flatMap(({ locks }) => locks)
    .filter((end) => !listed.some(({ lock }) => lock === end))
    .slice(0, lookupsMax);
  const pages = await Promise.all(missing.map((lock) => readQueues(get, lock)));
  return pages.flatMap(({ queues }) => queues);
}
