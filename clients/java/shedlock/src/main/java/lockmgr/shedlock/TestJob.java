package lockmgr.shedlock;

import lockmgr.LockRequest;
import lockmgr.LossReason;

/**
 * Gives {@link LockmgrLockProvider#currentLock()} a result in a unit test. It needs no node, and
 * excludes no other job.
 *
 * <pre>{@code
 * try (var job = TestJob.start("report", 42)) {
 *   reports.hourlyReport();
 * }
 * }</pre>
 */
public final class TestJob implements AutoCloseable {
  private final JobLock lock;

  private TestJob(JobLock lock) {
    this.lock = lock;
  }

  /** Makes this the current lock of the calling thread, until {@link #close}. */
  public static TestJob start(String name, long token) {
    // This checks the name.
    LockRequest.of(name);
    if (token < 1) {
      throw new IllegalArgumentException("invalid token: " + token + " (minimum 1)");
    }
    var lock = new JobLock(() -> 0, name, token, Long.MAX_VALUE);
    LockmgrLockProvider.runningJobs().addLast(lock);
    return new TestJob(lock);
  }

  /** Lets the job lose its lock, and starts its listeners. Any thread may call it. */
  public synchronized void lose() {
    lock.lose(LossReason.FORCED, "the test has taken it away");
    lock.watch();
  }

  /** Ends the job. */
  @Override
  public void close() {
    lock.unlock();
  }
}
