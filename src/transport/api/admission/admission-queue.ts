// The admission queue divides the node's time among its clients. Mailboxes are first in, first out, so only a limited
// number of calls may be in progress. The others wait here under fair queuing, where a quiet client never stands behind
// the thousands of calls of a busy one. A call is in progress until its first response, so a request that waits for a
// lock does not count.
//
// Renewals, reads, releases and new work each have a lane, so none waits behind another, and a flood of one starves no
// other. Each I/O thread has its own queue.

import { emptyHistogram, record } from "../../../actors/collections/histogram.ts";
import type { NodeConfig } from "../../../actors/core/config.ts";
import { type Instant, instant, type Millis, type RequestId } from "../../../actors/core/scalars.ts";
import { isRelease, isWrite, type Operation } from "../../../actors/formats/operations.ts";
import { inflightMaxDefault } from "../../../config/table.ts";
import type { Caller } from "../../security/access.ts";
import type { Failure } from "../status-codes.ts";
import { ConcurrencyLimit } from "./concurrency-limit.ts";
import { FairQueue, type Waiting } from "./fair-queue.ts";
import { withTimeout } from "./renewal-batches.ts";

/** `limit`: INFLIGHT_MAX or INFLIGHT_BYTES_MAX is reached. `memory`: the node has no memory for a waiting call. */
export type Rejection = "limit" | "memory";

/** What admission control knows of a `Request`, which has a place in it from its start until its first response. */
export interface Entry extends Waiting {
  readonly caller: Pick<Caller, "socket">;
  readonly operation: Operation;
  readonly requestId: RequestId | null;
  readonly bytes: number;
  /** It opens or resumes a session. */
  readonly isHello: boolean;
  /** How long it may wait, so that its client gets the response in time. */
  readonly waitMsMax: number;
  /** The memory that it takes while it waits, which is far more than its `bytes`. */
  memoryBytes(): number;
  /** `stalledMs` is the last part of `waitedMs`, in which the cluster has answered no call of its lane. */
  start(waitedMs: number, stalledMs: number): void;
  /** After each of these three, the queue has forgotten the entry. */
  reject(cause: Rejection): void;
  refuse(failure: Failure): void;
  /** Its time has run out in the queue. */
  expire(): void;

  // A queue sets the following when it gets the entry.
  client: object;
  lane: Lane;
  number: number;
  /** The places that it takes while it is in progress. A large call takes several. */
  places: number;
  /** Its memory, once it has had to wait. */
  weight: number;
  /** When it has begun to wait, or has started. */
  since: Instant;
}

/** Only an answer shows how long the cluster takes. Nobody waits for an abandoned call, but it may still run. */
export type Completion = "answered" | "refused" | "abandoned";

export interface Lane {
  readonly waiting: FairQueue<Entry>;
  /** Whether the limit for writes applies. Other calls are cheap, and their latency says nothing about that limit. */
  readonly isWrites: boolean;
  /** The places of the calls in progress. */
  running: number;
  /** How many calls each client has in progress. */
  readonly clients: Map<object, number>;
  /** The calls that wait or are in progress, and the bytes of their requests. */
  calls: number;
  bytes: number;
  answeredAt: number;
  /** The earliest `waitMsMax` of its calls, so that most checks need not visit them. */
  expiresAt: number;
}

export interface AdmissionLimits extends Pick<NodeConfig, "inflightMax" | "inflightBytesMax"> {
  readonly requestMsMax: Millis;
  /** The node's free memory. The calls that already wait are deducted from it. */
  readonly room: () => number;
  /** The memory that waiting calls may take even without room. Releases and renewals also have this much each. */
  readonly reserveBytes: number;
  /** How long the slowest of this node's latest flushes took. */
  readonly flushMs: () => number;
}

/** The part of INFLIGHT_MAX that one lane can have in progress. The leader needs the rest for other lanes and nodes. */
export const runningMaxOf = (inflightMax: number): number => Math.ceil(inflightMax / 4);
/** The leader counts reads together with new work, and must have room for both from three nodes. */
const readsMaxOf = (inflightMax: number): number => Math.max(1, Math.floor(inflightMax / 12));

