// Deadlock detection on the wait-for graph. Its nodes are parties: a lease and a context within it. A request is
// blocked by conflicting holders of its locks, and by requests before it in the queue. It is rejected if its party
// could never continue, even after all unblocked parties have released their locks. A semaphore needs only enough free
// permits, so a cycle through one of its holders is no deadlock while another holder can continue.
//
// A request can be nested in other parties, which then wait for it as for one of their own. The reverse does not hold,
// so requests that are nested in the same party can wait for each other.
//
// The graph is never stored: a search computes the edges that it follows. Two searches run from both ends, and the
// shorter one decides the cost. In most cases no request is blocked by the party of a new request.

import { countUntil, find, itemAt, itemsFrom } from "../../collections/sorted-list.ts";
import { invariant } from "../../core/invariant.ts";
import type { LockRecord, WaiterRecord } from "../../core/messages.ts";
import type { Demand, Party, PartyId, WaitEdge } from "../../formats/operations.ts";
import { countPermits, lowestLimit, noPermits, type Permits } from "../table/permits.ts";
import { compareWaiters, demandOn, lastBefore } from "../table/queue-table.ts";
import {
  append,
  holdersOf,
  type PartyKey,
  partiesOf,
  partyKey,
  type QueuePosition,
  type Table,
} from "../table/table.ts";
import { termsOf } from "./apply-context.ts";
import { isBlocking, permitsHeld, queuedBefore } from "./grant-rules.ts";

/** The maximum number of edges in a reported cycle. A longer one is cut off. */
const cycleMax = 32;

const ofWaiter = ({ lease, context, owner }: WaiterRecord): Party => ({ lease, context, owner });

const ofHolder = (record: LockRecord): Party => ({
  lease: record.lease,
  context: termsOf(record).context,
  owner: record.owner,
});

/** The parties that wait for a request, its own first. One that it is nested in may have lost its lease since. */
function waitingParties({ leases }: Table, waiter: WaiterRecord): Party[] {
  return partiesOf(waiter).flatMap((party) => {
    const owner = party === waiter ? waiter.owner : leases.get(party.lease)?.owner;
    return owner === undefined ? [] : { lease: party.lease, context: party.context, owner };
  });
}

/** The blocked request that a search finds in one step. Null if it has found none. */
type Found = WaiterRecord | null;

/**
 * The edges of the wait-for graph that one request adds, for deadlocks and for all views. A nested request also stops
 * the parties around it, so each edge begins at all of them. Otherwise a chain would end at a party that only holds the
 * outer lock. `from` selects some of these parties.
 */
export function* waitsOf(
  table: Table,
  waiter: WaiterRecord,
  from: readonly Party[] = waitingParties(table, waiter),
  known: Set<string> = new Set(),
): Iterable<WaitEdge> {
  for (const edge of ownEdgesOf(table, waiter, known)) for (const party of from) yield { ...edge, waiter: party };
}

/**
 * The edges from a request's own party: to all holders, and to the nearest requests before it in the queues, which are
 * blocked by those further ahead. A lock-delay ends by itself and makes no edge. `known` are locks whose holders have
 * been returned before.
 */
function* ownEdgesOf(table: Table, waiter: WaiterRecord, known: Set<string>): Iterable<WaitEdge> {
  for (const demand of waiter.demands) {
    const { lock } = demand;
    const first = table.locks.get(lock);
    if (first !== undefined && !known.has(lock) && isBlocking(table, demand, first, permitsHeld)) {
      known.add(lock);
      for (const record of holdersOf(table, lock)) {
        yield { waiter: ofWaiter(waiter), lock, blocker: ofHolder(record), isHolder: true };
      }
    }
    for (const other of nearestBefore(table, demand, waiter)) {
      yield { waiter: ofWaiter(waiter), lock, blocker: ofWaiter(other), isHolder: false };
    }
  }
}

/**
 * The last request before this one that is not shared; if this one is not shared either, the shared ones since then
 * instead.
 */
function* nearestBefore(
  { queues }: Table,
  { lock, mode }: Demand,
  queuePosition: QueuePosition,
): Iterable<WaiterRecord> {
  const queue = queues.get(lock);
  if (queue === undefined) return;
  const barrier = lastBefore(queue.barriers, queuePosition);
  const from = barrier === undefined ? 0 : countUntil(queue.waiters, barrier) + 1;
  const sharing = mode === "shared" ? 0 : countUntil(queue.waiters, queuePosition) - from;
  if (sharing > 0) yield* take(itemsFrom(queue.waiters, from), sharing);
  else if (barrier !== undefined) yield barrier;
}

function* take<Item>(items: Iterable<Item>, count: number): Iterable<Item> {
  let left = count;
  for (const item of items) {
    yield item;
    left -= 1;
    if (left === 0) return;
  }
}

