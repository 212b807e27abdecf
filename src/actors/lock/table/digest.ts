// An incremental digest of the lock table: the sum of the hashes of all records. A sum does not depend on the order, so
// a replica that was restored from a snapshot has the same digest as one that has applied every entry. It consists of
// two numbers of 32 bits. It detects defects, but does not resist an attacker.
//
// A third sum is the memory that the records use. Replicas do not compare it, but their decisions depend on it.

import { invariant } from "../../core/invariant.ts";
import type { Field, Layout } from "../../formats/fields.ts";
import {
  blocker,
  demand,
  hold,
  holder,
  type OutcomeRow,
  outcomeRows,
  partyId,
  waitEdge,
} from "../../formats/operations.ts";
import {
  delayRecord,
  endedGrant,
  type LeaseRecord,
  lockRecord,
  type RememberedOutcome,
  terms,
  waiterRecord,
} from "../../formats/records.ts";

/** Two numbers of 32 bits each, and a number of bytes. */
export interface Digest {
  first: number;
  second: number;
  /** The approximate memory of the records, including all indexes. */
  bytes: number;
}

export const emptyDigest = (): Digest => ({ first: 0, second: 0, bytes: 0 });

/** The type of the hashed record, so that a lease and a lock with equal fields have different hashes. */
const kinds = { lease: 1, lock: 2, outcome: 3, ended: 4, table: 5, waiter: 7, delay: 8 } as const;

/**
 * The memory that V8 needs for a record, including all indexes of the table and its timer in the lease actor. Measured
 * with 100,000 records of each type on Node 20. The characters of strings are counted separately.
 */
const recordBytes = { lease: 330, lock: 400, outcome: 130, ended: 100, table: 0, waiter: 750, delay: 350 };
const termsBytes = 320;
const textBytes = 20;
/** A party that a waiting request is nested in, with its entry in `Table.waitersBy`. */
export const partyBytes = 500;
const partBytes = new Map<Layout, number>([
  [terms, termsBytes],
  [hold, 250],
  // The grant of a waiting request cannot be rejected later, so the memory of its locks counts from the start.
  [demand, 150 + recordBytes.lock + termsBytes],
  [holder, 80],
  [blocker, 80],
  [waitEdge, 200],
  [partyId, partyBytes],
]);

/** Fields are hashed in the order of their row, except that these come first. */
const firstFields = new Map<Layout, readonly string[]>([
  [terms, ["mode", "permits", "limit", "context", "delay"]],
  [demand, ["lock", "mode", "permits", "limit"]],
  [delayRecord, ["lock", "mode", "permits", "limit", "hold"]],
]);

export function add(digest: Digest, hash: Digest): void {
  digest.first = (digest.first + hash.first) | 0;
  digest.second = (digest.second + hash.second) | 0;
  digest.bytes += hash.bytes;
}

export function subtract(digest: Digest, hash: Digest): void {
  digest.first = (digest.first - hash.first) | 0;
  digest.second = (digest.second - hash.second) | 0;
  digest.bytes -= hash.bytes;
}

/** The digest of records and counters together, as 16 hexadecimal digits. */
export function digestText(records: Digest, counters: readonly number[]): string {
  const hash = begin("table");
  foldNumber(hash, records.first);
  foldNumber(hash, records.second);
  for (const counter of counters) foldNumber(hash, counter);
  finish(hash);
  return hex(hash.first) + hex(hash.second);
}

export function leaseHash(lease: LeaseRecord): Digest {
  const hash = begin("lease");
  foldNumber(hash, lease.id);
  foldText(hash, lease.owner);
  foldNumber(hash, lease.ttl);
  foldNumber(hash, lease.renewals);
  if (lease.metadata !== undefined) foldText(hash, lease.metadata);
  if (lease.principal === undefined) return finish(hash);
  // Distinguishes it from metadata, which is optional too.
  foldNumber(hash, 1);
  foldText(hash, lease.principal);
  return finish(hash);
}

export const lockHash = hashFor("lock", lockRecord);
export const waiterHash = hashFor("waiter", waiterRecord);
export const delayHash = hashFor("delay", delayRecord);
export const endedHash = hashFor("ended", endedGrant);

export function outcomeHash(remembered: RememberedOutcome): Digest {
  const { requestId, index, isLasting, outcome, principal, listBytes = 0 } = remembered;
  const fold = outcomeFolds.get(outcome.type);
  if (fold === undefined) invariant(false, `queries and interim results are not stored for retries: ${outcome.type}`);
  const hash = begin("outcome");
  foldText(hash, requestId);
  foldNumber(hash, index);
  foldNumber(hash, isLasting ? 1 : 0);
  foldText(hash, outcome.type);
  fold(hash, outcome);
  if (principal !== undefined) foldText(hash, principal);
  hash.bytes += listBytes;
  return finish(hash);
}