/** How often waiting calls are checked for their timeout. */
const checkMs = 50;

const newLane = (isWrites: boolean): Lane => ({
  waiting: new FairQueue(),
  isWrites,
  running: 0,
  clients: new Map(),
  calls: 0,
  bytes: 0,
  answeredAt: Number.NEGATIVE_INFINITY,
  expiresAt: Number.POSITIVE_INFINITY,
});

/** Each client has one place of its own, so only further calls count against the limit for writes. */
const sharedPlaces = (lane: Lane): number => lane.running - lane.clients.size;

function count({ lane, bytes }: Entry, calls: 1 | -1): void {
  lane.calls += calls;
  lane.bytes += calls * bytes;
}

export class AdmissionQueue {
  readonly waitTimes = emptyHistogram();
  rejected = 0;
  readonly #limits: AdmissionLimits;
  readonly #now: () => Instant;
  readonly #callIn: (delayMs: number, run: () => void) => void;
  readonly #limit: ConcurrencyLimit;
  readonly #renewals = newLane(false);
  readonly #reads = newLane(false);
  readonly #releases = newLane(true);
  readonly #work = newLane(true);
  readonly #lanes = [this.#renewals, this.#reads, this.#releases, this.#work];
  /** The waiting calls that a cancel can name. */
  readonly #acquires = new Map<RequestId, Entry>();
  #added = 0;
  #isStarting = false;
  #isCheckDue = false;

  constructor(
    limits: AdmissionLimits,
    now: () => Instant,
    callIn: (delayMs: number, run: () => void) => void = withTimeout,
  ) {
    this.#limits = limits;
    this.#now = now;
    this.#callIn = callIn;
    this.#limit = new ConcurrencyLimit(limits.flushMs);
  }

  get lanes(): readonly {
    readonly waiting: Pick<FairQueue<Entry>, "queues" | "weight">;
    readonly answeredAt: number;
  }[] {
    return this.#lanes;
  }

