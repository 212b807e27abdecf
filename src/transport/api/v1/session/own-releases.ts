// Keeps a holder from being told twice of a release with `without_event` (G6). An event is left out only after the
// response has been sent, so a call that fails or is forgotten hides nothing.

import type { WatchResponse } from "../../../generated/lockmgr/v1/lock.ts";
import { EventKind } from "../../../generated/lockmgr/v1/types.ts";

/** A token stays behind if its event came before the response. Forgetting one only lets an event through. */
const tokensMax = 1024;

export class OwnReleases {
  readonly #tokens = new Set<bigint>();
  #term: number | undefined;

  answered(token: bigint, term: number | undefined): void {
    this.#enter(term);
    if (this.#tokens.size === tokensMax) this.#tokens.clear();
    this.#tokens.add(token);
  }

  removeFrom({ events, revision }: WatchResponse, term: number | undefined): WatchResponse {
    this.#enter(term);
    const news = events.filter(({ kind, token }) => kind !== EventKind.EVENT_KIND_RELEASED || !this.#tokens.has(token));
    for (const { token } of events) this.#tokens.delete(token);
    return { events: news, revision };
  }

  /** A new leader with an old copy of the log can repeat a token. */
  #enter(term: number | undefined): void {
    if (term !== this.#term) this.#tokens.clear();
    this.#term = term;
  }
}