const outcomeFolds = new Map(
  Object.entries<OutcomeRow>(outcomeRows)
    .filter(([, { digest }]) => digest !== "never")
    .map(([type, { fields, digest }]) => [type, foldFor({ type: "record", fields: digest === "type" ? {} : fields })]),
);

function hashFor<Value>(kind: keyof typeof kinds, record: Field<Value>): (value: Value) => Digest {
  const fold = foldFor(record);
  return (value) => {
    const hash = begin(kind);
    fold(hash, value);
    return finish(hash);
  };
}

type Fold = (hash: Digest, value: unknown) => void;

/** The function that hashes a field. Replicas of different versions compare digests, so its results never change. */
function foldFor(layout: Layout): Fold {
  const bytes = partBytes.get(layout) ?? 0;
  switch (layout.type) {
    case "integer":
    case "real":
      return foldNumber as Fold;
    case "text":
    case "commonText":
    case "oneOf":
      return foldText as Fold;
    case "flag":
    case "true":
      return (hash, value) => foldNumber(hash, value ? 1 : 0);
    case "checked":
      return foldFor(layout.of);
    case "nullable":
    case "optional":
    case "added": {
      const fold = foldFor(layout.of);
      if (layout.type === "nullable" && layout.of.type === "integer") return (hash, value) => fold(hash, value ?? 0);
      if (layout.type === "nullable" && layout.of.type === "real") return (hash, value) => fold(hash, value ?? -1);
      // A record without an added field has the same hash as in versions that lack the field.
      return (hash, value) => {
        if (value === null || value === undefined) return;
        hash.bytes += bytes;
        fold(hash, value);
      };
    }
    case "list": {
      const fold = foldFor(layout.of);
      return (hash, values) => {
        for (const value of values as unknown[]) fold(hash, value);
      };
    }
    case "record": {
      // Not in the order of the value's properties, which may be another one after a snapshot.
      const names = new Set([...(firstFields.get(layout) ?? []), ...Object.keys(layout.fields)]);
      const fields = [...names].map((name) => ({ name, fold: foldFor(layout.fields[name] as Layout) }));
      return (hash, value) => {
        hash.bytes += bytes;
        for (const { name, fold } of fields) fold(hash, (value as Record<string, unknown>)[name]);
      };
    }
    case "blob":
    case "sealed":
    case "logEntry":
    case "either":
    case "union":
      invariant(false, `the digest covers no field of this type: ${layout.type}`);
  }
}

// FNV-1a in the first lane, the multiplier of MurmurHash3 in the second; MurmurHash3's finalizer for both.

const begin = (kind: keyof typeof kinds): Digest => ({
  first: 0x811c9dc5 ^ kinds[kind],
  second: 0x9747b28c ^ kinds[kind],
  bytes: recordBytes[kind],
});

function foldText(hash: Digest, text: string): void {
  let { first, second } = hash;
  let units = 0;
  for (let index = 0; index < text.length; index += 1) {
    const unit = text.charCodeAt(index);
    units |= unit;
    first = Math.imul(first ^ unit, 0x01000193);
    second = Math.imul(second ^ unit, 0x5bd1e995);
    second ^= second >>> 15;
  }
  hash.first = first;
  hash.second = second;
  // V8 stores a string with one byte per character if all of them are Latin-1, otherwise with two.
  hash.bytes += textBytes + (units > 0xff ? 2 : 1) * text.length;
  foldWord(hash, text.length);
}

/** Hashes any integer that a double represents exactly. */
function foldNumber(hash: Digest, value: number): void {
  foldWord(hash, value | 0);
  foldWord(hash, Math.floor(value / 0x1_0000_0000) | 0);
}

function foldWord(hash: Digest, word: number): void {
  const first = Math.imul(hash.first ^ word, 0x01000193);
  hash.first = first ^ (first >>> 15);
  const second = Math.imul(hash.second ^ word, 0x5bd1e995);
  hash.second = second ^ (second >>> 13);
}

function finish(hash: Digest): Digest {
  hash.first = avalanche(hash.first);
  hash.second = avalanche(hash.second);
  return hash;
}

function avalanche(lane: number): number {
  let mixed = Math.imul(lane ^ (lane >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}

const hex = (lane: number): string => (lane >>> 0).toString(16).padStart(8, "0");