  /** Starts or rejects the call, now or later. */
  add(entry: Entry): void {
    const { operation, bytes } = entry;
    const { inflightMax, inflightBytesMax } = this.#limits;
    entry.places = Math.max(1, Math.floor((bytes * inflightMax) / inflightBytesMax));
    entry.lane = this.#laneOf(entry);
    entry.number = ++this.#added;
    entry.since = this.#now();
    const mustWait = this.#acquireNamedBy(operation) !== undefined || !this.#mayStartNow(entry);
    if (mustWait) entry.weight = entry.memoryBytes();
    if (!this.#makePlace(entry)) this.#reject(entry, "limit");
    else if (!mustWait) this.#start(entry, 0);
    else if (!this.#makeRoom(entry)) this.#reject(entry, "memory");
    else {
      // The acquire may just have been rejected.
      const named = this.#acquireNamedBy(operation);
      if (named === undefined) this.#queue(entry, entry.lane);
      else this.#queueWithCancel(named, entry);
    }
    if (mustWait) this.#startNext(entry);
  }

  #acquireNamedBy(operation: Operation): Entry | undefined {
    return operation.type === "cancel" ? this.#acquires.get(operation.request) : undefined;
  }

  /** Removes a call that waits. */
  withdraw(entry: Entry): void {
    this.#unqueue(entry);
    record(this.waitTimes, this.#now() - entry.since);
  }

  /** A call in progress has its first response, or has been given up. */
  complete(entry: Entry, how: Completion): void {
    const { lane, since } = entry;
    const now = this.#now();
    if (how === "answered") lane.answeredAt = now;
    if (how === "answered" && lane.isWrites) {
      const [work, releases] = [this.#work, this.#releases];
      const shared = Math.max(sharedPlaces(work), sharedPlaces(releases));
      this.#limit.answered(since, now, Math.max(work.running, releases.running), shared);
    }
    // The cluster still works on an abandoned call. Otherwise, calls with short deadlines would pass every limit.
    const leftMs = how === "abandoned" ? since + this.#limit.targetMs - now : 0;
    if (leftMs > 0) this.#callIn(leftMs, () => this.#free(entry));
    else this.#free(entry);
  }

  #laneOf({ operation, isHello }: Entry): Lane {
    if (isHello || operation.type === "renewLease") return this.#renewals;
    if (!isWrite(operation)) return this.#reads;
    // These two name a grant, so its release must not pass them.
    const usesGrant = operation.type === "proclaim" || operation.type === "detach";
    return usesGrant || isRelease(operation) ? this.#releases : this.#work;
  }

  // Rejecting.

  /** While its lane is full, rejects calls of the client with the most waiting. Returns false if that is this one. */
  #makePlace(entry: Entry): boolean {
    const { lane, bytes } = entry;
    const { inflightMax, inflightBytesMax } = this.#limits;
    // An operator who has lowered INFLIGHT_MAX wants calls rejected, and not delayed.
    const callsMax = inflightMax < inflightMaxDefault ? inflightMax : Number.POSITIVE_INFINITY;
    while (lane.calls >= callsMax || lane.bytes + bytes > inflightBytesMax) {
      const heavier = lane.waiting.heavierThan(entry);
      if (heavier === undefined) return false;
      this.#unqueue(heavier);
      this.#reject(heavier, "limit");
    }
    return true;
  }

  /** Beyond room and reserve, a call can wait only in place of others. Those that free or keep a lock go last. */
  #makeRoom(entry: Entry): boolean {
    const { lane, weight } = entry;
    if (weight <= this.#limits.room()) return true;
    const keepsLocks = lane === this.#releases || lane === this.#renewals;
    const reserved = keepsLocks ? lane.waiting.weight : this.#lanes.reduce((sum, it) => sum + it.waiting.weight, 0);
    if (reserved + weight <= this.#limits.reserveBytes) return true;
    for (let freed = 0; freed < weight;) {
      const larger = this.#reads.waiting.weight > this.#work.waiting.weight ? this.#reads : this.#work;
      const givesWay = larger !== lane && larger.waiting.weight > (keepsLocks ? 0 : lane.waiting.weight + weight);
      const other = givesWay ? larger.waiting.heaviest() : lane.waiting.heavierThan(entry);
      if (other === undefined) return false;
      freed += other.weight;
      this.#unqueue(other);
      this.#reject(other, "memory");
    }
    return true;
  }

  #reject(entry: Entry, cause: Rejection): void {
    this.rejected += 1;
    entry.reject(cause);
  }

  // Waiting.

  #queue(entry: Entry, lane: Lane): void {
    const { operation, requestId } = entry;
    entry.lane = lane;
    lane.waiting.add(entry);
    count(entry, 1);
    lane.expiresAt = Math.min(lane.expiresAt, entry.since + entry.waitMsMax);
    if (operation.type === "acquireAll" && requestId !== null) this.#acquires.set(requestId, entry);
    this.#checkSoon();
  }

