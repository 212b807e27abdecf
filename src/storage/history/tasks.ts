// Does tasks with the history file, and decides what a failure means. Only a file that two processes in a row find
// damaged is replaced. A killed process, a full disk or a missing right destroys nothing.

import { rm, statfs } from "node:fs/promises";
import type { Logger } from "pino";
import { mebi } from "../../config/kinds.ts";
import { historyRoomOf, sizeOfFile } from "../disk-space.ts";
import { historyChild } from "./child.ts";
import type { Job, Reply, Task } from "./jobs.ts";

/** The smallest HISTORY_BYTES_MAX. */
const bytesMin = 4 * mebi;

export interface HistoryTasks {
  /** One task at a time. Never rejects. */
  readonly perform: (task: Task) => Promise<Reply>;
  /** Ends the process. A task in progress gets one new process. */
  readonly endProcess: () => Promise<void>;
  /** Ends the process, and starts no other. */
  readonly close: () => Promise<void>;
}

interface Options extends Omit<Job, "task"> {
  readonly dataDir: string;
  readonly log: Logger;
  readonly onReplaced: () => void;
}

export function historyTasks({ dataDir, path, ageMsMax, bytesMax, log, onReplaced }: Options): HistoryTasks {
  const child = historyChild();
  let isClosed = false;

  async function attempt(job: Job): Promise<Reply> {
    if (isClosed) return { type: "failed", reason: "the node stops" };
    const reply = await child.run(job);
    if (reply.type !== "done") await child.end();
    return reply;
  }

  async function perform(task: Task): Promise<Reply> {
    const bytes = await sizeOfFile(path);
    const room = historyRoomOf(await statfs(dataDir), { bytes, bytesMax });
    if (room < bytesMin && task.type === "write") return { type: "failed", reason: "disk space is low" };
    const size = room < bytesMin || room === bytesMax ? bytesMax : Math.ceil(room / mebi) * mebi;
    const job = { path, ageMsMax, bytesMax: Math.min(size, bytesMax), task };
    const first = await attempt(job);
    if (first.type === "done" || first.type === "failed") return first;
    const second = await attempt(job);
    if (first.type !== "damaged" || second.type !== "damaged") return second;
    // On a full disk, a write to a mapped page also causes SIGBUS.
    const { bavail, bsize } = await statfs(dataDir);
    if (bavail * bsize < mebi) return { type: "failed", reason: "the disk is full" };
    await rm(path, { force: true });
    log.error({ path, reason: second.reason }, "the history file is damaged: this node starts a new history");
    onReplaced();
    return attempt(job);
  }

  return {
    perform: (task) => perform(task).catch((error: Error) => ({ type: "failed", reason: error.message })),
    endProcess: child.end,
    close: () => {
      isClosed = true;
      return child.end();
    },
  };
}
