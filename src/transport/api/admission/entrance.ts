// Divides the node's time among its clients. Only a limited number of calls are in progress. The others wait here, where
// clients take turns, so a quiet client never stands behind the thousands of calls of a busy one. A call is in progress
// until its first response, so a request that waits for a lock takes no turn.
//
// Renewals, reads, releases and new work each have a lane, so none waits behind another, and a flood of one starves no
// other. Each I/O thread has its own entrance.

import { emptyHistogram, record } from "../../../actors/collections/histogram.ts";
import type { NodeConfig } from "../../../actors/core/config.ts";
import { type Instant, instant, type Millis, type RequestId } from "../../../actors/core/scalars.ts";
import { isRelease, isWrite, type Operation } from "../../../actors/formats/operations.ts";
import { inflightMaxDefault } from "../../../config/table.ts";
import { withTimeout } from "./renewal-batches.ts";
import { Turns, type Waiting } from "./turns.ts";
import { WorkLimit } from "./work-limit.ts";

export interface Entrant extends Omit<Waiting, "weight"> {
  readonly operation: Operation;
  readonly requestId: RequestId | null;
  readonly bytes: number;
  /** The memory that the call takes while it waits, which is far more than the `bytes` of its request. */
  readonly memoryBytes: () => number;
  /** It opens or resumes a session. */
  readonly isHello: boolean;
  /** How long it may wait, so that its client gets the response in time. */
  readonly waitMsMax: number;
  /** `stalledMs` is the last part of `waitedMs`, in which the cluster has answered no call of its lane. */
  readonly start: (waitedMs: number, stalledMs: number) => void;
  /** There is no memory for it. */
  readonly reject: () => void;
  /** Its time has run out before its turn, or it is a release whose caller has left. */
  readonly expire: () => void;
}

/** A call that has entered. */
export interface Pass extends Waiting {
  readonly entrant: Entrant;
  readonly number: number;
  /** The places that it takes while it is in progress. A large call takes several. */
  readonly places: number;
  /** Its memory, once it has had to wait. */
  weight: number;
  lane: Lane;
  state: "waiting" | "running" | "gone";
  /** When it has entered that state. */
  since: Instant;
}

/** Only an answer shows how long the cluster takes. Nobody waits for an abandoned call, but it may still run. */
export type Departure = "answered" | "refused" | "abandoned";

interface Lane {
  readonly turns: Turns<Pass>;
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
  /** No waiting call reaches its `waitMsMax` before this. */
  expiresAt: number;
}

export interface EntranceLimits extends Pick<NodeConfig, "inflightMax" | "inflightBytesMax"> {
  readonly requestMsMax: Millis;
  /** The memory for the waiting calls of all lanes. */
  readonly memoryBytesMax: number;
  /** How long the slowest of this node's latest flushes took. */
  readonly flushMs: () => number;
}

/** The part of INFLIGHT_MAX that one lane can have in progress. The leader needs the rest for other lanes and nodes. */
export const runningMaxOf = (inflightMax: number): number => Math.ceil(inflightMax / 4);

/** How often waiting calls are checked for their timeout. */
const checkMs = 50;

