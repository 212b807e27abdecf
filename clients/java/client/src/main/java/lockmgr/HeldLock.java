package lockmgr;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A grant of one or more locks. Any thread may use and release it.
 *
 * <p>A lock that cannot be renewed is lost before another client can get it, and stays lost. The
 * methods that report the state read the clock, so they are correct directly after a pause of the
 * process.
 */
public interface HeldLock extends AutoCloseable {
  /** Returns the names of the locks, in the order of the request. */
  List<String> names();

  /**
   * Returns the fencing token, which is higher than that of every earlier holder. Send it with
   * every write to the resource that the lock protects, and let the resource reject lower tokens.
   */
  long token();

  /** Returns the id of the lease that holds the lock. */
  long leaseId();

  /** Returns whether the lock is neither lost nor released. Release a lost lock, too. */
  boolean isHeld();

  /**
   * Returns why the lock was lost. It is empty while the lock is held, and after a release in time.
   */
  Optional<LossReason> lossReason();

  /**
   * Returns how long the lock is safe if no further renewal succeeds, up to its longest hold. It is
   * zero unless the lock is held.
   */
  Duration remaining();

  /**
   * Returns whether the lock is held, but less than a third of the ttl remains because renewals
   * fail or are slow. A confirmed renewal ends the risk.
   */
  boolean isAtRisk();

  /**
   * Calls the listener each time the lock comes {@linkplain #isAtRisk at risk}, also if it is at
   * risk now. Each call has a thread of its own. A lock can be lost without this warning, for
   * example by a force-release or during a pause of the process.
   */
  void onAtRisk(Runnable listener);

  /** Throws {@code LOST} if the lock is lost, and {@code NOT_HELD} if it is released. */
  void throwIfLost();

  /**
   * Waits until the lock is lost or released, but at most for the timeout. Returns true if it is no
   * longer held.
   */
  boolean awaitEnd(Duration timeout) throws InterruptedException;

  /**
   * Calls the listener once if the lock is lost before its release, also if it is lost already.
   * Each call has a thread of its own, so a listener may block. See also {@link
   * LockRequest#waitForRelease}.
   */
  void onLost(Consumer<? super LossReason> listener);

  /**
   * Calls the listener for each different request of another client to release one of the locks,
   * also for the latest one from before this call. The lock stays held, unless that client has
   * asked for a force-release after the grace. Each call has a thread of its own.
   */
  void onYield(Consumer<? super YieldAsked> listener);

  /**
   * Changes the metadata that others see with the locks. Throws {@code LOST} or {@code NOT_HELD}
   * unless held.
   */
  void proclaim(String metadata);

  /**
   * Releases the lock, and returns why it was lost before, if it was. It never throws. It waits for
   * the service for at most the request timeout, and then continues in the background. Later calls
   * return the same result.
   */
  Optional<LossReason> release();

  /** Releases the lock like {@link #release()}, without blocking the thread. */
  CompletableFuture<Optional<LossReason>> releaseAsync();

  /**
   * Releases the lock. Throws {@code LOST} if it was lost before, unless it has been released or
   * closed already.
   */
  @Override
  void close();
}
