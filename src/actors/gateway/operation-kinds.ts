// Classifies operations for the gateway: which go through the log, which add state, and when two requests are the same.

import { firstLevel, holdLevel } from "../members.ts";
import {
  type AcquireAll,
  type LocalQuery,
  mayWait,
  type Operation,
  type ViewQuery,
  type Write,
} from "../operations.ts";

export function isViewQuery(operation: Operation): operation is ViewQuery {
  switch (operation.type) {
    case "inspect":
    case "list":
    case "waiters":
    case "leases":
    case "waits":
      return true;
    default:
      return false;
  }
}

export const isLocalQuery = (operation: Operation): operation is LocalQuery =>
  operation.type === "queues" || operation.type === "leaseWaiters" || operation.type === "deadlocks";

/** The level that the cluster needs for an operation. */
export const levelOf = (operation: Operation): number =>
  operation.type === "acquireAll" && operation.demands.some(({ hold }) => hold !== undefined) ? holdLevel : firstLevel;

export const isMemberOperation = ({ type }: Operation): boolean =>
  type === "listMembers" || type === "addMember" || type === "removeMember";

export const isWrite = (operation: Operation): operation is Write =>
  operation.type !== "check" &&
  operation.type !== "renewLease" &&
  !isViewQuery(operation) &&
  !isLocalQuery(operation) &&
  !isMemberOperation(operation);

/** Whether the operation adds state that needs memory and disk space. All other operations must work at every limit. */
export const addsState = (operation: Operation): boolean =>
  operation.type === "openLease" ||
  operation.type === "acquire" ||
  operation.type === "acquireAll" ||
  operation.type === "proclaim" ||
  operation.type === "askYield";

/** Whether the operation releases or renews something that its client has. */
export const isReleaseOrRenewal = (operation: Operation): boolean =>
  operation.type === "renewLease" || (isWrite(operation) && !addsState(operation));

type Under = AcquireAll["under"];

const isSameLease = (a: Under, b: Under): boolean => ("lease" in a ? "lease" in b && a.lease === b.lease : "ttl" in b);

const isSameUnder = (a: Under, b: Under): boolean =>
  isSameLease(a, b) && (!("ttl" in a) || !("ttl" in b) || a.ttl === b.ttl);

/**
 * Whether two operations with the same request id are attempts of one request. Times that are only displayed may
 * differ. For `acquireAll` it is enough that owner and lease are equal. Otherwise the second request would get an id of
 * its own, and while it waits, its client could not cancel it.
 */
export function isSameOperation(known: Operation, retry: Operation): boolean {
  switch (known.type) {
    case "openLease":
      return retry.type === "openLease" && known.owner === retry.owner && known.ttl === retry.ttl;
    case "acquire":
      return (
        retry.type === "acquire" &&
        known.lock === retry.lock &&
        known.owner === retry.owner &&
        isSameUnder(known.under, retry.under)
      );
    case "acquireAll":
      return (
        retry.type === "acquireAll" &&
        known.owner === retry.owner &&
        isSameLease(known.under, retry.under) &&
        // A retry may have no time left to wait. One that waits cannot share the response to a request that did not.
        (mayWait(known) || !mayWait(retry))
      );
    case "release":
      return (
        retry.type === "release" &&
        known.lock === retry.lock &&
        known.grant.lease === retry.grant.lease &&
        known.grant.token === retry.grant.token &&
        known.grant.owner === retry.grant.owner
      );
    case "endLease":
    case "renewLease":
      return retry.type === known.type && known.lease === retry.lease;
    case "releaseAll":
      return (
        retry.type === "releaseAll" &&
        known.lease === retry.lease &&
        known.token === retry.token &&
        known.lock === retry.lock
      );
    case "cancel":
      return (
        retry.type === "cancel" &&
        known.request === retry.request &&
        known.lease === retry.lease &&
        known.onlyWaiting === retry.onlyWaiting
      );
    case "proclaim":
    case "askYield":
    case "forceRelease":
      return isSameGrantOperation(known, retry);
    case "check":
      return retry.type === "check" && known.lock === retry.lock;
    case "inspect":
    case "list":
    case "waiters":
    case "leases":
    case "waits":
    case "queues":
    case "leaseWaiters":
    case "deadlocks":
    case "listMembers":
    case "addMember":
    case "removeMember":
      return false;
  }
}

/** The part of `isSameOperation` for operations on the grants of one lock. */
function isSameGrantOperation(
  known: Extract<Operation, { type: "proclaim" | "askYield" | "forceRelease" }>,
  retry: Operation,
): boolean {
  switch (known.type) {
    case "proclaim":
      return (
        retry.type === "proclaim" &&
        known.lock === retry.lock &&
        known.lease === retry.lease &&
        known.token === retry.token &&
        known.metadata === retry.metadata
      );
    case "askYield":
      return (
        retry.type === "askYield" &&
        known.lock === retry.lock &&
        known.token === retry.token &&
        known.reason === retry.reason &&
        known.grace === retry.grace &&
        known.force === retry.force
      );
    case "forceRelease":
      return (
        retry.type === "forceRelease" &&
        known.lock === retry.lock &&
        known.token === retry.token &&
        known.reason === retry.reason
      );
  }
}
