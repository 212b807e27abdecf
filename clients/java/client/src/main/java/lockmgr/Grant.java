package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import lockmgr.GrantState.Loss;
import lockmgr.GrantState.Phase;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Types.Holder;

/**
 * A granted lock, from the grant until the end of its last {@link Entry}. Any thread may change its
 * state, by the table in {@link GrantState}, and {@link Release} follows on the loop. Telling of a
 * loss and beginning a release need no memory, so they also work while the heap is full.
 */
final class Grant {
  private static final long NEVER = Long.MAX_VALUE;

  final LockRequest request;
  final Keeper keeper;
  final Lease lease;
  final Entry first;
  final Release release;
  final long grantedAt = Clock.now();
  final long holdDeadline;

  /** Null without {@link LockRequest#recordResult}. */
  final BlockResult result;

  private final long token;
  private final Loop.Step logLoss;
  private final CompletableFuture<Void> afterEnd = new CompletableFuture<>();

  private volatile GrantState state = GrantState.GRANTED;

  /**
   * Those that have ended stay until the next one is added, because a removal would need memory.
   */
  private volatile Entry[] entries;

  volatile String value;

  /** Its end is no loss to warn of, because a detach causes it. It belongs to the loop. */
  boolean isHandedOver;

  Grant(
      Keeper keeper,
      Lease lease,
      LockRequest request,
      AcquireRequest sent,
      Ancestry ancestry,
      long token,
      String traceparent,
      Timing timing) {
    this.keeper = keeper;
    this.lease = lease;
    this.request = request;
    this.token = token;
    holdDeadline = request.holdAtMostMs == 0 ? NEVER : grantedAt + request.holdAtMostMs;
    value = request.message.getMetadata();
    result = request.recordsResult() ? new BlockResult() : null;
    release = new Release(this, lease, sent, traceparent, timing);
    logLoss = keeper.loop.step(this::logLoss);
    first = new Entry(this, request, ancestry);
    entries = new Entry[] {first};
  }

  List<String> names() {
    return request.names();
  }

  long token() {
    return token;
  }

  boolean isHeld() {
    check();
    return state.isHeld();
  }

  Optional<LossReason> lossReason() {
    check();
    var now = state;
    var loss = now.loss().reason;
    return now.isHeld() || loss.isPresent() ? loss : release.outcome.getNow(loss);
  }

  GrantState state() {
    return state;
  }

  /** Returns whether the event has had an effect. Only this method changes the state. */
  synchronized boolean advance(Map<Phase, Phase> event, Loss cause) {
    var next = state.after(event, cause);
    if (next != null) {
      state = next;
    }
    return next != null;
  }

  /** Adds an entry inside another one (N3, N4). Returns null if that one has ended meanwhile. */
  Entry enter(Entry outer, LockRequest inner, Ancestry ancestry) {
    check();
    synchronized (this) {
      if (!outer.isOpen()) {
        return null;
      }
      if (!keeper.isOpen()) {
        throw Errors.closed();
      }
      if (!state.isHeld()) {
        var reason = state.loss().reason.orElseThrow();
        throw outer.isOwedByThisThread() ? Errors.owed(lostError(reason)) : lostError(reason);
      }
      inner.requireTermsOf(request);
      var entry = new Entry(this, inner, ancestry);
      outer.listeners.passYieldsTo(entry.listeners);
      entries =
          Stream.concat(Stream.of(entries).filter(Entry::isOpen), Stream.of(entry))
              .toArray(Entry[]::new);
      return entry;
    }
  }

  /** Ends an entry, and with the last one the grant (N2). Returns false if it had ended before. */
  synchronized boolean leave(Entry entry, Map<Phase, Phase> event) {
    if (!entry.isOpen()) {
      return false;
    }
    boolean keepsOnlyBlocks = !keeper.isOpen() && !state.isHeld();
    boolean isLast = true;
    for (var other : entries) {
      isLast &= other == entry || !(keepsOnlyBlocks ? other.isRunningBlock() : other.isOpen());
    }
    if (isLast) {
      advance(event, Loss.NONE);
    }
    entry.markEnded(isLast);
    return true;
  }

