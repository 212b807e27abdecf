package lockmgr;

import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.function.Consumer;
import java.util.function.IntConsumer;
import java.util.stream.Collectors;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Types.Demand;
import lockmgr.v1.Types.Mode;

/**
 * Up to 64 locks that are granted together with one fencing token, and how to wait for them. A
 * request is immutable and can be used many times: each method returns a new one, or throws {@code
 * INVALID}.
 *
 * <pre>{@code
 * LockRequest.of("accounts/1", "accounts/2").andShared("rates").waitAtMost(Duration.ofSeconds(5))
 * }</pre>
 */
public final class LockRequest {
  /**
   * The longest wait that the service accepts. A request without a limit is sent again after it.
   */
  static final long WAIT_MS_MAX = 86_400_000;

  /** What the program has said about the wait. */
  enum Wait {
    DEFAULT,
    LIMITED,
    FOREVER
  }

  private static final LockRequest EMPTY =
      new LockRequest(
          AcquireRequest.getDefaultInstance(), Wait.DEFAULT, null, true, 0, false, new Options());

  final AcquireRequest message;
  final Wait wait;
  final IntConsumer onQueued;
  final boolean waitsForRelease;

  /** 0 if there is no limit. */
  final long holdAtMostMs;

  /** Whether the client sees the end of the work under the locks. */
  final boolean isBlock;

  final Options options;

  /** The options that only the client reads. An object never changes once a request has it. */
  static final class Options implements Cloneable {
    /** Null unless the program has named the enclosing lock. */
    HeldLock within;

    /** Null for the default of the client. */
    Boolean isReentrant;

    /** Whether the thread may enter the grant without {@code withLock}. */
    boolean isThreadBound;

    /** Null unless the request takes its locks over. */
    String ticket;

    /** The options of the grant that the program has set, by name. */
    Map<String, Object> terms = Map.of();

    /** Null unless the request is one step of a call that reports its own failure. */
    Timing timing;

    boolean coversReturnedWork = true;
    boolean interruptsOnLoss = true;
    boolean protectsDatabase = true;

    /** Null until {@link DatabaseWork} has checked the request. */
    DatabaseWork.Position position;

    private Options copy() {
      try {
        return (Options) clone();
      } catch (CloneNotSupportedException impossible) {
        throw new AssertionError(impossible);
      }
    }
  }

  private LockRequest(
      AcquireRequest message,
      Wait wait,
      IntConsumer onQueued,
      boolean waitsForRelease,
      long holdAtMostMs,
      boolean isBlock,
      Options options) {
    if (holdAtMostMs > 0 && holdAtMostMs < message.getHoldAtLeastMs()) {
      throw Checks.invalid(
          "holdAtMost (%s ms) must not be less than holdAtLeast (%s ms)"
              .formatted(holdAtMostMs, message.getHoldAtLeastMs()));
    }
    this.message = message;
    this.wait = wait;
    this.onQueued = onQueued;
    this.waitsForRelease = waitsForRelease;
    this.holdAtMostMs = holdAtMostMs;
    this.isBlock = isBlock;
    this.options = options;
  }

  /** Requests exclusive locks. */
  public static LockRequest of(String... names) {
    return of(Arrays.asList(Checks.present("the names", names)));
  }

  /** Requests exclusive locks. */
  public static LockRequest of(Collection<String> names) {
    return all(names, Mode.MODE_EXCLUSIVE);
  }

  /** Requests shared locks: the read side of a read-write lock. */
  public static LockRequest shared(String... names) {
    return shared(Arrays.asList(Checks.present("the names", names)));
  }

  /** Requests shared locks: the read side of a read-write lock. */
  public static LockRequest shared(Collection<String> names) {
    return all(names, Mode.MODE_SHARED);
  }

  /**
   * Requests some permits out of a total of {@code limit}. If the holders name other limits, the
   * lowest counts.
   */
  public static LockRequest semaphore(String name, int permits, int limit) {
    return EMPTY.andSemaphore(name, permits, limit);
  }

  /** Adds an exclusive lock. */
  public LockRequest and(String name) {
    return add(name, Demand.newBuilder().setMode(Mode.MODE_EXCLUSIVE));
  }

  /** Adds a shared lock. */
  public LockRequest andShared(String name) {
    return add(name, Demand.newBuilder().setMode(Mode.MODE_SHARED));
  }

  /** Adds some permits out of a total of {@code limit}, which is at most 1,000,000. */
  public LockRequest andSemaphore(String name, int permits, int limit) {
    Checks.range("the limit of semaphore(name, permits, limit)", limit, 1, 1_000_000);
    Checks.range("the permits of semaphore(name, permits, limit)", permits, 1, limit);
    return add(
        name, Demand.newBuilder().setMode(Mode.MODE_SEMAPHORE).setPermits(permits).setLimit(limit));
  }

