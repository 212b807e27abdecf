package lockmgr;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import lockmgr.Dialer.Attempt;
import lockmgr.Dialer.Outage;
import lockmgr.internal.net.Target;

/**
 * The pace of one search for a session (C5 to C7 of PROTOCOL.md). The loop creates it, and then it
 * belongs to the dialer, except for {@link #isQuiet}.
 */
final class Search {
  private static final long GAP_MS_MAX = 5000;

  /** How the latest attempt of each route has failed. */
  final Map<Target, Outage> failures = new HashMap<>();

  /** The route of the last session, or null. */
  final Target last;

  /** Null unless the newest attempt is open. */
  Attempt newest;

  /** It may be needless, so the program learns nothing of it (C4). Only the loop changes it. */
  volatile boolean isQuiet;

  private final Settings settings;

  /** Null before the first session. */
  private final Lease lease;

  private final Set<Target> tried = new HashSet<>();
  private int attempts;
  private int rounds;
  private long gapFrom = Clock.now();
  private long gapMs;

  Search(Settings settings, Lease lease, Attempt lastSession) {
    this.settings = settings;
    this.lease = lease;
    last = lastSession == null ? null : lastSession.target;
    isQuiet = lastSession != null;
    if (lastSession != null) {
      // A node that ends each session directly after its welcome must not cause a busy loop.
      gapFrom = lastSession.startedAt;
      gapMs = settings.retryPauseMs(0);
    }
  }

  long nextAt(Silence silence, int openAttempts) {
    long usualMs = gapMs;
    if (newest != null && last != null) {
      usualMs = Math.min(3 * settings.patienceMs(), GAP_MS_MAX);
    } else if (newest != null && newest.isAccepted) {
      usualMs = settings.patienceMs();
    }
    long leftMs = leftMs(gapFrom);
    long urgentMs = Math.max(leftMs / 4, settings.ttlMs() / 40);
    long at = gapFrom + Math.min(usualMs, Math.max(leftMs - settings.ttlMs() / 4, urgentMs));
    if (newest == null) {
      // The pause of a retry is no gap.
      return at;
    }
    long limitMs = silence.limitMs();
    return Math.min(at, Math.max(silence.reaches(limitMs), gapFrom + limitMs * openAttempts));
  }

  boolean mayDial(Target route, List<Attempt> open) {
    long now = Clock.now();
    return leftMs(now) <= settings.ttlMs() / 4
        || open.stream()
            .filter(attempt -> attempt.target == route)
            .allMatch(it -> now - it.startedAt >= settings.patienceMs() * (it.isAccepted ? 3 : 1));
  }

  void onDialed(Attempt attempt) {
    tried.add(attempt.target);
    waitFor(settings.attemptGapMs(attempts++));
    newest = attempt;
  }

  /** Stops waiting for the newest attempt. Returns whether all these routes have been tried. */
  boolean moveOn(List<Target> routes) {
    boolean isRoundOver = tried.containsAll(routes);
    waitFor(isRoundOver ? settings.retryPauseMs(rounds++) : 0);
    newest = null;
    if (isRoundOver) {
      tried.clear();
    }
    return isRoundOver;
  }

  private void waitFor(long delayMs) {
    gapFrom = Clock.now();
    gapMs = delayMs;
  }

  private long leftMs(long at) {
    return lease != null && lease.isValid() ? lease.deadline() - at : Long.MAX_VALUE;
  }
}
