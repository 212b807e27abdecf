package lockmgr;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/**
 * A connection to the service with a lease, and the locks that are held under it.
 *
 * <pre>{@code
 * try (var client = LockClient.connect("localhost:9090"); var lock = client.acquire("report")) {
 *   buildReport(lock.token());
 * }
 * }</pre>
 *
 * <p>Create one client per process and share it. Its threads exclude each other as separate clients
 * do, and locks are {@linkplain LockRequest#within re-entrant} only on request. All failures are a
 * {@link LockException}. Methods that do not declare {@link InterruptedException} ignore an
 * interrupt, and leave it set.
 */
public interface LockClient extends AutoCloseable {
  /** The version of this library. */
  String VERSION = "0.8.0";

  /** Connects with the default settings. List all nodes, as {@code "host:port,host:port"}. */
  static LockClient connect(String endpoints) {
    return builder(endpoints).connect();
  }

  /** Is {@link LockClientBuilder#create} with the default settings. */
  static LockClient create(String endpoints) {
    return builder(endpoints).create();
  }

  /** Returns the settings of a new client. List all nodes, as {@code "host:port,host:port"}. */
  static LockClientBuilder builder(String endpoints) {
    return new LockClientBuilder(endpoints);
  }

  /** Returns the settings of a client whose endpoints are in its {@code profile}. */
  static LockClientBuilder builder() {
    return builder("");
  }

  /** Returns the name that other clients see as the holder. */
  String owner();

  /**
   * Returns the id of the latest lease, or 0 before the first. The client opens a new lease after
   * it has lost one.
   */
  long leaseId();

  /** Waits without limit for an exclusive lock. */
  default HeldLock acquire(String name) throws InterruptedException {
    return acquire(LockRequest.of(name));
  }

  /**
   * Waits for the locks. An interrupt cancels the request, which leaves no waiter and no grant
   * behind.
   */
  HeldLock acquire(LockRequest request) throws InterruptedException;

  /** Waits for the locks, and keeps its queue position if the thread is interrupted. */
  HeldLock acquireUninterruptibly(LockRequest request);

  /** Acquires an exclusive lock if it is available now. */
  default Optional<HeldLock> tryAcquire(String name) {
    return tryAcquire(LockRequest.of(name));
  }

  /**
   * Acquires the locks if they are available now. The result is empty if one is held or delayed. An
   * outage is an exception. The request must not have a time to wait.
   */
  Optional<HeldLock> tryAcquire(LockRequest request);

  /**
   * Waits without limit for an exclusive lock, without blocking the thread. It is not safe in a
   * Kotlin coroutine: see {@link #acquireAsync(LockRequest)}.
   */
  default CompletableFuture<HeldLock> acquireAsync(String name) {
    return acquireAsync(LockRequest.of(name));
  }

  /**
   * Waits for the locks without blocking the thread. Cancelling this future, or completing it in
   * another way such as {@code orTimeout}, cancels the request and releases a grant that arrives
   * too late. Cancelling a dependent stage does not.
   *
   * <p>In a Kotlin coroutine, use {@code withLockAsync(request) { future { ... } }.await()}
   * instead. A coroutine that is cancelled just after this future has completed drops the lock,
   * which then stays held until the client closes. A blocking {@code acquire} is no remedy:
   * coroutines share threads, so it can fail with a false {@code DEADLOCK}.
   */
  CompletableFuture<HeldLock> acquireAsync(LockRequest request);

  /**
   * Is {@link #tryAcquire(LockRequest)} with a future like that of {@link
   * #acquireAsync(LockRequest)}.
   */
  CompletableFuture<Optional<HeldLock>> tryAcquireAsync(LockRequest request);

  /** Is {@link #withLock(LockRequest, Action)} for an exclusive lock. */
  default <E extends Exception> void withLock(String name, Action<E> action)
      throws E, InterruptedException {
    withLock(LockRequest.of(name), action);
  }

  /**
   * Waits for the locks, runs the action on this thread, and releases them. If they are lost in the
   * meantime, the thread is interrupted. When the action has ended, this method then clears the
   * interrupt and throws {@code LOST}, with an exception of the action as a suppressed one.
   */
  default <E extends Exception> void withLock(LockRequest request, Action<E> action)
      throws E, InterruptedException {
    this.<Void, E>callWithLock(
        request,
        lock -> {
          action.run(lock);
          return null;
        });
  }

