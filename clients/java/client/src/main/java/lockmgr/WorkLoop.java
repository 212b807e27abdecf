package lockmgr;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import lockmgr.LockException.Code;
import lockmgr.internal.Leftovers;

/**
 * One call of {@code runAsLeader} or {@code sharePartitions}: decides when it ends, and what it
 * throws (S2 and S3 of PROTOCOL.md). The calling thread only coordinates, and each {@link Turn} has
 * a thread of its own. So the work can neither swallow the caller's interrupt nor cause one.
 */
final class WorkLoop {
  private static final Set<Code> PERMANENT =
      Set.of(Code.FORBIDDEN, Code.UNAUTHENTICATED, Code.INVALID, Code.UNSUPPORTED, Code.DEADLOCK);

  /** The client reports these itself. */
  private static final Set<Code> OF_OUTAGE = Set.of(Code.UNREACHABLE, Code.NO_QUORUM, Code.LOST);

  /**
   * Runs until the loop has ended. However it ends, it first stops its turns and waits for them.
   */
  interface Body {
    void run() throws InterruptedException;
  }

  private final Keeper keeper;
  private final CompletableFuture<Void> ownEnd = new CompletableFuture<>();
  private final CompletableFuture<Object> end;
  private Throwable failure;

  WorkLoop(Keeper keeper) {
    this.keeper = keeper;
    end = CompletableFuture.anyOf(ownEnd, keeper.refusal);
  }

  static boolean isOutage(LockException error) {
    return OF_OUTAGE.contains(error.code());
  }

  /** The cause may be null. Work often stops in a shutdown hook, where a logger is silent. */
  static void warn(String line, Throwable cause) {
    Leftovers.warn(Workers.LOGGER, line, cause);
  }

  void run(Body body) throws InterruptedException {
    boolean isCancelled = Thread.interrupted();
    try {
      if (!isCancelled) {
        body.run();
      }
    } catch (InterruptedException _) {
      isCancelled = true;
    } finally {
      ownEnd.complete(null);
    }
    isCancelled |= Thread.interrupted();
    var thrown = failure();
    if (thrown != null) {
      if (isCancelled) {
        Thread.currentThread().interrupt();
      }
      if (thrown instanceof Error error) {
        throw error;
      }
      throw Futures.unwrap(thrown);
    }
    if (isCancelled) {
      throw new InterruptedException("the call was interrupted, and its work has ended");
    }
  }

  boolean hasEnded() {
    return end.isDone();
  }

  /** Ends the loop. A {@link LockException} after the end is its consequence, and is dropped. */
  synchronized void fail(Throwable error) {
    if (error instanceof LockException ? !hasEnded() : !(failure instanceof Error)) {
      failure = error;
    }
    ownEnd.complete(null);
  }

  /** S3: returns the pause before the next attempt of a failed request, or ends the loop. */
  long afterError(String name, LockException error, Backoff backoff) {
    if (PERMANENT.contains(error.code())) {
      fail(error);
    }
    if (hasEnded() || isOutage(error)) {
      return Backoff.PAUSE_MS_MIN;
    }
    long pauseMs = backoff.next(Clock.now());
    warn(
        "a request for %s failed, and is repeated in %s: %s"
            .formatted(Checks.quote(name), Backoff.format(pauseMs), error),
        null);
    return pauseMs;
  }

  /** Returns early when the loop ends. */
  void pause(long pauseMs) throws InterruptedException {
    try {
      end.get(pauseMs, MILLISECONDS);
    } catch (TimeoutException _) {
      // The pause is over.
    } catch (ExecutionException impossible) {
      throw new AssertionError(impossible);
    }
  }

  /** Waits for the result of a request. Throws {@code ABORTED} if the loop ends first. */
  <T> T await(CompletableFuture<T> result) throws InterruptedException {
    Futures.get(CompletableFuture.anyOf(result, end));
    if (!result.isDone()) {
      throw new LockException(Code.ABORTED, "the loop has ended");
    }
    return Futures.join(result);
  }

  /** Returns null after a normal end. A client can also stop by itself, as with a broken build. */
  private synchronized Throwable failure() {
    var refusal = keeper.refusal.getNow(null);
    return failure != null || refusal == null || refusal.code() == Code.CLOSED ? failure : refusal;
  }
}
