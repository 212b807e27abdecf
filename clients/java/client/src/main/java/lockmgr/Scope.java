package lockmgr;

import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * The time in which a thread runs the function of {@code withLock}. Its requests are nested in that
 * lock, and a loss can interrupt it.
 */
final class Scope implements AutoCloseable {
  private static final ThreadLocal<Scope> INNERMOST = new ThreadLocal<>();

  /** The lock whose listener this thread runs. Its block may wait for that listener. */
  private static final ThreadLocal<Entry> LISTENED = new ThreadLocal<>();

  private final Scope outer = INNERMOST.get();
  private final Scope outermost = outer == null ? this : outer.outermost;
  private final Thread thread = Thread.currentThread();
  private final Entry entry;
  private final Entry boundary;

  /** Not a monitor, because an interrupt may block while it closes a channel. */
  private final ReentrantLock guard = outer == null ? new ReentrantLock() : outer.guard;

  private boolean isLeft;
  private volatile boolean hasInterrupted;

  /** In the outermost scope: how many open scopes have interrupted the thread. */
  private int interrupts;

  /** In the outermost scope: whether an interrupt was set before the first of those. */
  private boolean wasInterrupted;

  private Scope(Entry entry) {
    this.entry = entry;
    boundary = entry.ancestry.isWithin ? entry : boundary();
  }

  static Scope enter(Entry entry) {
    var scope = new Scope(entry);
    INNERMOST.set(scope);
    return scope;
  }

  /** Returns the lock of the innermost scope of this thread. */
  static Optional<Entry> entry() {
    return Optional.ofNullable(INNERMOST.get()).map(scope -> scope.entry);
  }

  /** Returns the locks of all scopes of this thread, the innermost first. */
  static Stream<Entry> entries() {
    return Stream.iterate(INNERMOST.get(), Objects::nonNull, scope -> scope.outer)
        .map(scope -> scope.entry);
  }

  /**
   * Returns the lock of the innermost scope with {@code within}, or null. What this thread has
   * acquired outside that scope may belong to another job.
   */
  static Entry boundary() {
    var scope = INNERMOST.get();
    return scope == null ? null : scope.boundary;
  }

  /** Returns the running blocks that may wait for this thread, of all clients. */
  static List<Entry> blocks() {
    var inner = entry().orElseGet(LISTENED::get);
    return inner == null ? List.of() : blocksOf(inner).toList();
  }

  /** Returns the running blocks among the entry and those that it was requested in. */
  static Stream<Entry> blocksOf(Entry inner) {
    return Stream.concat(Stream.of(inner), inner.ancestry.blocks.stream())
        .filter(Entry::isRunningBlock);
  }

  static void runListener(Entry entry, Runnable listener) {
    try {
      LISTENED.set(entry);
    } catch (OutOfMemoryError full) {
      // The listener must still learn of the loss.
    }
    try {
      listener.run();
    } finally {
      LISTENED.remove();
    }
  }

  /** Runs the function of the block. {@link CallStack} looks for this method by its name. */
  <T, E extends Exception> T run(LockClient.Call<T, E> function) throws E, InterruptedException {
    return function.call(entry);
  }

  /** Interrupts the thread, unless it has left the scope. */
  void interrupt() {
    guard.lock();
    try {
      if (!isLeft) {
        if (outermost.interrupts++ == 0) {
          outermost.wasInterrupted = thread.isInterrupted();
        }
        hasInterrupted = true;
        thread.interrupt();
      }
    } finally {
      guard.unlock();
    }
  }

  boolean hasInterrupted() {
    return hasInterrupted;
  }

  @Override
  public void close() {
    guard.lock();
    try {
      isLeft = true;
      if (hasInterrupted) {
        Thread.interrupted();
        // The interrupt may also stand for the loss of an outer lock, or for one of the program.
        if (--outermost.interrupts > 0 || outermost.wasInterrupted) {
          thread.interrupt();
        }
      }
    } finally {
      guard.unlock();
    }
    if (outer == null) {
      INNERMOST.remove();
    } else {
      INNERMOST.set(outer);
    }
  }
}