/** The reverse: the nearest requests behind this one. */
function* waitsBehind({ queues }: Table, waiter: WaiterRecord): Iterable<WaiterRecord> {
  for (const { lock, mode } of waiter.demands) {
    const queue = queues.get(lock);
    if (queue === undefined) continue;
    const nextBarrier = countUntil(queue.barriers, waiter) + (mode === "shared" ? 0 : 1);
    const barrier = itemAt(queue.barriers, nextBarrier);
    const behind = mode === "shared" ? [] : itemsFrom(queue.waiters, countUntil(queue.waiters, waiter) + 1);
    for (const other of behind) {
      if (other === barrier) break;
      yield other;
    }
    if (barrier !== undefined) yield barrier;
  }
}

/** A search for a party. Every `next` does one step, and the final value says whether the party was found. */
type Search = Generator<void, boolean>;

/**
 * Follows what blocks the requests in `start`, and returns whether that leads back to `wanted` or its parties. In a
 * queue, requests that wait for nothing else are skipped: their blockers are the holders and the requests further
 * ahead, which the search follows anyway. Other queues are reached only through `Table.links`.
 */
function* searchAhead(table: Table, wanted: WaiterRecord, start: Iterable<WaiterRecord>): Search {
  const selves = keysOf(wanted);
  const parties = new Set<PartyKey>();
  const heldLocks = new Set<string>();
  /** For each queue, the last request up to which all have been handled. */
  const passed = new Map<string, WaiterRecord>();
  const found: Iterable<WaiterRecord>[] = [start];
  const examined = new Set<WaiterRecord>();
  for (const waiters of found) {
    for (const waiter of waiters) {
      if (!isFirstVisit(examined, waiter)) continue;
      for (const demand of waiter.demands) {
        yield;
        const { lock } = demand;
        const last = queuedBefore(table, demand, waiter);
        const first = table.locks.get(lock);
        const isHeld = first !== undefined && (last !== null || isBlocking(table, demand, first, permitsHeld));
        if (isHeld && !heldLocks.has(lock)) {
          heldLocks.add(lock);
          for (const record of holdersOf(table, lock)) {
            yield;
            const party = partyKey(ofHolder(record));
            if (selves.includes(party)) return true;
            if (!parties.has(party)) found.push(table.waitersBy.get(party) ?? []);
            parties.add(party);
          }
        }
        const before = passed.get(lock);
        if (last === null || (before !== undefined && compareWaiters(last, before) <= 0)) continue;
        passed.set(lock, last);
        const isAhead = compareWaiters(wanted, last) <= 0 && wanted.demands.some((each) => each.lock === lock);
        if (isAhead) return true;
        for (const linked of table.links.get(lock)?.values() ?? []) {
          yield;
          const member = find(linked, last) ?? lastBefore(linked, last);
          if (member === undefined || (before !== undefined && compareWaiters(member, before) <= 0)) continue;
          const party = partyKey(member);
          const requests = table.waitersBy.get(party);
          if (requests === undefined || requests.size === 1) found.push([member]);
          else if (selves.includes(party)) return true;
          else if (!parties.has(party)) found.push(requests);
          parties.add(party);
        }
      }
    }
  }
  return false;
}

/** A search reaches a request through each of its parties and locks, but must examine it only once. */
const isFirstVisit = (examined: Set<WaiterRecord>, waiter: WaiterRecord): boolean =>
  examined.size < examined.add(waiter).size;

const keysOf = (waiter: WaiterRecord): readonly PartyKey[] => partiesOf(waiter).map(partyKey);

/** Searches for the parties of `wanted` among those that the requests in `start` block, directly or through others. */
function* searchBehind(table: Table, wanted: WaiterRecord, start: readonly Iterable<Found>[]): Search {
  const selves = keysOf(wanted);
  const parties = new Set<PartyKey>();
  const known = new Set<string>();
  const found: Iterable<Found>[] = [...start];
  const examined = new Set<WaiterRecord>();
  for (const waiters of found) {
    for (const waiter of waiters) {
      yield;
      if (waiter === null || !isFirstVisit(examined, waiter)) continue;
      for (const blocked of partiesOf(waiter)) {
        const party = partyKey(blocked);
        if (selves.includes(party)) return true;
        if (!parties.has(party)) found.push(waitsFor(table, blocked, known));
        parties.add(party);
      }
    }
  }
  return false;
}

/** Runs two searches for the same answer in turns, so the cost is that of the shorter one. */
function either(a: Search, b: Search): boolean {
  for (let [next, last] = [a, b]; ; [next, last] = [last, next]) {
    const { done, value } = next.next();
    if (done === true) return value;
  }
}

