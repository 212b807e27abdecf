// What the history actor and its process say to each other.

import type { Channels } from "../../actors/core/messages.ts";
import type { HistoryBatch } from "../../actors/formats/history.ts";
import type { Result } from "../../actors/formats/operations.ts";

export type Question = Extract<Channels["lock"]["history"], { type: "query" }>;

/** Doing a task twice does no harm. A write also removes old records, even if it has no batches. */
export type Task = { readonly type: "write"; readonly batches: readonly HistoryBatch[] } | Question;

export interface Job {
  readonly path: string;
  readonly ageMsMax: number;
  readonly bytesMax: number;
  readonly task: Task;
}

export type Reply =
  | { readonly type: "done"; readonly result: Result | null }
  /** Only `damaged` casts doubt on the file. */
  | { readonly type: "failed" | "killed" | "damaged"; readonly reason: string };
