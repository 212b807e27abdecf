package lockmgr;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;

/** The calls of a client that may stay open for long. It belongs to the loop. */
final class Waiters {
  /** A request for locks or a watch. */
  interface Waiter {
    /** A session has begun. The calls are sent after all waiters know. */
    void onSession();

    /** A session has ended, or an attempt to connect has failed. */
    void onOutage(Outage outage);

    void onClose();
  }

  private static final int WAITERS_MAX = 9000;

  private final Keeper keeper;
  private final Set<Waiter> waiters = new LinkedHashSet<>();
  private int watches;

  Waiters(Keeper keeper) {
    this.keeper = keeper;
  }

  /** Returns why the waiter cannot be added, or null. */
  LockException add(Waiter waiter) {
    if (!keeper.isOpen()) {
      return keeper.whyClosed;
    }
    if (waiters.size() == WAITERS_MAX && !waiters.contains(waiter)) {
      var message = "too many open requests and watches on this client (limit " + WAITERS_MAX + ")";
      return new LockException(Code.OVERLOADED, message);
    }
    if (waiters.add(waiter) && waiter instanceof Subscription) {
      watches++;
    }
    keeper.sessions.considerMove();
    return null;
  }

  void remove(Waiter waiter) {
    if (waiters.remove(waiter) && waiter instanceof Subscription) {
      watches--;
    }
    keeper.sessions.considerMove();
  }

  boolean hasWatch() {
    return watches > 0;
  }

  /** Returns a copy, because a waiter may end when it is told something. */
  List<Waiter> all() {
    return List.copyOf(waiters);
  }
}
