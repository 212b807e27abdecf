// Monitors the free space for this node's data, on the disk and in the LMDB map. Above 80 % usage the node rejects
// requests that need more space, so that a full disk causes rejected requests instead of a failed commit.

import type { StatsFs } from "node:fs";
import { stat, statfs } from "node:fs/promises";
import { isAtLimit } from "../actors/rules/limits.ts";
import { historyPathIn } from "./history/path.ts";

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

/**
 * The size that the history file may have; 0 while disk space is low. It grows to at most half of the room that the
 * other files leave below the limit, so its growth never makes the node reject requests.
 */
export function historyRoomOf(
  { blocks, bfree, bavail, bsize }: Pick<StatsFs, "blocks" | "bfree" | "bavail" | "bsize">,
  { bytes, bytesMax }: { readonly bytes: number; readonly bytesMax: number },
): number {
  const used = blocks - bfree;
  const left = (shareMax * (used + bavail) - used) * bsize;
  return left <= 0 ? 0 : Math.min(bytesMax, Math.max(bytes, (left + bytes) / 2));
}

/** 0 for a file that is missing or cannot be reached. */
export const sizeOfFile = async (path: string): Promise<number> => (await stat(path).catch(() => null))?.size ?? 0;

interface Watched {
  readonly directory: string;
  readonly mapBytes: number;
  readonly usedBytes: () => number;
  readonly historyBytesMax: number;
}

interface DiskSpaceWatch {
  readonly isDiskLow: () => boolean;
  /** The used share of the disk or of the map, whichever is higher, with the room that the history may still take. */
  readonly usedShare: () => number;
  readonly historyBytes: () => number;
  /** Checks immediately. */
  readonly check: () => Promise<void>;
  readonly close: () => void;
}

/** Checks every second, and calls `onChange` when the state changes. The initial state is "not low". */
export function watchDiskSpace(
  { directory, mapBytes, usedBytes, historyBytesMax }: Watched,
  onChange: (isLow: boolean) => void,
): DiskSpaceWatch {
  let state = false;
  let usedShare = 0;
  let historyBytes = 0;
  let open = true;
  async function check(): Promise<void> {
    const [disk, bytes] = await Promise.all([statfs(directory), sizeOfFile(historyPathIn(directory))]);
    if (!open) return;
    const space = { usedBytes: usedBytes(), mapBytes, diskShare: diskShareOf(disk) };
    const reserved = Math.max(0, historyRoomOf(disk, { bytes, bytesMax: historyBytesMax }) - bytes) / disk.bsize;
    const withHistory = { blocks: disk.blocks, bfree: disk.bfree - reserved, bavail: disk.bavail - reserved };
    usedShare = usedShareOf({ ...space, diskShare: diskShareOf(withHistory) });
    historyBytes = bytes;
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
    historyBytes: () => historyBytes,
    check,
    close: () => {
      open = false;
      clearInterval(timer);
    },
  };
}