  /**
   * Limits the wait to at most 24 hours, after which the request fails with {@code WAIT_TIMEOUT}.
   * With zero, it fails at once with {@code LOCKED} or {@code LOCK_DELAYED}. By default, it waits
   * without limit, but not at all with {@link #holdAtLeast}.
   */
  public LockRequest waitAtMost(Duration limit) {
    long waitMs = Checks.span("the wait", limit, 0, WAIT_MS_MAX);
    return new LockRequest(
        message.toBuilder().setWaitMs(waitMs).build(),
        Wait.LIMITED,
        onQueued,
        waitsForRelease,
        holdAtMostMs,
        isBlock,
        options);
  }

  /** Waits without limit, also with {@link #holdAtLeast}. This replaces {@link #waitAtMost}. */
  public LockRequest waitForever() {
    return new LockRequest(
        message.toBuilder().clearWaitMs().build(),
        Wait.FOREVER,
        onQueued,
        waitsForRelease,
        holdAtMostMs,
        isBlock,
        options);
  }

  /** Serves the request before those with a lower priority: 0 (the default) to 9. */
  public LockRequest priority(int priority) {
    return with(
        message.toBuilder().setPriority((int) Checks.range("the priority", priority, 0, 9)));
  }

  /** Keeps the locks unavailable for up to an hour if they are lost rather than released. */
  public LockRequest lockDelay(Duration delay) {
    long delayMs = Checks.span("the lock-delay", delay, 0, 3_600_000);
    return with(message.toBuilder().setLockDelayMs(delayMs)).withTerm("lockDelay", delayMs);
  }

  /**
   * Keeps the locks unavailable until this long after the grant, even after their release: at most
   * 24 hours. Unless the request has {@link #waitAtMost} or {@link #waitForever}, it then does not
   * wait for busy locks, because each replica that waited would run the job again.
   */
  public LockRequest holdAtLeast(Duration span) {
    long spanMs = Checks.span("the minimum hold", span, 0, 86_400_000);
    return with(message.toBuilder().setHoldAtLeastMs(spanMs)).withTerm("holdAtLeast", spanMs);
  }

  /**
   * Gives up the locks this long after the grant: from 1 ms to 24 hours, and not less than {@link
   * #holdAtLeast}. They are then lost with {@link LossReason#EXPIRED}. The client releases them
   * after a notice of 500 ms plus the {@link #lockDelay}, even if the work still runs.
   */
  public LockRequest holdAtMost(Duration span) {
    long limitMs = Checks.span("holdAtMost", span, 1, 86_400_000);
    return new LockRequest(message, wait, onQueued, waitsForRelease, limitMs, isBlock, options)
        .withTerm("holdAtMost", limitMs);
  }

  /** Sets what others see with the locks: up to 4096 bytes. */
  public LockRequest metadata(String metadata) {
    return with(message.toBuilder().setMetadata(Checks.metadata(metadata)))
        .withTerm("metadata", metadata);
  }

  /** Sets the metadata to pairs of strings, numbers and booleans, which others see as JSON. */
  public LockRequest metadata(Map<String, ?> pairs) {
    return metadata(Checks.json(pairs));
  }

  /**
   * Names the task of the request for deadlock detection, with up to 128 bytes. By default, the
   * blocking requests of a thread are one task, and each request with a future is its own. Name a
   * new task for a lock that another thread will release.
   *
   * <p>A blocking request in a block belongs to the task of that block. One with {@link #within},
   * and a semaphore outside a block, is a new task, so its thread can wait for itself without an
   * error. Pass {@code within} at every level. Beyond 32 locks that one task holds together, a
   * worker that requests a further one can get {@code DEADLOCK} instead of waiting.
   */
  public LockRequest task(String name) {
    return with(message.toBuilder().setContext(Checks.text("the task", name, 1, 128)));
  }

  /** Reports the queue position, from 1, when the wait begins and after a change of the leader. */
  public LockRequest onQueued(IntConsumer listener) {
    return new LockRequest(
        message,
        wait,
        Checks.present("the listener", listener),
        waitsForRelease,
        holdAtMostMs,
        isBlock,
        options);
  }

  /**
   * Sets whether {@code withLock}, {@code callWithLock} and {@code withLockAsync} wait until the
   * service has confirmed the release. The default is true. Other methods reject false.
   *
   * <p>With false, they return as soon as the release is sent, or queued in an outage. Later
   * requests of this client come after it, and {@link LockClient#close} waits for it. Other clients
   * may still see the locks as held. If the release reveals a loss, the client logs a warning and
   * calls the listeners of {@link HeldLock#onLost}.
   */
  public LockRequest waitForRelease(boolean waits) {
    return new LockRequest(message, wait, onQueued, waits, holdAtMostMs, isBlock, options);
  }

