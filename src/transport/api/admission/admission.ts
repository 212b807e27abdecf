// Admission control: everything in an I/O thread that can delay or reject a request before it reaches the gateway.
// "Admission control" in docs/internals/DESIGN.md lists the stages in the order of a request. This file gives them
// their limits. Every I/O thread has an equal part of most limits, which is divided among its connections.

import { type Instant, type Millis, millis } from "../../../actors/core/scalars.ts";
import type { Settings } from "../../../config/settings.ts";
import type { MemoryPressure } from "../../../host/memory-pressure.ts";
import { AcceptPriority } from "./accept-priority.ts";
import { AdmissionQueue, runningMaxOf } from "./admission-queue.ts";
import { CallCounts } from "./call-counts.ts";
import { newShares, type Shares } from "./fair-share.ts";
import { type LongCalls, newLongCalls, streamsFor } from "./long-calls.ts";
import { leaseLists, newReadQueue, pages, type ReadQueue, singleLocks, waitingMax, waitingMin } from "./read-queue.ts";
import { RenewalBatches } from "./renewal-batches.ts";
import { StreamLimits } from "./stream-limits.ts";
import { newTimeSlicer, type TimeSlicer } from "./time-slicer.ts";
import { newTransfers, type Transfers } from "./transfers.ts";

export interface Admission {
  /** Decides when a connection's work runs. It only delays. */
  readonly eventLoop: {
    readonly acceptPriority: AcceptPriority;
    /** For the start of gRPC calls, of which a client can send thousands at once. */
    readonly callSlicer: TimeSlicer;
    /** For the messages of a session, of which one frame can have thousands. */
    readonly messageSlicer: TimeSlicer;
    /** For the events of watches, of which thousands can receive the same one. */
    readonly eventSlicer: TimeSlicer;
    readonly renewals: RenewalBatches;
  };
  /** Limits the bytes that a connection keeps in the node. */
  readonly memory: {
    /** Requests of which only a part has arrived. */
    readonly requests: Transfers;
    /** The bytes of `requests`. */
    readonly unfinished: Shares;
    /** The messages of sessions that wait for a time slice. The same as `unfinished`, unless that is too small. */
    readonly inboxes: Shares;
    /** Responses, and messages on streams, that have been encoded and that no socket has taken. */
    readonly responses: Transfers;
    /** The bytes of `responses`, and of reads that run. */
    readonly unsent: Shares;
    readonly pressure: Machine["pressure"];
  };
  /** Limits the streams of HTTP/2, and the calls that can last for hours. */
  readonly streams: {
    readonly limits: StreamLimits;
    readonly longCalls: LongCalls;
    /** The watches that clients request. The watch that every session has on its own lease does not count. */
    readonly watches: Shares;
  };
  /** Limits the calls in progress. Each request enters one of these. */
  readonly queues: {
    /** All calls except reads that can have large responses. */
    readonly calls: AdmissionQueue;
    readonly reads: Readonly<Record<ReadKind, ReadQueue>>;
  };
  readonly callCounts: CallCounts;
  /** Counts a connection for the principal of its last call. */
  readonly identify: (connection: object, principal: string | undefined) => void;
  /** Aborts transfers that take too long. Call it regularly. */
  readonly abortOverdue: () => void;
}

/** Pages of the history wait for the disk, so they must not take the places of other pages. */
export type ReadKind = "pages" | "singleLocks" | "leaseLists" | "history";

/** The most bytes of headers that a request may have, over gRPC and HTTP. A token can take most of them. */
export const headerBytesMax = 64 * 1024;
/** How long a request may take to arrive in full. */
export const receiveMsMax: Millis = millis(15_000);
/** How long a client may take to read a response, or a message on a stream. */
export const sendMsMax: Millis = millis(30_000);
/**
 * The tasks in one turn of the event loop. A call needs several turns, so long turns would delay every other client.
 */
