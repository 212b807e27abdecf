// What each principal uses of this node, and whether it may use more: requests per second, requests in progress, and
// the log. Without an access file, all clients share one account, to which only the limits of the node apply.
//
// A release, revocation or cancel passes every limit if it frees something. Only the lock table knows that, so the leader
// asks it first if the principal has sent more of these writes than its grants and its allowance explain.

import type { NodeConfig } from "../core/config.ts";
import { between, type Instant, instant, type RequestId } from "../core/scalars.ts";
import {
  addsState,
  isReleaseOrRenewal,
  type Operation,
  type Outcome,
  type ReleaseOrRenewal,
  type Result,
  type Write,
} from "../formats/operations.ts";
import type { LocalQuotas } from "../formats/principals.ts";

/** Requests, and their bytes. */
export interface Load {
  count: number;
  bytes: number;
}

/** `releases` are the requests in progress that release or renew, and `requests` the others. */
export type Loads = Readonly<Record<"requests" | "releases" | "waiting", Load>>;

export const noLoads = (): Loads => ({
  requests: { count: 0, bytes: 0 },
  releases: { count: 0, bytes: 0 },
  waiting: { count: 0, bytes: 0 },
});

/** A number that grows with time, up to the limit of one second. */
interface Bucket {
  available: number;
  /** When `available` was right. */
  at: Instant;
}

export interface GatewayAccount {
  /** Empty without an access file. */
  readonly name: string;
  perSecond: number | null;
  /** The requests that its clients on this node may send now. */
  readonly requests: Bucket;
  watches: number;
  readonly loads: Loads;
  /** How many releases the leader proposes without asking the lock table: one for each grant, lease and wait. */
  credits: number;
  /** The same for releases without a credit. */
  readonly allowance: Bucket;
  /** What this node has proposed for it since the start. */
  readonly logged: Load;
  /** Its bytes among the last LOG_BYTES_MAX that this node has proposed, approximately. */
  recentLogBytes: number;
}

export interface Accounts {
  /** There are only as many principals as access files have defined. */
  readonly byName: Map<string, GatewayAccount>;
  /** The sums over all accounts. */
  readonly loads: Loads;
  recentLogBytes: number;
  /** What has been proposed since the log became full. */
  logBytesOverLimit: number;
  /** The allowance of backups. Without an access file, that of their account is shared with all clients. */
  readonly backups: Bucket;
}

export const noAccounts = (): Accounts => ({
  byName: new Map(),
  loads: noLoads(),
  recentLogBytes: 0,
  logBytesOverLimit: 0,
  backups: fullBucket(),
});

const fullBucket = (): Bucket => ({ available: Number.POSITIVE_INFINITY, at: instant(0) });

export function accountOf({ byName }: Accounts, name: string): GatewayAccount {
  let account = byName.get(name);
  if (account === undefined) {
    account = {
      name,
      perSecond: null,
      requests: fullBucket(),
      watches: 0,
      loads: noLoads(),
      credits: 0,
      allowance: fullBucket(),
      logged: { count: 0, bytes: 0 },
      recentLogBytes: 0,
    };
    byName.set(name, account);
  }
  return account;
}

/** The account of a client of this node, with the limits that its request states. */
export function accountFor(accounts: Accounts, quotas: LocalQuotas | undefined): GatewayAccount {
  const account = accountOf(accounts, quotas?.principal ?? "");
  account.perSecond = quotas?.perSecond ?? null;
  return account;
}

/** Takes one from the bucket, if it has one. */
function take(bucket: Bucket, perSecond: number, now: Instant): boolean {
  const earned = (Math.max(0, between(bucket.at, now)) / 1000) * perSecond;
  bucket.available = Math.min(perSecond, bucket.available + earned);
  bucket.at = now;
  if (bucket.available < 1) return false;
  bucket.available -= 1;
  return true;
}

/** Counts a request of a client. Returns the exceeded quota if it must be rejected, otherwise null. */
export const countRequest = ({ requests, perSecond }: GatewayAccount, now: Instant): Outcome | null =>
  perSecond === null || take(requests, perSecond, now) ? null : { type: "rateLimited", limit: perSecond };

