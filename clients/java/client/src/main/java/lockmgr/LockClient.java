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
 * try (var client = LockClient.connect("localhost:9090")) {
 *   client.withLock("report", lock -> buildReport(lock.token()));
 * }
 * }</pre>
 *
 * <p>Closing the client waits for such blocks. It releases the locks of {@code acquire}, {@code
 * tryAcquire} and {@code campaign} immediately, even in a {@code try} statement.
 *
 * <p>Create one client per process and share it. Its threads exclude each other as separate clients
 * do, and locks are {@linkplain LockRequest#within re-entrant} only on request. All failures are a
 * {@link LockException}. Methods that do not declare {@link InterruptedException} ignore an
 * interrupt, and leave it set.
 */
public interface LockClient extends AutoCloseable {
  /** The version of this library. */
  String VERSION = "0.14.0";

  /**
   * Connects with the default settings, including a TTL of 10 seconds. For other settings, such as
   * TLS or a token, use {@link #builder(String)}.
   *
   * <pre>{@code
   * try (var client = LockClient.connect("a:9090,b:9090,c:9090")) {
   *   client.withLock("report", lock -> buildReport(lock.token()));
   * }
   * }</pre>
   *
   * @param endpoints all nodes, as {@code "host:port,host:port"}
   * @return the client, which the caller must close
   * @throws LockException {@code UNREACHABLE} if no endpoint responds, or another {@linkplain
   *     LockException.Code code}
   */
  static LockClient connect(String endpoints) {
    return builder(endpoints).connect();
  }

  /**
   * Returns a client with the default settings that connects on first use.
   *
   * @param endpoints all nodes, as {@code "host:port,host:port"}
   * @see LockClientBuilder#create
   */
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

  /**
   * Waits for an exclusive lock, with no timeout.
   *
   * <pre>{@code
   * try (var lock = client.acquire("report")) {
   *   buildReport(lock.token());
   * }
   * }</pre>
   *
   * @param name the name of the lock
   * @return the held lock, which the caller must close
   * @throws InterruptedException if the thread is interrupted while it waits
   */
  default HeldLock acquire(String name) throws InterruptedException {
    return acquire(LockRequest.of(name));
  }

  /**
   * Waits for the locks. An interrupt cancels the request, which leaves no waiter and no grant
   * behind.
   *
   * <pre>{@code
   * var request = LockRequest.of("report").waitAtMost(Duration.ofSeconds(5));
   * try (var lock = client.acquire(request)) {
   *   buildReport(lock.token());
   * }
   * }</pre>
   *
   * @param request the locks and their options, such as the {@linkplain LockRequest#waitAtMost
   *     timeout}; by default, it waits forever, unless it has a minimum hold
   * @return the held lock, which the caller must close
   * @throws LockException {@code WAIT_TIMEOUT} if a lock is still busy at the timeout, {@code
   *     DEADLOCK} if waiting would cause one, or another {@linkplain LockException.Code code}
   * @throws InterruptedException if the thread is interrupted while it waits
   */
  HeldLock acquire(LockRequest request) throws InterruptedException;

  /** Waits for the locks, and keeps its queue position if the thread is interrupted. */
  HeldLock acquireUninterruptibly(LockRequest request);

  /**
   * Acquires an exclusive lock if it is available now.
   *
   * <pre>{@code
   * var attempt = client.tryAcquire("report");
   * if (attempt.isPresent()) {
   *   try (var lock = attempt.get()) {
   *     buildReport(lock.token());
   *   }
   * }
   * }</pre>
   *
   * @param name the name of the lock
   * @return the held lock, which the caller must close; empty if a lock is busy, or its lock-delay
   *     or minimum hold has not passed
   * @throws LockException if the service is unavailable or rejects the request
   */
  default Optional<HeldLock> tryAcquire(String name) {
    return tryAcquire(LockRequest.of(name));
  }

  /**
   * Acquires the locks if all are available now.
   *
   * <pre>{@code
   * var attempt = client.tryAcquire(LockRequest.of("report").andShared("rates"));
   * if (attempt.isPresent()) {
   *   try (var lock = attempt.get()) {
   *     buildReport(lock.token());
   *   }
   * }
   * }</pre>
   *
   * @param request the locks and their options; a {@code waitAtMost} above zero is {@code INVALID}
   * @return the held lock, which the caller must close; empty if a lock is busy, or its lock-delay
   *     or minimum hold has not passed
   * @throws LockException if the service is unavailable or rejects the request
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
   * Acquires the locks {@linkplain #tryAcquire(LockRequest) if all are available now}, without
   * blocking the thread. Cancellation works as in {@link #acquireAsync(LockRequest)}.
   */
  CompletableFuture<Optional<HeldLock>> tryAcquireAsync(LockRequest request);

  /**
   * Runs a critical section under an exclusive lock, and waits for that lock with no timeout. See
   * {@link #withLock(LockRequest, Action)} for what happens if it is lost.
   *
   * <pre>{@code
   * client.withLock("report", lock -> buildReport(lock.token()));
   * }</pre>
   *
   * @param <E> the checked exception of the critical section, which propagates
   * @param name the name of the lock
   * @param action the critical section, which receives the held lock
   * @throws InterruptedException if the thread is interrupted while it waits
   */
  default <E extends Exception> void withLock(String name, Action<E> action)
      throws E, InterruptedException {
    withLock(LockRequest.of(name), action);
  }

  /**
   * Waits for the locks, runs the action on this thread, and releases them. If they are lost in the
   * meantime, the thread is {@linkplain LockRequest#interruptOnLoss interrupted}. When the action
   * has ended, this method then clears the interrupt and throws {@code LOST}, with an exception of
   * the action as a suppressed one.
   *
   * <pre>{@code
   * var request = LockRequest.of("report").waitAtMost(Duration.ofSeconds(5));
   * client.withLock(request, lock -> buildReport(lock.token()));
   * }</pre>
   *
   * @param <E> the checked exception of the critical section, which propagates
   * @param request the locks and their options, such as the {@linkplain LockRequest#waitAtMost
   *     timeout}; by default, it waits forever, unless it has a minimum hold
   * @param action the critical section, which receives the held lock
   * @throws LockException {@code WAIT_TIMEOUT} if a lock is still busy at the timeout, {@code
   *     DEADLOCK} if waiting would cause one, or another {@linkplain LockException.Code code}
   * @throws InterruptedException if the thread is interrupted while it waits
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

  /**
   * Runs a critical section under an exclusive lock like {@link #withLock(String, Action)}, and
   * returns its result.
   *
   * <pre>{@code
   * int count = client.callWithLock("stock", lock -> takeOne(lock.token()));
   * }</pre>
   *
   * @param <T> the type of the result
   * @param <E> the checked exception of the critical section, which propagates
   * @param name the name of the lock
   * @param call the critical section, which receives the held lock
   * @return the result of the critical section
   * @throws InterruptedException if the thread is interrupted while it waits
   */
  default <T, E extends Exception> T callWithLock(String name, Call<T, E> call)
      throws E, InterruptedException {
    return callWithLock(LockRequest.of(name), call);
  }

  /**
   * Runs a critical section under the locks like {@link #withLock(LockRequest, Action)}, and
   * returns its result. A result whose work has not begun, such as a {@code Mono}, is {@code
   * INVALID}: see {@link LockRequest#coverReturnedWork}.
   *
   * @param <T> the type of the result
   * @param <E> the checked exception of the critical section, which propagates
   * @param request the locks and their options, such as the {@linkplain LockRequest#waitAtMost
   *     timeout}; by default, it waits forever, unless it has a minimum hold
   * @param call the critical section, which receives the held lock
   * @return the result of the critical section
   * @throws LockException {@code WAIT_TIMEOUT} if a lock is still busy at the timeout, {@code
   *     DEADLOCK} if waiting would cause one, or another {@linkplain LockException.Code code}
   * @throws InterruptedException if the thread is interrupted while it waits
   */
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
   */
  String acquireDetached(LockRequest request, Duration span) throws InterruptedException;

  /**
   * Acquires the locks {@linkplain #acquireDetached for another process}, without blocking the
   * thread. Cancellation works as in {@link #acquireAsync(LockRequest)}.
   */
  CompletableFuture<String> acquireDetachedAsync(LockRequest request, Duration span);

  /**
   * Releases the locks of a ticket. Throws {@code NOT_HELD} if it was used, or its time is over.
   */
  void releaseTicket(String ticket);

  /** Releases the locks of a ticket like {@link #releaseTicket}, without blocking the thread. */
  CompletableFuture<Void> releaseTicketAsync(String ticket);

  /**
   * Runs the work whenever this client leads the election, until the client closes or this thread
   * is interrupted. See {@link #runAsLeader(LockRequest, LeaderWork)} for the rules.
   *
   * <pre>{@code
   * client.runAsLeader("scheduler", "10.0.0.7:8080", (lock, stop) -> {
   *   while (!stop.isRequested()) {
   *     scheduleNextJob(lock.token());
   *   }
   * });
   * }</pre>
   *
   * @param election the name of the election, which is also the name of its lock
   * @param value what {@linkplain #observe observers} see, such as an address; up to 4096 bytes
   * @param work receives the leadership, and the signal that tells it to return
   * @throws LockException if a retry cannot cure the error, such as {@code FORBIDDEN}
   * @throws InterruptedException if this thread is interrupted, after the work has ended
   */
  default void runAsLeader(String election, String value, LeaderWork work)
      throws InterruptedException {
    runAsLeader(LockRequest.of(election).metadata(value), work);
  }

  /**
   * Campaigns, runs the work while this client leads, resigns when the work has ended, and
   * campaigns again. It returns when the client closes and the work has ended. An outage or a loss
   * does not end it.
   *
   * <p>The work must return when its {@link StopSignal} fires. If it returns earlier or throws an
   * exception, the client logs a warning and resigns, so that another candidate can lead. It
   * campaigns again after a pause that grows from 1 to 30 seconds. An {@link Error} of the work
   * ends the call, and propagates.
   *
   * <p>The work is a block, so closing waits for it. It runs on a new platform thread each time,
   * and is never interrupted, whatever {@link LockRequest#interruptOnLoss} says. It has neither the
   * thread-locals nor the transaction of the caller. If the caller holds a lock during this call,
   * name it with {@link LockRequest#within}, or a deadlock goes unreported.
   *
   * @param request one exclusive lock, whose metadata is the value that observers see. Its options
   *     apply to each campaign. By default, that waits forever, also with a minimum hold.
   * @param work receives the leadership, and the signal that tells it to return
   * @throws LockException {@code FORBIDDEN}, {@code UNAUTHENTICATED}, {@code INVALID}, {@code
   *     UNSUPPORTED} or {@code DEADLOCK} if a campaign is rejected; with {@link
   *     LockRequest#waitAtMost}, also the error of a campaign that does not win in time
   * @throws InterruptedException if this thread is interrupted. The work is told to stop, and has
   *     ended by then.
   */
  void runAsLeader(LockRequest request, LeaderWork work) throws InterruptedException;

  /**
   * Joins a group of workers that divide partitions evenly, and runs the work on a virtual thread
   * for each partition of this worker. It returns when the client closes and all work has ended. An
   * outage or a loss does not end it.
   *
   * <pre>{@code
   * client.sharePartitions("orders", 16, (partition, lock, stop) -> {
   *   while (!stop.isRequested()) {
   *     consumeNext(partition, lock.token());
   *   }
   * });
   * }</pre>
   *
   * <p>Unless the group is empty, the worker waits one TTL before it joins. That limits the harm of
   * a crash loop.
   *
   * <p>The work must return when its {@link StopSignal} fires. If it returns earlier or throws an
   * exception, the client logs a warning, and starts it again after a pause that grows from 1 to 30
   * seconds. If all work keeps failing, this worker leaves its partitions to the others for 30
   * seconds to 2 minutes. An {@link Error} of the work stops all other work, and then propagates.
   *
   * <p>The work is a block, so closing waits for it. It is never interrupted, and has neither the
   * thread-locals nor the transaction of the caller. Virtual threads take turns only when they
   * block. So work that only computes must call {@link Thread#yield} between its steps, or other
   * partitions may never start.
   *
   * @param group the name of the group, which is the prefix of its locks
   * @param count the number of partitions, from 1 to 8192; all workers need the same
   * @param work receives the partition, its lock, and the signal that tells it to return
   * @throws LockException if a retry cannot cure the error, such as {@code FORBIDDEN}, or {@code
   *     INVALID} if the group has another count
   * @throws InterruptedException if this thread is interrupted. All work is told to stop, and has
   *     ended by then.
   */
  void sharePartitions(String group, int count, PartitionWork work) throws InterruptedException;

  /**
   * Joins a leader election once, and waits with no timeout until this client is the leader. A loss
   * is permanent, and closing the client resigns immediately. Use {@link #runAsLeader(String,
   * String, LeaderWork) runAsLeader} for work that may be running then.
   *
   * <pre>{@code
   * try (var leadership = client.campaign("scheduler", "10.0.0.7:8080")) {
   *   while (leadership.isHeld()) {
   *     scheduleNextJob(leadership.token());
   *   }
   * }
   * }</pre>
   *
   * @param election the name of the election, which is also the name of its lock
   * @param value what {@linkplain #observe observers} see, such as an address; up to 4096 bytes
   * @return the leadership; closing it resigns
   * @throws InterruptedException if the thread is interrupted while it waits
   */
  default Leadership campaign(String election, String value) throws InterruptedException {
    return campaign(LockRequest.of(election).metadata(value));
  }

  /**
   * Joins a leader election like {@link #campaign(String, String)}, with options such as a timeout.
   *
   * @param request one exclusive lock, whose metadata is the value that observers see
   * @return the leadership; closing it resigns
   * @throws LockException {@code WAIT_TIMEOUT} if a lock is still busy at the timeout, {@code
   *     DEADLOCK} if waiting would cause one, or another {@linkplain LockException.Code code}
   * @throws InterruptedException if the thread is interrupted while it waits
   */
  Leadership campaign(LockRequest request) throws InterruptedException;

  /**
   * Joins a {@linkplain #campaign(LockRequest) leader election} without blocking the thread.
   * Cancellation works as in {@link #acquireAsync(LockRequest)}.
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
   * <p>The lock of a running block ({@code withLock}, {@code callWithLock}, {@code withLockAsync},
   * and the work of {@code runAsLeader} and {@code sharePartitions}) is released only when that
   * block has ended, and this method waits for that up to the {@linkplain
   * LockClientBuilder#closeTimeout close timeout}. All other locks are released at once, also those
   * in a {@code try} statement, so let their users finish first.
   *
   * <p>A call from the function of a block, or from a listener of its lock, does not wait for that
   * block. The end of the block then finishes the closing.
   *
   * <p>A later stage of {@code withLockAsync} counts as outside its block. So does a shutdown hook
   * after the function has called {@code System.exit}. Such a call and the block wait for each
   * other until the close timeout.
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

  /** The work of a leader. */
  @FunctionalInterface
  interface LeaderWork {
    /** Works in short steps, and returns when the signal fires. */
    void run(Leadership lock, StopSignal stop) throws Exception;
  }

  /** The work for one partition. */
  @FunctionalInterface
  interface PartitionWork {
    /** Works in short steps, and returns when the signal fires. Partitions are numbered from 0. */
    void run(int partition, HeldLock lock, StopSignal stop) throws Exception;
  }
}
