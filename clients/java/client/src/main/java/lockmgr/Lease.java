package lockmgr;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import lockmgr.GrantState.Loss;
import lockmgr.internal.Cluster;
import lockmgr.v1.Lock.AcquireRequest;

/**
 * A lease and its grants. The local clock decides when the lease is lost, and a lost lease stays
 * lost. Without a grant, it only lapses at its deadline, and a welcome can resume it (L10). Any
 * thread may check it; the grants belong to the loop.
 */
final class Lease {
  private static final int EARLY_MAX = 10_000;
  private static final int ENDED_MAX = 10_000;

  /** All that a list says about the request of a grant or a waiter. */
  record Claim(String task, String lock) {
    Claim(AcquireRequest request) {
      this(request.getContext(), request.getDemands(0).getLock());
    }
  }

  /** The token is 0 if the client has seen no grant. */
  record Ended(String requestId, Claim claim, long token) {}

  /** The latest requests that have ended. An old copy of the data can bring them back. */
  final Deque<Ended> ended = new ArrayDeque<>();

  final long id;
  final Cluster cluster;
  private final Consumer<Lease> onLoss;

  private long deadline;

  /** The loss if the deadline passes now. */
  private LossReason expected = LossReason.EXPIRED;

  private LossReason loss;

  /** When the first late welcome of this lapse has arrived. It belongs to the loop. */
  private long lateAt = Long.MAX_VALUE;

  /** Until when the hellos of this lapse name it (L11). Both belong to the loop. */
  private long namedUntil = Long.MAX_VALUE;

  private boolean isNamedAgain;

  /** Whether a node rejects the credentials (L9). It is final when the lease is lost. */
  volatile boolean isRejected;

  /** By token: the grants that the program has not released, lost or not. */
  final Map<Long, Grant> grants = new HashMap<>();

  /** Follows {@link #grants}, for the other threads. */
  volatile boolean hasGrants;

  final HoldLimits holdLimits = new HoldLimits();

  /** The tokens of grants that ended while they were not known. They may be on their way. */
  private final Set<Long> endedTokens = new HashSet<>();

  /** By token and lock: the requests to yield for such grants. */
  private final Map<Long, Map<String, YieldAsked>> earlyYields = new HashMap<>();

  /** How often an event of a grant that is still on its way may have been missed. */
  int gaps;

  /** The latest term of Raft that a node has named. */
  long term;

  /** The events up to this revision have arrived; 0 if the following ones are gone. */
  long revision;

  /** Whether the holders have been told of a risk that still lasts. */
  boolean isRiskAnnounced;

  /** The listener is called once, by the thread that notices the loss. */
  Lease(long id, Cluster cluster, long deadline, Consumer<Lease> onLoss) {
    this.id = id;
    this.cluster = cluster;
    this.deadline = deadline;
    this.onLoss = onLoss;
  }

  /**
   * Returns null unless the lease is lost. No timer has fired yet when a paused process continues.
   */
  LossReason loss() {
    return lose(null);
  }

  boolean isLost() {
    return loss() != null;
  }

  /** Whether it is neither lost nor lapsed. */
  boolean isValid() {
    // In this order, a lease with a grant is either valid or lost.
    boolean isInTime = Clock.now() < deadline();
    return !isLost() && isInTime;
  }

  /** Ends the lease for this reason, unless it is null or the deadline was first. */
  LossReason lose(LossReason reason) {
    long now = Clock.now();
    LossReason first;
    synchronized (this) {
      if (loss != null) {
        return loss;
      }
      loss = now >= deadline && hasGrants ? expected : reason;
      first = loss;
    }
    if (first != null) {
      onLoss.accept(this);
    }
    return first;
  }

  /** The error, which may be null, is that of a call about this lease. */
  void loseIfGone(LockException error) {
    if (error != null && Errors.isLeaseGone(error)) {
      lose(LossReason.REVOKED);
    }
  }

