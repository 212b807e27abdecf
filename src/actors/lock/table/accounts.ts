// Charges the memory of the lock table to principals, and decides how much of it each may take. The accounts are derived
// from the records, so every replica has the same.

import type { EndedGrant, RememberedOutcome } from "../../core/messages.ts";
import type { FencingToken, RequestId } from "../../core/scalars.ts";
import type { Outcome } from "../../formats/operations.ts";
import type { Principal } from "../../formats/principals.ts";
import { add, type Digest, emptyDigest, endedHash, outcomeHash, subtract } from "./digest.ts";
import { RecordQueue } from "./record-queue.ts";

/** Brief outcomes and ended grants, each in the order of their age. */
export interface Past {
  readonly brief: RecordQueue<RequestId, RememberedOutcome>;
  /** How grants ended, for precise responses to late requests. */
  readonly ended: RecordQueue<FencingToken, EndedGrant>;
}

export interface Account extends Past {
  readonly principal: string;
  /** Its part of `Table.digest.bytes`. */
  bytes: number;
  /** Its part of `Table.digestOfRetries`. */
  readonly digestOfRetries: Digest;
}

/** The parts of the lock table that this file uses. */
export interface AccountOwner {
  readonly accounts: Map<string, Account>;
  readonly digest: Digest;
  readonly hashSeed: number;
}

export const idOf = ({ requestId }: RememberedOutcome): RequestId => requestId;
const tokenOf = ({ token }: EndedGrant): FencingToken => token;

export const emptyPast = (hashSeed: number): Past => ({
  brief: new RecordQueue(hashSeed, idOf, outcomeHash),
  ended: new RecordQueue(hashSeed, tokenOf, endedHash),
});

/** The account of a principal, which is opened if there is none. */
export function accountOf({ accounts, hashSeed }: AccountOwner, principal: string): Account {
  let account = accounts.get(principal);
  if (account === undefined) {
    account = { principal, bytes: 0, digestOfRetries: emptyDigest(), ...emptyPast(hashSeed) };
    accounts.set(principal, account);
  }
  return account;
}

export function closeIfEmpty({ accounts }: AccountOwner, { principal, bytes, digestOfRetries }: Account): void {
  if (bytes === 0 && digestOfRetries.bytes === 0) accounts.delete(principal);
}

/** `bytes` is negative for a refund. */
export function charge(table: AccountOwner, principal: string | undefined, bytes: number): void {
  if (principal === undefined) return;
  const account = accountOf(table, principal);
  account.bytes += bytes;
  closeIfEmpty(table, account);
}

/** Adds a record to the digest and to the account of its principal, or removes it from both. */
export function countRecord(table: AccountOwner, principal: string | undefined, hash: Digest, sign: 1 | -1): void {
  (sign === 1 ? add : subtract)(table.digest, hash);
  charge(table, principal, sign * hash.bytes);
}

/**
 * A principal may use this many times as much as stays free. So it leaves a ninth of what the others have not taken, and
 * the largest principal is always the first to be rejected.
 */
const usedPerFree = 8;

/** The most that a principal may have of something that is limited to `max`, of which it has `own`. */
export const shareOf = (own: number, { used, max }: { readonly used: number; readonly max: number }): number =>
  Math.max(0, Math.floor(((max - used + own) * usedPerFree) / (usedPerFree + 1)));

/** At least the memory of a lease, or of one lock of a request, without its texts. */
export const recordBytesMax = 2000;

/** Why `by` must not add so many bytes to a table that is limited to `bytesMax`; null if it may. */
export function bytesRefusal(table: AccountOwner, by: Principal, added: number, bytesMax: number): Outcome | null {
  const own = table.accounts.get(by.name)?.bytes ?? 0;
  const quota = by.quotas.bytes;
  if (quota !== undefined && own + added > quota) return { type: "quota", quota: "bytes", limit: quota };
  const share = shareOf(own, { used: table.digest.bytes, max: bytesMax });
  return own + added > share ? { type: "quota", quota: "share", limit: share } : null;
}
