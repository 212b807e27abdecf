package lockmgr.integration;

import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import lockmgr.DatabaseWork;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockRequest;
import lockmgr.LossReason;
import lockmgr.Nesting;
import lockmgr.Observation.Outcome;

/**
 * A fair lock that is re-entrant per thread, and has a fencing token. The object has no state: all
 * that a registry returns for one key are the same lock.
 *
 * <p>A failure of the service is a {@link LockException}, and never looks like a lock that is held.
 * After a loss, each {@link #unlock} and each attempt to enter again throws {@link
 * ConcurrentModificationException}, until the thread has unlocked as often as it has locked.
 *
 * <p>A wait that would deadlock throws {@code DEADLOCK}. But if a thread of the cycle is in a timed
 * {@code tryLock}, all wait until its timeout breaks the cycle, unless that thread holds more than
 * 64 locks from such calls. Beyond 100 threads for one key, or 7,000 in total, threads wait in
 * order inside the process, where the service cannot detect their deadlocks. A thread that holds
 * another lock therefore joins the service's queue directly, up to 1,000 per key.
 *
 * <p>A request fails with {@code INVALID} inside database work that has already begun: see {@link
 * LockmgrLockRegistry#setProtectsDatabase}.
 */
public final class FencedLock implements Lock {
  private static final long WAIT_NANOS_MAX = TimeUnit.HOURS.toNanos(24);
  private static final long PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

  private final Holds holds;
  private final String name;
  private final LockRequest request;

  FencedLock(Holds holds, String name, Duration lockDelay) {
    this.holds = holds;
    this.name = name;
    // Closing the client must not hand on the lock of a thread that still works.
    this.request = Nesting.asBlock(LockRequest.of(name).lockDelay(lockDelay));
  }

  /**
   * Waits without limit, also through an outage. An interrupt stays set. Throws {@code DEADLOCK}
   * instead of hanging in a cycle of waits without limit.
   */
  @Override
  public void lock() {
    enterOrRequest(this::waitUninterruptibly, Outcome.ERROR);
  }

  /** Waits for the lock like {@link #lock}, but an interrupt ends the wait. */
  @Override
  public void lockInterruptibly() throws InterruptedException {
    throwIfInterrupted();
    enterOrRequest(this::waitInterruptibly, Outcome.ERROR);
  }

  @Override
  public boolean tryLock() {
    return enterOrRequest(this::tryOnce, Outcome.BUSY);
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    throwIfInterrupted();
    long waitNanos = unit.toNanos(time);
    return waitNanos <= 0
        ? tryLock()
        : enterOrRequest(timed -> waitAtMost(timed, waitNanos), Outcome.TIMED_OUT);
  }

  /**
   * Leaves the lock, and releases it if this was the outermost hold.
   *
   * @throws IllegalMonitorStateException if this thread has not locked it
   * @throws ConcurrentModificationException if the lock was lost. The call still counts.
   */
  @Override
  public void unlock() {
    holds.leave(name);
  }

