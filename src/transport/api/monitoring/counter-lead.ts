// How far tokens and lease ids are ahead of this node's clock, for a metric and for the log. While they are ahead, a
// cluster that starts without them issues lower ones.

import type { Logger } from "pino";
import type { WallTime } from "../../../actors/core/scalars.ts";
import { counterOf, perSecond, skewMsMax } from "../../../actors/rules/counters.ts";
import type { NodeInspection } from "../../../host/control.ts";

/** Null while this node does not know its cluster, whose id may contain a head start. */
export function secondsAhead({ raft, lock }: NodeInspection, time: WallTime): number | null {
  const uid = raft?.clusterUid;
  if (typeof uid !== "string" || uid === "" || lock === undefined) return null;
  const counter = Math.max(Number(lock.fencingToken), Number(lock.leaseId));
  return Math.max(0, Math.floor((counter - counterOf(uid, time)) / perSecond));
}

const warning =
  "fencing tokens are ahead of this node's clock: check the clocks of all nodes, and take a backup. A cluster that starts without the current data would issue lower tokens";

/** Returns a function that logs when the counters get ahead, and when the clock has caught up. */
export function newLeadLog(log: Pick<Logger, "info" | "warn">): (node: NodeInspection, time: WallTime) => void {
  let isAhead = false;
  return (node, time) => {
    const aheadSeconds = secondsAhead(node, time);
    if (aheadSeconds === null || (isAhead ? aheadSeconds > 0 : aheadSeconds * 1000 <= skewMsMax)) return;
    isAhead = !isAhead;
    if (isAhead) log.warn({ aheadSeconds }, warning);
    else log.info("fencing tokens are no longer ahead of this node's clock");
  };
}
