package lockmgr;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.WeakReference;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import lockmgr.LockException.Code;
import org.junit.jupiter.api.Test;

class WithinTest extends NodeTestBase {
  private static final String FOREIGN_JOB = "a pool or a callback";

  private final LockRequest request = LockRequest.of(name);
  private final LockRequest between = LockRequest.of(name + "/between");

  private boolean isGranted() {
    return !other.check(name).holders().isEmpty();
  }

  private long tokenOf(LockRequest wanted) {
    return assertDoesNotThrow(() -> client.callWithLock(wanted, HeldLock::token));
  }

  private CompletableFuture<Long> tokenAsync(LockRequest wanted) {
    return client.withLockAsync(wanted, lock -> completedFuture(lock.token()));
  }

  private boolean gets(LockRequest wanted) {
    var attempt = client.tryAcquire(wanted);
    attempt.ifPresent(HeldLock::close);
    return attempt.isPresent();
  }

  /** The only thread of the pool is busy, so the pool runs the job on the calling thread. */
  private static void runByCaller(Runnable job) {
    var policy = new ThreadPoolExecutor.CallerRunsPolicy();
    var pool = new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new SynchronousQueue<>(), policy);
    var caller = new CompletableFuture<Thread>();
    pool.execute(caller::join);
    try {
      pool.execute(() -> {
        caller.complete(Thread.currentThread());
        job.run();
      });
      assertSame(Thread.currentThread(), caller.join());
    } finally {
      pool.shutdown();
    }
  }

  @Test
  void stageEntersWhetherOrNotTheEarlierOneWasComplete() throws Exception {
    for (boolean wasComplete : new boolean[] {true, false}) {
      var load = wasComplete ? completedFuture("row") : new CompletableFuture<String>();
      var outer = new CompletableFuture<Long>();
      var inner =
          client.withLockAsync(
              request,
              lock -> {
                var stage = load.thenCompose(row -> tokenAsync(request.within(lock)));
                outer.complete(lock.token());
                return stage;
              });
      long token = outer.get();
      load.complete("row");
      assertEquals(token, inner.get());
      assertFalse(isGranted());
    }
  }

  @Test
  void laterStageWithoutWithinWaitsForItsOwnLock() throws Exception {
    var load = new CompletableFuture<String>();
    var begun = new CompletableFuture<HeldLock>();
    var inner =
        client.withLockAsync(
            request,
            lock -> {
              var stage = load.thenCompose(row -> tokenAsync(request.reentrant(true)));
              begun.complete(lock);
              return stage;
            });
    var outer = begun.get();
    load.complete("row");
    untilLockHas(1, 1);
    outer.release();
    assertNotEquals(outer.token(), inner.get());
  }

  @Test
  void everyCallEntersFromAnExecutor() throws Exception {
    var pool = Executors.newFixedThreadPool(3);
    try (var outer = client.acquire(request)) {
      var inside = request.within(outer);
      List<Callable<HeldLock>> ways =
          List.of(
              () -> client.acquire(inside),
              () -> client.acquireUninterruptibly(inside),
              () -> client.tryAcquire(inside).orElseThrow(),
              () -> client.acquireAsync(inside).get(),
              () -> client.tryAcquireAsync(inside).get().orElseThrow(),
              () -> client.callWithLock(inside, lock -> lock),
              () -> client.withLockAsync(inside, CompletableFuture::completedFuture).get());
      for (var entered : pool.invokeAll(ways)) {
        assertEquals(outer.token(), entered.get().token());
        entered.get().close();
      }
      assertTrue(isGranted());
    }
    assertFalse(isGranted());
    pool.shutdown();
  }

  @Test
  void optionsInAnyOrderKeepTheLock() throws Exception {
    try (var outer = client.acquire(request)) {
      var inside = request.within(outer).reentrant(true).threadBound(true).metadata("");
      assertTrue(gets(inside.priority(1)));
      assertSame(outer, inside.ticket("ticket").options.within);
    }
  }

  @Test
  void partsOfParallelStreamEnterAndTakeTurnsAtAnotherLock() throws Exception {
    var running = new AtomicInteger();
    LockClient.Action<RuntimeException> alone =
        lock -> {
          assertEquals(1, running.incrementAndGet());
          client.check(name);
          running.decrementAndGet();
        };
    client.withLock(
        request,
        outer ->
            IntStream.range(0, 32)
                .parallel()
                .forEach(part -> {
                  assertEquals(outer.token(), tokenOf(request.within(outer)));
                  assertDoesNotThrow(() -> client.withLock(between.within(outer), alone));
                }));
  }

  @Test
  void jobsOfAnotherHolderDoNotEnterTheLocksOfTheirThread() throws Exception {
    var bound = LockRequest.of(name + "/bound").reentrant(true).threadBound(true);
    var own = client.acquireAsync(between).get();
    var ended = client.withLockAsync(request, CompletableFuture::completedFuture).get();
    Runnable job =
        () -> {
          assertTrue(gets(between.within(own)));
          for (var foreign : List.of(request.reentrant(true), bound)) {
            for (var named : List.of(own, ended)) {
              assertFalse(gets(foreign.within(named)));
              var inner = LockRequest.of(name + "/inner").within(named);
              assertDoesNotThrow(() -> client.withLock(inner, it -> assertFalse(gets(foreign))));
            }
          }
        };
    try (var held = client.acquire(bound.within(own))) {
      client.withLock(
          request,
          lock -> {
            runByCaller(job);
            var signal = new CompletableFuture<Void>();
            var stage = signal.thenRun(job);
            signal.complete(null);
            stage.join();
            // The thread alone cannot tell this job from the holder.
            runByCaller(() -> assertTrue(gets(request.reentrant(true))));
          });
      assertTrue(gets(bound));
    }
  }

  @Test
  void lockThatOnlyTheThreadHasNestedIsNoWayIntoTheOuterOne() throws Exception {
    client.withLock(
        request,
        outer -> {
          LockClient.Action<RuntimeException> job =
              lock -> assertFails(Code.DEADLOCK, () -> client.acquire(request.within(lock)));
          runByCaller(() -> assertDoesNotThrow(() -> client.withLock(between, job)));
          try (var lock = client.acquire(between.within(outer))) {
            assertEquals(outer.token(), tokenOf(request.within(lock)));
          }
        });
  }

  @Test
  void jobWaitsForTheLockOfItsThreadInsteadOfFailing() throws Exception {
    try (var own = client.acquireAsync(between).get()) {
      var job =
          client.callWithLock(
              request,
              lock -> {
                var started = tokenAsync(request.within(own));
                untilLockHas(1, 1);
                return started;
              });
      assertTrue(job.get() > own.token());
    }
  }

  @Test
  void blockingRequestDoesNotGiveItsTaskToTheThread() throws Exception {
    var outer = client.acquireAsync(between).get();
    var passed = client.acquire(request.within(outer));
    var worker =
        new FutureTask<>(() -> {
          untilLockHas(1, 1);
          return passed.release();
        });
    new Thread(worker).start();
    assertTrue(tokenOf(request) > passed.token());
    assertEquals(Optional.empty(), worker.get());
  }

  @Test
  void deadlockNamesForeignJobsOnlyIfTheThreadHasNestedTheRequest() throws Exception {
    client.withLock(
        request,
        lock -> {
          var byThread = assertFails(Code.DEADLOCK, () -> client.acquire(request));
          assertTrue(byThread.getMessage().contains(FOREIGN_JOB), byThread.getMessage());
          var inside = request.within(lock);
          List<Callable<?>> ways =
              List.of(
                  () -> client.acquire(inside.reentrant(false)),
                  () -> client.campaign(inside),
                  () -> client.acquireDetached(inside, LONG));
          for (var way : ways) {
            var named = assertFails(Code.DEADLOCK, way::call);
            assertFalse(named.getMessage().contains(FOREIGN_JOB), named.getMessage());
          }
        });
    try (var plain = client.acquire(request)) {
      var ofTask = assertFails(Code.DEADLOCK, () -> client.acquire(request));
      assertTrue(ofTask.getMessage().contains(FOREIGN_JOB), ofTask.getMessage());
    }
  }

  @Test
  void namedTaskEntersOnlyItsOwnGrant() throws Exception {
    try (var outer = client.acquire(request.task("own"));
        var entry = client.acquire(request.within(outer))) {
      assertTrue(gets(request.within(entry).task("own")));
      assertFalse(gets(request.within(entry).task("another")));
    }
  }

  @Test
  void lostLockRefusesAnEntryAndStillLeadsToTheOuterOne() throws Exception {
    try (var outer = client.acquireAsync(request).get()) {
      var lost = client.acquire(between.within(outer).holdAtMost(Duration.ofMillis(1)));
      lost.awaitEnd(LONG);
      client.check(name);
      assertFails(Code.LOST, () -> client.acquire(between.within(lost)));
      assertTrue(gets(request.within(lost)));
      assertFails(Code.DEADLOCK, () -> client.acquire(request.within(lost).reentrant(false)));
      lost.release();
      assertFalse(gets(request.within(lost)));
    }
  }

  @Test
  void requestThatRacesWithTheReleaseEntersOrWaits() throws Exception {
    var pool = Executors.newSingleThreadExecutor();
    for (int round = 0; round < 100; round++) {
      var outer = client.acquire(request);
      var release = pool.submit(outer::release);
      HeldLock inner;
      do {
        inner = client.acquire(request.within(outer));
        assertTrue(inner.isHeld());
        inner.close();
      } while (inner.token() == outer.token());
      assertEquals(Optional.empty(), release.get());
    }
    pool.shutdown();
  }

  @Test
  void onlyLocksOfThisClientAreAccepted() throws Exception {
    var types = new Class<?>[] {HeldLock.class};
    var fake =
        (HeldLock) Proxy.newProxyInstance(getClass().getClassLoader(), types, (a, b, c) -> null);
    // A test of a program may pass its double of a lock to its double of a client.
    var withFake = request.within(fake);
    var refusal = assertFails(Code.INVALID, () -> client.acquire(withFake));
    assertTrue(refusal.getMessage().contains(fake.getClass().getName()));
    try (var foreign = other.acquire(request)) {
      refusal = assertFails(Code.INVALID, () -> client.acquireAsync(request.within(foreign)));
      assertTrue(refusal.getMessage().contains("another client"));
    }
    assertFails(Code.INVALID, () -> request.within(null));
  }

  @Test
  void closeOnAnotherThreadDoesNotWaitForTheBlockThatItIsWithin() {
    LockClient.Action<RuntimeException> outer =
        lock -> {
          var inside = between.within(lock);
          Runnable worker =
              () -> assertFails(Code.LOST, () -> client.withLock(inside, it -> client.close()));
          CompletableFuture.runAsync(worker).join();
          assertTrue(isGranted());
        };
    var lost = assertFails(Code.LOST, () -> client.withLock(request, outer));
    assertEquals(0, lost.getSuppressed().length);
    assertFalse(isGranted());
  }

  @Test
  void chainOfRequestsDoesNotKeepEndedLocksInMemory() throws Exception {
    var lock = client.acquire(request);
    var first = new WeakReference<>(lock);
    for (int step = 0; step < 4; step++) {
      var next = client.acquire(LockRequest.of(name + "/" + step).within(lock));
      lock.close();
      lock = next;
    }
    until(() -> {
      System.gc();
      return first.get() == null;
    });
    lock.close();
  }
}
