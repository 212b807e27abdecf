// The error messages that people read: one for each way in which a request can fail, the same on every interface.

import { regionsMax, votersMax } from "../../actors/core/scalars.ts";
import type { MemberProblem } from "../../actors/formats/members.ts";
import {
  type Blocker,
  type ClusterStatus,
  type Ending,
  type Holder,
  isSuccess,
  type Party,
  type Refusal,
  type Result,
  type WaitEdge,
} from "../../actors/formats/operations.ts";
import type { Right } from "../../actors/formats/principals.ts";
import type { Settings } from "../../config/settings.ts";
import { escapeControls } from "../../host/logger.ts";
import type { Failure } from "./status-codes.ts";

/** In quotes and on one line, whatever the text contains. */
const quote = (text: string): string => escapeControls(JSON.stringify(text));

/** A request may identify a grant by its token alone, without a lock. */
const lockOrGrant = (lock: string): string => (lock === "" ? "the grant" : `lock ${quote(lock)}`);

/** Who holds the lock, since when, and for how long still. */
const heldBy = (lock: string, holder: Holder): string =>
  `${lockOrGrant(lock)} is held by ${quote(holder.owner)} since ${new Date(holder.grantedAt).toISOString()} ` +
  `(fencing token ${holder.token}); its lease expires in ${Math.max(0, Math.ceil(holder.remaining))} ms unless renewed`;

/** Why a request that does not wait was not granted. */
function blockerMessage({ lock, holder, delayed, queue }: Blocker): string {
  const waiters = queue === 0 ? "" : `; ${queue} ${queue === 1 ? "request is" : "requests are"} waiting for it`;
  if (holder !== null) return `${heldBy(lock, holder)}${waiters}`;
  if (delayed !== null) {
    const remaining = Math.ceil(delayed);
    return `lock ${quote(lock)} is unavailable for another ${remaining} ms (lock-delay or minimum hold)${waiters}`;
  }
  return `lock ${quote(lock)} is free, but earlier requests have precedence${waiters}`;
}

const endings: Readonly<Record<Ending, string>> = {
  released: "was released",
  expired: "has expired",
  revoked: "ended with its lease",
  forced: "was force-released",
};

function lastKnownLeader(clusterStatus: ClusterStatus | null): string {
  if (clusterStatus === null || clusterStatus.leader === null) return "no leader is known";
  return clusterStatus.leaderAddress === null
    ? `the last known leader is ${clusterStatus.leader}`
    : `the last known leader is at ${clusterStatus.leaderAddress}`;
}

/** Only the limits of the leader reject requests. */
const onLeader = (clusterStatus: ClusterStatus | null): string =>
  clusterStatus?.leader == null ? "" : ` on the leader ${clusterStatus.leader}`;

export function refusalMessage(refusal: Refusal, clusterStatus: ClusterStatus | null): string {
  switch (refusal) {
    case "no-leader":
      return `no leader could be reached in time, and nothing was changed; ${lastKnownLeader(clusterStatus)}`;
    case "unknown-outcome":
      return (
        "the outcome is unknown because no leader responded in time; " +
        `retry with the same request_id or idempotency-key, or check the lock; ${lastKnownLeader(clusterStatus)}`
      );
    case "overloaded":
      return "too many requests are in progress on this node (INFLIGHT_MAX, INFLIGHT_BYTES_MAX); try again later";
    case "waiting-full":
      return "too many requests are waiting for locks on this node (WAITING_BYTES_MAX); try again later";
    case "disk-full":
      return `the disk is nearly full${onLeader(clusterStatus)}: new locks and leases are rejected, existing ones can be renewed and released`;
    case "log-full":
      return `the log is full until the next snapshot is saved (LOG_BYTES_MAX)${onLeader(clusterStatus)}; try again later`;
    case "lock-table-full":
      return `the lock table is full (LOCK_TABLE_BYTES_MAX)${onLeader(clusterStatus)}; release locks, end leases, or raise the limit`;
    case "no-quorum":
      return "no majority of regions could be reached in time, and nothing was changed; try again later";
    case "stopping":
      return "this node is shutting down; retry on another node";
    case "not-upgraded":
      return "a node of the cluster may have an older version without this operation or option; upgrade and start all nodes";
  }
}

/** `what` is the kind of call for which there is no memory. */
export const memoryShort = ({ limitBytes, source }: Settings["memory"], what: string, when = "later"): Failure => ({
  reason: "overloaded",
  message:
    `memory is short on this node (limit ${Math.round(limitBytes / 2 ** 20)} MiB, from ${source}), so it rejects ` +
    `${what}; try again ${when}, or give the node more memory`,
});

/** The message for a client without a right. `lock` is "" if the right is needed for all locks. */
export const missingRight = (principal: string, right: Right, lock: string): string =>
  `permission denied: ${principal} may not ${right} ${lock === "" ? "all locks" : quote(lock)}`;

const quotaMessage = (quota: string, limit: number): string =>
  `quota exceeded: ${quota} (limit ${limit}); see ACCESS_FILE of the service`;

const shareMessage = (bytes: number): string =>
  `this principal has used up its share of the lock table (${bytes} bytes); ` +
  "release locks, end leases, or raise LOCK_TABLE_BYTES_MAX";

