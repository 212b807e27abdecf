// Finds a request whose attempts arrive through nodes with and without an access file. It has two ids: the plain one,
// and that of its principal (see formats/request-ids.ts). The table stores it under the id of its first attempt.
// A principal's write carries its plain id. For a plain write, the table computes the id for the principal of its
// lease, or else for every principal that has records; without principals that costs nothing. A `queued` comes with
// the stored id (`waitsAs`), so that the leader's gateway recognizes the end of the wait.

import type { RememberedOutcome } from "../../core/messages.ts";
import { isGatewayRequestId, type LeaseId, type RequestId } from "../../core/scalars.ts";
import type { Outcome, Write } from "../../formats/operations.ts";
import { isWithin, type Principal } from "../../formats/principals.ts";
import { principalRequestId } from "../../formats/request-ids.ts";
import { endOf, outcomeOf, rememberedOf } from "../table/deduplication.ts";
import { grantOfRequest, type Table } from "../table/table.ts";
import { mayUseLease } from "./tenancy.ts";

/** A write as it is in the log. */
interface Attempt {
  readonly requestId: RequestId;
  readonly write: Write;
  readonly isPlain?: boolean;
}

/** The attempt with the id under which the table has its request. For a cancel, that is the request that it names. */
export function asStored(table: Table, attempt: Attempt): Attempt | "ambiguous" {
  const { write, isPlain = false } = attempt;
  if (isPlain ? table.accounts.size === 0 : write.by?.plainId === undefined) return attempt;
  const given = write.type === "cancel" ? write.request : attempt.requestId;
  // A list of waiters shows the stored ids.
  if ("onlyWaiting" in write || isGatewayRequestId(given) || isKnown(table, given)) return attempt;
  const [stored, another] = write.by === undefined ? idsOfPrincipals(table, write, given) : plainIds(table, write);
  if (stored === undefined) return attempt;
  // A client must not get the grant of another one, and its request must not be executed twice.
  if (another !== undefined) return "ambiguous";
  return write.type === "cancel"
    ? { ...attempt, write: { ...write, request: stored } }
    : { ...attempt, requestId: stored };
}

const isKnown = (table: Table, id: RequestId): boolean =>
  outcomeOf(table, id) !== undefined || table.waiters.has(id) || table.grantsBy.has(id);

/** The ids under which principals have made this request. A node without an access file may act for all of them. */
function idsOfPrincipals(table: Table, write: Write, plainId: RequestId): RequestId[] {
  const lease = leaseNamedBy(write);
  const principal = lease === null ? undefined : table.leases.get(lease)?.principal;
  const names = principal === undefined ? [...table.accounts.keys()] : [principal];
  return names.map((name) => principalRequestId(name, plainId)).filter((id) => isKnown(table, id));
}

/**
 * The plain id, if the principal of the write could have made that request. It knows the id that the client chose,
 * because its node has derived the plain id from that. It must also have the rights for all that the request involves.
 */
function plainIds(table: Table, write: Write): RequestId[] {
  const { by } = write;
  if (by?.plainId === undefined || !isKnown(table, by.plainId)) return [];
  const remembered = rememberedOf(table, by.plainId);
  const isOwn =
    (remembered === undefined || mayReceive(table, by, remembered)) &&
    [leaseNamedBy(write), leaseOfRequest(table, by.plainId)].every((id) => {
      const lease = id === null ? undefined : table.leases.get(id);
      return lease === undefined || mayUseLease(table, by, lease);
    });
  return isOwn ? [by.plainId] : [];
}

function mayReceive(table: Table, by: Principal, { principal, outcome }: RememberedOutcome): boolean {
  if (principal !== undefined) return principal === by.name;
  const lock = lockNamedBy(table, outcome);
  return lock === undefined || isWithin(lock, by.holds);
}

function lockNamedBy(table: Table, outcome: Outcome): string | undefined {
  if (outcome.type === "busy") return outcome.blocker.lock;
  if (outcome.type === "limitDiffers") return outcome.lock;
  return "token" in outcome && outcome.token !== null ? endOf(table, outcome.token)?.lock : undefined;
}

function leaseNamedBy(write: Write): LeaseId | null {
  const naming = "under" in write ? write.under : "grant" in write ? write.grant : write;
  return "lease" in naming ? (naming.lease ?? null) : null;
}

/** The lease that a request has opened, or under which it waits or was granted. */
export function leaseOfRequest(table: Table, id: RequestId): LeaseId | null {
  const outcome = outcomeOf(table, id);
  if (outcome === undefined) return (table.waiters.get(id) ?? grantOfRequest(table, id))?.lease ?? null;
  return outcome.type === "granted" || outcome.type === "leaseOpened" ? outcome.lease : null;
}
