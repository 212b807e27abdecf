package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import lockmgr.Observation.Outcome;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The queue of the observer. The shared scenarios test the events. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ObserverTest {
  @Test
  void aBlockedObserverMissesOnlyTheEventsBeyondTheLimit() throws InterruptedException {
    var request = LockRequest.of("a");
    var count = new AtomicInteger();
    var holds = new AtomicInteger();
    var resume = new Semaphore(0);
    var workers = new Workers();
    var observations =
        new Observations(
            event -> {
              if (event instanceof Observation.Hold) {
                holds.incrementAndGet();
              } else if (count.incrementAndGet() == 1) {
                resume.acquireUninterruptibly();
              }
            },
            workers);
    var first = observations.time(request);
    first.endRequest(Outcome.GRANTED);
    NodeTestBase.until(() -> count.get() == 1);
    for (int event = 0; event < Observations.QUEUED_MAX + 5; event++) {
      observations.time(request).endRequest(Outcome.BUSY);
    }
    resume.release();
    NodeTestBase.until(() -> count.get() > 1);
    first.endHold(null);
    NodeTestBase.until(() -> holds.get() == 1);
    assertEquals(1 + Observations.QUEUED_MAX, count.get());
    workers.dismiss();
  }
}
