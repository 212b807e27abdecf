// Follows the wait-for graph from the queues of given locks. The chains come first, each to its end, and only then the
// other requests of these queues. So a limit cuts the tails of queues, and a long queue hides no other one.

import { firstOf, itemAt, sizeOf } from "../../collections/sorted-list.ts";
import type { WaiterRecord } from "../../core/messages.ts";
import type { LocalQuery, Outcome, WaitEdge, WaitView } from "../../formats/operations.ts";
import { isWithin } from "../../formats/principals.ts";
import { partyKey, type Table } from "../table/table.ts";
import { waitsOf } from "./deadlock.ts";
import { charactersOfWait, type Examined, pageOf, type SinceWait, waitView } from "./views.ts";

type Query = Extract<LocalQuery, { type: "waitChains" }>;

/** The most edges of one request, and requests of one party, that are followed before all chains have had a turn. */
const branchesMax = 16;

export function waitChains(table: Table, query: Query, sinceWait: SinceWait): Outcome {
  const { page, next } = pageOf(edgesFrom(table, query, sinceWait), query.limit, charactersOfLink);
  return { type: "waitGraph", waits: page, isWhole: next === null };
}

const charactersOfLink = (view: WaitView): number => charactersOfWait(view) + (view.requestId?.length ?? 0);

/**
 * A holder can wait without an edge to show for it: a lock-delay makes none, and the page may end first. It must not
 * look like the end of its chain then. A candidate is not kept from its work.
 */
function isHolderWaiting(table: Table, { blocker, isHolder }: WaitEdge, visible: Query["visible"]): boolean {
  if (!isHolder) return false;
  let examined = 0;
  for (const waiter of table.waitersBy.get(partyKey(blocker)) ?? []) {
    if (!waiter.isElection && waiter.demands.some(({ lock }) => isWithin(lock, visible))) return true;
    examined += 1;
    if (examined === branchesMax) break;
  }
  return false;
}

/** The rest of something that has more than `branchesMax` branches. */
type Branches = Iterator<Examined<WaitView, true>>;

function* edgesFrom(table: Table, { locks, visible }: Query, sinceWait: SinceWait): Iterable<Examined<WaitView, true>> {
  const seen = new Set<WaiterRecord | string>();
  const chains: Branches[] = [];
  const tails: Branches[] = [];
  const follow = (waiter: WaiterRecord | undefined): void => {
    if (waiter === undefined || seen.has(waiter)) return;
    seen.add(waiter);
    chains.push(edgesOf(waiter));
  };
  function* requestsOf(party: string): Branches {
    for (const waiter of table.waitersBy.get(party) ?? []) {
      follow(waiter);
      yield [true, null];
    }
  }
  const viewOf = (edge: WaitEdge, waiter: WaiterRecord): WaitView => ({
    ...waitView(edge, waiter, sinceWait),
    requestId: waiter.requestId,
    ...(isHolderWaiting(table, edge, visible) && { isBlockerWaiting: true }),
  });
  function* edgesOf(waiter: WaiterRecord): Branches {
    for (const edge of waitsOf(table, waiter)) {
      const isVisible = isWithin(edge.lock, visible);
      yield [true, isVisible ? viewOf(edge, waiter) : null];
      if (!isVisible) continue;
      // The requests between the first one of a queue and this one lead to the same holders.
      const party = edge.isHolder ? partyKey(edge.blocker) : null;
      const queue = party === null ? table.queues.get(edge.lock) : undefined;
      if (queue !== undefined) follow(firstOf(queue.waiters));
      if (party === null || seen.has(party)) continue;
      seen.add(party);
      chains.push(requestsOf(party));
    }
  }
  function* queueOf(lock: string): Branches {
    const queue = isWithin(lock, visible) ? table.queues.get(lock) : undefined;
    for (let position = 0; queue !== undefined && position < sizeOf(queue.waiters); position += 1) {
      follow(itemAt(queue.waiters, position));
      yield [true, null];
    }
  }
  /** Takes up to `count` steps. What is left gets another turn later. */
  function* turn(branches: Branches, count: number): Iterable<Examined<WaitView, true>> {
    for (let taken = 0; taken < count; taken += 1) {
      const step = branches.next();
      if (step.done) return;
      yield step.value;
    }
    tails.push(branches);
  }
  function* allChains(): Iterable<Examined<WaitView, true>> {
    for (const chain of chains) yield* turn(chain, branchesMax);
    chains.length = 0;
  }
  for (const lock of new Set(locks)) yield* turn(queueOf(lock), 1);
  yield* allChains();
  for (const tail of tails) {
    yield* turn(tail, 1);
    yield* allChains();
  }
}