const memberProblems: Readonly<Record<MemberProblem, string>> = {
  otherRegion: "the node is a member in another region: remove it first",
  lostData:
    "a member has this NODE_ID and other data. If it runs elsewhere, choose another NODE_ID. If its data is lost, the leader replaces it in a few seconds",
  addressInUse: "another member has this address",
  tooMany: `a region can have ${votersMax} members, and a cluster ${regionsMax} regions`,
  lastVoter: "the last voter cannot be removed",
  quorumLost: "the remaining members that can be reached are not a quorum: start or replace the missing ones first",
  noVoter: "only another voter can take over the leadership; see `lockmgr member list`",
  cannotLead: "the new leader must respond, have the log, and have room on its disk and in its memory",
  transferFailed: "the other node has not taken over in time, and the leader is the same as before",
};

const partyName = ({ owner, context }: Party): string =>
  context === "" ? quote(owner) : `${quote(owner)} (context ${quote(context)})`;

const waitText = ({ waiter, lock }: WaitEdge): string => `${partyName(waiter)} waits for lock ${quote(lock)}`;

/** Why the request did not succeed. Empty if it did. `lock` is the lock that the request names, or "". */
export function errorMessage(result: Result, lock: string, clusterStatus: ClusterStatus | null): string {
  if (isSuccess(result)) return "";
  switch (result.type) {
    case "refused":
      return refusalMessage(result.refusal, clusterStatus);
    case "held":
      return heldBy(lock, result.holder);
    case "heldByAnotherLease":
      return `the lock belongs to a different lease: ${heldBy(lock, result.holder)}`;
    case "heldByAnotherOwner":
      return `the lock belongs to a different owner: ${heldBy(lock, result.holder)}`;
    case "staleToken":
      return `stale fencing token: ${heldBy(lock, result.holder)}`;
    case "grantEnded":
      return (
        `this request was already granted with fencing token ${result.token}, ` +
        `and that grant ${endings[result.how]}; send a new request`
      );
    case "leaseUnknown":
      // The older interfaces accept numbers that have lost digits here.
      return Number.isSafeInteger(result.lease) ? `lease ${result.lease} does not exist` : "the lease does not exist";
    case "leaseEnded":
      return `lease ${result.lease} has expired or was revoked; open a new one`;
    case "leaseInUse":
      return `lease ${result.lease} was not revoked, because a lock is held or awaited under it`;
    case "conflict":
      return "request_id was already used for a different request";
    case "ticketSpent":
      return "the ticket is spent: its lock was taken over or released, or has expired";
    case "ticketDiffers":
      return "the ticket is for other locks or modes; request exactly those that were detached";
    case "ticketOfAnother":
      return "the ticket belongs to another principal; use the credentials of the one that has detached the lock";
    case "leaseOfAnother":
      return `the lease belongs to owner ${quote(result.owner)}, not to the owner in the request`;
    case "notHeld":
      return lock === "" ? "no grant has this fencing token" : `lock ${quote(lock)} is not held`;
    case "grantExpired":
      return `the grant has expired, and lock ${quote(lock)} is not held`;
    case "forgotten":
      return (
        "the outcome is unknown: the request arrived so late that an earlier attempt may have been executed; " +
        "check the lock"
      );
    case "busy":
      return blockerMessage(result.blocker);
    case "waitTimedOut":
      return `timed out waiting for ${lockOrGrant(lock)}; send a new request`;
    case "requestCancelled":
      return "the request was cancelled; send a new request";
    case "deadlock":
      return `deadlock: ${result.cycle.map(waitText).join(", ")}`;
    case "limitDiffers":
      return `lock ${quote(result.lock)} is in use as a semaphore with limit ${result.limit}; use the same limit`;
    case "queueFull":
      return `too many requests are waiting for locks in this cluster (limit ${result.limit}); try again later`;
    case "historyOff":
      return "this node keeps no history, because HISTORY_AGE_MAX is 0";
    case "historyUnavailable":
      return `this node cannot read its history: ${result.problem}; try again later, or ask another node`;
    case "invalidPageToken":
      return "invalid page_token: not the next_page_token of an earlier page";
    case "memberRejected":
      return memberProblems[result.problem];
    case "quota":
      return result.quota === "share" ? shareMessage(result.limit) : quotaMessage(result.quota, result.limit);
    case "rateLimited":
      return quotaMessage("per_second", result.limit);
    case "forbidden":
      return missingRight("this client", "manage", result.lock);
  }
}

/** The deadline of the client has passed. `isUndone`: the node cancels the request. */
export const deadlineExceeded = (isQueued: boolean, isUndone: boolean): Failure => ({
  reason: "deadlineExceeded",
  message: isUndone
    ? "the deadline of the call has passed, so its request is cancelled; give it a request_id to keep its position"
    : isQueued
      ? "the deadline of the call has passed, but the request keeps waiting until wait_ms is over; " +
        "retry with the same request_id, or cancel the request"
      : "the deadline of the call has passed, and the outcome is unknown; " +
        "retry with the same request_id or idempotency-key",
});
