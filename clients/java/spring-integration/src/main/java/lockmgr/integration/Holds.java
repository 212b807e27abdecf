package lockmgr.integration;

import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import lockmgr.DatabaseWork;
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
    long count = 1;

    volatile boolean isReleasing;

    Hold(HeldLock grant, int task) {
      this.grant = grant;
      this.task = task;
    }
  }

  final Admission admission = new Admission();
  volatile boolean protectsDatabase = true;
  private final LockClient client;
  private final boolean ownsClient;
  private final Map<Key, Hold> holds = new HashMap<>();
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
    var hold = new Hold(grant, task);
    synchronized (this) {
      if (!isClosed) {
        holds.put(new Key(name), hold);
        ThreadTasks.addGrant(task);
        if (protectsDatabase) {
          DatabaseWork.guardThread(grant);
        }
        return;
      }
    }
    grant.release();
    throw closed();
  }

  /** Counts one more hold, if this thread has one. */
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
    // LockRegistryLeaderInitiator enters again to learn of a loss. It unlocks after an exception,
    // but not after false.
    throw new ConcurrentModificationException(
        "%s. This thread still owes %d unlock() of it, and cannot lock it again before that"
            .formatted(describeLoss(name, loss.get()), hold.count));
  }

  void leave(String name) {
    Hold hold = require(name);
    if (--hold.count > 0) {
      throwIfLost(name, hold.grant.lossReason());
      return;
    }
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
    if (protectsDatabase) {
      DatabaseWork.checkRegistryRelease(hold.grant);
    }
    return loss;
  }

  HeldLock grant(String name) {
    return require(name).grant;
  }

  void throwIfLost(String name) {
    throwIfLost(name, grant(name).lossReason());
  }

  private static void throwIfLost(String name, Optional<LossReason> loss) {
    if (loss.isPresent()) {
      throw new ConcurrentModificationException(describeLoss(name, loss.get()));
    }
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

  private Hold require(String name) {
    Hold hold = find(name);
    if (hold == null) {
      throw new IllegalMonitorStateException(
          "this thread does not hold the lock " + LockRequest.of(name));
    }
    return hold;
  }

  private static String describeLoss(String name, LossReason reason) {
    return "the lock %s was lost (%s), so another holder may have run at the same time"
        .formatted(LockRequest.of(name), reason);
  }

  private static LockException closed() {
    return new LockException(LockException.Code.CLOSED, "the lock registry is closed");
  }
}
