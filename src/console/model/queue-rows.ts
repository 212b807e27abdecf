// Chooses the rows of the overview's table: the longest queues and the oldest holds. The service cannot know which
// queue matters, so this file does not judge them. It only adds where each chain of waits ends.

import { groupBy, hasCard, hasOnlyCandidates, keyOf, possibleDeadlock } from "./blockers.ts";
import { type Victims, victimsOfHold } from "./chains.ts";
import { type Contention, type Get, queuesMax, readContention, readWaits } from "./contention.ts";
import type { Party, Queue, Queues, Wait } from "./responses.ts";
import { withQuery } from "./routes.ts";

/** What a lock's oldest holder waits for. If the lock is free: what else its first request waits for. */
export type Cause =
  /** `client` is at the end of the chain that begins with `lock`. A wait of another task may be unrelated. */
  | { readonly type: "client"; readonly client: Party; readonly lock: string; readonly isOtherTask: boolean }
  /** The chain ends at a lock without a holder. */
  | { readonly type: "lock"; readonly lock: string }
  /** The holder waits without an edge in the graph, as it does behind a delay. */
  | { readonly type: "noEdge" };

export interface QueueRow {
  readonly lock: string;
  /** Null if the queue has ended. */
  readonly queue: Queue | null;
  readonly cause: Cause | null;
  /** The clients behind this lock, if their chains end at its holder. */
  readonly victims: Victims | null;
  /** Whether a card shows the client at the end of its chain. A chain that ends at a delay has none. */
  readonly leadsToCard: boolean;
}

export interface QueueSummary {
  /** The oldest hold comes first, and the locks without a holder last. */
  readonly rows: readonly QueueRow[];
  /** All queues that were read, except those with only candidates. */
  readonly known: ReadonlyMap<string, Queue>;
  /** Whether no other such queue exists. */
  readonly isComplete: boolean;
  /** Whether the cards count all clients that they block. */
  readonly areCardsComplete: boolean;
  readonly deadlock: readonly Wait[];
}

/** The number of rows for each of the two orders. */
export const topRows = 5;

const ordinaryOf = (queues: readonly Queue[]): Queue[] => queues.filter((queue) => !hasOnlyCandidates(queue));
const byLength = (one: Queue, other: Queue): number => other.length - one.length || one.asked_at_ms - other.asked_at_ms;
// The queues come from two reads, so their times can be compared, but not their ages.
const byGrantTime = (one: Queue, other: Queue): number =>
  one.granted_at_ms - other.granted_at_ms || one.token - other.token;

/** Equal rows are ordered by name, so that they keep their places from one read to the next. */
const byHold = (one: Queue, other: Queue): number =>
  Number(one.holders === 0) - Number(other.holders === 0) ||
  one.granted_at_ms - other.granted_at_ms ||
  one.lock.localeCompare(other.lock, "en", { numeric: true });

export async function readQueueSummary(get: Get): Promise<QueueSummary> {
  const contention = await readContention(get, { isDrawn: false, prefix: "", isExact: false });
  const { queues, hasAllQueues } = contention;
  const listed = ordinaryOf([...queues.queues, ...(hasAllQueues ? [] : await readLongest(get))]);
  const known = new Map(listed.map((queue) => [queue.lock, queue]));
  const all = [...known.values()];
  const oldest = all.filter(({ holders }) => holders > 0).sort(byGrantTime);
  const chosen = [...new Set([...oldest.slice(0, topRows), ...all.sort(byLength).slice(0, topRows)])].sort(byHold);
  const held = chosen.filter(({ holders }) => holders > 0).map(({ lock }) => lock);
  const { waits } = await readWaits(get, held);
  const isOnCard = (queue: Queue): boolean =>
    contention.blockers.some(({ holds }) =>
      holds.some(({ lock, token }) => lock === queue.lock && token === queue.token),
    );
  const rows = chosen.map(async (queue) => ({
    lock: queue.lock,
    queue,
    victims: isOnCard(queue) ? victimsOfHold(contention.waits, queue) : null,
    leadsToCard: contention.blockers.some((blocker) => hasCard(blocker) && blocker.wanted.has(queue.lock)),
    cause: queue.holders > 0 ? causeOfHold(queue, waits, contention) : await readCauseOfFreeLock(get, queue),
  }));
  const deadlock = possibleDeadlock(contention.waits, queues.queues);
  return {
    rows: await Promise.all(rows),
    known,
    isComplete: hasAllQueues,
    areCardsComplete: contention.isComplete,
    deadlock,
  };
}

