// Describes a failed attempt for the history: one record for each of its locks, with what blocks it there.

import type { WaiterRecord } from "../../core/messages.ts";
import { fencingToken, wallTime } from "../../core/scalars.ts";
import type { AttemptsRecord } from "../../formats/history.ts";
import type { Demand, Outcome, Write } from "../../formats/operations.ts";
import type { ApplyContext } from "../rules/apply-context.ts";
import { conflictOf } from "../rules/grant-rules.ts";
import { principalOf, type Table } from "../table/table.ts";
import { addAttempt } from "./recorder.ts";

type Failure = AttemptsRecord["how"];
type Attempt = Pick<WaiterRecord, "demands" | "owner" | "index" | "priority" | "requestedAt">;

const failures: Partial<Record<Outcome["type"], Failure>> = {
  busy: "refused",
  held: "refused",
  queueFull: "refused",
  deadlock: "deadlock",
};

/** Records a new request if another one has kept it from a lock. */
export function recordRefusal(context: ApplyContext, write: Write, outcome: Outcome): void {
  const { table, recorder, index, loggedAt } = context;
  if (recorder === null || loggedAt === null || (write.type !== "acquire" && write.type !== "acquireAll")) return;
  const how = failures[outcome.type];
  if (how === undefined) return;
  const { demands, priority } =
    write.type === "acquireAll"
      ? write
      : ({ demands: [{ lock: write.lock, mode: "exclusive", permits: 1, limit: 0 }], priority: 0 } as const);
  const { owner } = ("lease" in write.under ? table.leases.get(write.under.lease) : undefined) ?? write;
  record(context, { demands, owner, index, priority, requestedAt: loggedAt }, how, write.by?.name);
}

/** Records a request that leaves its queues without a grant. */
export const recordFailedWait = (context: ApplyContext, waiter: WaiterRecord, how: Failure): void =>
  record(context, waiter, how, principalOf(context.table, waiter.lease));

function record(
  { table, recorder, index, loggedAt }: ApplyContext,
  attempt: Attempt,
  how: Failure,
  principal = "",
): void {
  if (recorder === null || loggedAt === null) return;
  const beganAt = wallTime(Math.min(attempt.requestedAt, loggedAt));
  for (const demand of attempt.demands) {
    addAttempt(recorder, {
      type: "attempts",
      lock: demand.lock,
      mode: demand.mode,
      owner: attempt.owner,
      principal,
      beganAt,
      endedAt: loggedAt,
      waitedMs: loggedAt - beganAt,
      index,
      tier: "notable",
      firstIndex: index,
      how,
      count: 1,
      ...blockerOf(table, demand, attempt),
    });
  }
}

type Blocker = Pick<AttemptsRecord, "blockerKind" | "blockerOwner" | "blockerToken">;

export function blockerOf(table: Table, demand: Demand, attempt: Attempt): Blocker {
  const conflict = conflictOf(table, demand, attempt);
  return {
    blockerKind: conflict?.type ?? "none",
    blockerOwner: conflict?.record.owner ?? "",
    blockerToken: conflict === null || conflict.type === "waiter" ? fencingToken(0) : conflict.record.token,
  };
}
