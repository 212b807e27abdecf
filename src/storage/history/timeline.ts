// A table of rows that each have a name and a period. It finds the rows that overlap a period without reading the rest.
//
// Rows are grouped by length, and ordered by their beginning within a group. A row of a group is shorter than that
// group's limit, so a search begins that much before the period. A hold of days is therefore found at any moment in it,
// however many short rows have followed its beginning.

import { createHash } from "node:crypto";
import { MalformedError } from "../../host/codec/errors.ts";
import { type Codec, decode, encode } from "../../host/codec/schema.ts";
import { checkedBody, withChecksum } from "../checksum.ts";
import type { HistoryFile, Table, TableName } from "./file.ts";

/** Includes both moments. */
export interface Period {
  readonly since: number;
  readonly until: number;
}

/** A row's place in the order. `serial` counts the rows of the file. A row keeps its place when it grows. */
export interface Place {
  readonly since: number;
  readonly serial: number;
}

export interface Placed<Row> extends Place {
  readonly row: Row;
}

export interface RowKind<Row> {
  readonly codec: Codec<Row>;
  readonly periodOf: (row: Row) => Period;
  /** Absent if rows are not searched by name. */
  readonly nameOf?: (row: Row) => string;
  /** Equal for rows that may be merged; null for a row that never is. */
  readonly identityOf: (row: Row) => string | null;
  /** Null if they stay apart. `later` does not begin before `earlier`. */
  readonly merged: (earlier: Row, later: Row) => Row | null;
}

const numberBytes = 6;
export const numberMax = 2 ** (8 * numberBytes) - 1;
export const lastPlace: Place = { since: numberMax, serial: numberMax };

export const overlaps = (one: Period, other: Period): boolean => one.since <= other.until && other.since <= one.until;
const isBefore = (one: Place, other: Place): boolean => (one.since - other.since || one.serial - other.serial) < 0;
const lengthLimitMs = (group: number): number => 1024 * 4 ** group;

// A key begins with its section. Hashes may collide, so readers compare the rows.
const hashed = (section: number, text: string): Buffer =>
  Buffer.concat([Buffer.of(section), createHash("sha256").update(text).digest()], 1 + numberBytes);
const identityKey = (identity: string): Buffer => hashed(1, identity);
const nameSection = (name: string): Buffer => hashed(2, name);
const rowSection = Buffer.of(3);
const nothing = new Uint8Array();

function keyOf(section: Buffer, group: number, { since, serial }: Place): Buffer {
  const key = Buffer.concat([section], section.length + 1 + 2 * numberBytes);
  key.writeUIntBE(serial, key.writeUIntBE(since, key.writeUInt8(group, section.length), numberBytes), numberBytes);
  return key;
}

const placeOf = (key: Buffer): Place => ({
  since: key.readUIntBE(key.length - 2 * numberBytes, numberBytes),
  serial: key.readUIntBE(key.length - numberBytes, numberBytes),
});

/** Merges sequences that each have the newest row first. */
export function* newestFirst<Row>(sequences: readonly Generator<Placed<Row>>[]): Generator<Placed<Row>> {
  try {
    let heads = sequences.map((rest) => ({ rest, next: rest.next() }));
    for (;;) {
      heads = heads.filter(({ next }) => !next.done);
      if (heads.length === 0) return;
      const newest = heads.reduce((one, other) => (isBefore(one.next.value, other.next.value) ? other : one));
      yield newest.next.value;
      newest.next = newest.rest.next();
    }
  } finally {
    // An open cursor would keep LMDB from reusing pages.
    for (const sequence of sequences) sequence.return(undefined);
  }
}

export class Timeline<Row> {
  readonly #file: HistoryFile;
  readonly #name: TableName;
  readonly kind: RowKind<Row>;

  constructor(file: HistoryFile, name: TableName, kind: RowKind<Row>) {
    this.#file = file;
    this.#name = name;
    this.kind = kind;
  }

