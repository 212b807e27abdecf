// Admission control for reads with large responses. A limited number runs at a time; the others wait under fair
// queuing. A connection with many unsent responses starts no read. The node rejects reads if there is no memory left
// for their responses.

import type { Failure } from "../status-codes.ts";
import { FairQueue, type Waiting } from "./fair-queue.ts";
import type { PrincipalOf, Shares } from "./fair-share.ts";

export interface Read {
  readonly connection: object;
  /** Whether its client still waits for the response. */
  readonly isWanted: () => boolean;
  /** Calls `finished` once the response has been encoded, or there is none. */
  readonly start: (finished: () => void) => void;
  readonly refuse: (failure: Failure) => void;
}

export interface ReadQueue {
  readonly add: (read: Read) => void;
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

interface Counted {
  /** The bytes of responses. */
  readonly unsent: Shares;
  /** The reads that wait. */
  readonly waiting: Shares;
  readonly principalOf?: PrincipalOf;
}

export function newReadQueue({ runningMax, responseBytes }: ReadLimits, counted: Counted): ReadQueue {
  const { unsent, waiting, principalOf } = counted;
  const queue = new FairQueue<Waiting & { readonly read: Read }>();
  let running = 0;

  const run = (read: Read): void => {
    const { connection } = read;
    running += 1;
    unsent.count(connection, responseBytes);
    read.start(() => {
      running -= 1;
      unsent.count(connection, -responseBytes);
      startNext();
    });
  };
  const mayStart = (connection: object): boolean =>
    unsent.usedBy(connection) < unreadBytesMax && unsent.allows(connection, responseBytes);
  const startNext = (): void => {
    while (running < runningMax && !queue.isEmpty) {
      const next = queue.next(({ client, read }) => !read.isWanted() || mayStart(client));
      if (next === undefined) return;
      queue.delete(next);
      waiting.count(next.client, -1);
      if (next.read.isWanted()) run(next.read);
    }
  };
  return {
    add: (read) => {
      const { connection } = read;
      if (!unsent.hasFree(responseBytes)) return read.refuse(noMemory);
      if (!waiting.allows(connection, 1)) return read.refuse(tooMany);
      waiting.count(connection, 1);
      queue.add({ client: connection, principal: principalOf?.(connection), weight: 1, read });
      startNext();
    },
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