const callsPerTurn = 64;
const messageSlicesPerTurn = 8;
const eventPagesPerTurn = 8;
/** Calls of a connection that start together also share the writes of their responses. */
const callsInRow = 16;
/** How many watches there may be. */
export const watchesMax = 20_000;
/** A session may use half. That must hold all calls that it may open, or its client would repeat them forever. */
const inboxBytesMin = 8 * 1024 * 1024;

/** The part of one heap that the waiting calls of all I/O threads may take even when memory is short. */
const reserveHeapShare = 1 / 16;

/** What admission control needs to know about the process. */
export interface Machine {
  readonly pressure: Pick<MemoryPressure, "room" | "isCritical">;
  /** How long the slowest of this node's latest flushes took. */
  readonly flushMs: () => number;
}

export function newAdmission(settings: Settings, now: () => Instant, machine: Machine): Admission {
  const { pressure, flushMs } = machine;
  const { config, ioThreads, requestBytesMax, responseBytesMax } = settings;
  const partOf = (limit: number): number => Math.ceil(limit / ioThreads);
  const principals = new WeakMap<object, string>();
  const principalOf = (connection: object): string | undefined => principals.get(connection);
  const unsent = newShares(partOf(responseBytesMax), principalOf);
  const waiting = newShares(Math.max(partOf(waitingMax), waitingMin), principalOf);
  const newQueue = (limits: typeof pages): ReadQueue => {
    const runningMax = partOf(Math.min(limits.runningMax, runningMaxOf(config.node.inflightMax)));
    return newReadQueue({ ...limits, runningMax }, { unsent, waiting, now, requestMsMax: settings.requestMsMax });
  };
  const room = (): number => pressure.room();
  const reserveBytes = partOf(reserveHeapShare * settings.memory.heapBytes);
  const longCalls = newLongCalls(settings.streamsPerConnectionMax);
  // INFLIGHT_MAX is not divided, because one client may have all calls that it allows.
  const calls = new AdmissionQueue(
    { ...config.node, requestMsMax: settings.requestMsMax, room, reserveBytes, flushMs },
    now,
  );
  const reads = {
    pages: newQueue(pages),
    singleLocks: newQueue(singleLocks),
    leaseLists: newQueue(leaseLists),
    history: newQueue(pages),
  };
  const readQueues = Object.values(reads);
  const ended = (): void => {
    for (const queue of readQueues) queue.startNext();
  };
  // A connection may use half of it, which must be enough for the largest request.
  const unfinishedBytesMax = Math.max(partOf(config.node.inflightBytesMax), 2 * requestBytesMax);
  const unfinished = newShares(unfinishedBytesMax, principalOf);
  const requests = newTransfers({ shares: unfinished, msMax: receiveMsMax, now });
  const responses = newTransfers({ shares: unsent, msMax: sendMsMax, now, ended });
  return {
    eventLoop: {
      acceptPriority: new AcceptPriority(),
      callSlicer: newTimeSlicer(callsPerTurn, setImmediate, callsInRow),
      messageSlicer: newTimeSlicer(messageSlicesPerTurn),
      eventSlicer: newTimeSlicer(eventPagesPerTurn),
      renewals: new RenewalBatches(now),
    },
    memory: {
      requests,
      unfinished,
      inboxes: unfinishedBytesMax < inboxBytesMin ? newShares(inboxBytesMin, principalOf) : unfinished,
      responses,
      unsent,
      pressure,
    },
    streams: {
      limits: new StreamLimits({
        usualLimit: streamsFor(settings.streamsPerConnectionMax),
        ioThreads,
        pressure,
        stayingStreams: longCalls.stayingInAll,
        now,
      }),
      longCalls,
      watches: newShares(partOf(watchesMax), principalOf),
    },
    queues: { calls, reads },
    callCounts: new CallCounts(now, calls),
    identify: (connection, principal) => {
      if (principal !== undefined) principals.set(connection, principal);
    },
    abortOverdue: () => {
      requests.abortOverdue();
      responses.abortOverdue();
    },
  };
}