/** The edges from a party. */
function* waitsBy(table: Table, party: Party, known: Set<string>, examined: Set<WaiterRecord>): Iterable<WaitEdge> {
  for (const waiter of table.waitersBy.get(partyKey(party)) ?? []) {
    if (isFirstVisit(examined, waiter)) yield* waitsOf(table, waiter, [party], known);
  }
}

/** The requests that a party blocks. */
function* waitsFor(table: Table, party: PartyId, known = new Set<string>()): Iterable<Found> {
  for (const record of locksHeldBy(table, party)) {
    yield null;
    if (record === null || known.has(record.lock)) continue;
    known.add(record.lock);
    const queue = table.queues.get(record.lock);
    if (queue === undefined) continue;
    const { lock } = record;
    for (const waiter of itemsFrom(termsOf(record).mode === "shared" ? queue.barriers : queue.waiters)) {
      yield isBlocking(table, demandOn(waiter, lock), record, permitsHeld) ? waiter : null;
    }
  }
  for (const waiter of table.waitersBy.get(partyKey(party)) ?? []) {
    yield null;
    if (waiter.lease === party.lease && waiter.context === party.context) yield* waitsBehind(table, waiter);
  }
}

function* locksHeldBy(table: Table, { lease, context }: PartyId): Iterable<LockRecord | null> {
  if (context !== "") return yield* table.locksBy.get(partyKey({ lease, context })) ?? [];
  const held = table.locksOf.get(lease);
  if (held === undefined) return;
  for (const record of itemsFrom(held)) yield termsOf(record).context === "" ? record : null;
}

/** The deadlock that this request, which is already in its queues, has caused. Null if there is none. */
export function cycleOf(table: Table, waiter: WaiterRecord): readonly WaitEdge[] | null {
  const parties = partiesOf(waiter);
  const requests = table.waitersBy.get(partyKey(waiter)) ?? [];
  const blocked = parties.map((party) => waitsFor(table, party));
  // There was no deadlock before, so any cycle contains a new edge: from this request, or to it.
  const mayBeClosed =
    either(searchAhead(table, waiter, [waiter]), searchBehind(table, waiter, blocked)) ||
    either(searchBehind(table, waiter, [waitsBehind(table, waiter)]), searchAhead(table, waiter, requests));
  if (!mayBeClosed) return null;
  const stuck = stuckWith(table, parties);
  for (const { lease, context } of parties.filter((party) => stuck.has(partyKey(party)))) {
    const owner = table.leases.get(lease)?.owner;
    invariant(owner !== undefined, "the parties of a new request have live leases");
    const cycle = shortestCycle(table, { lease, context, owner }, stuck);
    if (cycle !== null) return cycle;
  }
  return null;
}

/** The deadlock that `taker` would cause by getting a detached grant, whose party holds nothing else and never waits. */
export function cycleOfTakeOver(table: Table, detached: LockRecord, taker: WaiterRecord): readonly WaitEdge[] | null {
  const requests = table.waitersBy.get(partyKey(taker));
  if (requests === undefined) return null;
  const holder = ofHolder(detached);
  const ahead = searchAhead(table, { ...taker, ...holder }, requests);
  if (!either(ahead, searchBehind(table, taker, [waitsFor(table, holder)]))) return null;
  // Lending the requests to the holder gives the same graph as moving the grant to the taker.
  const key = partyKey(holder);
  table.waitersBy.set(key, requests);
  const stuck = stuckWith(table, [holder]);
  const cycle = stuck.has(key) ? shortestCycle(table, holder, stuck) : null;
  table.waitersBy.delete(key);
  const named = (party: Party): Party => (partyKey(party) === key ? ofWaiter(taker) : party);
  return cycle?.map((edge) => ({ ...edge, waiter: named(edge.waiter), blocker: named(edge.blocker) })) ?? null;
}

/** A waiting request. Its conditions exist once, however many parties wait for it. */
interface Pending {
  /** How many of its conditions are not met. */
  unmet: number;
  readonly parties: PartyKey[];
}

/** What must happen before a request can be granted: a lock has at least this much room. */
interface Condition {
  readonly request: Pending;
  readonly room: number;
}

/** The permits that blocked parties keep of a lock, and two lists of conditions: one for each measure of its room. */
interface Kept {
  readonly permits: Permits;
  readonly conditions: readonly [Condition[], Condition[]];
}

/** A request must fit its own limit, and that of the holders. Both measures only grow when holders leave. */
const rooms = ({ permits }: Kept) => [-permits.total, lowestLimit(permits) - permits.total] as const;

/** Removes the conditions that are met. Each list ends with the one that needs the least room. */
function* takeMet(lock: Kept): Iterable<Condition> {
  for (const [measure, room] of rooms(lock).entries()) {
    const conditions = lock.conditions[measure] ?? [];
    for (let next = conditions.at(-1); next !== undefined && next.room <= room; next = conditions.at(-1)) {
      conditions.pop();
      yield next;
    }
  }
}

