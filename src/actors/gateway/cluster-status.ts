// The cluster status for status calls and readiness checks: what raft reports, and which connections are up.

import { send } from "../actor.ts";
import type { ClusterStatus } from "../operations.ts";
import type { GatewayEffect, GatewayState } from "./state.ts";

/** `leaderAddress` is null while this node leads: the API servers know their own address. */
function currentStatus({ clusterStatus, nodeId, links }: GatewayState): ClusterStatus {
  const { role, term, leader, isLearner } = clusterStatus;
  const link = leader === null ? undefined : links.get(leader);
  return {
    role,
    term,
    leader,
    leaderAddress: link?.clientAddress ?? null,
    leaderReachable: leader === nodeId || link?.up === true,
    ...(isLearner && { isLearner }),
  };
}

/** Reports the cluster status to `clients` if it has changed. */
export function reportStatus(state: GatewayState): GatewayEffect[] {
  const clusterStatus = currentStatus(state);
  const { reportedStatus } = state;
  if (
    reportedStatus !== null &&
    reportedStatus.role === clusterStatus.role &&
    reportedStatus.term === clusterStatus.term &&
    reportedStatus.leader === clusterStatus.leader &&
    reportedStatus.leaderAddress === clusterStatus.leaderAddress &&
    reportedStatus.leaderReachable === clusterStatus.leaderReachable &&
    reportedStatus.isLearner === clusterStatus.isLearner
  ) {
    return [];
  }
  state.reportedStatus = clusterStatus;
  return [send("clients", { type: "clusterStatus", clusterStatus })];
}