/** Whether a release or renewal has had no effect. A cancel that has ended a wait has the same outcome as one that has not. */
function isInVain({ type }: ReleaseOrRenewal, result: Result, hadWaiter: boolean): boolean {
  if (result.type === "refused" || result.type === "rateLimited") return false;
  switch (type) {
    case "release":
    case "releaseAll":
    case "releaseTicket":
      return result.type !== "released";
    case "endUnusedLease":
    case "endLease":
      return result.type !== "leaseClosed";
    case "renewLease":
      return result.type !== "leaseRenewed";
    case "forceRelease":
      return result.type !== "forced" || result.tokens.length === 0;
    case "cancel":
      return result.type !== "cancelled" || (result.token === null && !hadWaiter);
  }
}

/**
 * Counts a release or renewal that turns out to have had no effect. Returns the result for its client. Above the limit,
 * the renewal of an unknown lease is rejected. The end of a lease is always reported, because its client must stop.
 */
export function settle(
  {
    account,
    operation,
    hadWaiter,
  }: { readonly account: GatewayAccount; readonly operation: Operation; readonly hadWaiter: boolean },
  result: Result,
  now: Instant,
): Result {
  if (account.perSecond === null || !isReleaseOrRenewal(operation) || !isInVain(operation, result, hadWaiter))
    return result;
  const overQuota = countRequest(account, now);
  return overQuota !== null && operation.type === "renewLease" && result.type !== "leaseEnded" ? overQuota : result;
}

// The log.

/** The part of LOG_BYTES_MAX by which principals with few entries may exceed it, and what "few" means. */
const logReservePart = 1 / 8;
const fewEntriesPart = 1 / 32;

export function countEntry(
  accounts: Accounts,
  account: GatewayAccount,
  bytes: number,
  { logBytesMax }: NodeConfig,
): void {
  account.logged.count += 1;
  account.logged.bytes += bytes;
  account.recentLogBytes += bytes;
  accounts.recentLogBytes += bytes;
  accounts.logBytesOverLimit += bytes;
  if (accounts.recentLogBytes <= logBytesMax) return;
  accounts.recentLogBytes /= 2;
  for (const each of accounts.byName.values()) each.recentLogBytes /= 2;
}

/** Whether a principal may write although the log is full, because others have filled it. */
export const mayUseLogReserve = (accounts: Accounts, account: GatewayAccount, { logBytesMax }: NodeConfig): boolean =>
  account.name !== "" &&
  account.recentLogBytes < Math.min(fewEntriesPart * logBytesMax, accounts.recentLogBytes / 4) &&
  accounts.logBytesOverLimit < logReservePart * logBytesMax;

// Releases that may free nothing.

/** How many releases of nothing a leader at a limit proposes for an account in a second. */
const allowanceAtLimit = 10;

/** Must be called with the outcome of every write that this node has proposed. */
export function addCredit(account: GatewayAccount, operation: Operation, { type }: Result): void {
  const hasAdded = type === "granted" || type === "leaseOpened" || type === "queued";
  if (!hasAdded || !addsState(operation)) return;
  account.credits = Math.min(account.credits + 1, account.perSecond ?? allowanceAtLimit);
}

/** Whether the leader proposes a release without asking the lock table. */
export function takeCredit(account: GatewayAccount, isAtLimit: boolean, now: Instant): boolean {
  const perSecond = isAtLimit ? Math.min(allowanceAtLimit, account.perSecond ?? allowanceAtLimit) : account.perSecond;
  if (perSecond === null) return true;
  if (account.credits === 0) return take(account.allowance, perSecond, now);
  account.credits -= 1;
  return true;
}

/** The write with which a backup begins, under the request id `id`. It cancels itself, and so has no effect. */
export const backupMark = (id: RequestId): Write => ({ type: "cancel", request: id, lease: null, onlyWaiting: true });

/** Whether a request is the mark of a backup, and is proposed although it frees nothing. */
export const mayBeginBackup = ({ backups }: Accounts, id: RequestId, operation: Operation, now: Instant): boolean =>
  operation.type === "cancel" &&
  operation.request === id &&
  operation.by === undefined &&
  take(backups, allowanceAtLimit, now);
