// Keeps a holder from being told twice of a release with `without_event` (G6). An event is left out only after the
// response has been sent, so a call that fails or is forgotten hides nothing.

import type { LockEvent } from "../../../../actors/formats/operations.ts";

/** A token stays behind if its event came before the response. Forgetting one only lets an event through. */
const tokensMax = 1024;

export class OwnReleases {
  readonly #tokens = new Set<number>();
  #term: number | undefined;

  answered(token: number, term: number | undefined): void {
    this.#enter(term);
    if (this.#tokens.size === tokensMax) this.#tokens.clear();
    this.#tokens.add(token);
  }

  removeFrom(events: readonly LockEvent[], term: number | undefined): readonly LockEvent[] {
    this.#enter(term);
    const news = events.filter(({ kind, token }) => kind !== "released" || !this.#tokens.has(token));
    for (const { token } of events) this.#tokens.delete(token);
    return news;
  }

  /** A new leader with an old copy of the log can repeat a token. */
  #enter(term: number | undefined): void {
    if (term !== this.#term) this.#tokens.clear();
    this.#term = term;
  }
}
