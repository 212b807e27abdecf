package lockmgr;

import java.time.Duration;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import lockmgr.LockException.Code;

/**
 * {@code sharePartitions}: one worker of a group (P1 to P7 of PROTOCOL.md). Only the locks of the
 * partitions exclude. All else balances, so a worker whose view is late cannot cause two owners. It
 * belongs to the calling thread, which never waits for a turn before the loop ends.
 */
final class PartitionWorker {
  /**
   * A worker may request all of them concurrently, and a client has at most 9,000 open requests.
   */
  private static final int PARTITIONS_MAX = 8192;

  private static final long BALANCE_MS = 100;
  private static final int FAILURES_MAX = 3;
  private static final long ABSENCE_MS_MIN = 30_000;
  private static final long ABSENCE_MS_MAX = 120_000;

  private record Partition(int number, String lock, Backoff backoff) {}

  private final Client client;
  private final WorkLoop loop;
  private final String group;
  private final String membersLock;
  private final LockClient.PartitionWork work;

  /** By the names of their locks. */
  private final Map<String, Partition> partitions = new LinkedHashMap<>();

  /** From the watch: the number of partitions that each member has, by its token. */
  private final Map<Long, String> members = new HashMap<>();

  /** From the watch, without those that were requested since. */
  private final Set<Partition> free = new LinkedHashSet<>();

  /** Those that are requested, at work, stopping, or in the pause after their end. */
  private final Map<Partition, Turn> turns = new HashMap<>();

  /** Those of them that count towards the share. */
  private final Set<Partition> kept = new HashSet<>();

  /** Those that have been in their pause in this round (P7). */
  private final Set<Partition> paused = new HashSet<>();

  private final Backoff ofWatch = new Backoff();
  private final Backoff ofJoining = new Backoff();
  private final Backoff absences = new Backoff(ABSENCE_MS_MIN, ABSENCE_MS_MAX);

  /** Null while it waits to join. It may be lost. */
  private HeldLock member;

  /** Until then, it joins only an empty group, and does not leave again. */
  private long joinsAt;

  PartitionWorker(
      Client client, WorkLoop loop, String group, int count, LockClient.PartitionWork work) {
    if (count < 1 || count > PARTITIONS_MAX) {
      throw Checks.invalid(
          "the number of partitions must be a whole number from 1 to %s, not %s"
              .formatted(PARTITIONS_MAX, count));
    }
    this.client = client;
    this.loop = loop;
    this.group = Checks.name(group);
    this.work = Checks.present("the work", work);
    membersLock = group + "/members";
    for (int number = 0; number < count; number++) {
      var lock = Checks.name(group + "/partitions/" + number);
      partitions.put(lock, new Partition(number, lock, new Backoff()));
    }
    joinsAt = Clock.now() + client.ttl().toMillis();
  }

  void run() throws InterruptedException {
    try {
      while (!loop.hasEnded()) {
        try {
          watch();
        } catch (LockException error) {
          boolean isGap = error.code() == Code.REVISION_GONE;
          loop.pause(isGap ? BALANCE_MS : loop.afterError(group + "/", error, ofWatch));
        }
      }
    } finally {
      leave();
    }
  }

  private void watch() throws InterruptedException {
    members.clear();
    free.addAll(partitions.values());
    try (var events = client.startWatch(WatchFilter.prefix(group + "/").message)) {
      while (!loop.hasEnded()) {
        long pauseMs = BALANCE_MS;
        try {
          balance();
        } catch (LockException error) {
          pauseMs = loop.afterError(membersLock, error, ofJoining);
        }
        loop.pause(pauseMs);
        for (LockEvent event; (event = events.poll(Duration.ZERO)) != null; ) {
          apply(event);
        }
      }
    }
  }

  private void apply(LockEvent event) {
    var partition = partitions.get(event.lock());
    boolean isOfMember = event.lock().equals(membersLock);
    switch (event.kind()) {
      case PRESENT, GRANTED -> {
        if (isOfMember) {
          members.put(event.token(), event.text());
        } else if (partition != null) {
          free.remove(partition);
        }
      }
      case RELEASED, EXPIRED, REVOKED, FORCED, AVAILABLE, UNQUEUED -> {
        if (isOfMember) {
          members.remove(event.token());
        } else if (partition != null) {
          free.add(partition);
        }
      }
      default -> {}
    }
  }

  private void balance() throws InterruptedException {
    removeEndedTurns();
    if (member == null || !member.isHeld()) {
      join();
    } else if (members.containsKey(member.token())) { // Otherwise the watch is behind.
      int share = share();
      if (isBroken()) {
        stepOut();
      } else {
        keepAtMost(share);
        requestUpTo(share);
      }
    }
  }

