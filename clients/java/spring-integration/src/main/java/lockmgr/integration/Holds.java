package lockmgr.integration;

import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockRequest;
import lockmgr.LossReason;
import lockmgr.internal.Leftovers;
import lockmgr.internal.RawCalls;
import lockmgr.internal.Timing;

/**
 * The grants of one registry, and how often their threads have entered them. It keeps nothing of a
 * lock that is unlocked, and excludes no thread: the service does that.
 */
final class Holds {
  private static final System.Logger LOG = System.getLogger(LockmgrLockRegistry.class.getName());

  private record Key(Thread thread, String name) {
    Key(String name) {
      this(Thread.currentThread(), name);
    }
  }

  /** Only the thread of its key changes a hold. */
  private static final class Hold {
    final HeldLock grant;
    final int task;
    final Runnable onRelease;
    long count = 1;

    /** How many holds of a lost grant may have ended without an unlock. */
    long denials;

    volatile boolean isReleasing;

    Hold(HeldLock grant, int task, Runnable onRelease) {
      this.grant = grant;
      this.task = task;
      this.onRelease = onRelease;
    }
  }

  /** Lost holds that a later request has discarded. Their sections may still be running. */
  private record Discarded(HeldLock grant, LossReason reason, long count) {
    /** Returns null after the last hold. */
    Discarded plus(long more) {
      return count + more == 0 ? null : new Discarded(grant, reason, count + more);
    }
  }

  final Admission admission = new Admission();
  private final TransactionCheck transactions = new TransactionCheck();
  private final LockClient client;
  private final boolean ownsClient;
  private final Map<Key, Hold> holds = new HashMap<>();
  private final ThreadLocal<Map<String, Discarded>> discarded = new ThreadLocal<>();
  private boolean isClosed;

  Holds(LockClient client, boolean ownsClient) {
    this.client = client;
    this.ownsClient = ownsClient;
  }

  /** Returns the client for a new request. */
  synchronized LockClient client() {
    if (isClosed) {
      throw closed();
    }
    return client;
  }

  /** Begins a request for the observer of the client. */
  Timing time(LockRequest request) {
    return client instanceof RawCalls calls ? calls.time(request) : Timing.NONE;
  }

  /** Records a new grant of this thread. */
  void enter(String name, HeldLock grant, int task) {
    var hold = new Hold(grant, task, transactions.onGrant(name));
    synchronized (this) {
      if (!isClosed) {
        holds.put(new Key(name), hold);
        ThreadTasks.addGrant(task);
        return;
      }
    }
    grant.release();
    throw closed();
  }

  /** Counts one more hold, if this thread has one that it has not abandoned. */
  boolean reenter(String name) {
    Hold hold = find(name);
    if (hold == null) {
      return false;
    }
    Optional<LossReason> loss = hold.grant.lossReason();
    if (loss.isEmpty()) {
      hold.count++;
      return true;
    }
    if (hold.denials >= hold.count) {
      discard(name, hold, loss.get());
      return false;
    }
    // LockRegistryLeaderInitiator enters again to learn of a loss. It unlocks after an exception,
    // but not after false.
    throw lost(name, loss.get());
  }

  private void discard(String name, Hold hold, LossReason reason) {
    if (discarded.get() == null) {
      discarded.set(new HashMap<>());
    }
    var added = new Discarded(hold.grant, reason, hold.count);
    discarded.get().merge(name, added, (earlier, unused) -> added.plus(earlier.count));
    release(name, hold);
  }

  void leave(String name) {
    Discarded earlier = findDiscarded(name);
    if (earlier != null) {
      discarded.get().compute(name, (unused, rest) -> rest.plus(-1));
      throw lost(name, earlier.reason);
    }
    Hold hold = require(name);
    if (--hold.count > 0) {
      throwIfLost(name, hold.grant.lossReason());
      return;
    }
    hold.onRelease.run();
    throwIfLost(name, release(name, hold));
  }

  private Optional<LossReason> release(String name, Hold hold) {
    hold.isReleasing = true;
    Optional<LossReason> loss = hold.grant.release();
    ThreadTasks.removeGrant(hold.task);
    synchronized (this) {
      holds.remove(new Key(name));
      notifyAll();
    }
    closeClientIfUnused();
    return loss;
  }

  HeldLock grant(String name) {
    Discarded earlier = findDiscarded(name);
    return earlier == null ? require(name).grant : earlier.grant;
  }

  boolean isHeld(String name) {
    Hold hold = find(name);
    if (hold == null) {
      return false;
    }
    boolean isHeld = hold.grant.isHeld();
    if (!isHeld) {
      // The grant is not released here, because the thread may still be working.
      hold.denials++;
    }
    return isHeld;
  }

  /** Waits for the holds of other threads, until the time is over or an interrupt. */
  void close(Duration wait) {
    long deadline = System.nanoTime() + wait.toNanos();
    Map<Key, Hold> left;
    synchronized (this) {
      if (isClosed) {
        return;
      }
      isClosed = true;
      try {
        while (deadline - System.nanoTime() > 0
            && holds.keySet().stream().anyMatch(key -> key.thread != Thread.currentThread())) {
          TimeUnit.NANOSECONDS.timedWait(this, deadline - System.nanoTime());
        }
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
      left = Map.copyOf(holds);
    }
    left.forEach(this::warnOf);
    closeClientIfUnused();
  }

  private void warnOf(Key key, Hold hold) {
    if (!hold.isReleasing && !hold.grant.isHeld()) {
      return;
    }
    // A renewal may arrive just now, so the lease counts from here.
    Duration rest = client instanceof RawCalls calls ? calls.ttl() : hold.grant.remaining();
    String reason =
        hold.isReleasing
            ? "its release is not confirmed"
            : "the thread \"" + key.thread.getName() + "\" holds and renews it";
    Leftovers.warn(
        LOG,
        key.name,
        rest,
        "the registry is closed while " + reason + "; a lock-delay may follow");
  }

  /** Closing the client would end the locks of threads that still work. */
  private void closeClientIfUnused() {
    synchronized (this) {
      if (!ownsClient || !isClosed || !holds.isEmpty()) {
        return;
      }
    }
    client.close();
  }

  private synchronized Hold find(String name) {
    return holds.get(new Key(name));
  }

  /** Returns null if the thread has none, or has a newer hold. */
  private Discarded findDiscarded(String name) {
    return discarded.get() == null || find(name) != null ? null : discarded.get().get(name);
  }

  private Hold require(String name) {
    Hold hold = find(name);
    if (hold == null) {
      throw new IllegalMonitorStateException(
          "this thread does not hold the lock " + LockRequest.of(name));
    }
    return hold;
  }

  private static void throwIfLost(String name, Optional<LossReason> loss) {
    if (loss.isPresent()) {
      throw lost(name, loss.get());
    }
  }

  private static ConcurrentModificationException lost(String name, LossReason reason) {
    return new ConcurrentModificationException(
        "the lock %s was lost (%s), so another holder may have run at the same time"
            .formatted(LockRequest.of(name), reason));
  }

  private static LockException closed() {
    return new LockException(LockException.Code.CLOSED, "the lock registry is closed");
  }
}