/**
 * Returns which parties can never continue: among `from` and all that block them, directly or through others.
 * Parties that are not blocked release their locks and leave their queues, until only blocked ones are left.
 */
function stuckWith(table: Table, from: readonly PartyId[]): ReadonlySet<PartyKey> {
  const parties = new Map<PartyKey, PartyId>();
  const requests = new Map<WaiterRecord, Pending>();
  /** For how many blocked requests a party waits. */
  const waits = new Map<PartyKey, number>();
  /** The requests that wait behind a party in a queue. */
  const behind = new Map<PartyKey, Pending[]>();
  const kept = new Map<string, Kept>();
  const grantsOf = new Map<PartyKey, LockRecord[]>();
  const reach = (party: PartyId): PartyKey => {
    const key = partyKey(party);
    if (!parties.has(key)) parties.set(key, party);
    return key;
  };
  const keptOf = (lock: string) => {
    const known = kept.get(lock);
    if (known !== undefined) return known;
    const records: Kept = { permits: noPermits(), conditions: [[], []] };
    for (const record of holdersOf(table, lock)) {
      append(grantsOf, reach(ofHolder(record)), record);
      countPermits(records.permits, termsOf(record), 1);
    }
    kept.set(lock, records);
    return records;
  };
  const examine = (waiter: WaiterRecord): Pending => {
    const request: Pending = { unmet: 0, parties: [] };
    requests.set(waiter, request);
    for (const demand of waiter.demands) {
      const first = table.locks.get(demand.lock);
      if (first !== undefined && isBlocking(table, demand, first, permitsHeld)) {
        const isShareable = demand.mode === "semaphore" && termsOf(first).mode === "semaphore";
        const lock = keptOf(demand.lock);
        const needed = isShareable ? [demand.permits - demand.limit, demand.permits] : [0];
        for (const [measure, room] of needed.entries()) {
          if (room <= (rooms(lock)[measure] as number)) continue;
          lock.conditions[measure]?.push({ request, room });
          request.unmet += 1;
        }
      }
      for (const other of nearestBefore(table, demand, waiter)) {
        append(behind, reach(other), request);
        request.unmet += 1;
      }
    }
    return request;
  };
  for (const party of from) reach(party);
  for (const party of parties.keys()) {
    for (const waiter of table.waitersBy.get(party) ?? []) {
      const request = requests.get(waiter) ?? examine(waiter);
      if (request.unmet === 0) continue;
      request.parties.push(party);
      waits.set(party, (waits.get(party) ?? 0) + 1);
    }
  }
  for (const { conditions } of kept.values()) for (const each of conditions) each.sort((a, b) => b.room - a.room);
  const free = [...parties.keys()].filter((party) => !waits.has(party));
  const meetOne = (request: Pending): void => {
    request.unmet -= 1;
    if (request.unmet > 0) return;
    for (const party of request.parties) {
      const left = (waits.get(party) ?? 0) - 1;
      if (left > 0) waits.set(party, left);
      else if (waits.delete(party)) free.push(party);
    }
  };
  for (const party of free) {
    for (const request of behind.get(party) ?? []) meetOne(request);
    for (const record of grantsOf.get(party) ?? []) {
      const lock = keptOf(record.lock);
      countPermits(lock.permits, termsOf(record), -1);
      for (const { request } of takeMet(lock)) meetOne(request);
    }
  }
  return new Set(waits.keys());
}

/** The shortest cycle through `from`, among the parties that can never continue. */
function shortestCycle(table: Table, from: Party, stuck: ReadonlySet<PartyKey>): readonly WaitEdge[] | null {
  const self = partyKey(from);
  const cameFrom = new Map<PartyKey, WaitEdge | null>([[self, null]]);
  const parties = [from];
  const known = new Set<string>();
  const examined = new Set<WaiterRecord>();
  for (const party of parties) {
    for (const edge of waitsBy(table, party, known, examined)) {
      const key = partyKey(edge.blocker);
      if (key === self) return pathTo(edge, cameFrom).slice(0, cycleMax);
      if (!stuck.has(key) || cameFrom.has(key)) continue;
      cameFrom.set(key, edge);
      parties.push(edge.blocker);
    }
  }
  return null;
}

function pathTo(last: WaitEdge, cameFrom: ReadonlyMap<PartyKey, WaitEdge | null>): readonly WaitEdge[] {
  const path: WaitEdge[] = [];
  for (let edge: WaitEdge | null = last; edge !== null; edge = cameFrom.get(partyKey(edge.waiter)) ?? null) {
    path.push(edge);
  }
  return path.reverse();
}
