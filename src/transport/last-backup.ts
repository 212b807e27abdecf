// The time of the newest backup that this node knows of, in milliseconds since 1970; 0 if there is none. A file in
// DATA_DIR keeps it across restarts. It is not flushed, because its loss only causes a warning until the next backup.

import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "pino";

const fileName = "last-backup";
/** A later time comes from a wrong clock, and would hide that backups have stopped. */
const aheadMsMax = 3_600_000;

export const newestBackup = (times: readonly number[], wallNow: number): number =>
  Math.max(0, ...times.filter((time) => time <= wallNow + aheadMsMax));

export function readLastBackup(dataDir: string): number {
  try {
    return Number(/^(\d{1,15})\n$/.exec(readFileSync(join(dataDir, fileName), "utf8"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

export const writeLastBackup = (dataDir: string, time: number, log: Pick<Logger, "warn">): Promise<void> =>
  writeFile(join(dataDir, fileName), `${time}\n`).catch(({ message: reason }: Error) =>
    log.warn({ reason }, "cannot record the time of the last backup; this node forgets it when it stops"),
  );

/** Keeps the newest time that other members report, so that a backup still counts when its node is gone. */
export function newBackupMemory(dataDir: string, log: Pick<Logger, "warn">) {
  let lastBackupAt = readLastBackup(dataDir);
  return {
    time: (): number => lastBackupAt,
    add: (time: number): void => {
      const newest = newestBackup([lastBackupAt, time], Date.now());
      if (newest === lastBackupAt || newest === 0) return;
      lastBackupAt = newest;
      void writeLastBackup(dataDir, newest, log);
    },
  };
}
