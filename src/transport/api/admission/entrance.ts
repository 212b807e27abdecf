// Divides the node's time among its clients. Only a limited number of calls are in progress. The others wait here, where
// clients take turns, so a quiet client never stands behind the thousands of calls of a busy one. A call is in progress
// until its first response, so a request that waits for a lock takes no turn.
//
// Renewals, releases and new work each have a lane, so none waits behind another, and a flood of one starves no other.
// Each I/O thread has its own entrance.

import { emptyHistogram, record } from "../../../actors/collections/histogram.ts";
import type { NodeConfig } from "../../../actors/core/config.ts";
import { type Instant, instant, type Millis, type RequestId } from "../../../actors/core/scalars.ts";
import { isReleaseOrRenewal, isWrite, type Operation } from "../../../actors/formats/operations.ts";
import { withTimeout } from "./renewal-batches.ts";
import { Turns, type Waiting } from "./turns.ts";
import { WorkLimit } from "./work-limit.ts";

export interface Entrant extends Omit<Waiting, "weight"> {
  readonly operation: Operation;
  readonly requestId: RequestId | null;
  readonly bytes: number;
  /** It opens or resumes a session. */
  readonly isHello: boolean;
  /** How long it may wait, so that its client gets the response in time. */
  readonly waitMsMax: number;
  /** `stalledMs` is the last part of `waitedMs`, in which the cluster has answered no call of its lane. */
  readonly start: (waitedMs: number, stalledMs: number) => void;
  /** There is no memory for it. */
  readonly reject: () => void;
  /** Its time has run out before its turn. */
  readonly expire: () => void;
}

/** A call that has entered. */
export interface Pass extends Waiting {
  readonly entrant: Entrant;
  readonly number: number;
  lane: Lane;
  state: "waiting" | "running" | "gone";
  /** When it has entered that state. */
  since: Instant;
}

/** Only an answer shows how long the cluster takes. Nobody waits for an abandoned call, but it may still run. */
export type Departure = "answered" | "refused" | "abandoned";

interface Lane {
  readonly turns: Turns<Pass>;
  /** The weight of the calls in progress. */
  running: number;
  /** How many calls each client has in progress. */
  readonly clients: Map<object, number>;
  answeredAt: number;
  /** No waiting call reaches its `waitMsMax` before this. */
  expiresAt: number;
}

export interface EntranceLimits extends Pick<NodeConfig, "inflightMax" | "inflightBytesMax"> {
  readonly requestMsMax: Millis;
}

/** The part of INFLIGHT_MAX that one lane can have in progress. The leader needs the rest for other lanes and nodes. */
export const runningMaxOf = (inflightMax: number): number => Math.ceil(inflightMax / 4);

/** Places beyond the limit, for clients that have no call in progress. So a quiet client need not wait at all. */
export const sparePlaces = 64;
/** How often waiting calls are checked for their timeout. */
const checkMs = 50;

const newLane = (): Lane => ({
  turns: new Turns(),
  running: 0,
  clients: new Map(),
  answeredAt: Number.NEGATIVE_INFINITY,
  expiresAt: Number.POSITIVE_INFINITY,
});

