// How many calls may be in progress. Too few leave the cluster idle, above all across regions or on a slow disk. Too
// many wait in the mailboxes, where every client stands behind them. So the limit follows the latency of writes, as a
// congestion window does: it grows while that is below a target, and is cut when it is above.
//
// Under load, a slower network or disk looks like full mailboxes, and a faster one is hidden by them. So a busy node
// probes now and then, as TCP BBR does: it lets few calls in, and their latency is the base of its target.

/** Even at this number, writes share their flushes. A latency that remains here is not caused by these calls. */
export const limitMin = 64;
/** The target is at least this much more than twice the lowest latency. */
export const targetMsMin = 50;
/** It is also at least this many times the base. Places are refilled when half are free, so less would leave gaps. */
const baseFactor = 2.5;
/** A node that has not been busy yet runs cold code, which is several times slower. */
export const firstLimit = 32;
const cut = 0.7;
const growthMin = 1.1;
const growthMax = 2;
/** A target that is higher by less than this factor counts as unchanged. */
const noise = 1.1;
/** Fewer slow rounds in a row can come from a pause, or from a burst of another kind of work. */
const baseRounds = 4;
/** The time between probes. It starts at the minimum when the target rises, because the cause may be over soon. */
const probeMsMin = 500;
const probeMsMax = 15_000;

export class WorkLimit {
  #limit = firstLimit;
  /** The lowest latency of a round. */
  #lowestMs: number | null = null;
  /** The latencies of the last rounds with at most `limitMin` calls. The lowest is the base. */
  #lightMs: readonly number[] = [0];
  #isProbing = false;
  #probeMs = probeMsMax;
  #probeAt = Number.POSITIVE_INFINITY;
  /** The writes that have started since the last decision, and have been answered. The slowest gives its latency. */
  #round = newRound(Number.NEGATIVE_INFINITY);

  get limit(): number {
    return this.#isProbing ? limitMin : this.#limit;
  }

  get targetMs(): number {
    return Math.max(targetMsMin + 2 * (this.#lowestMs ?? 0), baseFactor * Math.min(...this.#lightMs));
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
    round.latencyMs = Math.max(round.latencyMs, now - startedAt);
    round.running = Math.max(round.running, running);
    if (2 * round.count < round.running) return;
    this.#round = newRound(now);
    const [{ latencyMs }, { targetMs }, used] = [round, this, Math.min(this.limit, round.running)];
    this.#lowestMs = Math.min(this.#lowestMs ?? latencyMs, latencyMs);
    if (used <= limitMin) this.#lightMs = [...this.#lightMs, latencyMs].slice(-baseRounds);
    if (this.targetMs > noise * targetMs) this.#probeMs = probeMsMin;
    if (this.#isProbing) this.#probed(latencyMs, targetMs, now);
    else this.#adjust(latencyMs, used, round.isLimited);
    if (used <= limitMin) this.#probeAt = now + this.#probeMs;
    else this.#isProbing = now >= this.#probeAt;
  }

  #adjust(latencyMs: number, used: number, isLimited: boolean): void {
    if (latencyMs <= this.targetMs) {
      const growth = Math.min(growthMax, Math.max(growthMin, Math.sqrt(this.targetMs / latencyMs)));
      if (isLimited) this.#limit = Math.ceil(this.#limit * growth);
    } else if (used > limitMin) {
      this.#limit = Math.max(limitMin, Math.floor(used * cut));
    }
  }

  #probed(latencyMs: number, formerTargetMs: number, now: number): void {
    // A probe goes on until a higher base is confirmed or refuted.
    if (baseFactor * latencyMs > noise * this.targetMs) return;
    this.#isProbing = false;
    this.#probeMs = Math.min(probeMsMax, 2 * this.#probeMs);
    this.#limit = Math.max(limitMin, Math.floor(this.#limit * Math.min(1, this.targetMs / formerTargetMs)));
    // The first calls find empty mailboxes, so their latency says nothing about the limit.
    this.#round = newRound(now + latencyMs);
  }
}

const newRound = (beganAt: number) => ({ beganAt, count: 0, latencyMs: 0, running: 0, isLimited: false });
