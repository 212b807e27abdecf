// How many calls may be in progress. Too few leave the cluster idle, above all across regions or on a slow disk. Too
// many wait in the mailboxes, where every client stands behind them. So the limit follows the latency of writes, as a
// congestion window does: it grows while that is below a target, and is cut when it is above.

/** Even at this number, writes share their flushes. A latency that remains here is not caused by these calls. */
export const limitMin = 64;
/** The target on a fast network with a fast disk. Elsewhere it is twice the latency of an unloaded cluster. */
export const targetMsMin = 100;
/** Less than half, so that a base latency that was measured too high is corrected under load. */
const cut = 0.45;

export class WorkLimit {
  #limit = 2 * limitMin;
  /** The lowest latency of a round. It rises only if the target is missed with `limitMin` calls. */
  #baseMs = Number.POSITIVE_INFINITY;
  /** The writes that have started since the last decision, and have been answered. */
  #round = newRound(Number.NEGATIVE_INFINITY);

  get limit(): number {
    return this.#limit;
  }

  get targetMs(): number {
    return Number.isFinite(this.#baseMs) ? Math.max(targetMsMin, 2 * this.#baseMs) : targetMsMin;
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
    const latencyMs = round.totalMs / round.count;
    this.#baseMs = Math.min(this.#baseMs, latencyMs);
    if (latencyMs <= this.targetMs) {
      const growth = Math.min(2, Math.max(1.05, (0.9 * this.targetMs) / latencyMs));
      if (round.isLimited) this.#limit = Math.ceil(this.#limit * growth);
    } else if (round.running <= limitMin) this.#baseMs = latencyMs;
    else this.#limit = Math.max(limitMin, Math.floor(cut * Math.min(this.#limit, round.running)));
  }
}

const newRound = (beganAt: number) => ({ beganAt, count: 0, totalMs: 0, running: 0, isLimited: false });