  /**
   * Sets whether the history of the first lock shows that the function of {@code withLock}, {@code
   * callWithLock}, {@code withLockAsync} or {@code runAsLeader} has returned or thrown. For a
   * stage, its completion counts. The history has the class of an exception, and never its message.
   * A lock that is lost, or that the function releases itself, has no result. Nor has a function
   * that returns a future, a process or a thread that still runs. The default is false. Other
   * methods reject true.
   */
  public LockRequest recordResult(boolean records) {
    return withTerm("recordResult", records ? true : null);
  }

  /**
   * Sets whether work that the function of {@code callWithLock} or {@code withLockAsync} returns
   * needs the lock. By default it does, so a value whose work begins only after the release fails
   * the call with {@code INVALID}: a {@code Publisher} such as a {@code Mono}, an Observable, or a
   * Kotlin {@code Flow} or {@code Sequence}. With false, the call returns that value, and records
   * no result.
   *
   * <p>The function has run by then, so a retry repeats its effects. The client also looks into
   * arrays, records, {@code Optional} and JDK collections, but not behind a view. {@code
   * callWithLock} does not wait for a returned {@code Future}, {@code Process} or {@code Thread};
   * convert it to a stage, and use {@code withLockAsync}.
   */
  public LockRequest coverReturnedWork(boolean covers) {
    return withOptions(it -> it.coversReturnedWork = covers);
  }

  /**
   * Sets whether a loss interrupts the thread in {@code withLock} and {@code callWithLock}. The
   * default is true. With false, the function runs on without the lock until it ends or calls
   * {@link HeldLock#throwIfLost}, and the call then throws {@code LOST}. Use false if the function
   * shares a {@code FileChannel}, which an interrupt closes, or if the program stops the thread
   * with its own interrupt. An enclosing block follows its own request.
   *
   * <p>On a virtual thread, an interrupt also closes a socket.
   */
  public LockRequest interruptOnLoss(boolean interrupts) {
    return withOptions(it -> it.interruptsOnLoss = interrupts);
  }

  /**
   * Sets whether the lock protects database work, which is the default. In an application with the
   * Spring Boot starter, {@code withLock} and {@code callWithLock} of a client that is a bean then
   * fail with {@code INVALID} inside database work that has already begun. A transaction in which
   * that client acquires or releases any other lock rolls back unless the lock is held at the
   * commit. So does one that begins in a block or under a {@link #threadBound} lock, after a known
   * loss. Pass false only if the lock protects something else, such as a file or a remote service.
   */
  public LockRequest protectsDatabase(boolean protects) {
    return withOptions(it -> it.protectsDatabase = protects);
  }

  /**
   * Names the lock that the request is inside, from any thread or stage. The request takes nothing
   * from its thread. It enters that lock, or one that the lock is itself within, and gets the same
   * token. The lock is released when all its holders have ended. Parallel requests all enter, and
   * do not exclude each other.
   *
   * <p>A request for another lock, or with {@code reentrant(false)}, is a task of its own that is
   * nested in that lock. After the release of the lock, the request is an ordinary one. Entering a
   * lost lock fails with {@code LOST}. A client refuses a lock that it has not returned itself as
   * {@code INVALID}.
   */
  public LockRequest within(HeldLock lock) {
    return withEnclosing(Checks.present("the lock of within", lock));
  }

  /**
   * Sets whether the request enters the lock of an enclosing {@code withLock} on its thread, or a
   * {@link #threadBound} one, instead of failing with {@code DEADLOCK}. The default is that of
   * {@link LockClientBuilder#reentrant}, or true with {@link #within}.
   *
   * <p>Prefer {@link #within} unless you mean the thread. Another job that the holder calls
   * directly enters too, as with a caller-runs executor. A stage on another thread does not enter,
   * and waits for the lock.
   *
   * <p>A {@code ForkJoinTask}, a parallel stream, a {@code FutureTask} or a coroutine that happens
   * to run on the holder's thread does not enter either, and its wait fails with {@code DEADLOCK}.
   */
  public LockRequest reentrant(boolean enters) {
    return withOptions(it -> it.isReentrant = enters);
  }

  /**
   * Declares that the calling thread works under this lock until it releases it, as in a {@code
   * try} block. Its {@link #reentrant} requests then enter the lock. Do not set this in a
   * coroutine, or for a lock that you pass on. A call with a future refuses it as {@code INVALID}.
   *
   * <p>After a loss, these requests fail with {@code LOST} until the lock is released. So always
   * release it, whatever {@link HeldLock#isHeld} returns.
   */
  public LockRequest threadBound(boolean isBound) {
    return withOptions(it -> it.isThreadBound = isBound);
  }

