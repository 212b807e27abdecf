// Counts the bytes of unfinished requests or unsent responses, for the node and for each connection. A transfer that
// takes too long is aborted.

import type { Instant, Millis } from "../../../actors/core/scalars.ts";
import type { Shares } from "./fair-share.ts";

export interface Transfer {
  readonly connection: object;
  readonly beganAt: Instant;
  bytes: number;
  readonly abort: Abort<never>;
  readonly owner: unknown;
  hasEnded: boolean;
  /** Its index among the transfers with a time limit, or `untimed`. */
  index: number;
}

const untimed = -1;

/**
 * Ends the stream or the connection that a transfer belongs to: it took too long, or its connection has more than its
 * share.
 */
export type Abort<Owner> = (reason: "overdue" | "share", owner: Owner) => void;

export interface Transfers {
  /** `abort` gets `owner`, so that it need not be a closure. */
  readonly begin: <Owner>(connection: object, bytes: number, abort: Abort<Owner>, owner?: Owner) => Transfer;
  /** Takes away the time limit. */
  readonly suspend: (transfer: Transfer) => void;
  /** Counts more bytes, or fewer. Aborts the transfer if it has grown beyond the share of its connection. */
  readonly grow: (transfer: Transfer, bytes: number) => void;
  /** Does nothing if the transfer has ended before. */
  readonly end: (transfer: Transfer) => void;
  /** Aborts what began too long ago. */
  readonly abortOverdue: () => void;
  /** How many have been aborted. */
  readonly aborted: () => number;
}

interface Context {
  readonly shares: Shares;
  readonly msMax: Millis;
  readonly now: () => Instant;
  /** Called whenever a transfer has ended. */
  readonly ended?: () => void;
}

export function newTransfers({ shares, msMax, now, ended }: Context): Transfers {
  /** The transfers with a time limit. */
  const timed: Transfer[] = [];
  let aborted = 0;
  const suspend = (transfer: Transfer): void => {
    if (transfer.index === untimed) return;
    const last = timed.pop() as Transfer;
    if (last !== transfer) timed[transfer.index] = last;
    last.index = transfer.index;
    transfer.index = untimed;
  };
  const end = (transfer: Transfer): void => {
    if (transfer.hasEnded) return;
    transfer.hasEnded = true;
    suspend(transfer);
    shares.count(transfer.connection, -transfer.bytes);
    ended?.();
  };
  const abort = (transfer: Transfer, reason: "overdue" | "share"): void => {
    aborted += 1;
    transfer.abort(reason, transfer.owner as never);
    end(transfer);
  };
  return {
    begin: (connection, bytes, whenAborted, owner) => {
      const transfer = {
        connection,
        beganAt: now(),
        bytes,
        abort: whenAborted,
        owner,
        hasEnded: false,
        index: timed.length,
      };
      timed.push(transfer);
      shares.count(connection, bytes);
      return transfer;
    },
    suspend,
    grow: (transfer, bytes) => {
      if (transfer.hasEnded) return;
      transfer.bytes += bytes;
      shares.count(transfer.connection, bytes);
      if (bytes > 0 && !shares.allows(transfer.connection, 0)) abort(transfer, "share");
    },
    end,
    abortOverdue: () => {
      const latest = now() - msMax;
      for (const transfer of [...timed]) {
        // Aborting one can end others of its connection.
        if (transfer.beganAt <= latest && transfer.index !== untimed) abort(transfer, "overdue");
      }
    },
    aborted: () => aborted,
  };
}
