// Admission control for the memory that clients use: unfinished requests, unsent responses, large reads, and watches.
// Each has a limit for the node. Every I/O thread has an equal part of it, which is divided among its connections.

import { type Instant, type Millis, millis } from "../../../actors/core/scalars.ts";
import type { Settings } from "../../../config/settings.ts";
import { CallCounts } from "../monitoring/call-counts.ts";
import { Entrance, runningMaxOf } from "./entrance.ts";
import { newShares, type Shares } from "./fair-share.ts";
import { Intake } from "./intake.ts";
import { leaseLists, newReads, pages, type Reads, singleLocks, waitingMax, waitingMin } from "./large-reads.ts";
import { type LongCalls, newLongCalls } from "./long-calls.ts";
import { RenewalBatches } from "./renewal-batches.ts";
import { newTransfers, type Transfers } from "./transfers.ts";
import { newTurnScheduler, type TurnScheduler } from "./turn-scheduler.ts";

export interface Admission {
  /** Counts a connection for the principal of its last call. */
  readonly identify: (connection: object, principal: string | undefined) => void;
  /** Requests of which only a part has arrived. */
  readonly requests: Transfers;
  /** Responses, and messages on streams, that have been encoded and that no socket has taken. */
  readonly responses: Transfers;
  /** The bytes of `requests`. */
  readonly unfinished: Shares;
  /** The messages of sessions that wait for their turn. The same as `unfinished`, unless that is too small. */
  readonly inboxes: Shares;
  /** The bytes of `responses`, and of reads that run. */
  readonly unsent: Shares;
  /** Pages of locks, waiters and leases, and the wait-for graph. */
  readonly reads: Reads;
  /** Reads of single locks. */
  readonly checks: Reads;
  /** Lists of what one lease holds or waits for. */
  readonly comparisons: Reads;
  /** Pages of the history. They wait for the disk, so they must not take the turns of other reads. */
  readonly history: Reads;
  /** The watches that clients request. The watch that every session has on its own lease does not count. */
  readonly watches: Shares;
  /** All calls except the reads above wait for their turn here. */
  readonly entrance: Entrance;
  readonly callCounts: CallCounts;
  readonly longCalls: LongCalls;
  readonly intake: Intake;
  readonly renewals: RenewalBatches;
  /** Calls begin in slices: a client can send thousands at once. */
  readonly begins: TurnScheduler;
  /** So do the messages of a long batch. Few in each turn, because every other client's call needs several turns. */
  readonly batches: TurnScheduler;
  /** The pages of these watches are written in slices: thousands of them can receive the same event. */
  readonly pages: TurnScheduler;
  /** Aborts transfers that take too long. Call it regularly. */
  readonly abortOverdue: () => void;
}

/** The most bytes of headers that a request may have, over gRPC and HTTP. A token can take most of them. */
export const headerBytesMax = 64 * 1024;
/** How long a request may take to arrive in full. */
export const receiveMsMax: Millis = millis(15_000);
/** How long a client may take to read a response, or a message on a stream. */
export const sendMsMax: Millis = millis(30_000);
/** How many gRPC calls begin, slices of batches are handled, and pages are written in one turn of the event loop. */
const beginsPerTurn = 64;
const slicesPerTurn = 8;
const pagesPerTurn = 8;
/** How many watches there may be. */
export const watchesMax = 20_000;
/** A session's half has room for a batch with all calls that it may open. A client would repeat a rejected one forever. */
const inboxBytesMin = 8 * 1024 * 1024;

/** The part of the heap for calls that wait at the entrance. With the five settings for memory, it fits into one heap. */
const entranceHeapShare = 0.25;

/** What admission control needs to know about the process. */
export interface Machine {
  readonly heapBytes: number;
  /** How long the slowest of this node's latest flushes took. */
  readonly flushMs: () => number;
}

export function newAdmission(settings: Settings, now: () => Instant, { heapBytes, flushMs }: Machine): Admission {
  const { config, ioThreads, requestBytesMax, responseBytesMax } = settings;
  const partOf = (limit: number): number => Math.ceil(limit / ioThreads);
  const principals = new WeakMap<object, string>();
  const principalOf = (connection: object): string | undefined => principals.get(connection);
  const unsent = newShares(partOf(responseBytesMax), principalOf);
  const waiting = newShares(Math.max(partOf(waitingMax), waitingMin), principalOf);
  const newQueue = (limits: typeof pages): Reads => {
    const runningMax = partOf(Math.min(limits.runningMax, runningMaxOf(config.node.inflightMax)));
    return newReads({ ...limits, runningMax }, { unsent, waiting, principalOf });
  };
  const memoryBytesMax = partOf(entranceHeapShare * heapBytes);
  // INFLIGHT_MAX is not divided, because one client may have all calls that it allows.
  const entrance = new Entrance({ ...config.node, requestMsMax: settings.requestMsMax, memoryBytesMax, flushMs }, now);
  const reads = newQueue(pages);
  const history = newQueue(pages);
  const checks = newQueue(singleLocks);
  const comparisons = newQueue(leaseLists);
  const ended = (): void => {
    reads.startNext();
    checks.startNext();
    comparisons.startNext();
    history.startNext();
  };
  // A connection may use half of it, which must be enough for the largest request.
  const unfinishedBytesMax = Math.max(partOf(config.node.inflightBytesMax), 2 * requestBytesMax);
  const unfinished = newShares(unfinishedBytesMax, principalOf);
  const requests = newTransfers({ shares: unfinished, msMax: receiveMsMax, now });
  const responses = newTransfers({ shares: unsent, msMax: sendMsMax, now, ended });
  return {
    identify: (connection, principal) => {
      if (principal !== undefined) principals.set(connection, principal);
    },
    requests,
    responses,
    unfinished,
    inboxes: unfinishedBytesMax < inboxBytesMin ? newShares(inboxBytesMin, principalOf) : unfinished,
    unsent,
    reads,
    checks,
    comparisons,
    history,
    watches: newShares(partOf(watchesMax), principalOf),
    entrance,
    callCounts: new CallCounts(now, entrance),
    longCalls: newLongCalls(settings.streamsPerConnectionMax),
    intake: new Intake(),
    renewals: new RenewalBatches(now),
    begins: newTurnScheduler(beginsPerTurn),
    batches: newTurnScheduler(slicesPerTurn),
    pages: newTurnScheduler(pagesPerTurn),
    abortOverdue: () => {
      requests.abortOverdue();
      responses.abortOverdue();
    },
  };
}