  /** P6: a partition that counts keeps its turn until the end of its pause. */
  private void removeEndedTurns() {
    long now = Clock.now();
    for (var each = turns.entrySet().iterator(); each.hasNext(); ) {
      var entry = each.next();
      var partition = entry.getKey();
      var end = entry.getValue().end.getNow(null);
      if (end != null && (now >= resumesAt(end) || !kept.contains(partition))) {
        each.remove();
        kept.remove(partition);
        // No event follows a failed request.
        if (end instanceof Turn.Failed failed && !failed.hasBegun()) {
          free.add(partition);
        }
      }
    }
  }

  private static long resumesAt(Turn.End end) {
    return switch (end) {
      case Turn.Stopped stopped -> stopped.at() + Backoff.PAUSE_MS_MIN;
      case Turn.Failed failed -> failed.resumesAt();
      // The watch reports when it is free.
      case Turn.Busy _ -> Long.MIN_VALUE;
    };
  }

  /** P2. An empty map may only mean that the watch has had no events yet. */
  private void join() throws InterruptedException {
    if (member != null) {
      loop.await(member.releaseAsync());
    } else if (Clock.now() < joinsAt && (!members.isEmpty() || hasMembersNow())) {
      return;
    }
    // The transaction of the calling thread has nothing to do with this lock.
    var request =
        LockRequest.shared(membersLock)
            .metadata(String.valueOf(partitions.size()))
            .reentrant(false)
            .protectsDatabase(false);
    var acquisition = client.start(request, false);
    try {
      member = loop.await(acquisition.result);
    } catch (InterruptedException | RuntimeException | Error failure) {
      Futures.await(acquisition.abandon());
      throw failure;
    }
  }

  private boolean hasMembersNow() throws InterruptedException {
    var response = loop.await(client.startCheck(membersLock));
    return response.message().getChecked().getLock().getHoldersCount() > 0;
  }

  /** P3. */
  private int share() {
    int count = partitions.size();
    int rank = 0;
    for (var other : members.entrySet()) {
      if (other.getKey() < member.token()) {
        rank++;
        if (!other.getValue().equals(String.valueOf(count))) {
          throw Checks.invalid(
              "the group %s has %s partitions, not %s".formatted(group, other.getValue(), count));
        }
      }
    }
    return Math.ceilDiv(count - rank, members.size());
  }

  /** P7. */
  private boolean isBroken() {
    return hasFailedRound() && members.size() > 1 && Clock.now() >= joinsAt;
  }

  /**
   * Whether each partition has been in its pause since all of them have failed repeatedly. A new
   * round then begins.
   */
  private boolean hasFailedRound() {
    long now = Clock.now();
    if (kept.isEmpty()
        || kept.stream().anyMatch(each -> each.backoff().recentFailures(now) < FAILURES_MAX)) {
      paused.clear();
      return false;
    }
    kept.stream().filter(this::keepsFailing).forEach(paused::add);
    if (!paused.containsAll(kept)) {
      return false;
    }
    paused.clear();
    return true;
  }

  private boolean keepsFailing(Partition partition) {
    return turns.get(partition).end.getNow(null) instanceof Turn.Failed failed
        && failed.failures() >= FAILURES_MAX;
  }

  private void stepOut() throws InterruptedException {
    long absenceMs = absences.next(Clock.now());
    WorkLoop.warn(
        "all work of this worker keeps failing, so it leaves %s for %s"
            .formatted(Checks.quote(group), Backoff.format(absenceMs)),
        null);
    joinsAt = Clock.now() + absenceMs;
    keepAtMost(0);
    loop.await(member.releaseAsync());
    member = null;
  }

  /** P4: partitions that fail go first, so that one of them never displaces work that runs. */
  private void keepAtMost(int share) {
    if (kept.size() <= share) {
      return;
    }
    // A turn may fail during the sort, which needs constant keys.
    record Ranked(Partition partition, int failures) {}
    long now = Clock.now();
    var excess =
        kept.stream()
            .map(partition -> new Ranked(partition, partition.backoff().recentFailures(now)))
            .sorted(Comparator.comparingInt(Ranked::failures).reversed())
            .limit(kept.size() - share)
            .map(Ranked::partition)
            .toList();
    for (var partition : excess) {
      kept.remove(partition);
      turns.get(partition).stop();
    }
  }

  /** P5. */
  private void requestUpTo(int share) {
    for (var each = free.iterator(); kept.size() < share && each.hasNext(); ) {
      var partition = each.next();
      if (!turns.containsKey(partition)) {
        each.remove();
        request(partition);
      }
    }
  }

  private void request(Partition partition) {
    var request = LockRequest.of(partition.lock()).waitAtMost(Duration.ZERO);
    LockClient.LeaderWork own = (lock, stop) -> work.run(partition.number(), lock, stop);
    var turn = new Turn(client, loop, request, partition.backoff(), own);
    turn.start(Thread.ofVirtual().name("lockmgr-partition-" + partition.number()));
    turns.put(partition, turn);
    kept.add(partition);
  }

  /** The others must not count on this worker while it waits for its work. */
  private void leave() {
    turns.values().forEach(Turn::stop);
    if (member != null) {
      member.release();
    }
    turns.values().forEach(turn -> Futures.await(turn.end));
  }
}
