// Chooses the rows of the overview's table: the longest queues and the oldest holds. The service cannot know which
// queue matters, so this file does not judge them. It only adds where each chain of waits ends.

import { type Blocker, groupBy, hasOnlyCandidates, keyOf, possibleDeadlock } from "./blockers.ts";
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
  /** The card of its holder, if the chain ends there. */
  readonly card: Blocker | undefined;
}

export interface QueueSummary {
  readonly rows: readonly QueueRow[];
  /** All queues that were read, except those with only candidates. */
  readonly known: ReadonlyMap<string, Queue>;
  /** Whether no other such queue exists. */
  readonly isComplete: boolean;
  /** Whether the cards count all clients that they block. */
  readonly areCardsComplete: boolean;
  /** As the node lists them, with those of candidates. */
  readonly queues: Queues;
  readonly deadlock: readonly Wait[];
}

/** The number of rows for each of the two orders. */
export const topRows = 5;

const ordinaryOf = (queues: readonly Queue[]): Queue[] => queues.filter((queue) => !hasOnlyCandidates(queue));
const byLength = (one: Queue, other: Queue): number => other.length - one.length || one.asked_at_ms - other.asked_at_ms;
// The queues come from two reads, so their times can be compared, but not their ages.
const byGrantTime = (one: Queue, other: Queue): number =>
  one.granted_at_ms - other.granted_at_ms || one.token - other.token;

export async function readQueueSummary(get: Get): Promise<QueueSummary> {
  const contention = await readContention(get, { isDrawn: false, prefix: "" });
  const { queues, hasAllQueues } = contention;
  const listed = ordinaryOf([...queues.queues, ...(hasAllQueues ? [] : await readLongest(get))]);
  const known = new Map(listed.map((queue) => [queue.lock, queue]));
  const all = [...known.values()];
  const oldest = all.filter(({ holders }) => holders > 0).sort(byGrantTime);
  const chosen = [...new Set([...oldest.slice(0, topRows), ...all.sort(byLength).slice(0, topRows)])];
  const held = chosen.filter(({ holders }) => holders > 0).map(({ lock }) => lock);
  const { waits } = await readWaits(get, held);
  const rows = chosen.map(async (queue) => ({
    lock: queue.lock,
    queue,
    card: contention.blockers.find(({ holds }) =>
      holds.some(({ lock, token }) => lock === queue.lock && token === queue.token),
    ),
    cause: queue.holders > 0 ? causeOfHold(queue, waits, contention) : await readCauseOfFreeLock(get, queue),
  }));
  const deadlock = possibleDeadlock(contention.waits, queues.queues);
  return {
    rows: await Promise.all(rows),
    known,
    isComplete: hasAllQueues,
    areCardsComplete: contention.isComplete,
    queues,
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
  for (let next: Wait | undefined = first; next !== undefined; ) {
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

const nameOfCause = (cause: Cause | null): string =>
  cause?.type === "client" ? cause.client.owner : cause?.type === "lock" ? cause.lock : "";

const sortKeys = {
  Lock: ({ lock }) => lock,
  "Oldest holder": ({ queue }) => queue?.owner ?? "",
  "Held for": ({ queue }) => (queue?.holders ? -queue.granted_at_ms : Number.MIN_SAFE_INTEGER),
  Waiting: ({ queue }) => queue?.length ?? 0,
  "Longest wait": ({ queue }) => queue?.waited_ms ?? 0,
  "Blocked by": ({ cause }) => nameOfCause(cause),
} satisfies Record<string, (row: QueueRow) => string | number>;

export type QueueColumn = keyof typeof sortKeys;

export interface RowOrder {
  readonly title: QueueColumn;
  readonly isDescending: boolean;
}

/** Equal rows are ordered by name, so that they keep their places from one read to the next. */
export function sortRows(rows: readonly QueueRow[], { title, isDescending }: RowOrder): QueueRow[] {
  const compare = (one: string | number, other: string | number): number =>
    typeof one === "number" ? one - Number(other) : one.localeCompare(`${other}`, "en", { numeric: true });
  const key = sortKeys[title];
  return rows.toSorted(
    (one, other) => (isDescending ? -1 : 1) * compare(key(one), key(other)) || compare(one.lock, other.lock),
  );
}

const keptRowsMax = 4 * topRows;

/** The rows while the pointer is on the table: each shown row keeps its place, and new ones are added below. */
export function keepPlaces(shown: readonly QueueRow[], { rows, known }: QueueSummary): QueueRow[] {
  const kept = shown.map(({ lock, queue: before, cause, card }) => {
    const queue = known.get(lock) ?? null;
    const unlisted =
      queue?.token === before?.token ? { lock, queue, cause, card } : { lock, queue, cause: null, card: undefined };
    return rows.find((row) => row.lock === lock) ?? unlisted;
  });
  return [...kept, ...rows.filter((row) => !kept.includes(row))].slice(0, keptRowsMax);
}