  #checkSoon(): void {
    if (this.#isCheckDue || this.#lanes.every(({ waiting }) => waiting.isEmpty)) return;
    this.#isCheckDue = true;
    this.#callIn(checkMs, () => {
      this.#isCheckDue = false;
      this.#expireOverdue();
      this.#checkSoon();
    });
  }

  /** Only time in which the cluster answers nothing counts towards QUORUM_TIMEOUT_MS. A long queue is no outage. */
  #expireOverdue(): void {
    const now = this.#now();
    for (const lane of this.#lanes) {
      const isSilent = now - lane.answeredAt >= this.#limits.requestMsMax;
      if (!isSilent && now < lane.expiresAt) continue;
      lane.expiresAt = Number.POSITIVE_INFINITY;
      for (const entry of lane.waiting) {
        const expiresAt = entry.since + entry.waitMsMax;
        const isStalled = isSilent && now - entry.since >= this.#limits.requestMsMax;
        if (isStalled || now >= expiresAt) this.#expire(entry);
        else lane.expiresAt = Math.min(lane.expiresAt, expiresAt);
      }
    }
  }

  #unqueue(entry: Entry): void {
    const { lane, requestId } = entry;
    lane.waiting.delete(entry);
    count(entry, -1);
    if (requestId !== null && this.#acquires.get(requestId) === entry) this.#acquires.delete(requestId);
  }

  #expire(entry: Entry): void {
    this.withdraw(entry);
    entry.expire();
  }

  /**
   * Another copy of the acquire may have been executed, so only the lock table can answer it. It follows its cancel,
   * and is never granted. A cancel that ends only a wait would miss it there, so it follows the acquire (B1).
   */
  #queueWithCancel(acquire: Entry, cancel: Entry): void {
    const { operation } = cancel;
    const isForWait = operation.type === "cancel" && operation.onlyWaiting;
    this.#unqueue(acquire);
    for (const entry of isForWait ? [acquire, cancel] : [cancel, acquire]) this.#queue(entry, this.#releases);
  }

  // Starting.

  #hasPlace(lane: Lane): boolean {
    const { inflightMax } = this.#limits;
    return lane.running < (lane === this.#reads ? readsMaxOf(inflightMax) : runningMaxOf(inflightMax));
  }

  #hasSharedPlace(lane: Lane): boolean {
    return this.#hasPlace(lane) && (!lane.isWrites || sharedPlaces(lane) < this.#limit.limit);
  }

  #hasOwnPlace({ lane, client }: Entry): boolean {
    return this.#hasPlace(lane) && !lane.clients.has(client);
  }

  #mayStartNow(entry: Entry): boolean {
    const { lane } = entry;
    const hasPlace = lane.waiting.isEmpty
      ? this.#hasSharedPlace(lane) || this.#hasOwnPlace(entry)
      : this.#hasOwnPlace(entry) && lane.waiting.oldestOf(entry) === undefined;
    return hasPlace && this.#earlierRelease(entry) === undefined;
  }

  /** New work and reads do not pass a release that their client has sent before (R7). */
  #earlierRelease(entry: Entry): Entry | undefined {
    const follows = entry.lane === this.#work || entry.lane === this.#reads;
    const release = follows ? this.#releases.waiting.oldestOf(entry) : undefined;
    return release !== undefined && release.number < entry.number ? release : undefined;
  }

  #free(entry: Entry): void {
    const { lane, places, client } = entry;
    const others = (lane.clients.get(client) as number) - 1;
    if (others === 0) lane.clients.delete(client);
    else lane.clients.set(client, others);
    lane.running -= places;
    count(entry, -1);
    this.#startNext(entry);
  }

  /** Fills the shared places, and then the own place of the client whose call has just come or gone. */
  #startNext(changed: Entry): void {
    // A call can end while it starts.
    if (this.#isStarting) return;
    this.#isStarting = true;
    for (const lane of this.#lanes) {
      // Writes that start together share their messages and flushes, so places are not refilled one by one.
      const isFilling = !lane.isWrites || 2 * sharedPlaces(lane) <= this.#limit.limit;
      while (isFilling && !lane.waiting.isEmpty && this.#hasSharedPlace(lane))
        this.#dequeue(lane.waiting.next() as Entry);
      const mayGrow = lane.isWrites && this.#limit.limit < 2 * runningMaxOf(this.#limits.inflightMax);
      if (mayGrow && !lane.waiting.isEmpty) this.#limit.reached();
    }
    const { waiting } = changed.lane;
    for (
      let own = waiting.oldestOf(changed);
      own !== undefined && this.#hasOwnPlace(own);
      own = waiting.oldestOf(changed)
    )
      this.#dequeue(own);
    this.#isStarting = false;
  }

  #dequeue(next: Entry): void {
    const entry = this.#earlierRelease(next) ?? next;
    const waitedMs = this.#now() - entry.since;
    if (waitedMs >= entry.waitMsMax) return this.#expire(entry);
    this.#unqueue(entry);
    entry.lane = next.lane;
    this.#start(entry, waitedMs);
  }

  #start(entry: Entry, waitedMs: number): void {
    const { lane } = entry;
    entry.since = instant(entry.since + waitedMs);
    lane.running += entry.places;
    count(entry, 1);
    lane.clients.set(entry.client, (lane.clients.get(entry.client) ?? 0) + 1);
    record(this.waitTimes, waitedMs);
    entry.start(waitedMs, Math.max(0, Math.min(waitedMs, entry.since - lane.answeredAt)));
  }
}
