package lockmgr.internal;

import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import lockmgr.LockException;
import lockmgr.LossReason;
import lockmgr.Observation;
import lockmgr.Observation.Ending;
import lockmgr.Observation.Mode;
import lockmgr.Observation.Outcome;

/**
 * Measures one request and its hold for the observer. Only the first end of each counts, so all
 * threads that notice an end may report it. No method runs code of the program.
 */
public final class Timing {
  /** For a client without an observer. */
  public static final Timing NONE = new Timing(null, List.of(), null);

  private final Consumer<Observation> queue;
  private final List<String> names;
  private final Mode mode;
  private long beganAt = System.nanoTime();
  private volatile boolean isWaiting;
  private volatile boolean isHolding;

  /** Null until the hold stops. */
  private Duration held;

  /** Begins the request. */
  public Timing(Consumer<Observation> queue, List<String> names, Mode mode) {
    this.queue = queue;
    this.names = names;
    this.mode = mode;
    isWaiting = queue != null;
  }

  /** Ends the request. A grant begins the hold. */
  public void endRequest(Outcome outcome) {
    if (!isWaiting) {
      return;
    }
    synchronized (this) {
      if (isWaiting) {
        queue.accept(new Observation.Request(names, mode, elapsed(), outcome));
        beganAt = System.nanoTime();
        isHolding = outcome == Outcome.GRANTED;
        isWaiting = false;
      }
    }
  }

  /** Ends the request with the outcome that this failure stands for. */
  public void failRequest(Throwable failure) {
    if (failure instanceof LockException known) {
      endRequest(
          switch (known.code()) {
            case LOCKED, LOCK_DELAYED -> Outcome.BUSY;
            case WAIT_TIMEOUT -> Outcome.TIMED_OUT;
            case ABORTED, CLOSED -> Outcome.CANCELLED;
            case DEADLOCK -> Outcome.DEADLOCK;
            default -> Outcome.ERROR;
          });
    } else {
      endRequest(failure instanceof InterruptedException ? Outcome.CANCELLED : Outcome.ERROR);
    }
  }

  /** Fixes the duration of the hold, whose ending only the response to its release will show. */
  public void stopHold() {
    if (isHolding) {
      synchronized (this) {
        held = held == null ? elapsed() : held;
      }
    }
  }

  /** Ends the hold. The loss is null after a release. */
  public void endHold(LossReason loss) {
    if (!isHolding) {
      return;
    }
    synchronized (this) {
      stopHold();
      if (isHolding) {
        var ending = loss == null ? Ending.RELEASED : Ending.valueOf(loss.name());
        queue.accept(new Observation.Hold(names, mode, held, ending));
        isHolding = false;
      }
    }
  }

  private Duration elapsed() {
    return Duration.ofNanos(System.nanoTime() - beganAt);
  }
}
