// The replicated log in memory: all entries after `base`, the last entry that was compacted. Invariant:
// `entries[i].index === base.index + 1 + i`, and terms never decrease.

import { invariant } from "../core/invariant.ts";
import type { Entry, SnapshotPosition } from "../core/messages.ts";
import { type LogIndex, logIndex, type Term, term } from "../core/scalars.ts";
import type { Membership } from "../formats/members.ts";
import { bytesOf } from "../rules/limits.ts";

export interface Log {
  /** The last compacted entry. Index 0 and term 0 if there is none. */
  base: SnapshotPosition;
  entries: Entry[];
  /**
   * The cumulative size in bytes: at the base, then after each entry. The first value is arbitrary; only differences
   * matter.
   */
  totals: number[];
  /** Where the members change, oldest first. The first one applies at the base. */
  memberships: MembershipChange[];
}

/** The members from an entry on. After a snapshot, this is the last entry that it contains. */
export interface MembershipChange extends Pick<Entry, "index" | "term"> {
  readonly membership: Membership;
}

export const emptyLog = (base: SnapshotPosition = { index: logIndex(0), term: term(0) }): Log => ({
  base,
  entries: [],
  totals: [0],
  memberships:
    base.membership === undefined ? [] : [{ index: base.index, term: base.term, membership: base.membership }],
});

/** The members at `index`. Undefined if no entry up to it has defined them. */
export const membershipAt = ({ memberships }: Log, index: LogIndex): Membership | undefined =>
  memberships.findLast((change) => change.index <= index)?.membership;

/**
 * Whether the log contains only the first entries of leaders. They append others only when the first one is committed,
 * so this log may belong to founders who have committed nothing.
 */
export const hasOnlyFirstEntries = ({ base, entries }: Pick<Log, "base" | "entries">): boolean =>
  base.index === 0 && areFirstEntries(entries);

const areFirstEntries = (entries: readonly Entry[]): boolean =>
  entries.every(({ term: at }, place) => at !== entries[place - 1]?.term);

/** As `hasOnlyFirstEntries`, also after a restored backup, which is a snapshot without members. */
export const mayBeOfFounders = ({ base, entries }: Log): boolean =>
  base.membership === undefined && areFirstEntries(entries);

/** The size in bytes of the entries after `after`, up to and including `through`. */
export const bytesBetween = ({ base, totals }: Log, after: LogIndex, through: LogIndex): number =>
  (totals[through - base.index] as number) - (totals[after - base.index] as number);

/** The size in bytes of all entries. */
export const logBytes = (log: Log): number => bytesBetween(log, log.base.index, lastIndex(log));

export const lastIndex = (log: Log): LogIndex => logIndex(log.base.index + log.entries.length);

export const lastTerm = (log: Log): Term => log.entries[log.entries.length - 1]?.term ?? log.base.term;

/** The term of the entry at `index`. Null if the log does not reach it or has compacted it. */
export function termAt(log: Log, index: LogIndex): Term | null {
  if (index === log.base.index) return log.base.term;
  return log.entries[index - log.base.index - 1]?.term ?? null;
}

/** The maximum size of the entries in one message. Only a single entry may exceed it. */
const messageBytesMax = 1024 * 1024;

/** The entries for one message: at most `max`, starting at `from`. */
export function entriesFrom({ base, entries, totals }: Log, from: LogIndex, max: number): Entry[] {
  const start = from - base.index - 1;
  invariant(start >= 0, "entries are read only while they are in the log");
  const bytesMax = (totals[start] as number) + messageBytesMax;
  let end = Math.min(start + max, entries.length);
  while (end > start + 1 && (totals[end] as number) > bytesMax) end -= 1;
  return entries.slice(start, end);
}

/** Appends consecutive entries. They replace everything from the first of their indexes on. */
export function append(log: Log, entries: readonly Entry[]): void {
  const first = entries[0];
  if (first === undefined) return;
  const offset = first.index - log.base.index - 1;
  invariant(offset >= 0 && offset <= log.entries.length, "entries are appended without a gap");
  if (offset < log.entries.length) log.entries.length = offset;
  log.totals.length = offset + 1;
  while ((log.memberships.at(-1)?.index ?? 0) >= first.index) log.memberships.pop();
  let total = log.totals[offset] as number;
  for (const entry of entries) {
    total += bytesOf(entry);
    log.entries.push(entry);
    log.totals.push(total);
    if (entry.membership !== undefined) {
      log.memberships.push({ index: entry.index, term: entry.term, membership: entry.membership });
    }
  }
}

/** Removes all entries up to and including `through`. */
export function compact(log: Log, through: LogIndex): void {
  const at = termAt(log, through);
  invariant(at !== null, "the log is compacted up to one of its entries");
  log.entries = log.entries.slice(through - log.base.index);
  log.totals = log.totals.slice(through - log.base.index);
  log.base = { index: through, term: at };
  while ((log.memberships[1]?.index ?? Number.POSITIVE_INFINITY) <= through) log.memberships.shift();
}

/** Raft §5.4.1: whether a log that ends with `index` and `term` is at least as complete as this one. */
export function isUpToDate(log: Log, last: { index: LogIndex; term: Term }): boolean {
  const own = lastTerm(log);
  return last.term > own || (last.term === own && last.index >= lastIndex(log));
}

/** The first index of the run of entries that includes `index` and has one term. */
export function firstIndexOfTerm(log: Log, index: LogIndex): LogIndex {
  const wanted = termAt(log, index);
  let first = index;
  while (first - 1 > log.base.index && termAt(log, logIndex(first - 1)) === wanted) first = logIndex(first - 1);
  return first;
}

/** The last index up to `from` whose term is at most `wanted`. The index of the base if there is none after it. */
export function lastIndexWithin(log: Log, from: LogIndex, wanted: Term): LogIndex {
  let index = from < lastIndex(log) ? from : lastIndex(log);
  while (index > log.base.index && (termAt(log, index) as Term) > wanted) index = logIndex(index - 1);
  return index;
}
