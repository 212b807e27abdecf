// How many calls may be in progress. Too few leave the cluster idle, above all across regions or on a slow disk. Too
// many wait in the mailboxes, where every client stands behind them. So the limit follows the latency of writes, as a
// congestion window does: it grows while that is below a target, and is cut when it is above.

/** Even at this number, writes share their flushes. A latency that remains here is not caused by these calls. */
export const limitMin = 64;
/** The target is this much more than twice the latency of the unloaded cluster. */
export const targetMsMin = 120;
/** A node that has not been busy yet runs cold code, which is several times slower. */
export const firstLimit = 32;
const cut = 0.7;
/** For a target that comes from the base latency. Less than half, so that the next round reveals a base that is too high. */
const probingCut = 0.4;
const growthMin = 1.1;
/** Fewer slow rounds in a row can come from a pause, or from a burst of another kind of work. */
const missesMax = 4;

export class WorkLimit {
  #limit = firstLimit;
  /** The lowest latency of a round. */
  #lowestMs: number | null = null;
  /** The same, but it rises if the target is missed repeatedly with `limitMin` calls, as when a disk becomes slow. */
  #baseMs: number | null = null;
  #missesMs: number[] = [];
  /** The writes that have started since the last decision, and have been answered. */
  #round = newRound(Number.NEGATIVE_INFINITY);

  get limit(): number {
    return this.#limit;
  }

  get targetMs(): number {
    return Math.max(targetMsMin + 2 * (this.#lowestMs ?? 0), 2 * (this.#baseMs ?? 0));
  }

  /** A call must wait because of the limit. A limit that is not used does not grow. */
  reached(): void {
    this.#round.isLimited = true;
  }

  /** A write has its response. `running` includes it. */
  answered(startedAt: number, now: number, running: number): void {
    const round = this.#round;
    if (startedAt < round.beganAt) return;
    round.count += 1;
    round.totalMs += now - startedAt;
    round.running = Math.max(round.running, running);
    if (2 * round.count < round.running) return;
    this.#round = newRound(now);
    this.#adjust(round.totalMs / round.count, round);
  }

  #adjust(latencyMs: number, { running, isLimited }: ReturnType<typeof newRound>): void {
    const baseMs = this.#baseMs ?? latencyMs;
    // The base has included time in the mailboxes, and may still.
    const isRaised = 2 * baseMs >= this.targetMs;
    const isBaseFalling = isRaised && latencyMs < 0.95 * baseMs;
    this.#lowestMs = Math.min(this.#lowestMs ?? latencyMs, latencyMs);
    this.#baseMs = Math.min(baseMs, latencyMs);
    const used = Math.min(this.#limit, running);
    const isMissed = latencyMs > this.targetMs;
    this.#missesMs = isMissed && used <= limitMin ? [...this.#missesMs, latencyMs] : [];
    if (this.#missesMs.length === missesMax) this.#baseMs = Math.min(...this.#missesMs.splice(0));
    if (!isMissed && !isBaseFalling) {
      if (isLimited) this.#limit = Math.ceil(this.#limit * Math.max(growthMin, 2 - latencyMs / this.targetMs));
    } else if (used > limitMin) {
      this.#limit = Math.max(limitMin, Math.floor(used * (isRaised ? probingCut : cut)));
    }
  }
}

const newRound = (beganAt: number) => ({ beganAt, count: 0, totalMs: 0, running: 0, isLimited: false });
