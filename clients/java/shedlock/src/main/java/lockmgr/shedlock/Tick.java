package lockmgr.shedlock;

import java.time.Duration;
import java.time.Instant;
import java.time.format.DateTimeParseException;
import lockmgr.LockEvent;
import lockmgr.LockException;
import lockmgr.Watch;
import lockmgr.internal.RawCalls;
import lockmgr.v1.Lock.WatchRequest;
import net.javacrumbs.shedlock.core.LockConfiguration;

/**
 * The moment at which a job was due on this host.
 *
 * <p>An election can delay a request until the minimum hold of another run of the same tick is
 * over. So each grant says until when ticks belong to its run, and a host whose grant is late reads
 * this in the events of the lock. Hosts whose clocks differ still agree on the time of a cron tick.
 */
final class Tick {
  private static final String LABEL = "lockAtLeastUntil=";
  private static final int EVENTS_READ = 100;

  private final long askedAt;
  private final RawCalls calls;
  private final LockConfiguration configuration;
  private final Duration least;

  Tick(RawCalls calls, LockConfiguration configuration) {
    this.calls = calls;
    askedAt = calls.nanoTime();
    this.configuration = configuration;
    least = configuration.getLockAtLeastFor();
  }

  /** Returns the metadata for the grant. */
  String metadata() {
    return least.isZero() ? "" : LABEL + configuration.getLockAtLeastUntil();
  }

  /** Whether a grant before this one has run the tick. Ignores an interrupt, and leaves it set. */
  boolean hasRunBefore(long token) {
    // The other half of the minimum hold is for clocks that differ.
    if (least.isZero() || (calls.nanoTime() - askedAt) / 1_000_000 < least.toMillis() / 2) {
      return false;
    }
    var request = WatchRequest.newBuilder().setLock(configuration.getName()).setRecent(EVENTS_READ);
    long deadline = System.nanoTime() + calls.requestTimeout().toNanos();
    try (var events = calls.startWatch(request.build())) {
      // The node may be behind the leader, so only the own grant ends the past.
      for (var event = next(events, deadline); ; event = next(events, deadline)) {
        if (event.token() == token) {
          return false;
        }
        if (event.kind() == LockEvent.Kind.GRANTED && covers(event.text())) {
          return true;
        }
      }
    }
  }

  private boolean covers(String metadata) {
    Instant due = configuration.getLockAtLeastUntil().minus(least);
    try {
      return metadata.startsWith(LABEL)
          && Instant.parse(metadata.substring(LABEL.length())).isAfter(due);
    } catch (DateTimeParseException ofAnotherProgram) {
      return false;
    }
  }

  private static LockEvent next(Watch<LockEvent> events, long deadline) {
    boolean wasInterrupted = false;
    try {
      while (true) {
        try {
          var event = events.poll(Duration.ofNanos(Math.max(0, deadline - System.nanoTime())));
          if (event == null) {
            throw new LockException(
                LockException.Code.UNREACHABLE,
                "the grant was late, and no node has told in time whether the tick has run");
          }
          return event;
        } catch (InterruptedException e) {
          wasInterrupted = true;
        }
      }
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
