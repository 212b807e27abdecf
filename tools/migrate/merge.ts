// Makes one lock table of the tables of several old nodes. A lock that any of them shows as held stays unavailable, and
// the counters are above every number that any of them has seen. Touches no file.
//
// In b606a57 each region is a Raft group, and a grant or lease counts when a majority of the regions has it. The newest
// log of a majority of a group contains every committed entry (Raft §5.4.1), so that log speaks for its region. Its
// last entries may be uncommitted, but its node could have won the next election and committed them.

import {
  fencingToken,
  implicitLeaseToken,
  type LeaseId,
  leaseId,
  logIndex,
  requestId,
  term,
} from "../../src/actors/core/scalars.ts";
import { emptySlice, type LeaseRecord, type LockRecord, type SnapshotSlice } from "../../src/actors/formats/records.ts";
import { otherClusterError } from "./directories.ts";
import type { Replica } from "./replica.ts";

export interface Merged {
  /** The whole table. */
  readonly slice: SnapshotSlice;
  /** One for every grant that is not simply carried over. */
  readonly warnings: readonly string[];
}

/** The table under construction. */
interface Draft {
  lastToken: number;
  lastLeaseId: number;
  readonly leases: Map<number, LeaseRecord>;
  readonly warnings: string[];
}

/** A grant of one lock, as some nodes show it. */
interface Claim {
  readonly record: LockRecord;
  /** The first node that shows it. */
  readonly replica: Replica;
  /** In how many regions the newest log shows it. 0 if only outdated logs do. */
  regions: number;
}

export function merge(replicas: readonly Replica[]): Merged {
  const sorted = [...replicas].sort(
    (a, b) => b.term - a.term || b.index - a.index || (a.directory.path < b.directory.path ? -1 : 1),
  );
  checkLogs(sorted);
  const newest = sorted.filter((replica) => replica === sorted.find((other) => isSameRegion(replica, other)));
  const lastLeaseId = Math.max(...sorted.flatMap(({ lastLeaseIds }) => lastLeaseIds));
  const draft: Draft = {
    // The id of an implicit lease is 2^52 plus its token. With several regions it was 2^52 plus a lease id.
    lastToken: Math.max(...sorted.map(({ lastToken }) => lastToken), newest.length > 1 ? lastLeaseId : 0),
    lastLeaseId,
    leases: liveLeases(newest),
    warnings: [],
  };
  const current = currentClaims(newest, draft);
  const claims = [...current, ...outdatedClaims(sorted, newest, current)];
  const locks = withUniqueTokens(withLiveLeases(claims, newest.length, draft), draft);

  const holding = new Set(locks.map(({ lease }) => lease));
  const tokens = new Set(locks.map(({ token }) => token));
  const slice: SnapshotSlice = {
    ...emptySlice,
    position: {
      index: logIndex(Math.max(...sorted.map(({ index }) => index))),
      term: term(Math.max(...sorted.map((replica) => replica.term))),
    },
    counters: {
      ...emptySlice.counters,
      fencingToken: fencingToken(draft.lastToken),
      leaseId: leaseId(draft.lastLeaseId),
    },
    // A restore drops waiting requests. Outcomes have other kinds today; a grant identifies its request itself.
    records: {
      ...emptySlice.records,
      // A renewal of an implicit lease tells its client that it has the lock.
      leases: [...draft.leases.values()].filter(({ id }) => implicitLeaseToken(id) === null || holding.has(id)),
      locks,
      // Only a single region had these two.
      delays: newest.flatMap(({ delays }) => delays),
      ended: newest.flatMap(({ ended }) => ended).filter(({ token }) => !tokens.has(token)),
    },
  };
  return { slice, warnings: draft.warnings };
}

const isSameRegion = (one: Replica, other: Replica): boolean => one.directory.regionId === other.directory.regionId;

/** Clusters can have the same names. But in one group, entries with the same index and term are equal (Raft §5.3). */
function checkLogs(replicas: readonly Replica[]): void {
  for (const [place, one] of replicas.entries()) {
    for (const other of replicas.slice(place + 1).filter((each) => isSameRegion(one, each))) {
      for (const [position, checksum] of one.checksums) {
        if ((other.checksums.get(position) ?? checksum) === checksum) continue;
        throw otherClusterError(one.directory, other.directory, `their logs differ at index/term ${position}`);
      }
    }
  }
}

/** The leases of all regions, except those that have ended: in some region, and with no majority that has them. */
function liveLeases(newest: readonly Replica[]): Map<number, LeaseRecord> {
  const live = new Map<number, LeaseRecord>();
  for (const replica of newest) {
    for (const [id, lease] of replica.leases) {
      const having = newest.filter(({ leases }) => leases.has(id));
      const rival = having.find(({ leases }) => leases.get(id)?.owner !== lease.owner);
      if (rival !== undefined)
        throw otherClusterError(replica.directory, rival.directory, `lease ${id} has two owners`);
      const hasEnded = newest.some((other) => !other.leases.has(id) && hasSeen(other, lease.id));
      if (2 * having.length > newest.length || !hasEnded) live.set(id, lease);
    }
  }
  return live;
}

