package lockmgr.internal;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import lockmgr.LockEvent;
import lockmgr.LockRequest;
import lockmgr.Watch;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Lock.WatchRequest;

/** Sends messages of the protocol on the session of a client. Every connected client has this. */
public interface RawCalls {
  /** Returns the timeout of calls that do not wait for a lock. */
  Duration requestTimeout();

  /** Returns the ttl of the client's own lease. */
  Duration ttl();

  /**
   * Returns the clock of deadlines, for differences only. That of a connected client has steps of a
   * millisecond, and also counts the time in which the machine is suspended.
   */
  long nanoTime();

  /**
   * Sends the same message to any node until it has a final response, or the timeout is over. The
   * future fails with a {@code LockException}: {@code NOT_FOUND} if the lease has ended or the
   * service is another cluster, and {@code UNKNOWN_OUTCOME} if a change may have been made.
   *
   * @param message a call with its request id; the id of the call and the trace context are added
   * @param cluster the origin of the numbers in the message, or null if it has none
   * @param onQueued runs when a request for locks reports that it waits; may be null
   */
  CompletableFuture<Response> call(
      ClientMessage message, Cluster cluster, Duration timeout, Runnable onQueued);

  /** Begins a request of an adapter, which the observer of the client learns of. */
  Timing time(LockRequest request);

  /** Returns a watch without waiting until it is active. */
  Watch<LockEvent> startWatch(WatchRequest request);

  /**
   * A response that is no error.
   *
   * @param message the response
   * @param cluster the cluster that has sent it
   */
  record Response(ServerMessage message, Cluster cluster) {}
}
