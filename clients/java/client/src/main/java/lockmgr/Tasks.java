package lockmgr;

import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import lockmgr.v1.Lock.Enclosing;
import lockmgr.v1.Types.Mode;

/**
 * Chooses the task of a request for deadlock detection. A library cannot see a {@code try} block,
 * so the blocking requests of a thread are one task for as long as one of their grants lasts. A
 * request with a future may run beside others, so it is a task of its own, also inside a lock. The
 * same tasks decide which blocks a re-entrant request enters. A plain lock may have been passed to
 * another thread, so it counts as a block only if it is {@link LockRequest#threadBound}. A request
 * with {@link LockRequest#within} is a task of its own, inside the lock that it names. {@link
 * Parties} decides how the service sees a task.
 */
final class Tasks {
  private record Task(String name, Set<Entry> grants) {
    /** Asks the grants, because the thread may see a loss before the loop has removed them. */
    boolean isLive() {
      return grants.stream().anyMatch(Entry::isHeld);
    }

    /** Returns null after the last grant. */
    Task without(Entry ended) {
      grants.remove(ended);
      return grants.isEmpty() ? null : this;
    }
  }

  private final Map<Thread, Task> byThread = new ConcurrentHashMap<>();
  private final Parties parties = new Parties();
  private final boolean isReentrant;

  /**
   * Where a thread has acquired a lock.
   *
   * @param boundary that of its {@link Scope}, or null
   * @param isOfThread whether it did so in its own task
   * @param isWithin whether the lock has another task only because of {@code within}
   */
  private record Binding(long jobDepth, Entry boundary, boolean isOfThread, boolean isWithin) {}

  /** The open entries that are bound to a thread. */
  private final ThreadLocal<Map<Entry, Binding>> entries =
      ThreadLocal.withInitial(ConcurrentHashMap::new);

  Tasks(boolean isReentrant) {
    this.isReentrant = isReentrant;
  }

  /** Returns the acquisition for the request if this thread makes it now. It may have entered. */
  Acquisition assign(Keeper keeper, LockRequest request, boolean blocks) {
    if (request.options.within != null) {
      return assignWithin(keeper, request, blocks);
    }
    var parent = Scope.entry().orElse(null);
    var ancestry = new Ancestry(blocks);
    var assigned = inTask(keeper, request, parent, ancestry);
    parties.place(keeper, assigned, ancestry, blocks && ancestry.isOfThread);
    var acquisition = new Acquisition(keeper, assigned, ancestry);
    boolean mayEnter = request.mayEnter(isReentrant);
    if (mayEnter || request.isBlock && parent != null) {
      var own = ownEntries(request, assigned, parent, blocks);
      ancestry.enterable = request.isBlock ? own : List.of();
      if (mayEnter) {
        enter(acquisition, covering(keeper, request, own));
      }
    }
    return acquisition;
  }

  /** Returns the entries that a blocking request would enter now. */
  List<Entry> enterable(Keeper keeper, LockRequest request) {
    if (!request.mayEnter(isReentrant)) {
      return List.of();
    }
    if (request.options.within != null) {
      return covering(keeper, request, openAt(requireOwn(keeper, request.options.within), request));
    }
    var parent = Scope.entry().orElse(null);
    var assigned = inTask(keeper, request, parent, new Ancestry(true));
    return covering(keeper, request, ownEntries(request, assigned, parent, true));
  }

  /** Takes neither a task nor a lock from the thread (N5, N6). */
  private Acquisition assignWithin(Keeper keeper, LockRequest request, boolean blocks) {
    var parent = requireOwn(keeper, request.options.within);
    var ancestry = new Ancestry(blocks);
    ancestry.isWithin = true;
    var name = request.message.getContext();
    // A grant that kept its parent would keep a whole chain of ended grants in memory.
    var assigned = request.withEnclosing(null);
    var open = openAt(parent, request);
    if (parent.isOpen()) {
      ancestry.enterable = open;
      ancestry.blocks =
          Stream.concat(ancestry.blocks.stream(), Scope.blocksOf(parent)).distinct().toList();
      if (name.isEmpty()) {
        assigned = nested(keeper, assigned, parent, ancestry, false);
      }
    } else if (name.isEmpty()) {
      assigned = assigned.task(Keeper.newId());
    }
    parties.place(keeper, assigned, ancestry, false);
    var acquisition = new Acquisition(keeper, assigned, ancestry);
    var covering = covering(keeper, request, ancestry.enterable);
    if (!request.mayEnter(isReentrant) || covering.isEmpty()) {
      return acquisition;
    }
    enter(acquisition, covering);
    // If they have all ended meanwhile, the request must not be nested in them.
    return acquisition.result.isDone() ? acquisition : assignWithin(keeper, request, blocks);
  }

