package lockmgr.integration;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import lockmgr.LockClient;
import lockmgr.LockRequest;
import org.springframework.integration.support.locks.ExpirableLockRegistry;
import org.springframework.integration.util.CheckedCallable;
import org.springframework.integration.util.CheckedRunnable;

/**
 * A {@code LockRegistry} for Spring Integration 6 and 7. The name of a lock is the prefix followed
 * by the key.
 *
 * <pre>{@code
 * @Bean
 * LockmgrLockRegistry lockRegistry() {
 *   return LockmgrLockRegistry.create("localhost:9090", "orders/");
 * }
 * }</pre>
 *
 * <p>Take a lock around a transaction. The registry {@linkplain #setProtectsDatabase refuses} the
 * other order.
 *
 * <p>With Spring Integration 7, inject the bean as {@code LockRegistry<?>} or by its class. There
 * is no {@code DistributedLock} with a TTL for each call.
 */
public final class LockmgrLockRegistry implements ExpirableLockRegistry, AutoCloseable {
  /** Four heartbeats of a LockRegistryLeaderInitiator, which learns of a loss only at the next. */
  private static final Duration LOCK_DELAY = Duration.ofSeconds(2);

  private static final Duration CLOSE_WAIT = Duration.ofSeconds(5);

  private final String prefix;
  private final Duration lockDelay;
  private final Holds holds;

  /** Connects to the nodes, given as {@code "host:port,host:port"}, with a client of its own. */
  public LockmgrLockRegistry(String endpoints, String prefix) {
    this(LockClient::connect, endpoints, prefix);
  }

  private LockmgrLockRegistry(Function<String, LockClient> open, String endpoints, String prefix) {
    this.prefix = Objects.requireNonNull(prefix, "the prefix must not be null");
    this.lockDelay = LOCK_DELAY;
    this.holds = new Holds(open.apply(endpoints), true);
  }

  /** Uses the client, and never closes it. */
  public LockmgrLockRegistry(LockClient client, String prefix) {
    this(client, prefix, LOCK_DELAY);
  }

  /**
   * Also sets how long a lock stays unavailable if it is lost instead of unlocked: up to an hour,
   * and otherwise 2 seconds. Its holder has this time to notice the loss. Raise it if a {@code
   * LockRegistryLeaderInitiator} has a {@code heartBeatMillis} above 500, because that steps down
   * only at its next heartbeat.
   */
  public LockmgrLockRegistry(LockClient client, String prefix, Duration lockDelay) {
    // A bad delay fails here, and not at the first use.
    LockRequest.of("any").lockDelay(lockDelay);
    this.lockDelay = lockDelay;
    this.prefix = Objects.requireNonNull(prefix, "the prefix must not be null");
    this.holds = new Holds(Objects.requireNonNull(client, "the client must not be null"), false);
  }

  /**
   * Returns a registry with a client of its own, which connects at the first use. So the
   * application also starts during an outage.
   */
  public static LockmgrLockRegistry create(String endpoints, String prefix) {
    return new LockmgrLockRegistry(LockClient::create, endpoints, prefix);
  }

  /**
   * Sets whether the locks protect database work, which is the default. A thread must then lock
   * before it begins that work: a request fails with {@code INVALID} inside a transaction that may
   * write, or with an {@code EntityManager} that has entities or belongs to a web request, unless
   * the thread already holds the lock. A transaction with the last {@code unlock} inside it rolls
   * back. With the Spring Boot starter, so does one that the thread begins under a lock that is
   * lost before the commit. Pass false only if all locks of this registry protect something else,
   * such as files.
   */
  public void setProtectsDatabase(boolean protectsDatabase) {
    holds.protectsDatabase = protectsDatabase;
  }

  /**
   * Returns the lock of a key, which must be a string: the text of another object may differ
   * between processes.
   */
  @Override
  public FencedLock obtain(Object lockKey) {
    if (!(lockKey instanceof String key)) {
      throw new IllegalArgumentException(
          "the key of a lock must be a String, not "
              + (lockKey == null ? null : lockKey.getClass().getName()));
    }
    return new FencedLock(holds, prefix + key, lockDelay);
  }

  // For Spring Integration 7, this class has a raw interface. Inherited methods would lose their
  // type parameters.

  @Override
  public <E extends Throwable> void executeLocked(Object lockKey, CheckedRunnable<E> work)
      throws E, InterruptedException {
    ExpirableLockRegistry.super.executeLocked(lockKey, work);
  }

  @Override
  public <T, E extends Throwable> T executeLocked(Object lockKey, CheckedCallable<T, E> work)
      throws E, InterruptedException {
    return ExpirableLockRegistry.super.executeLocked(lockKey, work);
  }

  @Override
  public <E extends Throwable> void executeLocked(
      Object lockKey, Duration wait, CheckedRunnable<E> work)
      throws E, InterruptedException, TimeoutException {
    ExpirableLockRegistry.super.executeLocked(lockKey, wait, work);
  }

  @Override
  public <T, E extends Throwable> T executeLocked(
      Object lockKey, Duration wait, CheckedCallable<T, E> work)
      throws E, InterruptedException, TimeoutException {
    return ExpirableLockRegistry.super.executeLocked(lockKey, wait, work);
  }

  /** Has nothing to remove, because the registry remembers only locks that are held. */
  @Override
  public void expireUnusedOlderThan(long age) {}

  /**
   * Rejects new holders, and waits up to 5 seconds until other threads have unlocked. It then names
   * each lock that it leaves behind in a warning. Threads keep the locks that they hold, and the
   * registry's own client ends after the last.
   */
  @Override
  public void close() {
    close(CLOSE_WAIT);
  }

  void close(Duration wait) {
    holds.close(wait);
  }
}
