package lockmgr;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import lockmgr.Observation.Mode;
import lockmgr.internal.Timing;

/**
 * Calls the observer of the program with one event after the other, on a thread of the workers. So
 * nothing that concerns a lock ever waits for it.
 */
final class Observations {
  static final int QUEUED_MAX = 100_000;

  /** Waking a thread for each event would cost a busy client more than the events do. */
  private static final long BATCH_MS = 10;

  private static final long FLUSH_MS_MAX = 2000;

  private final Consumer<? super Observation> observer;
  private final Workers workers;
  private final Job delivery = new Job(this::deliver);
  private List<Observation> queued = new ArrayList<>();
  private boolean isDelivering;
  private boolean hasDropped;
  private boolean hasThrown;

  /** The observer may be null. */
  Observations(Consumer<? super Observation> observer, Workers workers) {
    this.observer = observer;
    this.workers = workers;
  }

  /** Begins a request. */
  Timing time(LockRequest request) {
    return observer == null ? Timing.NONE : new Timing(this::add, request.names(), modeOf(request));
  }

  /** Waits for a bounded time until the observer has all events. Leaves an interrupt set. */
  synchronized void flush() {
    long endAt = System.nanoTime() + MILLISECONDS.toNanos(FLUSH_MS_MAX);
    boolean isInterrupted = false;
    while (isDelivering && endAt - System.nanoTime() > 0) {
      try {
        NANOSECONDS.timedWait(this, endAt - System.nanoTime());
      } catch (InterruptedException interrupt) {
        isInterrupted = true;
      }
    }
    if (isInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private static Mode modeOf(LockRequest request) {
    Mode all = null;
    for (var demand : request.message.getDemandsList()) {
      var mode =
          switch (demand.getMode()) {
            case MODE_SHARED -> Mode.SHARED;
            case MODE_SEMAPHORE -> Mode.SEMAPHORE;
            default -> Mode.EXCLUSIVE;
          };
      all = all == null || all == mode ? mode : Mode.MIXED;
    }
    return all;
  }

  private synchronized void add(Observation event) {
    if (queued.size() < QUEUED_MAX) {
      queued.add(event);
    } else if (!hasDropped) {
      hasDropped = true;
      workers.log(
          Level.WARNING,
          "the observer is %s events behind, and misses further ones until it catches up"
              .formatted(QUEUED_MAX));
    }
    if (!isDelivering) {
      isDelivering = true;
      workers.callBack(delivery);
    }
  }

  private void deliver() {
    try {
      take().forEach(this::tell);
      Thread.sleep(BATCH_MS);
    } catch (InterruptedException ofObserver) {
      // It only shortens the pause.
    } finally {
      continueOrRest();
    }
  }

  private synchronized List<Observation> take() {
    var batch = queued;
    queued = new ArrayList<>();
    return batch;
  }

  private synchronized void continueOrRest() {
    isDelivering = !queued.isEmpty();
    if (isDelivering) {
      workers.callBack(delivery);
    } else {
      notifyAll();
    }
  }

  private void tell(Observation event) {
    try {
      observer.accept(event);
    } catch (Throwable failure) {
      if (!hasThrown) {
        hasThrown = true;
        workers.log(
            Level.WARNING, "the observer has thrown; its further errors are not logged", failure);
      }
    }
  }
}
