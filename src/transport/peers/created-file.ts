// Writes CREATED_FILE, or watches it, so that a running founder reports whether its next start could create a cluster.
// The other nodes learn that from a handshake. It never changes what this process does.
//
// A copy of a node's directory from before its first start lacks the file. Founders that lose their data and start from
// such copies can create a new cluster, unless the copies have CREATE_CLUSTER=false.

import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { Logger } from "pino";
import type { Settings } from "../../config/settings.ts";
import { flushDirectory } from "../../storage/flush.ts";

const checkMs = 1_000;

export interface CreatedFile {
  readonly hasAppeared: () => boolean;
  readonly stop: () => void;
}

interface CreatedFileOptions {
  /** Until then, this process may still create one, whatever the file says. */
  readonly hasCluster: () => boolean;
  /** The time limit of a handshake. */
  readonly helloMs: number;
  readonly reconnect: () => void;
}

/** For a member. A failure does not stop it, because a cluster without this file is only less protected. */
export function writeCreatedFile({ createdFile, writesCreatedFile }: Settings, log: Logger): void {
  if (!writesCreatedFile || createdFile === undefined || existsSync(createdFile)) return;
  try {
    const newFolder = mkdirSync(dirname(createdFile), { recursive: true });
    writeFileSync(createdFile, "While this file exists, the node creates no cluster.\n", { flush: true });
    flushDirectory(dirname(createdFile));
    if (newFolder !== undefined) flushDirectory(dirname(newFolder));
  } catch (err) {
    log.error({ err }, "cannot write CREATED_FILE: create it yourself, or set CREATE_CLUSTER=false");
  }
}

export function watchCreatedFile({ createdFile, neverFounds }: Settings, options: CreatedFileOptions): CreatedFile {
  let hasAppeared = false;
  let announcement: NodeJS.Timeout | undefined;

  function check(path: string): void {
    if (!options.hasCluster() || existsSync(path) === hasAppeared) return;
    hasAppeared = !hasAppeared;
    // Handshakes with the old value must end first. The random part keeps two nodes from closing both of their streams
    // at the same moment.
    clearTimeout(announcement);
    announcement = setTimeout(options.reconnect, options.helloMs * (1 + Math.random()));
  }

  const checks = createdFile === undefined || neverFounds ? undefined : setInterval(check, checkMs, createdFile);
  return {
    hasAppeared: () => hasAppeared,
    stop: () => {
      clearInterval(checks);
      clearTimeout(announcement);
    },
  };
}
