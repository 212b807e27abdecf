// Admission control for reads with large responses. A limited number runs at a time; the others wait under fair
// queuing. A connection with many unsent responses starts no read. The node rejects reads if there is no memory left
// for their responses.

import type { Instant } from "../../../actors/core/scalars.ts";
import type { Failure } from "../status-codes.ts";
import type { Entry } from "./admission-queue.ts";
import { FairQueue } from "./fair-queue.ts";
import type { Shares } from "./fair-share.ts";

export type Read = Pick<Entry, "caller" | "client" | "principal" | "weight" | "since" | "start" | "refuse">;

export interface ReadQueue {
  /** Starts or refuses the read, now or later. */
  readonly add: (read: Read) => void;
  /** Removes a read that waits. */
  readonly withdraw: (read: Read) => void;
  /** A read that has started has its response, or gets none. */
  readonly complete: (read: Read) => void;
  /** Starts waiting reads if possible. Call it when responses have been sent. */
  readonly startNext: () => void;
  readonly running: () => number;
  readonly waiting: () => number;
}

interface ReadLimits {
  /** How many run at a time. */
  readonly runningMax: number;
  /** The memory that is reserved for a response until it is encoded. */
  readonly responseBytes: number;
}

/**
 * Reads of pages. `responseBytes` is the size limit of a page. All reads run in the thread of the lock table, so more
 * at a time would only delay other requests.
 */
export const pages: ReadLimits = { runningMax: 2, responseBytes: 500_000 };
/** Reads of single locks. Their responses are usually small, but can be as large as a page. */
export const singleLocks: ReadLimits = { runningMax: 128, responseBytes: 4_000 };
/**
 * Lists of one lease, which every client reads after a failover (V1 of PROTOCOL.md). They are usually small, so several
 * share a confirmation round. Renewals have no such limit, and pass the lists that wait.
 */
export const leaseLists: ReadLimits = { runningMax: 16, responseBytes: 64_000 };
/**
 * A connection with this many bytes of unsent responses starts no read: more of them would only delay other clients.
 */
export const unreadBytesMax = 4_000_000;
/** How many may wait on a node. */
export const waitingMax = 30_000;
/** What each I/O thread allows at least: a library may verify 9,000 grants, and may use half of the limit. */
export const waitingMin = 20_000;

interface Thread {
  /** The bytes of responses. */
  readonly unsent: Shares;
  /** The reads that wait. */
  readonly waiting: Shares;
  readonly now: () => Instant;
  readonly requestMsMax: number;
  /** Calls back after the current callback. */
  readonly soon?: (run: () => void) => void;
}

export function newReadQueue({ runningMax, responseBytes }: ReadLimits, thread: Thread): ReadQueue {
  const { unsent, waiting, now, requestMsMax, soon = process.nextTick } = thread;
  const queue = new FairQueue<Read>();
  const tooLate: Failure = {
    reason: "overloaded",
    message: `the read did not start within ${requestMsMax} ms (QUORUM_TIMEOUT_MS); try again later`,
  };
  let running = 0;

  const withdraw = (read: Read): void => {
    queue.delete(read);
    waiting.count(read.client, -1);
  };
  const mayStart = ({ client }: Read): boolean =>
    unsent.usedBy(client) < unreadBytesMax && unsent.allows(client, responseBytes);
  const startNext = (): void => {
    while (running < runningMax && !queue.isEmpty) {
      const read = queue.next(mayStart);
      if (read === undefined) return;
      withdraw(read);
      const waitedMs = now() - read.since;
      if (waitedMs >= requestMsMax) read.refuse(tooLate);
      else {
        running += 1;
        unsent.count(read.client, responseBytes);
        read.start(waitedMs, 0);
      }
    }
  };
  return {
    add: (read) => {
      // The memory of responses is counted by connection, so its sessions are one client here.
      const { socket } = read.caller;
      if (!unsent.hasFree(responseBytes)) return read.refuse(noMemory);
      if (!waiting.allows(socket, 1)) return read.refuse(tooMany);
      read.client = socket;
      read.weight = 1;
      read.since = now();
      waiting.count(socket, 1);
      queue.add(read);
      startNext();
    },
    withdraw,
    // A session sends the response at the end of this turn, and only then are its bytes counted.
    complete: ({ client }) =>
      soon(() => {
        running -= 1;
        unsent.count(client, -responseBytes);
        startNext();
      }),
    startNext,
    running: () => running,
    waiting: waiting.used,
  };
}

export const noMemory: Failure = {
  reason: "overloaded",
  message: "too many bytes of unread responses on this node (RESPONSE_BYTES_MAX); try again later",
};
const tooMany: Failure = {
  reason: "overloaded",
  message: `too many reads of this connection are waiting; all connections share the node's limit of ${waitingMax}`,
};
