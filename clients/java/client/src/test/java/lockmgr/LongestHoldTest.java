package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import lockmgr.LockException.Code;
import org.junit.jupiter.api.Test;

class LongestHoldTest extends NodeTestBase {

  @Test
  void blockIsInterruptedAndItsEndCutsTheNoticeShort() throws Exception {
    var request =
        LockRequest.of(name).holdAtMost(Duration.ofMillis(200)).lockDelay(Duration.ofHours(1));
    var error =
        assertFails(
            Code.LOST, () -> client.withLock(request, lock -> new CountDownLatch(1).await()));
    assertTrue(error.getMessage().endsWith("(expired): it has reached its holdAtMost of 200 ms"));
    untilLockHas(0, 0);
  }

  @Test
  void holderReadsTheClockWhileTheLoopStandsStill() throws Exception {
    var lock = (Entry) client.acquire(LockRequest.of(name).holdAtMost(Duration.ofMillis(200)));
    var resumed = new CompletableFuture<Void>();
    lock.keeper.loop.post(resumed::join);
    Thread.sleep(201);
    var loss = lock.lossReason();
    resumed.complete(null);
    assertEquals(Optional.of(LossReason.EXPIRED), loss);
    other.acquire(name);
  }

  @Test
  void limitShortensTheRemainingTimeButIsNoRisk() throws Exception {
    try (var holder = patient(ENDPOINT).ttl(Duration.ofHours(1)).connect();
        var lock = holder.acquire(LockRequest.of(name).holdAtMost(LONG))) {
      assertTrue(lock.remaining().compareTo(LONG) <= 0);
      assertFalse(lock.isAtRisk());
    }
  }

  @Test
  void limitBelowTheMinimumHoldIsInvalidInEitherOrder() {
    var less = LONG.minusMillis(1);
    var request = LockRequest.of(name).holdAtLeast(less).holdAtMost(less);
    assertFails(Code.INVALID, () -> request.holdAtLeast(LONG));
    assertFails(Code.INVALID, () -> request.holdAtMost(less.minusMillis(1)));
  }
}
