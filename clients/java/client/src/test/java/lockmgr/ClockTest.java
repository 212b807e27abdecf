package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import lockmgr.internal.Cluster;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

class ClockTest {
  private static final long HOUR_MS = 3_600_000;

  private long running;
  private long uptime;
  private final Clock clock = new Clock(() -> running, () -> uptime);

  private long readAt(long runningMs, long uptimeMs) {
    running = runningMs;
    uptime = uptimeMs;
    return clock.read();
  }

  @Test
  void suspensionCountsButTheStepsOfTheUptimeDoNot() {
    assertEquals(9, readAt(9, 5000));
    assertEquals(10, readAt(10, 5010));
    assertEquals(60_011, readAt(11, 65_002));
    assertEquals(60_018, readAt(18, 65_002));
  }

  @Test
  void nextReadingMakesUpForAnUnreadableUptime() {
    assertEquals(1, readAt(1, Clock.UNKNOWN));
    assertEquals(2, readAt(2, 5000));
    assertEquals(3, readAt(3, Clock.UNKNOWN));
    assertEquals(1004, readAt(4, 6002));
  }

  @Test
  @EnabledOnOs(OS.LINUX)
  void interruptedThreadCanReadTheUptime() {
    Thread.currentThread().interrupt();
    long read = Clock.readUptime();
    assertTrue(Thread.interrupted() && read > 0);
  }

  @Test
  @EnabledOnOs(OS.LINUX)
  void uptimeIsInMillisecondsAndCurrent() throws Exception {
    long before = Clock.readUptime();
    Thread.sleep(30);
    double seconds = Double.parseDouble(Files.readString(Path.of("/proc/uptime")).split(" ")[0]);
    long between = Math.round(seconds * 1000);
    assertTrue(before < between && between <= Clock.readUptime());
  }

  @Test
  void leaseWithGrantIsLostAtItsDeadlineWithoutTimerAndStaysLost() {
    var losses = new ArrayList<Lease>();
    var live = new Lease(1, new Cluster(), Long.MAX_VALUE, losses::add);
    live.hasGrants = true;
    assertNull(live.loss());
    var lease = new Lease(2, new Cluster(), Clock.now(), losses::add);
    lease.hasGrants = true;
    lease.resume(Clock.now(), HOUR_MS);
    lease.extend(Long.MAX_VALUE);
    assertEquals(LossReason.EXPIRED, lease.lose(LossReason.REVOKED));
    assertEquals(List.of(lease), losses);
  }

  @Test
  void leaseWithoutGrantLapsesUntilTimelyWelcome() {
    var lease = new Lease(1, new Cluster(), Clock.now(), _ -> {});
    lease.extend(Long.MAX_VALUE);
    lease.resume(Clock.now() - HOUR_MS * 2 / 3, HOUR_MS);
    assertEquals(List.of(false, false), List.of(lease.isValid(), lease.isLost()));
    long sentAt = Clock.now() - HOUR_MS / 3;
    lease.resume(sentAt, HOUR_MS);
    assertTrue(lease.isValid());
    assertEquals(sentAt + HOUR_MS, lease.deadline());
  }
}
