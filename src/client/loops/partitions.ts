// `sharePartitions`: one worker of a group (P1 to P7 of PROTOCOL.md). Only the locks of the partitions exclude. All
// else balances, so a worker whose view is late cannot cause two owners.

import type { Client, Held, Lock } from "../api/interface.ts";
import type { EventKind, LockEvent } from "../api/views.ts";
import { invalid } from "../arguments/validation.ts";
import { formatDuration } from "../durations.ts";
import { nowMs } from "../threads/monotonic.ts";
import { Backoff, hasCode, type Loop, pause, pauseMsMin, stopError } from "./loop.ts";

/** A worker may request all of them at the same time, and a client has at most 9,000 open requests. */
export const partitionsMax = 8_192;

const balanceMs = 100;
const failuresMax = 3;
const absenceMsMin = 30_000;
const absenceMsMax = 120_000;

const freeing: readonly EventKind[] = ["released", "expired", "revoked", "forced", "available", "unqueued"];

export type PartitionWork = (partition: number, held: Held) => unknown;

interface Group {
  readonly name: string;
  readonly count: number;
  readonly work: PartitionWork;
  readonly ttlMs: number;
  readonly warn: (message: string) => void;
}

/** A partition that counts towards the share. */
interface Kept {
  readonly stop: AbortController;
  /** How often it has failed in a row, while it waits for its next attempt. Otherwise 0. */
  failures: number;
}

export class PartitionWorker {
  readonly #client: Client;
  readonly #loop: Loop;
  readonly #group: Group;
  readonly #membersLock: string;
  /** The partitions by the names of their locks. */
  readonly #partitions: ReadonlyMap<string, number>;
  /** From the watch: the number of partitions that each member has, by its token, and the free partitions. */
  readonly #members = new Map<number, string>();
  readonly #free = new Set<number>();
  readonly #kept = new Map<number, Kept>();
  /** Also those that are stopping. */
  readonly #running = new Map<number, Promise<void>>();
  readonly #backoffs = new Map<number, Backoff>();
  /** Those that have been in their pause in this round (P7). */
  readonly #paused = new Set<number>();
  readonly #absences = new Backoff(absenceMsMin, absenceMsMax);
  #member: Lock | null = null;
  /** Until then, it joins only an empty group, and does not leave again. */
  #joinsAt: number;

  constructor(client: Client, loop: Loop, group: Group) {
    this.#client = client;
    this.#loop = loop;
    this.#group = group;
    this.#membersLock = `${group.name}/members`;
    this.#partitions = new Map(Array.from({ length: group.count }, (_, number) => [this.#lockOf(number), number]));
    this.#joinsAt = nowMs() + group.ttlMs;
  }

