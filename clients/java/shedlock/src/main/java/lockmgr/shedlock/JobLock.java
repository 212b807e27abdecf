package lockmgr.shedlock;

import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;
import lockmgr.LockException;
import lockmgr.LockRequest;
import lockmgr.LossReason;

/**
 * What a running job knows about its lock. Any thread may use it. The methods read the clock, so
 * they are correct directly after a pause of the process. A lock that is lost stays lost.
 */
public final class JobLock {
  /** Timers stand still while the machine is suspended, so a wait reads the clock this often. */
  private static final long RESUME_CHECK_NANOS = TimeUnit.MILLISECONDS.toNanos(250);

  private final LongSupplier clock;
  private final String name;
  private final long token;
  private final Queue<Runnable> listeners = new ConcurrentLinkedQueue<>();
  private long deadline;
  private String loss;
  private LossReason lossReason;
  private boolean isUnlocked;

  JobLock(LongSupplier clock, String name, long token, long deadline) {
    this.clock = clock;
    this.name = name;
    this.token = token;
    this.deadline = deadline;
  }

  /** Returns the name of the lock. */
  public String name() {
    return name;
  }

  /** Returns the fencing token, which an extension does not change. Send it with every write. */
  public long token() {
    return token;
  }

  /** Returns whether the lock is neither lost nor unlocked. */
  public synchronized boolean isHeld() {
    return loss() == null && !isUnlocked;
  }

  /** Throws {@code LOST} if the lock is lost, and {@code NOT_HELD} if it is unlocked. */
  public synchronized void throwIfLost() {
    if (loss() != null) {
      throw new LockException(LockException.Code.LOST, "the lock " + this + " was lost: " + loss);
    }
    if (isUnlocked) {
      throw new LockException(LockException.Code.NOT_HELD, "the lock " + this + " is unlocked");
    }
  }

  /**
   * Calls the listener on a thread of its own if the lock is lost before the job ends, also if it
   * is lost already.
   */
  public void onLost(Runnable listener) {
    Objects.requireNonNull(listener, "the listener must not be null");
    synchronized (this) {
      if (loss() == null) {
        listeners.add(listener);
        return;
      }
    }
    Background.callBack(listener);
  }

  /** Returns the name in quotes. */
  @Override
  public String toString() {
    return LockRequest.of(name).toString();
  }

  /**
   * Waits for the end, and tells the listeners of a loss. It makes no call, and may be repeated.
   */
  void watch() {
    synchronized (this) {
      while (isHeld()) {
        try {
          TimeUnit.NANOSECONDS.timedWait(this, Math.min(nanosLeft(), RESUME_CHECK_NANOS));
        } catch (InterruptedException ignored) {
          // Only the end of the job may end this thread.
        }
      }
    }
    while (loss() != null && !listeners.isEmpty()) {
      Background.callBack(listeners.peek());
      listeners.remove();
    }
  }

  /** Returns why the lock was lost, or null. */
  synchronized String loss() {
    if (loss == null && !isUnlocked && nanosLeft() <= 0) {
      lose(LossReason.EXPIRED, "lockAtMostFor is over, or its extension could not be renewed");
    }
    return loss;
  }

  synchronized void lose(LossReason reason, String description) {
    if (loss == null && !isUnlocked) {
      lossReason = reason;
      loss = description;
      notifyAll();
    }
  }

  /** Returns null unless a loss has been noticed. */
  synchronized LossReason lossReason() {
    return lossReason;
  }

  synchronized long nanosLeft() {
    return deadline - clock.getAsLong();
  }

  /** Sets the deadline, unless the old one has passed. */
  synchronized void holdUntil(long newDeadline) {
    if (isHeld()) {
      deadline = newDeadline;
      notifyAll();
    }
  }

  /** Ends the job, and returns why its lock was lost, or null. */
  synchronized String unlock() {
    String reason = loss();
    isUnlocked = true;
    notifyAll();
    return reason;
  }

  synchronized boolean isUnlocked() {
    return isUnlocked;
  }
}
