package lockmgr;

import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import lockmgr.v1.Lock.Enclosing;
import lockmgr.v1.Lock.PartyId;
import lockmgr.v1.Types.Mode;

/**
 * Chooses the task of a request for deadlock detection. A library cannot see a {@code try} block,
 * so the blocking requests of a thread are one task for as long as one of their grants lasts. A
 * request with a future may run beside others, so it is a task of its own, also inside a lock. The
 * same tasks decide which blocks a re-entrant request enters. A plain lock may have been passed to
 * another thread, so it counts as a block only if it is {@link LockRequest#threadBound}.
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

  private final boolean isReentrant;

  /** Where a thread has acquired a lock, and whether it did so in its own task. */
  private record Binding(long jobDepth, boolean isOfThread) {}

  /** The open entries that are bound to a thread. */
  private final ThreadLocal<Map<Entry, Binding>> entries =
      ThreadLocal.withInitial(ConcurrentHashMap::new);

  Tasks(boolean isShared, boolean isReentrant) {
    this.isShared = isShared;
    this.isReentrant = isReentrant;
  }

  /** Returns the acquisition for the request if this thread makes it now. It may have entered. */
  Acquisition assign(Keeper keeper, LockRequest request, boolean blocks) {
    var parent = Scope.entry().orElse(null);
    var ancestry = new Ancestry(blocks);
    var assigned = inTask(keeper, request, parent, ancestry);
    var acquisition = new Acquisition(keeper, assigned, ancestry);
    boolean mayEnter = request.mayEnter(isReentrant);
    if (mayEnter || request.isBlock && parent != null) {
      var own = ownEntries(request, assigned, parent, blocks);
      ancestry.enterable = request.isBlock ? own : List.of();
      if (mayEnter) {
        // The task may have acquired a lost lock again.
        var covering =
            own.stream()
                .filter(it -> it.keeper == keeper && it.grant.request.covers(request))
                .collect(Collectors.partitioningBy(Entry::isHeld));
        for (var outer : covering.get(!covering.get(true).isEmpty())) {
          if (!acquisition.result.isDone()) {
            acquisition.enter(outer);
          }
        }
      }
    }
    return acquisition;
  }

  /** Returns the open entries that enclose the request, of all clients. The parent may be null. */
  private List<Entry> ownEntries(
      LockRequest request, LockRequest assigned, Entry parent, boolean blocks) {
    var tasks = new HashSet<String>();
    tasks.add(assigned.message.getContext());
    assigned.message.getWithin().getPartiesList().forEach(party -> tasks.add(party.getContext()));
    boolean isNamed = !request.message.getContext().isEmpty();
    var own = new LinkedHashSet<Entry>();
    if (parent != null && CallStack.isInJobOfScope()) {
      own.add(parent);
      own.addAll(parent.ancestry.enterable);
      own.removeIf(entry -> !entry.isOpen() || isNamed && !tasks.contains(entry.task));
    }
    // The task of a thread ends with the loss of its locks, which must still refuse an entry.
    boolean isOfThread = blocks && belongsToThread(request);
    var bound = entries.get();
    long jobDepth = bound.isEmpty() ? 0 : CallStack.jobDepth();
    bound.forEach(
        (entry, binding) -> {
          boolean isOwnLoss = isOfThread && binding.isOfThread() && !entry.isHeld();
          if (binding.jobDepth() == jobDepth && (tasks.contains(entry.task) || isOwnLoss)) {
            own.add(entry);
          }
        });
    return List.copyOf(own);
  }

  /** Also notes the enclosing locks in the ancestry. The parent may be null. */
  private LockRequest inTask(Keeper keeper, LockRequest request, Entry parent, Ancestry ancestry) {
    if (!request.message.getContext().isEmpty()) {
      return request;
    }
    boolean blocks = ancestry.thread != null;
    if (parent == null) {
      var task = blocks && belongsToThread(request) ? byThread.get(ancestry.thread) : null;
      return request.task(task == null ? Keeper.newId() : task.name());
    }
    ancestry.enclosing =
        Stream.concat(Stream.of(parent), parent.ancestry.enclosing.stream())
            .filter(Entry::isHeld)
            .toList();
    var parties =
        ancestry.enclosing.stream()
            .filter(entry -> entry.keeper == keeper)
            .flatMap(Tasks::partiesOf)
            .distinct()
            .toList();
    boolean joins = blocks || isShared || parties.size() >= DEPTH_MAX;
    var name = joins ? parent.task : Keeper.newId();
    var within =
        parties.stream()
            .filter(party -> !party.getContext().equals(name))
            .limit(DEPTH_MAX)
            .toList();
    var message = request.message.toBuilder().setContext(name);
    if (!within.isEmpty()) {
      message.setWithin(Enclosing.newBuilder().addAllParties(within));
    }
    return request.with(message);
  }

  private static Stream<PartyId> partiesOf(Entry entry) {
    return Stream.of(entry.task, entry.grant.first.task)
        .map(task -> PartyId.newBuilder().setLeaseId(entry.leaseId()).setContext(task).build());
  }

  /** Notes that a blocking request of this thread has got the entry, and returns it. */
  Entry hold(LockRequest request, Entry entry) {
    boolean isOfThread = belongsToThread(request);
    if (isOfThread) {
      var thread = Thread.currentThread();
      byThread.merge(thread, new Task(entry.task, 1), (task, unused) -> task.plus(1));
      entry.onEnd(() -> byThread.computeIfPresent(thread, (unused, task) -> task.plus(-1)));
    }
    if (request.options.isThreadBound()) {
      var binding = new Binding(CallStack.jobDepth(), isOfThread && Scope.entry().isEmpty());
      entry.ofThread = entries.get();
      entries.get().put(entry, binding);
    }
    return entry;
  }

  /** A thread often takes permits for other threads, and then waits until one comes back. */
  private static boolean belongsToThread(LockRequest request) {
    return request.message.getContext().isEmpty()
        && request.message.getDemandsList().stream()
            .noneMatch(demand -> demand.getMode() == Mode.MODE_SEMAPHORE);
  }
}
