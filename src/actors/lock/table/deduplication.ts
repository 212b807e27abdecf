// Deduplicates requests: stores their outcomes, and how grants ended. An outcome is lasting if a second execution could
// do harm; it is kept as long as the client may retry. All others are brief: they are kept as long as a gateway may
// resend the request, and in bounded memory. A retry that arrives even later is recognised by its `committedAtArrival`.

import type { LargeMap } from "../../collections/large-map.ts";
import type { Retention } from "../../core/config.ts";
import type { EndedGrant, RememberedOutcome } from "../../core/messages.ts";
import { type FencingToken, isGatewayRequestId, type LogIndex, logIndex, type RequestId } from "../../core/scalars.ts";
import type { Outcome, Write } from "../../formats/operations.ts";
import {
  type Account,
  type AccountOwner,
  accountOf,
  charge,
  closeIfEmpty,
  emptyPast,
  idOf,
  type Past,
} from "./accounts.ts";
import { type Digest, outcomeHash } from "./digest.ts";
import type { LogTime } from "./log-time.ts";
import { RecordQueue } from "./record-queue.ts";

export interface History extends Past {
  /** Counts towards the limit of the lock table. */
  readonly lasting: RecordQueue<RequestId, RememberedOutcome>;
  /** Outcomes of entries up to this one may have been dropped. Never decreases. */
  forgottenThrough: LogIndex;
  /** The same for the outcomes of one principal, so that its flood does not make the requests of others too old. */
  readonly forgottenBy: Map<string, LogIndex>;
}

export const emptyHistory = (hashSeed: number): History => ({
  lasting: new RecordQueue(hashSeed, idOf, outcomeHash),
  ...emptyPast(hashSeed),
  forgottenThrough: logIndex(0),
  forgottenBy: new Map(),
});

/** The parts of the lock table that this file uses. */
interface HistoryOwner extends AccountOwner {
  readonly history: History;
  readonly grantsBy: LargeMap<RequestId, FencingToken>;
  readonly digestOfHistory: Digest;
}

/** Whether an outcome of a request may have been dropped. Without a principal, it may have used anyone's lease. */
export function mayBeForgotten(history: History, principal: string | undefined, committedAtArrival: LogIndex): boolean {
  const { forgottenThrough, forgottenBy } = history;
  if (committedAtArrival < forgottenThrough) return true;
  if (principal !== undefined) return committedAtArrival < (forgottenBy.get(principal) ?? 0);
  return forgottenBy.size > 0 && [...forgottenBy.values()].some((through) => committedAtArrival < through);
}

export const rememberedOf = (
  { history }: Pick<HistoryOwner, "history">,
  requestId: RequestId,
): RememberedOutcome | undefined => history.lasting.get(requestId) ?? history.brief.get(requestId);

export const outcomeOf = (table: Pick<HistoryOwner, "history">, requestId: RequestId): Outcome | undefined =>
  rememberedOf(table, requestId)?.outcome;

/** How a grant ended, if it is known. */
export const endOf = ({ history }: Pick<HistoryOwner, "history">, token: FencingToken): EndedGrant | undefined =>
  history.ended.get(token);

/** All outcomes: the lasting ones, then the brief ones, each ordered by age. */
export const allOutcomes = ({ lasting, brief }: History): RememberedOutcome[] =>
  lasting.values().concat(brief.values());

/** Stores the outcome of a request, and replaces an earlier one. */
export function putOutcome(table: HistoryOwner, outcome: RememberedOutcome): void {
  const { history, digest, digestOfHistory } = table;
  const replaced = rememberedOf(table, outcome.requestId);
  if (replaced !== undefined) dropOutcome(table, replaced);
  const before = digest.bytes;
  if (outcome.isLasting) history.lasting.add(outcome, digest);
  else history.brief.add(outcome, digestOfHistory);
  if (outcome.principal === undefined) return;
  const account = accountOf(table, outcome.principal);
  if (outcome.isLasting) account.bytes += digest.bytes - before;
  else account.brief.add(outcome, account.digestOfHistory);
}

function dropOutcome(table: HistoryOwner, outcome: RememberedOutcome): void {
  const { history, digest, digestOfHistory } = table;
  if (outcome.isLasting) {
    const before = digest.bytes;
    history.lasting.remove(outcome, digest);
    charge(table, outcome.principal, digest.bytes - before);
    return;
  }
  history.brief.remove(outcome, digestOfHistory);
  if (outcome.principal === undefined) return;
  const account = accountOf(table, outcome.principal);
  account.brief.remove(outcome, account.digestOfHistory);
  closeIfEmpty(table, account);
}

/** An outcome that has just been determined. `principal` is undefined if it counts for none. */
interface Determined extends Pick<RememberedOutcome, "requestId" | "index" | "outcome"> {
  readonly principal: string | undefined;
}

function recordOf({ requestId, index, outcome, principal }: Determined, isLasting: boolean): RememberedOutcome {
  const record = { requestId, index, outcome, isLasting };
  return principal === undefined ? record : { ...record, principal };
}

/**
 * Stores the outcome of a request; `write` is the operation, if it has just been executed, and `isCharged` whether its
 * entry has `chargeLevel`. A grant needs none: as long as it exists, it identifies its request itself.
 */
