// How many calls may be in progress. Too few leave the cluster idle, above all across regions or on a slow disk. Too
// many wait in the mailboxes, where every client stands behind them. So the limit follows the latency of writes, as a
// congestion window does: it grows while that is below a target, and is cut when it is above.
//
// Only delay that fewer calls can cure may lower the limit, so the target rests on a base of the delay that remains:
// the slowest recent flush, or the latency of a light load. Under load, a slower network looks like full mailboxes, and
// a faster one is hidden by them. So a busy node probes now and then, as TCP BBR does: it lets few calls in.

/** Even at this number, writes share their flushes. A latency that remains here is not caused by these calls. */
export const limitMin = 64;
export const targetMsMin = 50;
/** A write waits for the flush before its own, and places are refilled when half are free. So 2 would leave gaps. */
const baseFactor = 2.5;
/** A node that has not been busy yet runs cold code, which is several times slower. */
export const firstLimit = 32;
const cut = 0.7;
const growthMin = 1.1;
const growthMax = 2;
/** A target that is higher by less than this factor counts as unchanged. */
const noise = 1.1;
/** A latency counts if this many of the last light rounds had it. Fewer can come from a pause, or from a burst. */
const [slowRounds, lightRounds] = [4, 12];
/** The time between probes. It starts at the minimum when the target rises, because the cause may be over soon. */
const probeMsMin = 500;
const probeMsMax = 15_000;

export class ConcurrencyLimit {
  readonly #flushMs: () => number;
  #limit = firstLimit;
  /** The latencies of the last rounds with at most `limitMin` calls. */
  #lightMs: readonly number[] = [];
  #isProbing = false;
  #probeMs = probeMsMax;
  #probeAt = Number.POSITIVE_INFINITY;
  /** The writes that have started since the last decision, and have been answered. The slowest gives its latency. */
  #round = newRound(Number.NEGATIVE_INFINITY);

  constructor(flushMs: () => number) {
    this.#flushMs = flushMs;
  }

  get limit(): number {
    return this.#isProbing ? limitMin : this.#limit;
  }

  get targetMs(): number {
    return this.#targetFor(this.#lightMs.toSorted((one, other) => other - one)[slowRounds - 1] ?? 0);
  }

  /** A call must wait because of the limit. A limit that is not used does not grow. */
  reached(): void {
    this.#round.isLimited = true;
  }

  /** A write has its response. `running` includes it, and `shared` is the part of them that the limit applies to. */
  answered(startedAt: number, now: number, running: number, shared: number): void {
    const round = this.#round;
    if (startedAt < round.beganAt) return;
    round.count += 1;
    round.latencyMs = Math.max(round.latencyMs, now - startedAt);
    round.running = Math.max(round.running, running);
    round.shared = Math.max(round.shared, shared);
    if (2 * round.count < round.running) return;
    this.#round = newRound(now);
    const [{ latencyMs }, formerMs, used] = [round, this.targetMs, Math.min(this.limit, round.shared)];
    if (used <= limitMin) this.#lightMs = [...this.#lightMs, latencyMs].slice(-lightRounds);
    const { targetMs } = this;
    if (targetMs > noise * formerMs) this.#probeMs = probeMsMin;
    if (this.#isProbing) this.#probed(latencyMs, targetMs / formerMs, now);
    else if (latencyMs > targetMs && used > limitMin) this.#limit = Math.max(limitMin, Math.floor(used * cut));
    else if (latencyMs <= targetMs && round.isLimited)
      this.#limit = Math.ceil(this.#limit * Math.min(growthMax, Math.max(growthMin, Math.sqrt(targetMs / latencyMs))));
    if (used <= limitMin) this.#probeAt = now + this.#probeMs;
    else this.#isProbing = now >= this.#probeAt;
  }

  #targetFor(baseMs: number): number {
    return Math.max(targetMsMin, baseFactor * Math.max(baseMs, this.#flushMs()));
  }

  #probed(latencyMs: number, targetChange: number, now: number): void {
    this.#limit = Math.max(limitMin, Math.floor(this.#limit * Math.min(1, targetChange)));
    // A probe goes on until another base is confirmed or refuted.
    const ratio = this.#targetFor(latencyMs) / this.targetMs;
    if (ratio > noise || ratio < cut) return;
    this.#isProbing = false;
    this.#probeMs = Math.min(probeMsMax, 2 * this.#probeMs);
    // The first calls find empty mailboxes, so their latency says nothing about the limit.
    this.#round = newRound(now + latencyMs);
  }
}

const newRound = (beganAt: number) => ({ beganAt, count: 0, latencyMs: 0, running: 0, shared: 0, isLimited: false });
