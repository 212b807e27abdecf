package lockmgr;

import java.util.List;

/**
 * Where the program has requested a lock. The grant empties the lists at its end, because a chain
 * of requests would otherwise keep all earlier grants in memory.
 */
final class Ancestry {
  /** The thread that waits for the grant; null for a request with a future. */
  final Thread thread;

  /** The locks that it was requested in, innermost first. */
  volatile List<Grant> enclosing;

  /** The blocks that it was requested in, also those with a lost lock or another task. */
  volatile List<Grant> blocks = Scope.blocks();

  /** Runs on the thread that makes the request. */
  Ancestry(List<Grant> enclosing, boolean isBlocking) {
    this.enclosing = enclosing;
    thread = isBlocking ? Thread.currentThread() : null;
  }
}
