package lockmgr;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongSupplier;

/**
 * The clock of all deadlines, in milliseconds. It never goes back, and does not depend on the time
 * of day. On Linux it counts the time in which the machine is suspended, which {@link
 * System#nanoTime} leaves out.
 */
final class Clock {
  /**
   * Timers stand still during a suspension, so a wait for a deadline reads the clock this often.
   */
  static final long RESUME_CHECK_MS = 250;

  static final long UNKNOWN = Long.MIN_VALUE;

  /** The uptime has steps of 10 ms, which must not look like a suspension. */
  private static final long SUSPENSION_MS_MIN = 20;

  private static final boolean IS_LINUX = System.getProperty("os.name").equals("Linux");
  private static final Clock SYSTEM =
      new Clock(() -> Math.floorDiv(System.nanoTime(), 1_000_000), Clock::readUptime);

  private static final byte[] UPTIME_TEXT = new byte[64];
  private static RandomAccessFile uptimeFile;

  private final LongSupplier running;
  private final LongSupplier uptime;
  private final AtomicLong firstOffset = new AtomicLong(UNKNOWN);
  private final AtomicLong suspendedMs = new AtomicLong();
  private volatile long readAt = UNKNOWN;

  Clock(LongSupplier running, LongSupplier uptime) {
    this.running = running;
    this.uptime = uptime;
  }

  static long now() {
    return SYSTEM.read();
  }

  long read() {
    long now = running.getAsLong();
    // Suspending and resuming take longer than a millisecond on the running clock.
    if (now != readAt) {
      long up = uptimeIfReadable();
      if (up != UNKNOWN) {
        // Never too high: the uptime is rounded down, and is read first.
        long offset = up - running.getAsLong();
        firstOffset.compareAndSet(UNKNOWN, offset);
        suspendedMs.accumulateAndGet(
            offset - firstOffset.get(),
            (known, read) -> read >= known + SUSPENSION_MS_MIN ? read : known);
      }
      readAt = now;
    }
    return running.getAsLong() + suspendedMs.get();
  }

  /** With too many open files or a full heap, the next reading makes up for this one. */
  private long uptimeIfReadable() {
    try {
      return uptime.getAsLong();
    } catch (RuntimeException | Error unreadable) {
      return UNKNOWN;
    }
  }

  /**
   * Returns CLOCK_BOOTTIME. The file stays open, so that a reading needs no memory. Unlike a
   * channel, it also works on an interrupted thread.
   */
  static synchronized long readUptime() {
    if (!IS_LINUX) {
      return UNKNOWN;
    }
    try {
      if (uptimeFile == null) {
        uptimeFile = new RandomAccessFile("/proc/uptime", "r");
      }
      uptimeFile.seek(0);
      int length = uptimeFile.read(UPTIME_TEXT);
      // The text begins with the seconds, which have two decimals.
      long hundredths = 0;
      for (int i = 0; i < length; i++) {
        if (UPTIME_TEXT[i] == ' ') {
          return i > 3 && UPTIME_TEXT[i - 3] == '.' ? hundredths * 10 : UNKNOWN;
        } else if (UPTIME_TEXT[i] != '.') {
          hundredths = hundredths * 10 + UPTIME_TEXT[i] - '0';
        }
      }
      return UNKNOWN;
    } catch (IOException unreadable) {
      return UNKNOWN;
    }
  }
}