/** Lease ids were dealt out to 16 possible regions in turn: 1, 17, 33 … to the first, 2, 18, 34 … to the second. */
function hasSeen({ lastLeaseIds }: Replica, lease: LeaseId): boolean {
  const number = implicitLeaseToken(lease) ?? lease;
  return number <= (lastLeaseIds[(number - 1) % 16] ?? 0);
}

const describe = ({ lock, owner, token }: LockRecord): string =>
  `lock ${JSON.stringify(lock)} (owner ${JSON.stringify(owner)}, token ${token})`;

/**
 * The grants in the newest logs. Several regions had only exclusive locks, and may show different holders. The holder
 * of a majority is the real one, even if another has a higher token: that one was proposed, but never granted.
 */
function currentClaims(newest: readonly Replica[], { leases, warnings }: Draft): Claim[] {
  const all = newest.flatMap((replica) => replica.locks.map((record): Claim => ({ record, replica, regions: 1 })));
  if (newest.length === 1) return all;
  const byLock = new Map<string, Claim[]>();
  for (const claim of all) {
    const { lock, lease, token } = claim.record;
    const rivals = byLock.get(lock) ?? [];
    const same = rivals.find(({ record }) => record.lease === lease && record.token === token);
    if (same === undefined) byLock.set(lock, [...rivals, claim]);
    else same.regions += 1;
  }
  const isLive = ({ record }: Claim): number => Number(leases.has(record.lease));
  return [...byLock.values()].flatMap((rivals) => {
    rivals.sort((a, b) => b.regions - a.regions || isLive(b) - isLive(a) || b.record.token - a.record.token);
    for (const { record, replica } of rivals.slice(1)) {
      warnings.push(`${describe(record)} is held in ${replica.directory.path}, but goes to another region's holder.`);
    }
    return rivals.slice(0, 1);
  });
}

/** The grants of locks that are free in the newest logs, from the most recent other log that has any. */
function outdatedClaims(sorted: readonly Replica[], newest: readonly Replica[], current: readonly Claim[]): Claim[] {
  const taken = new Set(current.map(({ record }) => record.lock));
  for (const { lock } of newest.flatMap(({ delays }) => delays)) taken.add(lock);
  return sorted
    .filter((replica) => !newest.includes(replica))
    .flatMap((replica) => {
      const records = replica.locks.filter(({ lock }) => !taken.has(lock));
      for (const { lock } of records) taken.add(lock);
      return records.map((record) => ({ record, replica, regions: 0 }));
    });
}

/**
 * Moves the grants that have ended according to newer data to new leases, which no client knows and which expire. Their
 * own leases must not come back: a client that could renew one would believe that it still has all its locks.
 */
function withLiveLeases(claims: readonly Claim[], regionCount: number, draft: Draft): LockRecord[] {
  const kept: LockRecord[] = [];
  const moved: LockRecord[] = [];
  const substitutes = new Map<LeaseRecord, LeaseRecord>();
  for (const { record, replica, regions } of claims) {
    if (regions > 0 && draft.leases.has(record.lease)) {
      kept.push(record);
      if (2 * regions > regionCount) continue;
      draft.warnings.push(
        `${describe(record)} is held in only ${regions} of ${regionCount} regions, and is kept. If its client does ` +
          "not know of it, end it with `lockmgr force-release`.",
      );
      continue;
    }
    // In the table of a node, every lock has its lease.
    const former = replica.leases.get(record.lease) as LeaseRecord;
    const lease = substitutes.get(former) ?? { ...former, id: leaseId(++draft.lastLeaseId) };
    substitutes.set(former, lease);
    draft.leases.set(lease.id, lease);
    moved.push({ ...record, lease: lease.id, requestId: requestId(`migrated-${lease.id}-${record.token}`) });
    draft.warnings.push(
      `${describe(record)} is held in ${replica.directory.path}, but has ended according to newer data. It stays ` +
        `held until the new lease ${lease.id} expires, after ${lease.ttl} ms.`,
    );
  }
  return [...kept, ...moved];
}

/**
 * Several regions could give the same token to different locks. Today a token identifies a grant, and a release ends
 * all locks that have it. So the first grant keeps a token, and the others get new ones.
 */
function withUniqueTokens(locks: readonly LockRecord[], draft: Draft): LockRecord[] {
  const used = new Set<number>();
  const tokenOf = new Map<string, number>();
  return locks.map((record) => {
    const grant = `${record.token} ${record.lease} ${record.requestId}`;
    const token = tokenOf.get(grant) ?? (used.has(record.token) ? ++draft.lastToken : record.token);
    used.add(token);
    tokenOf.set(grant, token);
    if (token === record.token) return record;
    draft.warnings.push(
      `${describe(record)} has the token of another grant, and gets token ${token}. It stays held, but cannot be ` +
        "released or verified with the old token. When its client is done, end it with `lockmgr force-release`.",
    );
    return { ...record, token: fencingToken(token) };
  });
}