  get #table(): Table {
    return this.#file.table(this.#name);
  }

  put(row: Row, serial: number): void {
    const { key, byName, byIdentity } = this.#keysOf(row, serial);
    this.#table.putSync(key, withChecksum(encode(this.kind.codec, row)));
    if (byName !== null) this.#table.putSync(byName, nothing);
    if (byIdentity !== null) this.#table.putSync(byIdentity, key);
  }

  lastWith(identity: string): Placed<Row> | null {
    const key = this.#table.getBinary(identityKey(identity));
    const last = key === undefined ? null : this.#read(Buffer.from(key));
    return last !== null && this.kind.identityOf(last.row) === identity ? last : null;
  }

  /** Adds `row` to the last row with its identity. False if it needs a row of its own. */
  merge(row: Row): boolean {
    const { identityOf, periodOf, merged } = this.kind;
    const identity = identityOf(row);
    const earlier = identity === null ? null : this.lastWith(identity);
    if (earlier === null || periodOf(row).since < earlier.since) return false;
    const both = merged(earlier.row, row);
    if (both === null) return false;
    this.#remove(earlier);
    this.put(both, earlier.serial);
    return true;
  }

  /** Of the first rows of all groups, removes the one that ends first, if it ends before `time`. Returns its end. */
  removeOldest(time: number): number | null {
    let oldest: Placed<Row> | null = null;
    let end = time;
    for (const key of this.#firstKeys(rowSection)) {
      const first = this.#read(key);
      const { until } = this.kind.periodOf(first.row);
      if (until < end) [oldest, end] = [first, until];
    }
    if (oldest === null) return null;
    this.#remove(oldest);
    return end;
  }

  /**
   * One sequence for each group, with the rows before `before` that overlap the period and have the name, if one is
   * given. They contain a few other rows too, so that the caller can count all the work.
   */
  candidates(name: string | null, period: Period, before = lastPlace): Generator<Placed<Row>>[] {
    const section = name === null ? rowSection : nameSection(name);
    const top = period.until < before.since ? { since: period.until, serial: numberMax } : before;
    return this.#firstKeys(section).map((key) => this.#scan(section, key.readUInt8(section.length), top, period.since));
  }

  *#scan(section: Buffer, group: number, top: Place, since: number): Generator<Placed<Row>> {
    const bottom = { since: Math.max(0, since - lengthLimitMs(group)), serial: 0 };
    if (!isBefore(bottom, top)) return;
    const range = { start: keyOf(section, group, top), end: keyOf(section, group, bottom), reverse: true };
    for (const key of this.#table.getKeys(range)) {
      const place = placeOf(key);
      if (isBefore(place, top)) yield this.#read(keyOf(rowSection, group, place));
    }
  }

  /** The first key of each group that has rows. */
  #firstKeys(section: Buffer): Buffer[] {
    const keys: Buffer[] = [];
    const end = Buffer.of(...section, 0xff);
    for (let group = 0; ;) {
      const [key] = this.#table.getKeys({ start: Buffer.of(...section, group), end, limit: 1 });
      if (key === undefined) return keys;
      if (key.readUInt8(section.length) < group) throw new MalformedError("the keys of the history are out of order");
      keys.push(Buffer.from(key));
      group = key.readUInt8(section.length) + 1;
    }
  }

  #read(key: Buffer): Placed<Row> {
    const stored = this.#table.getBinary(key);
    if (stored === undefined) throw new MalformedError("a row of the history is missing");
    return { ...placeOf(key), row: decode(this.kind.codec, checkedBody(stored), "a row of the history") };
  }

  #remove({ row, serial }: Placed<Row>): void {
    const { key, byName, byIdentity } = this.#keysOf(row, serial);
    if (!this.#table.doesExist(key)) throw new MalformedError("a row of the history has the wrong key");
    this.#table.removeSync(key);
    if (byName !== null) this.#table.removeSync(byName);
    if (byIdentity !== null && key.equals(this.#table.getBinary(byIdentity) ?? nothing)) {
      this.#table.removeSync(byIdentity);
    }
  }

  #keysOf(row: Row, serial: number) {
    const { since, until } = this.kind.periodOf(row);
    let group = 0;
    while (until - since >= lengthLimitMs(group)) group++;
    const name = this.kind.nameOf?.(row);
    const identity = this.kind.identityOf(row);
    return {
      key: keyOf(rowSection, group, { since, serial }),
      byName: name === undefined ? null : keyOf(nameSection(name), group, { since, serial }),
      byIdentity: identity === null ? null : identityKey(identity),
    };
  }
}
