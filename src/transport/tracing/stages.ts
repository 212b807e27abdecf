// Divides the time of a request into stages that follow each other without gaps. The slow-request log and the spans
// show the same stages; docs/operate/MONITORING.md says what a slow one means.
//
// - `edge` lasts until the request is sent to the leader. `noLeader` replaces it if the node had no leader or no
//   connection to it, and includes attempts at a former leader.
// - `forward`, on a follower, lasts until the leader responds.
// - A write at the leader has `append` until its entry is in the log, `disk` until it is flushed, `quorum` until it is
//   committed, and `apply` until the response. `leader` replaces these if their times are no longer kept.
// - `confirm` is all time at the leader for a read, a renewal or a membership call.

import type { Timing } from "../../actors/core/messages.ts";
import { type Instant, instant, type NodeId } from "../../actors/core/scalars.ts";
import { isWrite } from "../../actors/formats/operations.ts";
import type { BatchTimes } from "../../host/batch-times.ts";

type StageName = "edge" | "noLeader" | "forward" | "confirm" | "append" | "disk" | "quorum" | "apply" | "leader";

export interface Stage {
  readonly name: StageName;
  readonly from: Instant;
  readonly until: Instant;
}

type TimesOf = (attempt: number) => BatchTimes | null;

/** The stages that took any time, in order. `self` is this node. */
export function stagesOf(timing: Timing, self: NodeId, timesOf: TimesOf): Stage[] {
  const stages: Stage[] = [];
  let from = timing.receivedAt;
  for (const [name, end] of endsOf(timing, self, timesOf)) {
    const until = instant(Math.min(end, timing.endedAt));
    if (until <= from) continue;
    stages.push({ name, from, until });
    from = until;
  }
  return stages;
}

/** When each stage has ended. That can be after the end of the request, or before the end of the previous stage. */
function endsOf(
  { operation, lackedLeader, sent, endedAt }: Timing,
  self: NodeId,
  timesOf: TimesOf,
): (readonly [StageName, number])[] {
  if (sent === null) return [[lackedLeader ? "noLeader" : "edge", endedAt]];
  const first = [lackedLeader ? "noLeader" : "edge", sent.at] as const;
  if (sent.to !== self) return [first, ["forward", endedAt]];
  if (!isWrite(operation)) return [first, ["confirm", endedAt]];
  const times = timesOf(sent.attempt);
  if (times === null) return [first, ["leader", endedAt]];
  const { diskIdleAt, appendedAt, flushedAt, committedAt } = times;
  return [
    first,
    // A request that waits for the flush of the previous batch waits for the disk, too.
    ["append", diskIdleAt > sent.at ? sent.at : appendedAt],
    // The followers can commit an entry before the leader has flushed it.
    ["disk", Math.min(flushedAt, committedAt)],
    ["quorum", committedAt],
    ["apply", endedAt],
  ];
}
