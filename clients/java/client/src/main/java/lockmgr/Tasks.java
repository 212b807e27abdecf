package lockmgr;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import lockmgr.v1.Lock.Enclosing;
import lockmgr.v1.Lock.PartyId;
import lockmgr.v1.Types.Mode;

/**
 * Chooses the task of a request for deadlock detection. A library cannot see a {@code try} block,
 * so the blocking requests of a thread are one task for as long as one of their grants lasts. A
 * request with a future may run beside others, so it is a task of its own, also inside a lock.
 */
final class Tasks {
  /** The longest list of enclosing tasks that the service accepts. */
  private static final int DEPTH_MAX = 64;

  private record Task(String name, int grants) {
    /** Returns null after the last grant. */
    Task plus(int more) {
      return grants + more == 0 ? null : new Task(name, grants + more);
    }
  }

  private final Map<Thread, Task> byThread = new ConcurrentHashMap<>();

  /** Whether a request with a future joins the task of the lock around it, too. */
  private final boolean isShared;

  Tasks(boolean isShared) {
    this.isShared = isShared;
  }

  /** Returns the acquisition for the request if this thread makes it now. */
  Acquisition assign(Keeper keeper, LockRequest request, boolean blocks) {
    if (!request.message.getContext().isEmpty()) {
      return new Acquisition(keeper, request, new Ancestry(List.of(), blocks));
    }
    var parent = Scope.grant().orElse(null);
    if (parent == null) {
      var task = blocks && belongsToThread(request) ? byThread.get(Thread.currentThread()) : null;
      var name = task == null ? Keeper.newId() : task.name();
      return new Acquisition(keeper, request.task(name), new Ancestry(List.of(), blocks));
    }
    var enclosing =
        Stream.concat(Stream.of(parent), parent.ancestry.enclosing.stream())
            .filter(Grant::isHeld)
            .toList();
    var parties =
        enclosing.stream()
            .filter(grant -> grant.keeper == keeper)
            .map(
                grant ->
                    PartyId.newBuilder()
                        .setLeaseId(grant.leaseId())
                        .setContext(grant.request.message.getContext())
                        .build())
            .distinct()
            .toList();
    boolean joins = blocks || isShared || parties.size() >= DEPTH_MAX;
    var name = joins ? parent.request.message.getContext() : Keeper.newId();
    var within =
        parties.stream()
            .filter(party -> !party.getContext().equals(name))
            .limit(DEPTH_MAX)
            .toList();
    var message = request.message.toBuilder().setContext(name);
    if (!within.isEmpty()) {
      message.setWithin(Enclosing.newBuilder().addAllParties(within));
    }
    return new Acquisition(keeper, request.with(message), new Ancestry(enclosing, blocks));
  }

  /** Notes that a blocking request of this thread has got the grant, and returns it. */
  Grant hold(LockRequest request, Grant grant) {
    if (belongsToThread(request)) {
      var thread = Thread.currentThread();
      var first = new Task(grant.request.message.getContext(), 1);
      byThread.merge(thread, first, (task, unused) -> task.plus(1));
      grant.onEnd(() -> byThread.computeIfPresent(thread, (unused, task) -> task.plus(-1)));
    }
    return grant;
  }

  /** A thread often takes permits for other threads, and then waits until one comes back. */
  private static boolean belongsToThread(LockRequest request) {
    return request.message.getContext().isEmpty()
        && request.message.getDemandsList().stream()
            .noneMatch(demand -> demand.getMode() == Mode.MODE_SEMAPHORE);
  }
}
