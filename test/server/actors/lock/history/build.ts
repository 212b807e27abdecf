// A lock actor with a real history file, on virtual time.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CallId, Command, Entry } from "../../../../../src/actors/core/messages.ts";
import { millis, wallTime } from "../../../../../src/actors/core/scalars.ts";
import type { HistoryPage, HistoryQuery, HistoryRecord, RankPage } from "../../../../../src/actors/formats/history.ts";
import type { Write } from "../../../../../src/actors/formats/operations.ts";
import { unwrittenGaps } from "../../../../../src/actors/rules/history-continuity.ts";
import { joinedPage, rankedHoldsOf } from "../../../../../src/actors/rules/history-pages.ts";
import { type HistoryStore, openHistoryStore } from "../../../../../src/storage/history/store.ts";
import { type LockMessage, nextEntry, openLease, receive, replica, writeCommand } from "../build.ts";
import { owners } from "../queue-build.ts";

export const dayMs = 86_400_000;
export const limits = { ageMsMax: millis(7 * dayMs), bytesMax: 256 * 2 ** 20 };

export async function withStore(body: (store: HistoryStore) => void, given = limits): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-recorder-"));
  const store = openHistoryStore(join(folder, "history.mdb"), given);
  try {
    body(store);
  } finally {
    await store.close();
    rmSync(folder, { recursive: true });
  }
}

export const queryOf = (fields: Partial<HistoryQuery> = {}): HistoryQuery => ({
  lock: "",
  prefix: "",
  since: wallTime(0),
  until: wallTime(100 * dayMs),
  limit: 100,
  after: "",
  ...fields,
});

/** A record in short, with its times in seconds. */
export function textOf(record: HistoryRecord): string {
  const { lock, owner, beganAt, endedAt, waitedMs, how } = record;
  const details =
    record.type === "hold"
      ? [record.forcedBy, record.reason]
      : [`${record.count}x`, record.blockerKind, record.blockerOwner, record.blockerToken];
  const period = `${beganAt / 1000}-${endedAt === null ? "" : endedAt / 1000}`;
  const state = record.type === "attempts" && endedAt === null ? "waits" : how;
  return [lock, owner, period, waitedMs && `waited ${waitedMs / 1000}`, state, ...details].filter(Boolean).join(" ");
}

export class RecordingNode {
  readonly state = replica({ history: limits });
  readonly log: Entry[] = [];
  readonly #store: HistoryStore;
  /** While it is set, no batch reaches the file. */
  losesBatches = false;
  /** The console and the command line do. */
  asksForWaits = true;

  constructor(store: HistoryStore) {
    this.#store = store;
  }

  openLeases(second = 1): this {
    for (const owner of owners) this.write(second, openLease(owner));
    return this;
  }

  /** Returns the answer if the message is a query. */
  receive(given: LockMessage): HistoryPage | null {
    const store = this.#store;
    const now = wallTime(1_000_000);
    for (const effect of receive(this.state, given)) {
      if (effect.type !== "send" || effect.to !== "history") continue;
      const { message } = effect;
      if (message.type === "record" && !this.losesBatches) store.write(message.batch, now);
      if (message.type !== "query" || message.query.type !== "history") continue;
      const page = joinedPage(message.query, message.lasting, store);
      return { ...page, gaps: [...page.gaps, ...unwrittenGaps(store.position(), message.lasting.index, now)] };
    }
    return null;
  }

  apply(second: number, command: Command): void {
    const entry = { ...nextEntry(this.state, command), loggedAt: wallTime(second * 1000) };
    this.log.push(entry);
    this.replay([entry]);
  }

  replay(entries: readonly Entry[]): void {
    this.receive({ type: "apply", entries, audience: "none" });
  }

  write(second: number, write: Write, as?: string): void {
    this.apply(second, writeCommand(this.state, write, as === undefined ? {} : { as }));
  }

  flush(): void {
    this.receive({ type: "timeout", timer: "history" });
  }

  page(fields: Partial<HistoryQuery> = {}): HistoryPage {
    const query = queryOf({ ...(this.asksForWaits && !fields.onlyFailed && { withWaits: true }), ...fields });
    const page = this.receive({ type: "query", call: 1 as CallId, query: { type: "history", ...query } });
    if (page === null) throw new Error("the query has no answer");
    return page;
  }

  /** The ranking by wait time. */
  ranking(fields: Partial<HistoryQuery> = {}): RankPage {
    const query = { type: "ranking", order: "waited", ...queryOf(fields) } as const;
    for (const effect of receive(this.state, { type: "query", call: 1 as CallId, query })) {
      if (effect.type !== "send" || effect.to !== "history") continue;
      if (effect.message.type === "record") this.#store.write(effect.message.batch, wallTime(dayMs));
      if (effect.message.type === "query")
        return this.#store.rank(query, rankedHoldsOf(query, effect.message.lasting, this.#store.position()));
    }
    throw new Error("the query has no answer");
  }

  /** The records and then the gaps, without the time before the first entry. */
  lines(fields: Partial<HistoryQuery> = {}): string[] {
    const { records, gaps } = this.page({ since: wallTime(1001), ...fields });
    return [...records.map(textOf), ...gaps.map(({ kind, since, until }) => `${kind} ${since / 1000}-${until / 1000}`)];
  }
}
