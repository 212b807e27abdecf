// Remembers which limits of the access file have lately rejected a principal's calls. Usage alone does not show that:
// `per_second` and `watches` are counted by each node, and a large request fails while its quota still has room.

import type { Inspection } from "../actors/core/actor.ts";
import type { Result } from "../actors/formats/operations.ts";
import type { LimitHit } from "./peers/protocol.ts";
import type { Caller } from "./security/access.ts";

/** How long a rejection is reported. It covers a client that retries slowly, and the pause between two reports. */
export const limitHitMs = 30_000;
const keyPattern = /^limit hit (\S+) (\S+) At$/;

/** Those of one I/O thread. */
export class LimitHits {
  readonly #now: () => number;
  /** By their key in the inspection, where the latest time of all threads counts. */
  readonly #hitAt = new Map<string, number>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Ignores other results. A used-up share of the lock table has a warning of its own. */
  note({ identity }: Pick<Caller, "identity">, result: Result): void {
    const limit = result.type === "rateLimited" ? "per_second" : result.type === "quota" ? result.quota : null;
    if (identity !== null && limit !== null && limit !== "share")
      this.#hitAt.set(`limit hit ${identity.name} ${limit} At`, this.#now());
  }

  inspect(): Inspection {
    for (const [key, at] of this.#hitAt) if (this.#now() - at >= limitHitMs) this.#hitAt.delete(key);
    return Object.fromEntries(this.#hitAt);
  }
}

/** Those of a node, from the inspection of its actor `clients`. */
export const limitHitsIn = (clients: Inspection = {}): LimitHit[] =>
  Object.keys(clients).flatMap((key) => {
    const [, principal, limit] = keyPattern.exec(key) ?? [];
    return principal === undefined || limit === undefined ? [] : { principal, limit };
  });

/** Each hit once, sorted. */
export const distinctHits = (hits: readonly LimitHit[]): LimitHit[] =>
  [...new Map(hits.map((hit) => [`${hit.principal} ${hit.limit}`, hit]))]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([, hit]) => hit);