  synchronized List<Entry> runningBlocks() {
    return Stream.of(entries).filter(Entry::isRunningBlock).toList();
  }

  boolean awaitsItsBlock() {
    return !runningBlocks().isEmpty() && !release.isSent();
  }

  /** Waits until it is lost, or its last entry has ended and the release has an outcome. */
  void awaitEnd() {
    Futures.await(afterEnd);
    if (state.isReleased()) {
      Futures.await(release.outcome);
    }
  }

  LockException lostError(LossReason reason) {
    var loss = state.loss();
    var detail = "";
    if (loss == Loss.HELD_TOO_LONG) {
      detail = "it has reached its holdAtMost of " + request.holdAtMostMs + " ms";
    } else if (loss == Loss.MISSING) {
      detail = "the service no longer has it";
    } else if (loss == Loss.UNVERIFIABLE) {
      detail = "it can no longer be verified, because the right to it was withdrawn";
    } else if (reason == LossReason.UNREACHABLE && lease.isRejected) {
      detail = "the service rejected the credentials of this client";
    }
    return Errors.lost(request, reason, detail);
  }

  /** Notices the end of the longest hold, or the loss of the lease. */
  void check() {
    lose(Loss.NONE);
  }

  /** Ends the lock. The longest hold and the loss of the lease come before this cause. */
  void lose(Loss otherwise) {
    if (!state.isHeld()) {
      return;
    }
    var ofLease = lease.loss();
    boolean isHoldOver =
        holdDeadline != NEVER && holdDeadline <= Math.min(Clock.now(), lease.deadline());
    var loss = isHoldOver ? Loss.HELD_TOO_LONG : ofLease == null ? otherwise : Loss.of(ofLease);
    if (loss != Loss.NONE && advance(GrantState.ON_LOSS, loss)) {
      reportLoss();
      release.followUp.post();
    }
  }

  /** The release has shown a loss, which counts if the program has not waited for it. */
  void loseLate(Loss loss) {
    if (advance(GrantState.ON_LATE_LOSS, loss)) {
      reportLoss();
    }
  }

  private void reportLoss() {
    for (var entry : entries) {
      entry.announceLoss();
    }
    logLoss.post();
  }

  private void logLoss() {
    var reason = state.loss().reason.orElseThrow();
    if (reason != LossReason.CLOSED && !isHandedOver) {
      keeper.workers.log(Level.WARNING, lostError(reason).getMessage() + ", token " + token);
    }
  }

  // The rest belongs to the loop.

  void register(boolean mayHaveMissedEvent) {
    lease.add(this);
    keeper.origins.ownTokens.put(token, lease.cluster);
    if (holdDeadline != NEVER) {
      release.limitHold();
    }
    if (mayHaveMissedEvent) {
      keeper.leases.comparison.verify(this);
    }
  }

  synchronized void announceYield(YieldAsked asked) {
    for (var entry : entries) {
      entry.listeners.announceYield(asked);
    }
  }

  void announceRisk() {
    for (var entry : entries) {
      entry.listeners.announceRisk();
    }
  }

  /** Runs soon after the loss, or before the release is sent. */
  void announceEnd() {
    for (var entry : entries) {
      entry.announceEnd();
    }
    afterEnd.complete(null);
  }

  void onListed(String name, Holder holder) {
    if (holder.hasYielding()) {
      var yielding = holder.getYielding();
      announceYield(
          new YieldAsked(name, yielding.getReason(), Duration.ofMillis(yielding.getGraceMs())));
    }
  }

  /** Whether the service may have the grant, unless it has confirmed a release. */
  boolean mayStayHeld() {
    return state.loss() == Loss.UNVERIFIABLE || lossReason().orElse(null) != LossReason.FORCED;
  }

  /** The program will never see the grant, which is being cancelled or has been detached. */
  void forget() {
    advance(GrantState.ON_CANCEL, Loss.NONE);
    release.onCancelled();
  }

  void onLeaseLost() {
    check();
    release.followUp.post();
  }
}
