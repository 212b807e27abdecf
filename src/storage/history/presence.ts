// Remembers when this node had no leader or did not run, and when its leader rejected all new locks. The log cannot
// tell, because an idle cluster logs nothing either. The file lists these periods, and its modification time is the last
// moment with a leader, so that a crash leaves a trace. Without a readable file, the node claims to know nothing about
// the time before its first leader.

import { mkdir, readFile, rename, stat, utimes, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { wallTime } from "../../actors/core/scalars.ts";
import { type HistoryPresence, type HistorySpan, historyPresence } from "../../actors/formats/history.ts";
import { codecFor, decode, encode } from "../../host/codec/schema.ts";
import { checkedBody, withChecksum } from "../checksum.ts";

/** An ordinary election is shorter. */
const absenceMsMin = 5_000;
const absencesMax = 1_000;
const spansMax = 20;
const codec = codecFor(historyPresence);

export class Presence {
  readonly #path: string;
  #known: HistoryPresence | null = null;
  #saved: HistoryPresence | null = null;
  #ledAtMs = 0;
  #limit = { reason: "", sinceMs: 0 };

  constructor(path: string) {
    this.#path = path;
  }

  async load(): Promise<void> {
    this.#ledAtMs = Math.round((await stat(this.#path)).mtimeMs);
    this.#known = this.#saved = decode(codec, checkedBody(await readFile(this.#path)), "the absences of this node");
  }

  /** Must be called every second while the node has a leader. `reason` is empty unless that rejects all new locks. */
  noteLeader(nowMs: number, reason: string): void {
    const known = this.at(nowMs) ?? { since: wallTime(nowMs), absences: [], rejections: [] };
    const wasAbsent = known !== this.#known;
    if (wasAbsent || reason !== this.#limit.reason) this.#limit = { reason, sinceMs: nowMs };
    this.#known = known;
    this.#ledAtMs = nowMs;
    const since = wallTime(this.#limit.sinceMs);
    if (reason === "" || nowMs - since < absenceMsMin) return;
    const earlier = known.rejections.filter((each) => each.since !== since).slice(1 - absencesMax);
    this.#known = { ...known, rejections: [...earlier, { since, until: wallTime(nowMs), reason }] };
  }

  /** The latest periods between the absences. */
  spans(): HistorySpan[] {
    if (this.#known === null) return [];
    const { since: first, absences } = this.#known;
    return [first, ...absences.map(({ until }) => until)]
      .map((since, place) => ({ since, until: absences[place]?.since ?? wallTime(this.#ledAtMs) }))
      .slice(-spansMax);
  }

  /** Includes an absence that still lasts. */
  at(nowMs: number): HistoryPresence | null {
    const known = this.#known;
    if (known === null || nowMs - this.#ledAtMs < absenceMsMin) return known;
    const absences = [...known.absences, { since: wallTime(this.#ledAtMs), until: wallTime(nowMs) }];
    const removed = absences.length > absencesMax ? absences.shift() : undefined;
    return { ...known, since: removed?.until ?? known.since, absences };
  }

  /** One call at a time. */
  async save(): Promise<void> {
    const [known, saved, ledAt] = [this.#known, this.#saved, new Date(this.#ledAtMs)];
    if (known === null) return;
    this.#saved = null;
    if (known !== saved) {
      // It usually exists, and the write reports every other problem.
      await mkdir(dirname(this.#path)).catch(() => undefined);
      await writeFile(`${this.#path}.new`, withChecksum(encode(codec, known)));
      await rename(`${this.#path}.new`, this.#path);
    }
    await utimes(this.#path, ledAt, ledAt);
    this.#saved = known;
  }
}
