// Decides which holds and failed attempts get a record. Each tier has a bucket of bytes that fills with logged time, so
// that the file lasts for the configured age. The more active a source has been, the more of a bucket it must leave to
// others. So a flood never takes the room of a job that runs once a night.

import type { Tier } from "../../formats/history.ts";

export interface HistoryLimits {
  readonly ageMsMax: number;
  readonly bytesMax: number;
}

/** A use counts less by the factor e after this time. */
const decayMs = 3_600_000;
const keysMax = 2048;

/** How often keys were used of late. It forgets a key after `keysMax` to twice as many others. */
class Activity {
  #recent = new Map<string, { uses: number; at: number }>();
  #older = new Map<string, { uses: number; at: number }>();

  /** Returns the uses, including this one. */
  use(key: string, now: number): number {
    let seen = this.#recent.get(key);
    if (seen === undefined) {
      seen = this.#older.get(key) ?? { uses: 0, at: now };
      if (this.#recent.size === keysMax) [this.#older, this.#recent] = [this.#recent, new Map()];
      this.#recent.set(key, seen);
    }
    if (now > seen.at) seen.uses *= Math.exp((seen.at - now) / decayMs);
    seen.at = now;
    seen.uses += 1;
    return seen.uses;
  }
}

/** These two bound the work of the store, however large its file is. */
const bytesPerMsMax = 100;
const burstBytesMax = 8 * 2 ** 20;

class Bucket {
  readonly #capacity: number;
  readonly #bytesPerMs: number;
  #bytes: number;
  #at = 0;

  /** `share` is the part of the file that it gives out during the age. An eighth of that is available at once. */
  constructor({ bytesMax, ageMsMax }: HistoryLimits, share: number) {
    this.#capacity = Math.min((bytesMax * share) / 8, burstBytesMax);
    this.#bytesPerMs = Math.min(bytesMax / ageMsMax, bytesPerMsMax) * share;
    this.#bytes = this.#capacity;
  }

  /** Takes the bytes if more than the part `reserve` of the bucket is filled. */
  take(bytes: number, reserve: number, now: number): boolean {
    this.#bytes = Math.min(this.#capacity, this.#bytes + (now - this.#at) * this.#bytesPerMs);
    this.#at = now;
    if (this.#bytes <= this.#capacity * reserve) return false;
    this.#bytes -= bytes;
    return true;
  }
}

/** A name up to its first word with a digit: `order/` for `order/a17/items`. */
export function familyOf(lock: string): string {
  let word = 0;
  for (let place = 0; place < lock.length; place += 1) {
    const character = lock.charAt(place);
    if (character >= "0" && character <= "9") return lock.slice(0, word);
    if (character < "A" || character === "_") word = place + 1;
  }
  return lock;
}

/** A hold or an attempt that asks for a record. */
export interface Candidate {
  readonly lock: string;
  readonly family: string;
  readonly owner: string;
  readonly principal: string;
  readonly bytes: number;
  readonly isNotable: boolean;
}

/** The number of binary digits: a logarithm that is cheap enough for every hold. */
const magnitude = (uses: number): number => 32 - Math.clz32(uses);
const magnitudeMax = 32;
/** A source is rare below this magnitude, which is about two uses in a minute. */
const rareMagnitude = 8;

export class Budget {
  readonly #locks = new Activity();
  readonly #families = new Activity();
  readonly #owners = new Activity();
  readonly #principals = new Activity();
  /** Ever new names all look rare, and so do ever new owners. They can empty only their own bucket. */
  readonly #buckets: Readonly<Record<"lock" | "family" | "owner" | "notable" | "routine", Bucket>>;

  constructor(limits: HistoryLimits) {
    this.#buckets = {
      lock: new Bucket(limits, 0.04),
      family: new Bucket(limits, 0.04),
      owner: new Bucket(limits, 0.04),
      notable: new Bucket(limits, 0.2),
      routine: new Bucket(limits, 0.2),
    };
  }

  /** The tier of its record, or else how it is counted. `now` never goes back. */
  admit(candidate: Candidate, now: number): Tier | "byLock" | "byPrefix" {
    const { bytes, isNotable } = candidate;
    const uses = this.#locks.use(candidate.lock, now);
    const lock = magnitude(uses);
    const family = magnitude(this.#families.use(candidate.family, now));
    const owner = magnitude(this.#owners.use(candidate.owner, now));
    // Half of each reserve is for other principals.
    const forOthers = magnitude(this.#principals.use(candidate.principal, now)) / magnitudeMax / 2;
    const buckets = this.#buckets;
    const isRare = (bucket: Bucket, source: number): boolean =>
      source < rareMagnitude && bucket.take(bytes, forOthers + source / rareMagnitude / 2, now);
    if (isRare(buckets.family, family) || isRare(buckets.owner, owner) || isRare(buckets.lock, lock)) return "rare";
    const reserve = forOthers + (lock + family + owner) / 3 / magnitudeMax / 2;
    if (isNotable && buckets.notable.take(bytes, reserve, now)) return "notable";
    if (buckets.routine.take(bytes, reserve, now)) return "routine";
    return uses > 1 ? "byLock" : "byPrefix";
  }
}