/** In this order, the queues of elections can fill a page. */
async function readLongest(get: Get): Promise<readonly Queue[]> {
  const read = (limit: number): Promise<Queues> => get(withQuery("v1/queues", { order: "length", limit }));
  const { queues } = await read(10 * topRows);
  return ordinaryOf(queues).length >= topRows ? queues : (await read(queuesMax)).queues;
}

function causeOfHold({ lock, lease_id }: Queue, waits: readonly Wait[], contention: Contention): Cause | null {
  const toHolder = waits.find((wait) => wait.lock === lock && wait.blocker_holds);
  // The holder may have changed between the two reads.
  if (toHolder?.blocker.lease_id !== lease_id) return null;
  const holder = keyOf(toHolder.blocker);
  const own = towardsHolder(waits.filter(({ waiter, election }) => !election && keyOf(waiter) === holder));
  if (own !== undefined) return followChain(own, waits, false);
  if (toHolder.blocker_waits) return { type: "noEdge" };
  const other = contention.blockers.find(({ tasks }) => tasks.some((task) => keyOf(task) === holder))?.otherWaits[0];
  return other === undefined ? null : followChain(other, contention.waits, true);
}

/** An edge does not name the other locks of its request, so each free lock needs its own read. */
async function readCauseOfFreeLock(get: Get, { lock }: Queue): Promise<Cause | null> {
  const { waits } = await readWaits(get, [lock]);
  const [first] = waits;
  // The edges of the first request come first. A later request has an edge for this lock, too.
  const own = waits.filter(({ request }) => request === first?.request);
  const edge = own.some((wait) => wait.lock === lock) ? undefined : towardsHolder(own);
  return edge === undefined ? null : followChain(edge, waits, false);
}

const towardsHolder = (edges: readonly Wait[]): Wait | undefined =>
  edges.find(({ blocker_holds }) => blocker_holds) ?? edges[0];

/** Where a chain branches, it continues to the oldest holder, which the node lists first. */
function followChain(first: Wait, waits: readonly Wait[], isOtherTask: boolean): Cause {
  const ahead = groupBy(waits, ({ waiter }) => keyOf(waiter));
  const visited = new Set([keyOf(first.waiter)]);
  let last = first;
  for (let next: Wait | undefined = first; next !== undefined;) {
    last = next;
    visited.add(keyOf(last.blocker));
    // A candidate is not kept from its work, but it keeps the requests behind it waiting.
    const own = (ahead.get(keyOf(last.blocker)) ?? []).filter(({ election }) => !election || !last.blocker_holds);
    const ofQueue = last.blocker_holds ? [] : waits.filter((wait) => wait.lock === last.lock && wait.blocker_holds);
    next = towardsHolder([...own, ...ofQueue].filter(({ blocker }) => !visited.has(keyOf(blocker))));
  }
  return last.blocker_holds
    ? { type: "client", client: last.blocker, lock: first.lock, isOtherTask }
    : { type: "lock", lock: last.lock };
}

const keptRowsMax = 4 * topRows;

/** The rows while the pointer is on the table: each shown row keeps its place, and new ones are added below. */
export function keepPlaces(shown: readonly QueueRow[], { rows, known }: QueueSummary): QueueRow[] {
  const kept = shown.map((before) => {
    const { lock } = before;
    const queue = known.get(lock) ?? null;
    const isSameHold = queue?.token === before.queue?.token;
    const unlisted = isSameHold
      ? { ...before, queue }
      : { lock, queue, cause: null, victims: null, leadsToCard: false };
    return rows.find((row) => row.lock === lock) ?? unlisted;
  });
  return [...kept, ...rows.filter((row) => !kept.includes(row))].slice(0, keptRowsMax);
}
