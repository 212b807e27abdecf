package lockmgr;

/**
 * A pause that doubles with each failure in a row (S4 of PROTOCOL.md). One thread at a time notes
 * failures, and any thread may read their number.
 */
final class Backoff {
  /** The pause after a request that has failed in an outage, and the first after any failure. */
  static final long PAUSE_MS_MIN = 1000;

  private static final long PAUSE_MS_MAX = 30_000;

  /** A failure this long after the last pause starts the count again. */
  private static final long RECOVERY_MS = 300_000;

  private final long firstMs;
  private final long msMax;
  private volatile int failures;
  private volatile long resumesAt;

  Backoff() {
    this(PAUSE_MS_MIN, PAUSE_MS_MAX);
  }

  Backoff(long firstMs, long msMax) {
    this.firstMs = firstMs;
    this.msMax = msMax;
  }

  int failures() {
    return failures;
  }

  /** Returns the failures in a row, unless the work has recovered since. */
  int recentFailures(long now) {
    return now - resumesAt >= RECOVERY_MS ? 0 : failures;
  }

  /** Notes a failure, and returns the pause that follows it. */
  long next(long now) {
    int earlier = recentFailures(now);
    long pauseMs = (long) Math.min(Math.scalb((double) firstMs, earlier), msMax);
    failures = earlier + 1;
    resumesAt = now + pauseMs;
    return pauseMs;
  }

  /** Returns a pause as in a warning, such as 4s or 2m. */
  static String format(long pauseMs) {
    return pauseMs % 60_000 == 0 ? pauseMs / 60_000 + "m" : pauseMs / 1000 + "s";
  }
}
