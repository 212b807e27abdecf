// What a backup contains. Reads and verifies all of it.

import type { SnapshotCounters, SnapshotPosition } from "../../actors/core/messages.ts";
import { emptySlice } from "../../actors/formats/records.ts";
import { type BackupHeader, type BackupSource, readBackup } from "./format.ts";

export interface BackupSummary
  extends BackupHeader,
    SnapshotPosition,
    Pick<SnapshotCounters, "fencingToken" | "leaseId"> {
  readonly leases: number;
  readonly locks: number;
  readonly waiters: number;
}

/** Throws a `MalformedError` if anything in the file is damaged or missing. */
export const summaryOf = (source: BackupSource): BackupSummary =>
  readBackup(source, ({ header, slices }) => {
    let { position, counters } = emptySlice;
    let leases = 0;
    let waiters = 0;
    // A shared lock has several grants.
    const locks = new Set<string>();
    for (const { slice } of slices) {
      ({ position, counters } = slice);
      leases += slice.records.leases.length;
      waiters += slice.records.waiters.length;
      for (const { lock } of slice.records.locks) locks.add(lock);
    }
    const { fencingToken, leaseId } = counters;
    return { ...header, ...position, fencingToken, leaseId, leases, locks: locks.size, waiters };
  });