  run(): Promise<void> {
    return this.#loop.run(
      () => this.#repeat(`${this.#group.name}/`, () => this.#watch()),
      async () => {
        await this.#repeat(this.#membersLock, () => this.#balance());
        await this.#leave();
      },
    );
  }

  #lockOf(partition: number): string {
    return `${this.#group.name}/partitions/${partition}`;
  }

  async #repeat(name: string, step: () => Promise<void>): Promise<void> {
    const [loop, backoff] = [this.#loop, new Backoff()];
    while (!loop.signal.aborted) {
      const pauseMs = await step().then(
        () => balanceMs,
        (error: unknown) => loop.afterError(name, error, backoff),
      );
      await pause(pauseMs, loop.signal);
    }
  }

  async #watch(): Promise<void> {
    for (const partition of this.#partitions.values()) this.#free.add(partition);
    try {
      const events = this.#client.watch({ prefix: `${this.#group.name}/` }, { signal: this.#loop.signal });
      for await (const event of events) this.#apply(event);
    } catch (error) {
      if (!hasCode(error, ["REVISION_GONE"])) throw error;
    } finally {
      this.#members.clear();
    }
  }

  #apply({ kind, lock, token, text }: LockEvent): void {
    const partition = this.#partitions.get(lock);
    if (kind === "present" || kind === "granted") {
      if (lock === this.#membersLock) this.#members.set(token, text);
      if (partition !== undefined) this.#free.delete(partition);
    } else if (freeing.includes(kind)) {
      if (lock === this.#membersLock) this.#members.delete(token);
      if (partition !== undefined) this.#free.add(partition);
    }
  }

  async #balance(): Promise<void> {
    const { name, count } = this.#group;
    if (this.#member === null || this.#member.signal.aborted) return this.#join();
    const { token } = this.#member;
    // The watch is behind.
    if (!this.#members.has(token)) return;
    const older = [...this.#members].filter(([other]) => other < token).map(([, theirs]) => theirs);
    const different = older.find((theirs) => theirs !== `${count}`);
    if (different !== undefined) throw invalid(`the group ${name} has ${different} partitions, not ${count}`);
    if (this.#isBroken()) return this.#stepOut();
    const share = Math.ceil((count - older.length) / this.#members.size);
    this.#keepAtMost(share);
    for (const partition of this.#free) {
      if (this.#kept.size >= share) break;
      if (!this.#running.has(partition)) this.#request(partition);
    }
  }

  /** P2. An empty map may only mean that the watch has had no events yet. */
  async #join(): Promise<void> {
    const [{ signal }, hasLost] = [this.#loop, this.#member !== null];
    await this.#member?.release();
    if (!hasLost && nowMs() < this.#joinsAt) {
      if (this.#members.size > 0) return;
      if ((await this.#client.check(this.#membersLock, { signal })).holders.length > 0) return;
    }
    const metadata = `${this.#group.count}`;
    this.#member = await this.#client.acquire(this.#membersLock, { mode: "shared", metadata, signal });
  }

  /** P7. */
  #isBroken(): boolean {
    return this.#hasFailedRound() && this.#members.size > 1 && nowMs() >= this.#joinsAt;
  }

  /** Whether each partition has been in its pause since all of them have failed repeatedly. A new round then begins. */
  #hasFailedRound(): boolean {
    const [kept, paused] = [this.#kept, this.#paused];
    if (kept.size === 0 || kept.keys().some((partition) => this.#failuresOf(partition) < failuresMax)) {
      paused.clear();
      return false;
    }
    for (const [partition, { failures }] of kept) if (failures >= failuresMax) paused.add(partition);
    if (kept.keys().some((partition) => !paused.has(partition))) return false;
    paused.clear();
    return true;
  }

  #failuresOf(partition: number): number {
    return this.#backoffs.get(partition)?.recentFailures() ?? 0;
  }

  async #stepOut(): Promise<void> {
    const absenceMs = this.#absences.next();
    const group = JSON.stringify(this.#group.name);
    this.#group.warn(`all work of this worker keeps failing, so it leaves ${group} for ${formatDuration(absenceMs)}`);
    this.#joinsAt = nowMs() + absenceMs;
    this.#keepAtMost(0);
    await this.#member?.release();
    this.#member = null;
  }

  /** The others must not count on this worker while it waits for its work. */
  async #leave(): Promise<void> {
    this.#keepAtMost(0);
    await Promise.all([this.#member?.release(), ...this.#running.values()]);
  }

  /** P4: partitions that fail go first, so that one of them never displaces work that runs. */
  #keepAtMost(share: number): void {
    if (this.#kept.size <= share) return;
    const all = [...this.#kept].sort(([one], [other]) => this.#failuresOf(other) - this.#failuresOf(one));
    const { signal } = this.#loop;
    for (const [partition, { stop }] of all.slice(0, all.length - share)) {
      this.#kept.delete(partition);
      stop.abort(signal.aborted ? signal.reason : stopError("its partition moves to another worker"));
    }
  }

  #request(partition: number): void {
    const kept = { stop: new AbortController(), failures: 0 };
    this.#free.delete(partition);
    this.#kept.set(partition, kept);
    const ended = this.#own(partition, kept).finally(() => {
      this.#kept.delete(partition);
      this.#running.delete(partition);
    });
    this.#running.set(partition, ended);
  }

  async #own(partition: number, kept: Kept): Promise<void> {
    const [name, { signal }] = [this.#lockOf(partition), kept.stop];
    const backoff = this.#backoffs.get(partition) ?? new Backoff();
    this.#backoffs.set(partition, backoff);
    const end = await this.#loop.take({
      name,
      signal,
      backoff,
      block: (use) => this.#client.withLock(name, { waitMs: 0, waitForRelease: true, signal }, use),
      work: (held) => this.#group.work(partition, held),
    });
    // The watch reports when it is free.
    if (end.type === "busy") return;
    if (end.type !== "stopped") kept.failures = end.failures;
    await pause(end.type === "stopped" ? pauseMsMin : end.pauseMs, signal);
    // No event follows a failed request.
    if (end.type === "unserved") this.#free.add(partition);
  }
}
