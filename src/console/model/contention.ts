// Reads who waits for whom. It begins with the queues that have stalled longest, and follows their chains, so no number
// of busy locks or elections hides a stuck lock. The node responds to these reads also without a leader.

import { type Blocker, blockersOf, isStalled, unexplained } from "./blockers.ts";
import type { Queue, Queues, Wait, Waits } from "./responses.ts";
import { withQuery } from "./routes.ts";

export interface Contention {
  readonly queues: Queues;
  readonly waits: readonly Wait[];
  /** Whether `waits` has all edges of the queues that were wanted. */
  readonly isComplete: boolean;
  readonly blockers: readonly Blocker[];
  /** The stalled queues that no culprit explains. */
  readonly stalls: readonly Queue[];
}

export type Get = <Body>(path: string) => Promise<Body>;

const queuesMax = 100;
const edgesMax = 500;
/** Proxies commonly limit the first line of a request to 8 KiB. */
const pathLengthMax = 7_000;
/** The most queues that are read one by one. */
const lookupsMax = 3;

const queuesPath = (prefix: string): string =>
  withQuery("v1/queues", { prefix, order: "no_progress", limit: queuesMax });

/** The graph is the largest response. Unless `isDrawn`, it is read only for the queues that have stalled. */
export async function readContention(get: Get, { isDrawn }: { readonly isDrawn: boolean }): Promise<Contention> {
  const queues = await get<Queues>(queuesPath(""));
  const wanted = isDrawn ? queues.queues : queues.queues.filter(isStalled);
  const areMoreWanted = wanted.length === queues.queues.length && (queues.total > wanted.length || !queues.complete);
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

/** A chain can end at a queue that is not listed, because those behind it have stalled longer. */
async function endsOfChains(get: Get, waits: readonly Wait[], listed: readonly Queue[]): Promise<Queue[]> {
  const missing = blockersOf(waits, listed)
    .flatMap(({ locks }) => locks)
    .filter((end) => !listed.some(({ lock }) => lock === end))
    .slice(0, lookupsMax);
  const pages = await Promise.all(missing.map((lock) => get<Queues>(queuesPath(lock))));
  return pages.flatMap(({ queues }) => queues);
}
