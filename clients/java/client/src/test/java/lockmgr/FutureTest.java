package lockmgr;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.stream.IntStream;
import lockmgr.LockException.Code;
import lockmgr.internal.net.Credentials;
import lockmgr.internal.net.Directory;
import org.junit.jupiter.api.Test;

class FutureTest extends NodeTestBase {
  private static Throwable failureOf(CompletableFuture<?> future) {
    return assertThrows(ExecutionException.class, future::get).getCause();
  }

  private static Code codeOf(CompletableFuture<?> future) {
    return assertInstanceOf(LockException.class, failureOf(future)).code();
  }

  @Test
  void anyEndOfTheFutureCancelsTheWait() throws Exception {
    other.acquire(name);
    var cancelled = client.acquireAsync(name);
    var timedOut = client.campaignAsync(LockRequest.of(name));
    var completed = client.acquireAsync(name);
    var block = client.withLockAsync(LockRequest.of(name), lock -> new CompletableFuture<Void>());
    untilLockHas(1, 4);
    cancelled.cancel(false);
    timedOut.orTimeout(1, MILLISECONDS);
    completed.complete(null);
    block.cancel(false);
    untilLockHas(1, 0);
  }

  @Test
  void cancellationThatRacesWithTheGrantLeavesNoHolder() throws Exception {
    for (int round = 0; round < 40; round++) {
      var future = client.acquireAsync(name);
      Thread.sleep(round % 5);
      if (!future.cancel(false)) {
        future.get().close();
      }
      untilLockHas(0, 0);
    }
  }

  @Test
  void grantThatTheProgramNeverSawHasNoMinimumHold() throws Exception {
    long longMs = LONG.toMillis();
    var credentials = new Credentials(false, null, null, null, null, null, null);
    var keeper =
        new Keeper(
            Settings.of("test", "", longMs, longMs, longMs, true, longMs, false),
            Directory.of(ENDPOINT, credentials),
            new Workers());
    keeper.start();
    keeper.outages.connected.get();
    try {
      var acquisition =
          new Acquisition(
              keeper, LockRequest.of(name).holdAtLeast(Duration.ofHours(1)), new Ancestry(false));
      keeper.loop.post(acquisition::start);
      acquisition.result.get();
      acquisition.abandon();
      untilLockHas(0, 0);
    } finally {
      keeper.loop.post(keeper::close);
    }
  }

  @Test
  void withLockAsyncHoldsUntilTheStageCompletes() throws Exception {
    var work = new CompletableFuture<String>();
    var result = client.withLockAsync(LockRequest.of(name), lock -> work);
    untilLockHas(1, 0);
    assertEquals(Optional.empty(), other.tryAcquireAsync(LockRequest.of(name)).get());
    work.complete("done");
    assertEquals("done", result.get());
    assertTrue(other.tryAcquire(name).isPresent());
  }

  @Test
  void withLockAsyncReportsFailuresAndLosses() {
    var request = LockRequest.of(name);
    var thrown =
        client.withLockAsync(
            request,
            lock -> {
              throw new IllegalStateException();
            });
    assertInstanceOf(IllegalStateException.class, failureOf(thrown));
    assertEquals(Code.INVALID, codeOf(client.withLockAsync(request, lock -> null)));
    assertEquals(
        Code.DEADLOCK, codeOf(client.withLockAsync(request, lock -> client.acquireAsync(name))));
    var lost =
        client.withLockAsync(request, lock -> CompletableFuture.runAsync(() -> forceRelease(name)));
    assertEquals(Code.LOST, codeOf(lost));
  }

  @Test
  void moreReleasesThanMayBeOpenAtOnceAllArrive() {
    var futures =
        IntStream.range(0, 1200).mapToObj(i -> client.acquireAsync(name + "/" + i)).toList();
    var locks = futures.stream().map(CompletableFuture::join).toList();
    for (var release : locks.stream().map(HeldLock::releaseAsync).toList()) {
      assertEquals(Optional.empty(), release.join());
    }
    assertTrue(other.tryAcquire(name + "/1199").isPresent());
  }

  @Test
  void callsAfterTheCloseFail() throws Exception {
    var lock = client.acquire(name);
    client.close();
    assertEquals(Code.CLOSED, codeOf(client.acquireAsync(name)));
    assertFails(Code.CLOSED, () -> client.check(name));
    assertFails(Code.CLOSED, () -> client.observe(name));
    assertEquals(Optional.of(LossReason.CLOSED), lock.releaseAsync().get());
  }
}