  /** Returns the entries that a request within the parent may enter. */
  private static List<Entry> openAt(Entry parent, LockRequest request) {
    var name = request.message.getContext();
    // What only a thread has put around the parent may belong to another job. The end of the
    // parent empties this list, so it is read first.
    var around = parent.ancestry.isWithin ? parent.ancestry.enterable : List.<Entry>of();
    return Stream.concat(Stream.of(parent), around.stream())
        .filter(it -> it.isOpen() && (name.isEmpty() || name.equals(it.grant.first.task)))
        .toList();
  }

  private static Entry requireOwn(Keeper keeper, HeldLock lock) {
    if (!(lock instanceof Entry entry)) {
      throw Checks.invalid(
          "within needs a lock that this client has returned, not a " + lock.getClass().getName());
    }
    if (entry.keeper != keeper) {
      throw Checks.invalid(
          "within needs a lock of this client, but another client has the " + lock);
    }
    return entry;
  }

  /** Returns lost entries only if no held one covers the request: the task may have it again. */
  private static List<Entry> covering(Keeper keeper, LockRequest request, List<Entry> own) {
    var byHeld =
        own.stream()
            .filter(it -> it.keeper == keeper && it.grant.request.covers(request))
            .collect(Collectors.partitioningBy(Entry::isHeld));
    return byHeld.get(!byHeld.get(true).isEmpty());
  }

  private static void enter(Acquisition acquisition, List<Entry> covering) {
    for (var outer : covering) {
      if (!acquisition.result.isDone()) {
        acquisition.enter(outer);
      }
    }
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
    var boundary = Scope.boundary();
    bound.forEach((entry, binding) -> {
      boolean isOwnLoss = isOfThread && binding.isOfThread() && !entry.isHeld();
      boolean isOwnTask = tasks.contains(entry.task) || isOfThread && binding.isWithin();
      boolean isSameJob =
          binding.jobDepth() == jobDepth && (boundary == null || boundary == binding.boundary());
      if (isSameJob && (isOwnTask || isOwnLoss)) {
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
      ancestry.isOfThread = task != null && task.isLive();
      return request.task(ancestry.isOfThread ? task.name() : Keeper.newId());
    }
    ancestry.isOfThread = true;
    return nested(keeper, request, parent, ancestry, blocks);
  }

  /** Puts the request inside the parent and the locks around that, and notes them. */
  private static LockRequest nested(
      Keeper keeper, LockRequest request, Entry parent, Ancestry ancestry, boolean isOfParentTask) {
    ancestry.enclosing =
        Stream.concat(Stream.of(parent), parent.ancestry.enclosing.stream())
            .filter(Entry::isHeld)
            .toList();
    var parties =
        ancestry.enclosing.stream()
            .filter(entry -> entry.keeper == keeper)
            .flatMap(Parties::of)
            .distinct()
            .toList();
    boolean joins = isOfParentTask || parties.size() >= Parties.DEPTH_MAX;
    var name = joins ? parent.task : Keeper.newId();
    var within =
        parties.stream()
            .filter(party -> !party.getContext().equals(name))
            .limit(Parties.DEPTH_MAX)
            .toList();
    var message = request.message.toBuilder().setContext(name);
    if (!within.isEmpty()) {
      message.setWithin(Enclosing.newBuilder().addAllParties(within));
    }
    return request.with(message);
  }

  /** Notes that a blocking request of this thread has got the entry, and returns it. */
  Entry hold(LockRequest request, Entry entry) {
    if (request.message.getContext().isEmpty()) {
      parties.add(entry);
    }
    boolean isOfThread = belongsToThread(request);
    if (isOfThread) {
      var thread = Thread.currentThread();
      byThread.compute(thread, (_, task) -> joined(task, entry));
      entry.onEnd(() -> byThread.computeIfPresent(thread, (_, task) -> task.without(entry)));
    }
    if (request.options.isThreadBound) {
      boolean isWithin = request.options.within != null && request.message.getContext().isEmpty();
      var binding =
          new Binding(
              CallStack.jobDepth(),
              Scope.boundary(),
              isOfThread && Scope.entry().isEmpty(),
              isWithin);
      entry.ofThread = entries.get();
      entries.get().put(entry, binding);
      if (entry.protectsDatabase) {
        DatabaseWork.guardThread(entry);
      }
    }
    return entry;
  }

  /** Returns the task of the thread with the entry. The current one may be null. */
  private static Task joined(Task current, Entry entry) {
    boolean continues = current != null && current.isLive();
    var task = continues ? current : new Task(entry.task, ConcurrentHashMap.newKeySet());
    task.grants().add(entry);
    return task;
  }

  /** A thread often takes permits for other threads, and then waits until one comes back. */
  private static boolean belongsToThread(LockRequest request) {
    return request.message.getContext().isEmpty()
        && request.options.within == null
        && request.message.getDemandsList().stream()
            .noneMatch(demand -> demand.getMode() == Mode.MODE_SEMAPHORE);
  }
}