const newLane = (isWrites: boolean): Lane => ({
  turns: new Turns(),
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

function count({ lane, entrant }: Pass, calls: 1 | -1): void {
  lane.calls += calls;
  lane.bytes += calls * entrant.bytes;
}

export class Entrance {
  readonly waitTimes = emptyHistogram();
  rejected = 0;
  readonly #limits: EntranceLimits;
  readonly #now: () => Instant;
  readonly #callIn: (delayMs: number, run: () => void) => void;
  readonly #limit: WorkLimit;
  readonly #renewals = newLane(false);
  readonly #reads = newLane(false);
  readonly #releases = newLane(true);
  readonly #work = newLane(true);
  readonly #lanes = [this.#renewals, this.#reads, this.#releases, this.#work];
  /** The waiting calls that a cancel can name. */
  readonly #acquires = new Map<RequestId, Pass>();
  #entered = 0;
  #isStarting = false;
  #isCheckDue = false;

  constructor(
    limits: EntranceLimits,
    now: () => Instant,
    callIn: (delayMs: number, run: () => void) => void = withTimeout,
  ) {
    this.#limits = limits;
    this.#now = now;
    this.#callIn = callIn;
    this.#limit = new WorkLimit(limits.flushMs);
  }

  get lanes(): readonly { readonly turns: Pick<Turns<Pass>, "queues" | "weight">; readonly answeredAt: number }[] {
    return this.#lanes;
  }

  /** Starts or refuses the call, now or later. Every pass must `leave`. */
  enter(entrant: Entrant): Pass {
    const { client, principal, operation, bytes } = entrant;
    const { inflightMax, inflightBytesMax } = this.#limits;
    const places = Math.max(1, Math.floor((bytes * inflightMax) / inflightBytesMax));
    const [lane, number, since] = [this.#laneOf(entrant), ++this.#entered, this.#now()];
    const pass: Pass = { client, principal, entrant, number, places, weight: 0, lane, state: "gone", since };
    const named = operation.type === "cancel" ? this.#acquires.get(operation.request) : undefined;
    const mustWait = named !== undefined || !this.#mayStartNow(pass);
    if (mustWait) pass.weight = entrant.memoryBytes();
    if (!this.#makeRoom(pass)) this.#reject(pass);
    else if (named?.state === "waiting") this.#queueWithCancel(named, pass);
    else if (mustWait) this.#queue(pass, lane);
    else this.#start(pass, 0);
    if (mustWait) this.#startNext(pass);
    return pass;
  }

  /** The call has its first response, or has been given up. Later calls for the same pass do nothing. */
  leave(pass: Pass, how: Departure): void {
    const { state, lane, since, entrant } = pass;
    if (this.#drop(pass) !== undefined && isRelease(entrant.operation)) entrant.expire();
    if (state !== "running") return;
    pass.state = "gone";
    const now = this.#now();
    if (how === "answered") lane.answeredAt = now;
    if (how === "answered" && lane.isWrites) {
      const [work, releases] = [this.#work, this.#releases];
      const shared = Math.max(sharedPlaces(work), sharedPlaces(releases));
      this.#limit.answered(since, now, Math.max(work.running, releases.running), shared);
    }
    // The cluster still works on an abandoned call. Otherwise, calls with short deadlines would pass every limit.
    const leftMs = how === "abandoned" ? since + this.#limit.targetMs - now : 0;
    if (leftMs > 0) this.#callIn(leftMs, () => this.#free(pass));
    else this.#free(pass);
  }

  #laneOf({ operation, isHello }: Entrant): Lane {
    if (isHello || operation.type === "renewLease") return this.#renewals;
    if (!isWrite(operation)) return this.#reads;
    // These two name a grant, so its release must not pass them.
    const usesGrant = operation.type === "proclaim" || operation.type === "detach";
    return usesGrant || isRelease(operation) ? this.#releases : this.#work;
  }

  // Memory.

  /** While a lane is full, rejects calls of its client with the most waiting. Returns false if that is this one. */
  #makeRoom(pass: Pass): boolean {
    for (let lane = this.#fullLane(pass); lane !== undefined; lane = this.#fullLane(pass)) {
      const heavier = lane === pass.lane ? lane.turns.heavierThan(pass) : lane.turns.heaviest();
      if (heavier === undefined) return false;
      this.#unqueue(heavier);
      this.#reject(heavier);
    }
    return true;
  }

  /** The lane that must lose a call if this one is to stay. Of the memory that lanes share, the largest gives way. */
  #fullLane({ lane, weight, entrant }: Pass): Lane | undefined {
    const { inflightMax, inflightBytesMax, memoryBytesMax } = this.#limits;
    // An operator who has lowered INFLIGHT_MAX wants calls rejected, and not delayed.
    const hasTooMany = inflightMax < inflightMaxDefault && lane.calls >= inflightMax;
    if (hasTooMany || lane.bytes + entrant.bytes > inflightBytesMax) return lane;
    if (weight === 0) return undefined;
    const used = this.#lanes.reduce((sum, { turns }) => sum + turns.weight, weight);
    if (used <= memoryBytesMax) return undefined;
    const weightOf = (each: Lane): number => each.turns.weight + (each === lane ? weight : 0);
    return this.#lanes.reduce((largest, each) => (weightOf(each) > weightOf(largest) ? each : largest));
  }

  #reject({ entrant }: Pass): void {
    this.rejected += 1;
    entrant.reject();
  }

  // Waiting.

  #queue(pass: Pass, lane: Lane): void {
    const { operation, requestId } = pass.entrant;
    pass.state = "waiting";
    pass.lane = lane;
    lane.turns.add(pass);
    count(pass, 1);
    lane.expiresAt = Math.min(lane.expiresAt, pass.since + pass.entrant.waitMsMax);
    if (operation.type === "acquireAll" && requestId !== null) this.#acquires.set(requestId, pass);
    this.#checkSoon();
  }

  #checkSoon(): void {
    if (this.#isCheckDue || this.#lanes.every(({ turns }) => turns.isEmpty)) return;
    this.#isCheckDue = true;
    this.#callIn(checkMs, () => {
      this.#isCheckDue = false;
      this.#expireOverdue();
      this.#checkSoon();
    });
  }

  /** Only time in which the cluster answers nothing counts towards QUORUM_TIMEOUT_MS. A long line is no outage. */
  #expireOverdue(): void {
    const now = this.#now();
    for (const lane of this.#lanes) {
      const isSilent = now - lane.answeredAt >= this.#limits.requestMsMax;
      if (!isSilent && now < lane.expiresAt) continue;
      lane.expiresAt = Number.POSITIVE_INFINITY;
      for (const pass of lane.turns) {
        const expiresAt = pass.since + pass.entrant.waitMsMax;
        const isStalled = isSilent && now - pass.since >= this.#limits.requestMsMax;
        if (isStalled || now >= expiresAt) this.#drop(pass)?.expire();
        else lane.expiresAt = Math.min(lane.expiresAt, expiresAt);
      }
    }
  }

  #unqueue(pass: Pass): void {
    const { lane, entrant } = pass;
    pass.state = "gone";
    lane.turns.delete(pass);
    count(pass, -1);
    if (entrant.requestId !== null && this.#acquires.get(entrant.requestId) === pass)
      this.#acquires.delete(entrant.requestId);
  }

  #drop(pass: Pass): Entrant | undefined {
    if (pass.state !== "waiting") return undefined;
    this.#unqueue(pass);
    record(this.waitTimes, this.#now() - pass.since);
    return pass.entrant;
  }

  /**
   * Another copy of the acquire may have been executed, so only the lock table can answer it. It follows its cancel, and
   * is never granted. A cancel that ends only a wait would miss it there, so it follows the acquire (B1).
   */
  #queueWithCancel(acquire: Pass, cancel: Pass): void {
    const { operation } = cancel.entrant;
    const isForWait = operation.type === "cancel" && operation.onlyWaiting;
    this.#unqueue(acquire);
    for (const pass of isForWait ? [acquire, cancel] : [cancel, acquire]) this.#queue(pass, this.#releases);
  }

  // Starting.

  #hasPlace(lane: Lane): boolean {
    return lane.running < runningMaxOf(this.#limits.inflightMax);
  }

  #hasSharedPlace(lane: Lane): boolean {
    return this.#hasPlace(lane) && (!lane.isWrites || sharedPlaces(lane) < this.#limit.limit);
  }

  #hasOwnPlace({ lane, client }: Pass): boolean {
    return this.#hasPlace(lane) && !lane.clients.has(client);
  }

  #mayStartNow(pass: Pass): boolean {
    const { lane } = pass;
    const hasPlace = lane.turns.isEmpty
      ? this.#hasSharedPlace(lane) || this.#hasOwnPlace(pass)
      : this.#hasOwnPlace(pass) && lane.turns.oldestOf(pass) === undefined;
    return hasPlace && this.#earlierRelease(pass) === undefined;
  }

  /** New work and reads do not pass a release that their client has sent before (R7). */
  #earlierRelease(pass: Pass): Pass | undefined {
    const follows = pass.lane === this.#work || pass.lane === this.#reads;
    const release = follows ? this.#releases.turns.oldestOf(pass) : undefined;
    return release !== undefined && release.number < pass.number ? release : undefined;
  }

  #free(pass: Pass): void {
    const { lane, places, client } = pass;
    const others = (lane.clients.get(client) as number) - 1;
    if (others === 0) lane.clients.delete(client);
    else lane.clients.set(client, others);
    lane.running -= places;
    count(pass, -1);
    this.#startNext(pass);
  }

  /** Fills the shared places, and then the own place of the client whose call has just come or gone. */
  #startNext(changed: Pass): void {
    // A call can end while it starts.
    if (this.#isStarting) return;
    this.#isStarting = true;
    for (const lane of this.#lanes) {
      // Writes that start together share their messages and flushes, so places are not refilled one by one.
      const isFilling = !lane.isWrites || 2 * sharedPlaces(lane) <= this.#limit.limit;
      while (isFilling && !lane.turns.isEmpty && this.#hasSharedPlace(lane)) this.#giveTurn(lane.turns.next() as Pass);
      const mayGrow = lane.isWrites && this.#limit.limit < 2 * runningMaxOf(this.#limits.inflightMax);
      if (mayGrow && !lane.turns.isEmpty) this.#limit.reached();
    }
    const { turns } = changed.lane;
    for (let own = turns.oldestOf(changed); own !== undefined && this.#hasOwnPlace(own); own = turns.oldestOf(changed))
      this.#giveTurn(own);
    this.#isStarting = false;
  }

  #giveTurn(next: Pass): void {
    const pass = this.#earlierRelease(next) ?? next;
    const waitedMs = this.#now() - pass.since;
    if (waitedMs >= pass.entrant.waitMsMax) return this.#drop(pass)?.expire();
    this.#unqueue(pass);
    pass.lane = next.lane;
    this.#start(pass, waitedMs);
  }

  #start(pass: Pass, waitedMs: number): void {
    const { lane } = pass;
    pass.state = "running";
    pass.since = instant(pass.since + waitedMs);
    lane.running += pass.places;
    count(pass, 1);
    lane.clients.set(pass.client, (lane.clients.get(pass.client) ?? 0) + 1);
    record(this.waitTimes, waitedMs);
    pass.entrant.start(waitedMs, Math.max(0, Math.min(waitedMs, pass.since - lane.answeredAt)));
  }
}
