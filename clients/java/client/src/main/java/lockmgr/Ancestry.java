package lockmgr;

import java.util.List;
import lockmgr.v1.Lock.Enclosing;

/**
 * Where the program has requested a lock. The entry empties the lists at its end, because a chain
 * of requests would otherwise keep all earlier grants in memory.
 */
final class Ancestry {
  /** The thread that waits for the grant; null for a request with a future. */
  final Thread thread;

  /** The locks that it was requested in, innermost first. */
  volatile List<Entry> enclosing = List.of();

  /** The blocks that it was requested in, also those with a lost lock or another task. */
  volatile List<Entry> blocks = Scope.blocks();

  /** What a re-entrant request inside its block may enter besides, also if it is lost. */
  volatile List<Entry> enterable = List.of();

  /**
   * Whether the request has {@code within}. A request within this lock may then enter those, too.
   */
  boolean isWithin;

  /** Whether the thread has decided the task of the request, or what it is nested in. */
  boolean isOfThread;

  /** What {@link Parties} has chosen in place of the request's task, or null. */
  String context;

  /** The same for the parties that the request is nested in. */
  Enclosing within;

  /** Runs on the thread that makes the request. */
  Ancestry(boolean isBlocking) {
    thread = isBlocking ? Thread.currentThread() : null;
  }
}
