// Tells the history when the leader rejects all locks, and when that ends. It learns this from the reports of members.

import type { Instant } from "../../actors/core/scalars.ts";
import type { Limit } from "../../actors/formats/operations.ts";
import type { NodeFacts } from "../node-facts.ts";
import type { HealthReport } from "./protocol.ts";

/** A leader at a limit reports this often, so that the history ends the outage soon, even if that leader hangs. */
export const limitReportMs = 1_000;
const validMs = 3 * limitReportMs;
/** A full log is not among them, because it has a reserve for quiet principals. */
const totalLimits: readonly Limit[] = ["disk-full", "lock-table-full"];

/** See `HealthReport.leaderLimit`. */
export const leaderLimitOf = ({ raft }: NodeFacts): string =>
  totalLimits.find((limit) => raft?.role === "leader" && raft.limits?.includes(limit)) ?? "";

type Latest = Iterable<{ readonly report: HealthReport; readonly at: Instant }>;

/** Returns a function that takes the last report of each member, and calls `onChange` if the limit has changed. */
export function watchLeaderLimit(onChange: (limit: string) => void): (latest: Latest, now: Instant) => void {
  let current = "";
  return (latest, now) => {
    const full = [...latest].find(({ report, at }) => report.leaderLimit !== "" && now - at <= validMs);
    const limit = full?.report.leaderLimit ?? "";
    if (limit !== current) onChange(limit);
    current = limit;
  };
}
