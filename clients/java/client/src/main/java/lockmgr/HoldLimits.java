package lockmgr;

import java.util.Comparator;
import java.util.TreeSet;

/**
 * Notices when grants reach their longest hold (G5 of PROTOCOL.md). The timers of the loop would
 * not do: they stand still while the machine is suspended or the heap is full. It belongs to the
 * loop.
 */
final class HoldLimits {
  private final TreeSet<Grant> grants =
      new TreeSet<>(
          Comparator.<Grant>comparingLong(grant -> grant.holdDeadline)
              .thenComparing(grant -> grant.release.requestId()));

  void add(Grant grant) {
    grants.add(grant);
  }

  void remove(Grant grant) {
    grants.remove(grant);
  }

  /** Returns the time until it must be called again. It needs no memory. */
  long watch(long now) {
    while (!grants.isEmpty()) {
      var first = grants.first();
      if (now < first.holdDeadline) {
        return first.holdDeadline - now;
      }
      first.release.onHoldOver();
      grants.remove(first);
    }
    return Long.MAX_VALUE;
  }
}
