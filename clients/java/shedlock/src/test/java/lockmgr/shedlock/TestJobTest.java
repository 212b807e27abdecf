package lockmgr.shedlock;

import static lockmgr.shedlock.LockmgrLockProvider.currentLock;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.CountDownLatch;
import lockmgr.LockException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class TestJobTest {
  @Test
  void jobReadsTheInnermostTokenUntilTheTestJobEnds() {
    try (var outer = TestJob.start("report", 42)) {
      try (var inner = TestJob.start("mail", 43)) {
        assertEquals("mail", currentLock().name());
        assertEquals(43, currentLock().token());
      }
      assertEquals(42, currentLock().token());
      assertTrue(currentLock().isHeld());
    }
    assertThrows(IllegalStateException.class, LockmgrLockProvider::currentLock);
  }

  @Test
  void jobLearnsOfTheLoss() throws InterruptedException {
    try (var job = TestJob.start("report", 42)) {
      var told = new CountDownLatch(1);
      currentLock().onLost(told::countDown);
      job.lose();
      assertFalse(currentLock().isHeld());
      var error = assertThrows(LockException.class, currentLock()::throwIfLost);
      assertEquals(LockException.Code.LOST, error.code());
      told.await();
    }
  }

  @Test
  void tokenThatNoGrantHasIsRejected() {
    var error = assertThrows(IllegalArgumentException.class, () -> TestJob.start("report", 0));
    assertEquals("invalid token: 0 (minimum 1)", error.getMessage());
  }
}
