package lockmgr;

import java.time.Duration;

/**
 * Tells the work of {@link LockClient#runAsLeader} or {@link LockClient#sharePartitions} that it
 * must return: its lock is lost or is asked to yield, its partition moves, the call ends, or the
 * client closes. The work is never interrupted.
 *
 * <p>Any thread may use the signal. It also fires when the work has ended by itself, and it is
 * never reset.
 */
public interface StopSignal {
  /**
   * Returns whether the work must stop. It reads the clock, so it is correct immediately after a
   * pause of the process.
   */
  boolean isRequested();

  /**
   * Waits until the work must stop, but at most for the timeout. Use it instead of {@code
   * Thread.sleep}.
   *
   * @return whether the work must stop
   * @throws InterruptedException if the program interrupts this thread
   */
  boolean await(Duration timeout) throws InterruptedException;
}
