// Calls that were meant for another cluster. Their lease ids, tokens and revisions mean something else in this one, so
// the keeper responds to them itself.

import { type ClientPayload, otherCluster as message, type ServerPayload } from "../threads/messages.ts";
import { status } from "./errors.ts";
import type { Call, Keeper } from "./state.ts";

export const isForeign = ({ clusterUid }: Keeper, call: Call): boolean =>
  clusterUid !== "" && call.clusterUid !== "" && call.clusterUid !== clusterUid;

/** Not the end of a lease for `isLeaseGone`, which would leave a cancelled request without its error. */
const notFound: ServerPayload = { $case: "error", value: { code: status.notFound, message, reason: "other-cluster" } };
const revisionGone: ServerPayload = { $case: "error", value: { code: status.outOfRange, message, reason: "" } };

/** Null if the request means the same in every cluster. */
export function foreignResponse({ $case, value }: ClientPayload): ServerPayload | null {
  switch ($case) {
    case "openLease":
    case "check":
    case "listWaiters":
    case "listLeases":
    case "getWaitGraph":
    // A ticket names its cluster.
    case "releaseTicket":
      return null;
    case "acquire":
      return value.under?.$case === "ttlMs" ? null : notFound;
    case "listLocks":
      return value.leaseId === 0n ? null : notFound;
    case "watch":
      return value.afterRevision === 0n && value.what?.$case !== "leaseId" ? null : revisionGone;
    case "verify":
      return { $case: "verified", value: { current: false, holder: undefined } };
    default:
      return notFound;
  }
}