  /** Throws {@link UnsupportedOperationException}. */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("the locks of lockmgr have no conditions");
  }

  /**
   * Returns the fencing token, which is the same for all nested holds. Send it with every write.
   *
   * @throws IllegalMonitorStateException if this thread has not locked it
   */
  public long token() {
    return holds.grant(name).token();
  }

  /**
   * Throws if the lock is known to be lost. It changes nothing: the thread must still unlock.
   *
   * @throws IllegalMonitorStateException if this thread has not locked it
   * @throws ConcurrentModificationException if the lock was lost
   */
  public void throwIfLost() {
    holds.throwIfLost(name);
  }

  /**
   * Calls the listener on another thread if the lock is lost before this thread has released it.
   *
   * @throws IllegalMonitorStateException if this thread has not locked it
   */
  public void onLost(Consumer<? super LossReason> listener) {
    holds.grant(name).onLost(listener);
  }

  /**
   * Calls the listener on another thread each time the lock comes {@linkplain HeldLock#isAtRisk at
   * risk}.
   *
   * @throws IllegalMonitorStateException if this thread has not locked it
   */
  public void onAtRisk(Runnable listener) {
    holds.grant(name).onAtRisk(listener);
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof FencedLock lock && holds == lock.holds && name.equals(lock.name);
  }

  @Override
  public int hashCode() {
    return name.hashCode();
  }

  @Override
  public String toString() {
    return "FencedLock " + request;
  }

  private interface Steps<E extends Exception> {
    boolean acquire(LockRequest timed) throws E;
  }

  /** The observer learns of one request, however many the steps send. */
  private <E extends Exception> boolean enterOrRequest(Steps<E> steps, Outcome ifFalse) throws E {
    if (holds.reenter(name)) {
      return true;
    }
    if (holds.protectsDatabase) {
      DatabaseWork.checkRegistry(request);
    }
    var timing = holds.time(request);
    try {
      boolean isGranted = steps.acquire(Nesting.timed(request, timing));
      if (!isGranted) {
        timing.endRequest(ifFalse);
      }
      return isGranted;
    } catch (Throwable failure) {
      timing.failRequest(failure);
      throw failure;
    }
  }

  private boolean waitUninterruptibly(LockRequest timed) {
    try (var ticket = holds.admission.join(name)) {
      ticket.awaitUninterruptibly();
      while (!waitWithoutLimit(timed, LockClient::acquireUninterruptibly)) {
        boolean wasInterrupted = Thread.interrupted();
        LockSupport.parkNanos(PAUSE_NANOS);
        if (wasInterrupted) {
          Thread.currentThread().interrupt();
        }
      }
    }
    return true;
  }

  private boolean waitInterruptibly(LockRequest timed) throws InterruptedException {
    try (var ticket = holds.admission.join(name)) {
      ticket.await(Long.MAX_VALUE);
      while (!waitWithoutLimit(timed, LockClient::acquire)) {
        TimeUnit.NANOSECONDS.sleep(PAUSE_NANOS);
      }
    }
    return true;
  }

  private boolean tryOnce(LockRequest timed) {
    Optional<HeldLock> grant = holds.client().tryAcquire(timed.task(ThreadTasks.name(0)));
    grant.ifPresent(held -> holds.enter(name, held, 0));
    return grant.isPresent();
  }

  private boolean waitAtMost(LockRequest timed, long waitNanos) throws InterruptedException {
    long start = System.nanoTime();
    int task = ThreadTasks.unused();
    var inTask = timed.task(ThreadTasks.name(task));
    boolean isKnownAsHeld = false;
    try (var ticket = holds.admission.join(name)) {
      ticket.await(waitNanos);
      for (long left; (left = waitNanos - (System.nanoTime() - start)) > 0; ) {
        try {
          var wait = Duration.ofNanos(Math.min(left, WAIT_NANOS_MAX));
          holds.enter(name, holds.client().acquire(inTask.waitAtMost(wait)), task);
          return true;
        } catch (LockException e) {
          switch (e.code()) {
            case WAIT_TIMEOUT -> {}
            case DEADLOCK, OVERLOADED -> TimeUnit.NANOSECONDS.sleep(Math.min(left, PAUSE_NANOS));
            default -> throw e;
          }
          isKnownAsHeld = e.code() != LockException.Code.OVERLOADED;
        }
      }
    }
    // Only the service may say that the lock is held. A check needs no place among the requests.
    return !isKnownAsHeld && holds.client().check(name).holders().isEmpty() && tryOnce(timed);
  }

  private interface Wait<E extends Exception> {
    HeldLock acquire(LockClient client, LockRequest request) throws E;
  }

  /** Returns false if the client or the service has no room for the request now. */
  private <E extends Exception> boolean waitWithoutLimit(LockRequest timed, Wait<E> wait) throws E {
    var client = holds.client();
    try {
      holds.enter(name, wait.acquire(client, ThreadTasks.inAll(timed, client)), 0);
      return true;
    } catch (LockException e) {
      if (e.code() == LockException.Code.OVERLOADED) {
        return false;
      }
      throw e;
    }
  }

  private static void throwIfInterrupted() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }
}
