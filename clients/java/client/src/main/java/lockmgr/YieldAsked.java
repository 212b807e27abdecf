package lockmgr;

import java.time.Duration;

/**
 * A request of another client to release a lock.
 *
 * @param lock the name of the lock, in case several were granted together
 * @param reason the reason that the other client has given
 * @param grace how long the holder has, counted from when the request was made
 */
public record YieldAsked(String lock, String reason, Duration grace) {}
