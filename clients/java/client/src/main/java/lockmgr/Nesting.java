package lockmgr;

import java.util.List;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.Enclosing;
import lockmgr.v1.Lock.PartyId;

/**
 * For the adapters of this project, like {@code lockmgr.internal}. Programs must not use it.
 *
 * @hidden
 */
public final class Nesting {
  private Nesting() {}

  /**
   * Returns a request whose grant closing treats as a block of the acquiring thread, until its
   * release.
   */
  public static LockRequest asBlock(LockRequest request) {
    return request.asBlock();
  }

  /** Returns a request that tells this timing of its grant and its hold, but not of a failure. */
  public static LockRequest timed(LockRequest request, Timing timing) {
    return timing == Timing.NONE ? request : request.withTiming(timing);
  }

  /** Returns a request that these 1 to 64 tasks of the lease wait for, too. */
  public static LockRequest within(LockRequest request, long leaseId, List<String> tasks) {
    var enclosing = Enclosing.newBuilder();
    tasks.forEach(
        task -> enclosing.addParties(PartyId.newBuilder().setLeaseId(leaseId).setContext(task)));
    return request.with(request.message.toBuilder().setWithin(enclosing));
  }
}
