package lockmgr;

/**
 * Measures how long the program's calls have waited without any message from the service, and how
 * long that may last (C4 and C5 of PROTOCOL.md). A fixed limit would make all clients of a
 * saturated cluster search together, so the limit follows the response time.
 *
 * <p>It needs no timer, because the watch of the loop runs more often than half of the lowest
 * limit. It belongs to the loop, and the dialer reads its times.
 */
final class Silence {
  private static final long LIMIT_MS_MIN = 1000;

  // Throughput limits the number of active clients. There can be thousands of others, so those are
  // more patient.
  private static final int ACTIVE_FACTOR = 4;
  private static final int INACTIVE_FACTOR = 40;
  private static final long ACTIVE_MS = 2000;

  /** The share of the recent response time that remains after a faster response. */
  private static final double FADING = 0.75;

  private static final long NEVER = Long.MAX_VALUE;

  private final Runnable onBegin;
  private int waitingCalls;
  private long answeredAt = Long.MIN_VALUE;
  private volatile long since = NEVER;
  private volatile double recentResponseMs;
  private volatile long activeUntil = Long.MIN_VALUE;

  Silence(Runnable onBegin) {
    this.onBegin = onBegin;
  }

  long limitMs() {
    int factor = since < activeUntil ? ACTIVE_FACTOR : INACTIVE_FACTOR;
    return Math.max(LIMIT_MS_MIN, (long) (factor * recentResponseMs));
  }

  /** Returns when the silence will have lasted this long, or the largest time if there is none. */
  long reaches(long durationMs) {
    long start = since;
    return start == NEVER ? NEVER : start + durationMs;
  }

  /** Begins a silence, unless there is one. */
  void begin() {
    if (since == NEVER) {
      since = Clock.now();
      onBegin.run();
    }
  }

  void addCall() {
    waitingCalls++;
    begin();
  }

  /** The silence goes on, so that a program with short timeouts also leaves a silent node. */
  void removeCall() {
    waitingCalls--;
  }

  /** Follows the handling of a message on the session. */
  void onMessage() {
    since = waitingCalls > 0 ? Clock.now() : NEVER;
  }

  /** The first response after a pause of the program does not make the client active. */
  void noteAnswer() {
    long now = Clock.now();
    if (now < answeredAt + ACTIVE_MS) {
      activeUntil = now + ACTIVE_MS;
    }
    answeredAt = now;
  }

  void noteSession() {
    answeredAt = Clock.now();
    activeUntil = answeredAt + ACTIVE_MS;
  }

  void noteResponse(long tookMs) {
    recentResponseMs = Math.max(tookMs, FADING * recentResponseMs);
  }
}
