package lockmgr;

import java.time.Duration;
import java.time.Instant;

/**
 * An event of a watch.
 *
 * @param kind what has happened
 * @param lock the name of the lock
 * @param owner the owner of the grant or the request
 * @param leaseId its lease
 * @param token the fencing token; 0 for a waiting request
 * @param text the metadata of the grant; for {@code FORCED} and {@code YIELD_ASKED}, the reason
 * @param span for {@code DELAYED} the lock-delay, and for {@code YIELD_ASKED} the grace
 * @param queueLength the number of requests that wait for the lock after the event
 * @param principal who has caused {@code FORCED} or {@code YIELD_ASKED}; empty if the service has
 *     no access file
 * @param at when the leader logged the change; only for display
 * @param revision grows with every change; the events of one change have the same revision
 * @param resumeAfter for {@link WatchFilter#afterRevision}, to continue after this event without
 *     missing any
 */
public record LockEvent(
    Kind kind,
    String lock,
    String owner,
    long leaseId,
    long token,
    String text,
    Duration span,
    int queueLength,
    String principal,
    Instant at,
    long revision,
    long resumeAfter) {

  /** What has happened to a lock. */
  public enum Kind {
    /** The lock was already held when the watch began. */
    PRESENT,
    /** The lock was granted. */
    GRANTED,
    /** The lock was released. */
    RELEASED,
    /** The lease of the grant was not renewed in time. */
    EXPIRED,
    /** The lease of the grant was revoked. */
    REVOKED,
    /** The lock was released by force. */
    FORCED,
    /** A lock-delay has begun. */
    DELAYED,
    /** The lock-delay has ended. */
    AVAILABLE,
    /** A request has begun to wait. */
    QUEUED,
    /** A request has stopped waiting without a grant. */
    UNQUEUED,
    /** The metadata of a grant has changed. */
    PROCLAIMED,
    /** The holder was asked to release the lock. */
    YIELD_ASKED,
    /** A kind that is newer than this client. */
    UNKNOWN
  }
}