  /**
   * Takes over the locks of {@link LockClient#acquireDetached}, with a new token and without
   * waiting. The request must have the same locks and modes. It fails with {@code NOT_HELD} if the
   * ticket was used before, or its time is over. A null or empty ticket is {@code INVALID}.
   */
  public LockRequest ticket(String ticket) {
    var checked = Checks.ticket(ticket);
    return withOptions(it -> it.ticket = checked);
  }

  /** Returns the names of the locks. */
  public List<String> names() {
    return message.getDemandsList().stream().map(Demand::getLock).toList();
  }

  /** Returns the names of the locks in quotes. */
  @Override
  public String toString() {
    return names().stream().map(Checks::quote).collect(Collectors.joining(", "));
  }

  /** Also removes the option that concerns the end of the block, and not the acquisition. */
  LockRequest asBlock() {
    return new LockRequest(message, wait, onQueued, true, holdAtMostMs, true, options);
  }

  boolean recordsResult() {
    return options.terms.containsKey("recordResult");
  }

  /** A minimum hold makes the default wait zero: each replica that waited would repeat the job. */
  boolean hasWaitLimit() {
    return wait == Wait.DEFAULT ? message.getHoldAtLeastMs() > 0 : wait == Wait.LIMITED;
  }

  boolean isTry() {
    return hasWaitLimit() && message.getWaitMs() == 0 || options.ticket != null;
  }

  boolean mayEnter(boolean byDefault) {
    return options.ticket == null
        && !message.getElection()
        && (options.isReentrant == null
            ? byDefault || options.within != null
            : options.isReentrant);
  }

  /** Whether a grant of this request has all that the inner one needs (N1). */
  boolean covers(LockRequest inner) {
    return inner.message.getDemandsList().stream()
        .allMatch(
            wanted -> message.getDemandsList().stream().anyMatch(held -> covers(held, wanted)));
  }

  private static boolean covers(Demand held, Demand wanted) {
    return held.getLock().equals(wanted.getLock())
        && (held.getMode() == wanted.getMode()
            || held.getMode() == Mode.MODE_EXCLUSIVE && wanted.getMode() == Mode.MODE_SHARED)
        && held.getLimit() == wanted.getLimit()
        && held.getPermits() >= wanted.getPermits();
  }

  /** Throws if entering the grant of the outer request would ignore an option (N4). */
  void requireTermsOf(LockRequest outer) {
    var changed = new StringJoiner(", ");
    options.terms.forEach((name, value) -> {
      Object unset = value instanceof String ? "" : 0L;
      if (!value.equals(outer.options.terms.getOrDefault(name, unset))) {
        changed.add(name);
      }
    });
    if (changed.length() > 0) {
      throw Checks.invalid(
          "a request that enters the held lock " + this + " cannot change its " + changed);
    }
  }

  LockRequest asDetached() {
    if (message.getLockDelayMs() > 0
        || message.getHoldAtLeastMs() > 0
        || holdAtMostMs > 0
        || options.ticket != null) {
      throw Checks.invalid(
          "acquireDetached takes no lockDelay, holdAtLeast, holdAtMost or ticket:"
              + " set them in the request that takes the lock over");
    }
    return reentrant(false).withTiming(Timing.NONE);
  }

  /** Null removes the term. */
  private LockRequest withTerm(String name, Object value) {
    var terms = new TreeMap<>(options.terms);
    terms.compute(name, (key, before) -> value);
    return withOptions(it -> it.terms = terms);
  }

  /** The lock may be null. */
  LockRequest withEnclosing(HeldLock lock) {
    return withOptions(it -> it.within = lock);
  }

  LockRequest withTiming(Timing timing) {
    return withOptions(it -> it.timing = timing);
  }

  LockRequest at(DatabaseWork.Position position) {
    return withOptions(it -> it.position = position);
  }

  private LockRequest withOptions(Consumer<Options> change) {
    var changed = options.copy();
    change.accept(changed);
    return new LockRequest(
        message, wait, onQueued, waitsForRelease, holdAtMostMs, isBlock, changed);
  }

  LockRequest with(AcquireRequest.Builder changed) {
    return new LockRequest(
        changed.build(), wait, onQueued, waitsForRelease, holdAtMostMs, isBlock, options);
  }

  private static LockRequest all(Collection<String> names, Mode mode) {
    Checks.range("the number of locks", Checks.present("the names", names).size(), 1, 64);
    var request = EMPTY;
    for (var name : names) {
      request = request.add(name, Demand.newBuilder().setMode(mode));
    }
    return request;
  }

  private LockRequest add(String name, Demand.Builder demand) {
    Checks.range("the number of locks", message.getDemandsCount() + 1, 1, 64);
    if (names().contains(Checks.name(name))) {
      throw Checks.invalid("the request has the lock " + Checks.quote(name) + " twice");
    }
    return with(message.toBuilder().addDemands(demand.setLock(name)));
  }
}
