package lockmgr;

import java.time.Duration;
import java.util.Iterator;

/**
 * A stream of changes, in order and without gaps or repeats, also after a reconnect. One thread
 * reads it, and any thread may close it. Reading throws {@code REVISION_GONE} if the service no
 * longer has the next changes.
 *
 * @param <T> the items
 */
public interface Watch<T> extends Iterable<T>, AutoCloseable {
  /** Returns the revision at which the watch became active. All later changes are delivered. */
  long startRevision();

  /** Waits for the next item. Throws {@code CLOSED} if the watch or the client is closed. */
  T take() throws InterruptedException;

  /**
   * Waits for the next item like {@link #take()}, but returns null if no item arrives within the
   * timeout.
   */
  T poll(Duration timeout) throws InterruptedException;

  /**
   * Returns an iterator that waits for each item, and ends when the watch or the client is closed.
   * If the thread is interrupted, it throws {@code ABORTED} and leaves the interrupt set.
   */
  @Override
  Iterator<T> iterator();

  /** Ends the watch. */
  @Override
  void close();
}