export class Entrance {
  readonly waitTimes = emptyHistogram();
  rejected = 0;
  readonly #limits: EntranceLimits;
  readonly #now: () => Instant;
  readonly #callIn: (delayMs: number, run: () => void) => void;
  readonly #limit = new WorkLimit();
  readonly #renewals = newLane();
  readonly #releases = newLane();
  readonly #work = newLane();
  readonly #lanes = [this.#renewals, this.#releases, this.#work];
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
  }

  get lanes(): readonly { readonly turns: Pick<Turns<Pass>, "queues" | "weight">; readonly answeredAt: number }[] {
    return this.#lanes;
  }

  /** Starts or refuses the call, now or later. Every pass must `leave`. */
  enter(entrant: Entrant): Pass {
    const { client, principal, operation, bytes } = entrant;
    const { inflightMax, inflightBytesMax } = this.#limits;
    // A large call counts as several, so one number covers both limits.
    const weight = Math.max(1, Math.floor((bytes * inflightMax) / inflightBytesMax));
    const [lane, number] = [this.#laneOf(entrant), ++this.#entered];
    const pass: Pass = { client, principal, entrant, number, weight, lane, state: "gone", since: this.#now() };
    const hasMemory = this.#makeRoom(pass);
    const named = operation.type === "cancel" ? this.#acquires.get(operation.request) : undefined;
    if (!hasMemory) this.#reject(pass);
    else if (named !== undefined) this.#queueWithCancel(named, pass);
    else if (lane.turns.isEmpty && this.#hasRoom(lane, 0) && this.#earlierRelease(pass) === undefined)
      this.#start(pass, 0);
    else this.#queue(pass, lane);
    this.#startNext();
    return pass;
  }

  /** The call has its first response, or has been given up. Later calls for the same pass do nothing. */
  leave(pass: Pass, how: Departure): void {
    const { state, lane, since, entrant } = pass;
    this.#drop(pass);
    if (state !== "running") return;
    pass.state = "gone";
    const now = this.#now();
    if (how === "answered") lane.answeredAt = now;
    if (how === "answered" && lane !== this.#renewals && isWrite(entrant.operation))
      this.#limit.answered(since, now, Math.max(this.#work.running, this.#releases.running));
    // The cluster still works on an abandoned call. Otherwise, calls with short deadlines would pass every limit.
    const leftMs = how === "abandoned" ? since + this.#limit.targetMs - now : 0;
    if (leftMs > 0) this.#callIn(leftMs, () => this.#free(pass));
    else this.#free(pass);
  }

  #laneOf({ operation, isHello }: Entrant): Lane {
    if (isHello || operation.type === "renewLease") return this.#renewals;
    // These two name a grant, so its release must not pass them.
    const usesGrant = operation.type === "proclaim" || operation.type === "detach";
    return usesGrant || isReleaseOrRenewal(operation) ? this.#releases : this.#work;
  }

  // Memory.

  /** If the lane is full, rejects calls of the client with the most waiting. Returns false if that is this one. */
  #makeRoom(pass: Pass): boolean {
    const { lane, weight } = pass;
    while (lane.turns.weight + lane.running + weight > this.#limits.inflightMax) {
      const heavier = lane.turns.heavierThan(pass);
      if (heavier === undefined) return false;
      this.#unqueue(heavier);
      this.#reject(heavier);
    }
    return true;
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

  #hasRoom(lane: Lane, spare: number): boolean {
    if (lane.running >= runningMaxOf(this.#limits.inflightMax)) return false;
    // A renewal writes nothing, and after a failover all clients need theirs in time.
    return lane === this.#renewals || lane.running < this.#limit.limit + spare;
  }

  /** New work does not pass a release that its client has sent before (R7). */
  #earlierRelease(pass: Pass): Pass | undefined {
    const release = pass.lane === this.#work ? this.#releases.turns.oldestOf(pass) : undefined;
    return release !== undefined && release.number < pass.number ? release : undefined;
  }

  #free({ lane, weight, client }: Pass): void {
    const others = (lane.clients.get(client) as number) - 1;
    if (others === 0) lane.clients.delete(client);
    else lane.clients.set(client, others);
    lane.running -= weight;
    this.#startNext();
  }

  #next(lane: Lane, isFilling: boolean): Pass | undefined {
    if (lane.turns.isEmpty) return undefined;
    if (isFilling && this.#hasRoom(lane, 0)) return lane.turns.next();
    return this.#hasRoom(lane, sparePlaces) ? lane.turns.next(({ client }) => !lane.clients.has(client)) : undefined;
  }

  #startNext(): void {
    // A call can end while it starts.
    if (this.#isStarting) return;
    this.#isStarting = true;
    for (const lane of this.#lanes) {
      // Calls that start together share their messages and flushes, so places are not refilled one by one.
      const isFilling = lane === this.#renewals || 2 * lane.running <= this.#limit.limit;
      for (let next = this.#next(lane, isFilling); next !== undefined; next = this.#next(lane, isFilling)) {
        const pass = this.#earlierRelease(next) ?? next;
        const waitedMs = this.#now() - pass.since;
        if (waitedMs >= pass.entrant.waitMsMax) {
          this.#drop(pass)?.expire();
          continue;
        }
        this.#unqueue(pass);
        pass.lane = lane;
        this.#start(pass, waitedMs);
      }
      const mayGrow = lane !== this.#renewals && this.#limit.limit < 2 * runningMaxOf(this.#limits.inflightMax);
      if (mayGrow && !lane.turns.isEmpty) this.#limit.reached();
    }
    this.#isStarting = false;
  }

  #start(pass: Pass, waitedMs: number): void {
    const { lane } = pass;
    pass.state = "running";
    pass.since = instant(pass.since + waitedMs);
    lane.running += pass.weight;
    lane.clients.set(pass.client, (lane.clients.get(pass.client) ?? 0) + 1);
    record(this.waitTimes, waitedMs);
    pass.entrant.start(waitedMs, Math.max(0, Math.min(waitedMs, pass.since - lane.answeredAt)));
  }
}
