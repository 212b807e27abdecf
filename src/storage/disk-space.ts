// Monitors the free space for this node's data, on the disk and in the LMDB map. Above 80 % usage the node rejects
// requests that need more space, so that a full disk causes rejected requests instead of a failed commit.

import type { StatsFs } from "node:fs";
import { statfs } from "node:fs/promises";
import { isAtLimit } from "../actors/rules/limits.ts";

/** Above this share, disk space is low. */
const shareMax = 0.8;

const checkMs = 1_000;

export interface DiskSpace {
  /** The used size of the database, and its maximum. */
  readonly usedBytes: number;
  readonly mapBytes: number;
  /** The share of the disk that is in use, between 0 and 1. */
  readonly diskShare: number;
}

/** Whether disk space is low. `before` is the previous state, for hysteresis. */
export const isDiskLow = (space: DiskSpace, before: boolean): boolean =>
  isAtLimit(usedShareOf(space), shareMax, before);

const usedShareOf = ({ usedBytes, mapBytes, diskShare }: DiskSpace): number =>
  Math.max(usedBytes / mapBytes, diskShare);

/** The share of a disk that is in use, as in `df`: blocks reserved for the system are neither used nor free. */
export function diskShareOf({ blocks, bfree, bavail }: Pick<StatsFs, "blocks" | "bfree" | "bavail">): number {
  const used = blocks - bfree;
  return used / (used + bavail);
}

interface DiskSpaceWatch {
  readonly isDiskLow: () => boolean;
  /** The used share of the disk or of the map, whichever is higher, at the last check. */
  readonly usedShare: () => number;
  /** Checks immediately. */
  readonly check: () => Promise<void>;
  readonly close: () => void;
}

/** Checks every second, and calls `onChange` when the state changes. The initial state is "not low". */
export function watchDiskSpace(
  { directory, mapBytes, usedBytes }: { directory: string; mapBytes: number; usedBytes: () => number },
  onChange: (isLow: boolean) => void,
): DiskSpaceWatch {
  let state = false;
  let usedShare = 0;
  let open = true;
  async function check(): Promise<void> {
    const disk = await statfs(directory);
    if (!open) return;
    const space = { usedBytes: usedBytes(), mapBytes, diskShare: diskShareOf(disk) };
    usedShare = usedShareOf(space);
    const now = isDiskLow(space, state);
    if (now === state) return;
    state = now;
    onChange(now);
  }
  const timer = setInterval(() => void check().catch(() => undefined), checkMs);
  timer.unref();
  return {
    isDiskLow: () => state,
    usedShare: () => usedShare,
    check,
    close: () => {
      open = false;
      clearInterval(timer);
    },
  };
}
