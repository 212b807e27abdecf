package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;
import java.util.stream.LongStream;
import lockmgr.LockException.Code;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** What the shared scenarios cannot show of runAsLeader and sharePartitions. */
class WorkLoopTest extends NodeTestBase {
  private final Logger log = Logger.getLogger("lockmgr");
  private final List<String> warnings = new CopyOnWriteArrayList<>();

  @BeforeEach
  void collectWarnings() {
    log.setFilter(line -> {
      if (line.getMessage().startsWith("the work for \"" + name)) {
        warnings.add(line.getMessage().replace(name, "name"));
      }
      return false;
    });
  }

  @AfterEach
  void restoreLog() {
    log.setFilter(null);
  }

  private void assertFree(String lock) {
    assertEquals(List.of(), other.check(lock).holders());
  }

  @Test
  void anInterruptOfTheCallerStopsTheWorkWithoutInterruptingIt() {
    var caller = Thread.currentThread();
    var hasEnded = new AtomicBoolean();
    LockClient.LeaderWork work =
        (lock, stop) -> {
          caller.interrupt();
          assertTrue(stop.await(LONG));
          caller.interrupt();
          Thread.sleep(100);
          hasEnded.set(lock.isHeld());
        };
    assertThrows(InterruptedException.class, () -> client.runAsLeader(name, "", work));
    assertTrue(hasEnded.get());
    assertFalse(Thread.interrupted());
    assertFree(name);
  }

  @Test
  void aLossWakesTheWorkAndAnErrorThatReportsItIsNotLogged() throws InterruptedException {
    var runs = new AtomicInteger();
    client.runAsLeader(
        name,
        "",
        (lock, stop) -> {
          if (runs.incrementAndGet() == 1) {
            forceRelease(name);
            assertTrue(stop.await(LONG.multipliedBy(2)));
            Thread.sleep(100);
            lock.throwIfLost();
          }
          client.close();
          throw new IOException("no flush");
        });
    assertEquals(
        List.of("the work for \"name\" failed while it stopped: java.io.IOException: no flush"),
        warnings);
  }

  @Test
  void workThatResignsOrInterruptsItselfHasFailedAndCancelsNothing() throws InterruptedException {
    var runs = new AtomicInteger();
    client.runAsLeader(
        name,
        "",
        (lock, stop) -> {
          switch (runs.incrementAndGet()) {
            case 1 -> {
              lock.resign();
              assertTrue(stop.isRequested());
            }
            case 2 -> {
              Thread.currentThread().interrupt();
              throw new InterruptedException("own");
            }
            default -> client.close();
          }
        });
    assertEquals(
        List.of(
            "the work for \"name\" returned before it was told to stop, and starts again in 1s",
            "the work for \"name\" failed, and starts again in 2s: "
                + "java.lang.InterruptedException: own"),
        warnings);
  }

  @Test
  void anErrorEndsTheLoopAfterTheOtherWorkHasStopped() {
    var error = new StackOverflowError();
    var begun = new CountDownLatch(3);
    var stopped = new AtomicInteger();
    LockClient.PartitionWork work =
        (partition, _, stop) -> {
          begun.countDown();
          begun.await();
          if (partition == 0) {
            throw error;
          }
          stop.await(LONG);
          Thread.sleep(100);
          stopped.incrementAndGet();
        };
    assertSame(error, assertThrows(Error.class, () -> client.sharePartitions(name, 3, work)));
    assertEquals(2, stopped.get());
    List.of("/members", "/partitions/0", "/partitions/1").forEach(lock -> assertFree(name + lock));
  }

  @Test
  void anErrorOfWorkThatStopsIsNotHiddenAndNeitherIsTheInterrupt() {
    var caller = Thread.currentThread();
    LockClient.LeaderWork work =
        (_, stop) -> {
          caller.interrupt();
          stop.await(LONG);
          throw new StackOverflowError();
        };
    assertThrows(StackOverflowError.class, () -> client.runAsLeader(name, "", work));
    assertTrue(Thread.interrupted());
  }

  @Test
  void aShareOfTwoThousandPartitionsRunsOnVirtualThreads() throws InterruptedException {
    var running = new AtomicInteger();
    client.sharePartitions(
        name,
        2000,
        (_, _, stop) -> {
          assertTrue(Thread.currentThread().isVirtual());
          if (running.incrementAndGet() == 2000) {
            client.close();
          }
          stop.await(LONG.multipliedBy(2));
          running.decrementAndGet();
        });
    assertEquals(0, running.get());
    assertEquals(List.of(), warnings);
  }

  @Test
  void invalidArgumentsAreRejected() {
    var one = LockRequest.of(name);
    for (var request : List.of(one.and("b"), one.ticket("t"), one.waitForRelease(false))) {
      assertFails(Code.INVALID, () -> client.runAsLeader(request, (_, _) -> {}));
    }
    assertFails(Code.INVALID, () -> client.runAsLeader(one, null));
    assertFails(Code.INVALID, () -> client.sharePartitions(name, 1, null));
    assertFails(Code.INVALID, () -> client.sharePartitions("g".repeat(500), 1, (_, _, _) -> {}));
  }

  @Test
  void aPauseDoublesUpToItsLimitAndStartsAgainAfterFiveQuietMinutes() {
    var backoff = new Backoff();
    var pauses = LongStream.range(0, 2000).map(_ -> backoff.next(0)).boxed().toList();
    assertEquals(List.of(1000L, 2000L, 4000L, 8000L, 16_000L, 30_000L), pauses.subList(0, 6));
    assertEquals(30_000, pauses.getLast());
    assertEquals(30_000, backoff.next(329_999));
    assertEquals(1000, backoff.next(659_999));
  }
}