export function remember(table: HistoryOwner, given: Determined, write: Write | null = null, isCharged = false): void {
  const { requestId, outcome } = given;
  if (outcome.type === "granted" && table.grantsBy.get(requestId) === outcome.token) return;
  const tokens = isCharged && "tokens" in outcome ? outcome.tokens.length : null;
  // A force-release passes every limit, so it may leave nothing lasting if it has ended nothing. Its retry then is as
  // if the first attempt had been lost.
  const isLasting = !isGatewayRequestId(requestId) && isUnsafeToRepeat(outcome, write) && tokens !== 0;
  const record = recordOf(given, isLasting);
  putOutcome(table, tokens ? { ...record, listBytes: 16 * tokens } : record);
}

/** Whether a second execution could grant or release something without the client's knowledge. */
function isUnsafeToRepeat({ type }: Outcome, write: Write | null): boolean {
  if (write === null) return false;
  switch (write.type) {
    case "openLease":
      return type === "leaseOpened";
    case "setLeaseTtl":
      return type === "leaseTtlSet";
    case "acquire":
    case "acquireAll":
      return type === "granted";
    // A release that names a fencing token cannot end another grant.
    case "release":
      return type === "released" && write.grant.token === undefined;
    case "forceRelease":
      return type === "forced" && write.token === null;
    case "askYield":
      return type === "yieldAsked" && write.token === null && write.force;
    case "endUnusedLease":
    case "endLease":
    case "releaseAll":
    case "cancel":
    case "proclaim":
      return false;
  }
}

/**
 * Stores how the grant of a request ended. `mayRetry`: the client may not have received the grant, and a late retry
 * could be granted again.
 */
export function rememberEnd(
  table: HistoryOwner,
  ended: EndedGrant,
  { requestId, mayRetry }: { readonly requestId: RequestId; readonly mayRetry: boolean },
): void {
  putEnded(table, ended);
  const { index, token, how, principal } = ended;
  const isLasting = mayRetry && !isGatewayRequestId(requestId);
  putOutcome(table, recordOf({ requestId, index, outcome: { type: "grantEnded", token, how }, principal }, isLasting));
}

export function putEnded(table: HistoryOwner, ended: EndedGrant): void {
  table.history.ended.add(ended, table.digestOfHistory);
  if (ended.principal === undefined) return;
  const account = accountOf(table, ended.principal);
  account.ended.add(ended, account.digestOfHistory);
}

function dropEnded(table: HistoryOwner, ended: EndedGrant): void {
  table.history.ended.remove(ended, table.digestOfHistory);
  if (ended.principal === undefined) return;
  const account = accountOf(table, ended.principal);
  account.ended.remove(ended, account.digestOfHistory);
  closeIfEmpty(table, account);
}

/** The maximum number of outcomes that one entry drops, which bounds its cost. The next entries drop the rest. */
const forgottenMax = 8192;

type Trimmed = HistoryOwner & { readonly time: LogTime; readonly retention: Retention };

/** Drops expired outcomes, and the oldest ones if they take too much memory. Returns how many were dropped. */
export function trimHistory(table: Trimmed): number {
  const { history, digestOfHistory, retention } = table;
  const { lastingThrough, briefThrough } = table.time;
  const largest = digestOfHistory.bytes > retention.bytesMax ? largestAccount(table) : null;
  let forgotten = largest === null ? 0 : trimAccount(table, largest);
  for (; forgotten < forgottenMax; forgotten += 1) {
    const isFull = largest === null && digestOfHistory.bytes > retention.bytesMax;
    const lasting = history.lasting.oldest;
    const brief = history.brief.oldest;
    const ended = history.ended.oldest;
    if (lasting !== undefined && lasting.index <= lastingThrough) forget(table, lasting);
    else if (brief !== undefined && brief.index <= briefThrough) forget(table, brief);
    else if (
      ended !== undefined &&
      (ended.index <= lastingThrough || (isFull && ended.index <= (brief ?? ended).index))
    ) {
      dropEnded(table, ended);
    } else if (brief !== undefined && isFull) forget(table, brief);
    else break;
  }
  return forgotten;
}

function forget(table: HistoryOwner, outcome: RememberedOutcome): void {
  dropOutcome(table, outcome);
  if (outcome.index > table.history.forgottenThrough) table.history.forgottenThrough = outcome.index;
}

/** The account with the largest history. Null if the records without a principal take at least as much. */
function largestAccount({ accounts, digestOfHistory }: HistoryOwner): Account | null {
  let largest: Account | null = null;
  let uncharged = digestOfHistory.bytes;
  for (const account of accounts.values()) {
    uncharged -= account.digestOfHistory.bytes;
    const lead = account.digestOfHistory.bytes - (largest?.digestOfHistory.bytes ?? 0);
    // By name, because a snapshot does not restore the order of the accounts.
    if (lead > 0 || (lead === 0 && largest !== null && account.principal < largest.principal)) largest = account;
  }
  return largest !== null && largest.digestOfHistory.bytes > uncharged ? largest : null;
}

/** Drops the oldest records of a principal, a few more than necessary, so that the accounts are rarely compared. */
function trimAccount(table: Trimmed, account: Account): number {
  const { history, digestOfHistory, retention } = table;
  const bytesMax = retention.bytesMax - retention.bytesMax / 1024;
  let forgotten = 0;
  for (; forgotten < forgottenMax && digestOfHistory.bytes > bytesMax; forgotten += 1) {
    const [brief, ended] = [account.brief.oldest, account.ended.oldest];
    if (ended !== undefined && ended.index <= (brief ?? ended).index) dropEnded(table, ended);
    else if (brief === undefined) break;
    else {
      dropOutcome(table, brief);
      history.forgottenBy.set(account.principal, brief.index);
    }
  }
  for (const [name, through] of history.forgottenBy)
    if (through <= history.forgottenThrough) history.forgottenBy.delete(name);
  return forgotten;
}