  /** Is {@link #callWithLock(LockRequest, Call)} for an exclusive lock. */
  default <T, E extends Exception> T callWithLock(String name, Call<T, E> call)
      throws E, InterruptedException {
    return callWithLock(LockRequest.of(name), call);
  }

  /** Is {@link #withLock(LockRequest, Action)} for a function with a result. */
  <T, E extends Exception> T callWithLock(LockRequest request, Call<T, E> call)
      throws E, InterruptedException;

  /**
   * Waits for the locks, calls the function, and releases them when its stage has completed. The
   * future fails with {@code LOST} if they were lost before. Cancelling it ends the wait, but
   * neither the function nor its locks.
   */
  <T> CompletableFuture<T> withLockAsync(
      LockRequest request, Function<? super HeldLock, ? extends CompletionStage<T>> function);

  /**
   * Waits for the locks like {@link #acquire(LockRequest)}, and returns a {@linkplain
   * LockRequest#ticket ticket} for another process. Unless that is used, they stay held for the
   * span, from 1 second to the longest ttl of a lease, also if this client closes. With {@code
   * waitAtMost(Duration.ZERO)}, a held lock is {@code LOCKED}. A call that fails leaves no lock.
   *
   * <p>The defaults of the methods for tickets are for test doubles, and throw {@code UNSUPPORTED}.
   */
  default String acquireDetached(LockRequest request, Duration span) throws InterruptedException {
    throw noTickets();
  }

  /** Is {@link #acquireDetached} with a future like that of {@link #acquireAsync(LockRequest)}. */
  default CompletableFuture<String> acquireDetachedAsync(LockRequest request, Duration span) {
    throw noTickets();
  }

  /**
   * Releases the locks of a ticket. Throws {@code NOT_HELD} if it was used, or its time is over.
   */
  default void releaseTicket(String ticket) {
    throw noTickets();
  }

  /** Is {@link #releaseTicket} without blocking the thread. */
  default CompletableFuture<Void> releaseTicketAsync(String ticket) {
    throw noTickets();
  }

  private LockException noTickets() {
    return new LockException(
        LockException.Code.UNSUPPORTED, getClass().getName() + " does not implement tickets");
  }

  /**
   * Waits without limit until this client is the leader. Observers see the value, such as an
   * address.
   */
  default Leadership campaign(String election, String value) throws InterruptedException {
    return campaign(LockRequest.of(election).metadata(value));
  }

  /**
   * Waits until this client is the leader. The request has one exclusive lock, and its metadata is
   * the value.
   */
  Leadership campaign(LockRequest request) throws InterruptedException;

  /**
   * Is {@link #campaign(LockRequest)} with a future like that of {@link
   * #acquireAsync(LockRequest)}.
   */
  CompletableFuture<Leadership> campaignAsync(LockRequest request);

  /**
   * Returns the current leader and then every change. An empty item means that there is no leader.
   * If the service no longer has the next changes, it continues with the current leader.
   */
  Watch<Optional<Leader>> observe(String election) throws InterruptedException;

  /**
   * Returns the events of locks, as soon as the watch is active. It begins with the current grants.
   */
  Watch<LockEvent> watch(WatchFilter filter) throws InterruptedException;

  /** Returns the holders, the lock-delays and the queue length of a lock. */
  LockInfo check(String name);

  /** Returns whether the fencing token belongs to a current grant of the lock. */
  Verdict verify(String name, long token);

  /**
   * Ends all waits and watches, tells all holders that their locks are lost, releases the locks,
   * and ends the lease. If the service does not respond within a few seconds, they expire with the
   * lease.
   *
   * <p>The lock of a running block ({@code withLock}, {@code callWithLock}, {@code withLockAsync})
   * is released only when that block has ended, and this method waits for that up to the
   * {@linkplain LockClientBuilder#closeTimeout close timeout}. All other locks are released at
   * once, also those in a {@code try} statement, so let their users finish first.
   *
   * <p>A call from the function of a block, or from a listener of its lock, does not wait for that
   * block. The end of the block then finishes the closing.
   */
  @Override
  void close();

  /**
   * Work that needs locks.
   *
   * @param <E> the checked exception of the work
   */
  @FunctionalInterface
  interface Action<E extends Exception> {
    /** Does the work. */
    void run(HeldLock lock) throws E, InterruptedException;
  }

  /**
   * Work that needs locks, and has a result.
   *
   * @param <T> the result
   * @param <E> the checked exception of the work
   */
  @FunctionalInterface
  interface Call<T, E extends Exception> {
    /** Does the work. */
    T call(HeldLock lock) throws E, InterruptedException;
  }
}
