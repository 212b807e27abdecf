package lockmgr;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.Phaser;
import java.util.concurrent.TimeUnit;

/** Waits for the futures of the loop. Each caller gets an exception with its own stack. */
final class Futures {
  private Futures() {}

  static <T> T get(CompletableFuture<T> future) throws InterruptedException {
    if (mayRunOtherTasks(future)) {
      endOf(future).awaitAdvanceInterruptibly(0);
    }
    try {
      return future.get();
    } catch (ExecutionException failure) {
      throw unwrap(failure.getCause());
    }
  }

  /** Leaves an interrupt set. */
  static <T> T join(CompletableFuture<T> future) {
    try {
      return await(future);
    } catch (CompletionException failure) {
      throw unwrap(failure);
    }
  }

  /** Is {@code future.join()}, but runs no other task on this thread. */
  static <T> T await(CompletableFuture<T> future) {
    if (mayRunOtherTasks(future)) {
      endOf(future).awaitAdvance(0);
    }
    return future.join();
  }

  /** A pool's thread runs queued tasks while it waits for a future. They would enter its locks. */
  private static boolean mayRunOtherTasks(CompletableFuture<?> future) {
    return ForkJoinTask.inForkJoinPool() && !future.isDone();
  }

  /** Unlike a latch, a phaser lets the pool start a spare thread. */
  private static Phaser endOf(CompletableFuture<?> future) {
    var end = new Phaser(1);
    future.whenComplete((value, failure) -> end.arrive());
    return end;
  }

  static LockException unwrap(Throwable failure) {
    return causeOf(failure) instanceof LockException known
        ? known.copy()
        : new LockException(LockException.Code.INTERNAL, failure.toString(), failure);
  }

  static Throwable causeOf(Throwable failure) {
    return failure instanceof CompletionException && failure.getCause() != null
        ? failure.getCause()
        : failure;
  }

  /** Returns a timeout in nanoseconds, from 0 to 292 years. */
  static long nanos(Duration timeout) {
    return Math.max(0, TimeUnit.NANOSECONDS.convert(Checks.present("the timeout", timeout)));
  }
}
