package lockmgr;

import java.time.Duration;
import java.util.List;

/**
 * The end of a request or of a hold, for {@link LockClientBuilder#observer}. Entering a held lock
 * is neither.
 */
public sealed interface Observation {
  /** Returns the locks of the request, in the order in which the program has named them. */
  List<String> names();

  /** Returns the mode of these locks. */
  Mode mode();

  /** Returns the time from the call to its outcome, or from the grant to the release or loss. */
  Duration duration();

  /** A request has ended. */
  record Request(List<String> names, Mode mode, Duration duration, Outcome outcome)
      implements Observation {}

  /** A hold has ended. */
  record Hold(List<String> names, Mode mode, Duration duration, Ending ending)
      implements Observation {}

  /** The {@link LockMode} of all locks of a request. */
  enum Mode {
    EXCLUSIVE,
    SHARED,
    SEMAPHORE,
    /** The locks have different modes. */
    MIXED
  }

  /** How a request has ended. */
  enum Outcome {
    /** The program has got the lock, the leadership or the ticket. */
    GRANTED,
    /** The lock was not available, and the request did not wait. */
    BUSY,
    /** The lock was still held when the wait was over. */
    TIMED_OUT,
    /** By the program, by an operator, or by closing the client. */
    CANCELLED,
    /** The request would have caused a deadlock. */
    DEADLOCK,
    /** The request has failed in another way, for example in an outage. */
    ERROR
  }

  /** How a hold has ended: with its release, or with the {@link LossReason} of the same name. */
  enum Ending {
    RELEASED,
    EXPIRED,
    UNREACHABLE,
    REVOKED,
    FORCED,
    CLOSED
  }
}
