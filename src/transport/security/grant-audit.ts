// Logs the beginning and the end of each grant, as the leader's lock table reports them with AUDIT=writes. The lines of
// requests cannot do that: an expiry has no request, and a request under a lease need not name its owner. One expiry can
// end any number of grants, so their lines are written in slices, between which the thread serves its clients.

import type { Logger } from "pino";
import { dropOldest, emptyFifo, fifoSize, oldest, pushLast } from "../../actors/collections/fifo.ts";
import type { LockEvent } from "../../actors/formats/operations.ts";

export const linesPerTurn = 1_000;
export const pendingLinesMax = 100_000;

export interface GrantAudit {
  readonly add: (events: readonly LockEvent[]) => void;
  /** Writes all lines that still wait. */
  readonly flush: () => void;
}

/** `nextTurn` is replaced in tests. */
export function newGrantAudit(output: Logger, nextTurn: (run: () => void) => unknown = setImmediate): GrantAudit {
  const pending = emptyFifo<LockEvent>();
  let leftOut = 0;
  const write = (linesMax: number): void => {
    for (let lines = 0; lines < linesMax; lines += 1) {
      const event = oldest(pending);
      if (event === undefined) break;
      dropOldest(pending);
      const { kind, lock, owner, lease, token, by, text } = event;
      const force = kind === "forced" && { by, reason: text };
      output.info({ event: kind, locks: [lock], owner, lease, token, ...force }, "audit");
    }
    if (leftOut > 0) output.warn({ leftOut }, "audit");
    leftOut = 0;
  };
  const writeSlice = (): void => {
    write(linesPerTurn);
    if (fifoSize(pending) > 0) nextTurn(writeSlice);
  };
  return {
    add: (events) => {
      if (fifoSize(pending) === 0) nextTurn(writeSlice);
      for (const event of events) {
        if (fifoSize(pending) < pendingLinesMax) pushLast(pending, event);
        else leftOut += 1;
      }
    },
    flush: () => write(pendingLinesMax),
  };
}