  /** Returns whether the lease is valid. */
  boolean extend(long newDeadline) {
    if (isValid()) {
      synchronized (this) {
        deadline = Math.max(deadline, newDeadline);
        expected = LossReason.EXPIRED;
        isRejected = false;
      }
    }
    return isValid();
  }

  /**
   * Ends a lapse if the welcome is timely: a grant may follow at once, and its lock needs time for
   * a renewal.
   */
  void resume(long sentAt, long usableMs) {
    if (isValid() || isLost()) {
      return;
    }
    if (Clock.now() - sentAt <= usableMs / 2) {
      lateAt = Long.MAX_VALUE;
      namedUntil = Long.MAX_VALUE;
      isNamedAgain = false;
      synchronized (this) {
        deadline = sentAt + usableMs;
      }
    } else if (sentAt >= lateAt) {
      // Its hellos would renew it for ever, with any grant that it has.
      lose(LossReason.UNREACHABLE);
    } else {
      lateAt = Math.min(lateAt, Clock.now());
    }
  }

  /** Whether a hello that is sent now must not name the lease, which it would renew (L11). */
  boolean isOmittedAt(long now, long ttlMs) {
    if (!isValid()) {
      namedUntil = Math.min(namedUntil, now + ttlMs);
    }
    return now >= namedUntil;
  }

  /**
   * Handles the welcome of a hello without the lease. Returns whether that begins the second
   * period.
   */
  boolean nameAgain(long sentAt) {
    if (sentAt < namedUntil) {
      // Another welcome was faster.
      return false;
    }
    if (isNamedAgain) {
      lose(LossReason.UNREACHABLE);
      return false;
    }
    namedUntil = Long.MAX_VALUE;
    isNamedAgain = true;
    return true;
  }

  void noteOutage() {
    if (isValid()) {
      synchronized (this) {
        expected = LossReason.UNREACHABLE;
      }
    }
  }

  synchronized long deadline() {
    return deadline;
  }

  void noteEnded(AcquireRequest sent, long token) {
    if (ended.size() == ENDED_MAX) {
      ended.removeFirst();
    }
    ended.add(new Ended(sent.getRequestId(), new Claim(sent), token));
  }

  List<Grant> copyOfGrants() {
    return List.copyOf(grants.values());
  }

  /** Drops the early events too, because a node from an old copy may use their tokens again. */
  void noteGap() {
    gaps++;
    endedTokens.clear();
    earlyYields.clear();
  }

  void add(Grant grant) {
    hasGrants = true;
    var replaced = grants.put(grant.token(), grant);
    if (replaced != null && replaced != grant) {
      replaced.lose(Loss.MISSING);
    }
    if (endedTokens.contains(grant.token())) {
      grant.lose(Loss.FORCED);
    }
    earlyYields.getOrDefault(grant.token(), Map.of()).values().forEach(grant::announceYield);
    earlyYields.remove(grant.token());
  }

  /** Returns whether the lease had this grant. */
  boolean remove(Grant grant) {
    boolean wasThere = grants.remove(grant.token(), grant);
    hasGrants = !grants.isEmpty();
    return wasThere;
  }

  /** Handles the event that the service has ended a grant. A grant ignores it after its release. */
  void onGrantEnded(long token) {
    var grant = grants.get(token);
    if (grant != null) {
      grant.lose(Loss.FORCED);
    } else {
      makeRoom();
      endedTokens.add(token);
    }
  }

  void onYieldAsked(long token, YieldAsked asked) {
    var grant = grants.get(token);
    if (grant != null) {
      grant.announceYield(asked);
    } else {
      makeRoom();
      earlyYields.computeIfAbsent(token, _ -> new HashMap<>()).put(asked.lock(), asked);
    }
  }

  private void makeRoom() {
    if (endedTokens.size() + earlyYields.size() >= EARLY_MAX) {
      noteGap();
    }
  }
}
