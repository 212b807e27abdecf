package lockmgr;

import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import lockmgr.LockException.Code;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class InterruptionTest extends NodeTestBase {
  private static Thread start(Runnable task) {
    var thread = new Thread(task);
    thread.start();
    return thread;
  }

  private static void untilInterrupted() {
    while (!Thread.currentThread().isInterrupted()) {
      LockSupport.park();
    }
  }

  @Test
  void interruptCancelsTheWait() throws Exception {
    other.acquire(name);
    var waiting = new FutureTask<>(() -> client.acquire(name));
    var thread = start(waiting);
    untilLockHas(1, 1);
    thread.interrupt();
    assertInstanceOf(
        InterruptedException.class,
        assertThrows(ExecutionException.class, waiting::get).getCause());
    untilLockHas(1, 0);
  }

  @Test
  void uninterruptibleWaitKeepsItsPositionAndTheInterrupt() throws Exception {
    var blocker = other.acquire(name);
    var waiting =
        new FutureTask<>(() -> {
          try (var lock = client.acquireUninterruptibly(LockRequest.of(name))) {
            return Thread.currentThread().isInterrupted() ? lock.token() : Long.MAX_VALUE;
          }
        });
    var thread = start(waiting);
    untilLockHas(1, 1);
    var later = other.acquireAsync(name);
    untilLockHas(1, 2);
    thread.interrupt();
    blocker.close();
    assertTrue(later.get().token() > waiting.get());
  }

  @Test
  void interruptedThreadCanStillTryCheckReleaseAndClose() {
    Thread.currentThread().interrupt();
    assertThrows(InterruptedException.class, () -> client.acquire(name));
    Thread.currentThread().interrupt();
    var lock = client.tryAcquire(name).orElseThrow();
    assertTrue(client.verify(name, lock.token()).current());
    lock.close();
    assertEquals(0, client.check(name).holders().size());
    client.close();
    assertTrue(Thread.interrupted());
  }

  @Test
  void lossInterruptsWithLockAndReplacesTheFailure() {
    var error =
        assertFails(
            Code.LOST,
            () ->
                client.withLock(
                    name,
                    lock -> {
                      forceRelease(name);
                      Thread.sleep(Long.MAX_VALUE);
                    }));
    assertEquals(Optional.of(LossReason.FORCED), error.lossReason());
    assertInstanceOf(InterruptedException.class, error.getSuppressed()[0]);
  }

  @Test
  void lossWithoutAnInterruptLeavesAChannelOpen(@TempDir Path directory) throws Exception {
    var request = LockRequest.of(name).interruptOnLoss(false).waitAtMost(LONG);
    try (var journal = FileChannel.open(directory.resolve("journal"), CREATE, WRITE)) {
      LockClient.Action<IOException> action =
          lock -> {
            lose(lock);
            journal.write(ByteBuffer.allocate(1));
          };
      assertFails(Code.LOST, () -> client.withLock(request, action));
      client.withLock(request, lock -> journal.write(ByteBuffer.allocate(1)));
      assertEquals(2, journal.size());
    }
  }

  @Test
  void lossWithoutAnInterruptKeepsThatOfAShutdown() {
    LockClient.Action<RuntimeException> action =
        lock -> {
          lose(lock);
          Thread.currentThread().interrupt();
        };
    assertFails(
        Code.LOST, () -> client.withLock(LockRequest.of(name).interruptOnLoss(false), action));
    assertTrue(Thread.interrupted());
  }

  /** Returns after the listeners, which start later than the interrupt of a loss. */
  private void lose(HeldLock lock) {
    var lost = new CompletableFuture<LossReason>();
    lock.onLost(lost::complete);
    forceRelease(name);
    lost.join();
  }

  @Test
  void withLockClearsOnlyItsOwnInterrupt() {
    LockClient.Action<RuntimeException> loseBoth =
        inner -> {
          forceRelease(name + "/inner");
          untilInterrupted();
          Thread.interrupted();
          forceRelease(name);
          untilInterrupted();
        };
    assertFails(
        Code.LOST,
        () ->
            client.withLock(
                name,
                outer -> {
                  assertFails(Code.LOST, () -> client.withLock(name + "/inner", loseBoth));
                  assertTrue(Thread.currentThread().isInterrupted());
                }));
    assertFalse(Thread.interrupted());
  }

  @Test
  void interruptOfTheProgramOutlastsThatOfTheLoss() throws Exception {
    var scope = Scope.enter((Entry) client.acquire(name));
    Thread.currentThread().interrupt();
    scope.interrupt();
    scope.close();
    assertTrue(Thread.interrupted());
  }

  @Test
  void lossDoesNotHideAnInterruptThatHasEndedTheAction() {
    LockClient.Action<RuntimeException> action =
        lock -> {
          // The loss comes after the action, so it interrupts nothing.
          ((Entry) lock).onEnd(() -> forceRelease(name));
          throw new InterruptedException();
        };
    assertFails(Code.LOST, () -> client.withLock(name, action));
    assertTrue(Thread.interrupted());
  }

  @Test
  void withLockPassesOnTheFailureAndReleases() throws Exception {
    var failure = new IOException("disk full");
    LockClient.Action<IOException> action =
        lock -> {
          throw failure;
        };
    assertSame(failure, assertThrows(IOException.class, () -> client.withLock(name, action)));
    assertEquals(0, other.check(name).holders().size());
    // The thread has left the task of that call, so these two do not wait for themselves.
    client.acquire(name);
    client.acquireAsync(name);
    untilLockHas(1, 1);
  }

  @Test
  void firstCloseReportsTheLoss() throws Exception {
    var lock = client.acquire(name);
    forceRelease(name);
    assertFails(Code.LOST, lock::close);
    lock.close();
    assertEquals(Optional.of(LossReason.FORCED), lock.release());
  }

  @Test
  void interruptEndsTheLoopOfWatch() throws Exception {
    try (var watch = client.watch(WatchFilter.lock(name))) {
      Thread.currentThread().interrupt();
      assertFails(Code.ABORTED, () -> watch.iterator().hasNext());
      assertTrue(Thread.interrupted());
      assertEquals(other.acquire(name).token(), watch.take().token());
    }
  }
}
