// The id of a cluster ends with the time of its creation, so that two clusters that meet know which one is the second.
// The id of a restored cluster has no time, nor has one that was created before version 0.2.0. Those count as the oldest.

import type { WallTime } from "../core/scalars.ts";

export const withCreationTime = (uid: string, time: WallTime): string => `${uid}@${Math.max(1, Math.floor(time))}`;

const creationTimeOf = (uid: string): number => Number(/@(\d+)$/.exec(uid)?.[1] ?? 0);

export const isOlder = (uid: string, other: string): boolean => creationTimeOf(uid) < creationTimeOf(other);

/** An order of all ids, for two clusters of which one has to stop. */
export const comesBefore = (uid: string, other: string): boolean =>
  isOlder(uid, other) || (!isOlder(other, uid) && uid < other);

/** See storage/backup/restore.ts. The ids of all other clusters begin with 12 random characters. */
export const isRestoreId = (uid: string): boolean => /^[0-9a-f]{16}(\+\d+)?$/.test(uid);
