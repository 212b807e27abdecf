package lockmgr;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicReferenceFieldUpdater;
import java.util.function.Consumer;
import lockmgr.GrantState.Loss;
import lockmgr.GrantState.Phase;
import lockmgr.LockException.Code;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ProclaimRequest;
import lockmgr.v1.Types.Holder;

/**
 * A granted lock, from the grant until its release. Any thread may change its state, by the table
 * in {@link GrantState}, and {@link Release} follows on the loop. Telling of a loss and beginning a
 * release need no memory, so they also work while the heap is full.
 */
final class Grant implements Leadership {
  private static final long NEVER = Long.MAX_VALUE;

  /** Not a VarHandle, whose first use needs memory. */
  private static final AtomicReferenceFieldUpdater<Grant, GrantState> STATE =
      AtomicReferenceFieldUpdater.newUpdater(Grant.class, GrantState.class, "state");

  final LockRequest request;
  final Keeper keeper;
  final Ancestry ancestry;
  final Listeners listeners = new Listeners(this);
  final Release release;
  final long grantedAt = Clock.now();
  final long holdDeadline;

  private final Lease lease;
  private final long token;
  private final CountDownLatch endLatch = new CountDownLatch(1);
  private final Loop.Step logLoss;

  private volatile GrantState state = GrantState.GRANTED;
  private volatile String value;

  Grant(
      Keeper keeper,
      Lease lease,
      LockRequest request,
      AcquireRequest sent,
      Ancestry ancestry,
      long token,
      String traceparent) {
    this.keeper = keeper;
    this.lease = lease;
    this.request = request;
    this.ancestry = ancestry;
    this.token = token;
    holdDeadline = request.holdAtMostMs == 0 ? NEVER : grantedAt + request.holdAtMostMs;
    value = request.message.getMetadata();
    release = new Release(this, lease, sent, traceparent);
    logLoss = keeper.loop.step(this::logLoss);
  }

  @Override
  public List<String> names() {
    return request.names();
  }

  @Override
  public long token() {
    return token;
  }

  @Override
  public long leaseId() {
    return lease.id;
  }

  @Override
  public String value() {
    return value;
  }

  @Override
  public boolean isHeld() {
    check();
    return state.isHeld();
  }

  @Override
  public Optional<LossReason> lossReason() {
    check();
    var now = state;
    var loss = now.loss().reason;
    return now.isHeld() || loss.isPresent() ? loss : release.outcome.getNow(loss);
  }

  @Override
  public Duration remaining() {
    return isHeld()
        ? Duration.ofMillis(Math.max(0, Math.min(lease.deadline(), holdDeadline) - Clock.now()))
        : Duration.ZERO;
  }

  @Override
  public boolean isAtRisk() {
    return lease.deadline() - Clock.now() < keeper.settings.atRiskMs() && isHeld();
  }

  @Override
  public void onAtRisk(Runnable listener) {
    Checks.present("the listener", listener);
    keeper.loop.post(() -> listeners.addForRisk(listener, lease.isRiskAnnounced && isAtRisk()));
  }

  @Override
  public void throwIfLost() {
    if (!isHeld()) {
      throw lossReason()
          .map(this::lostError)
          .orElseGet(
              () -> new LockException(Code.NOT_HELD, "the lock " + request + " is released"));
    }
  }

  @Override
  public boolean awaitEnd(Duration timeout) throws InterruptedException {
    long nanos = Futures.nanos(timeout);
    return !isHeld() || endLatch.await(nanos, NANOSECONDS) || !isHeld();
  }

  @Override
  public void onLost(Consumer<? super LossReason> listener) {
    Checks.present("the listener", listener);
    listeners.addForLoss(() -> listener.accept(lossReason().orElseThrow()));
    check();
    listeners.announceLoss();
  }

  @Override
  public void onYield(Consumer<? super YieldAsked> listener) {
    listeners.addForYield(Checks.present("the listener", listener));
  }

  @Override
  public void proclaim(String metadata) {
    var proclaim =
        ProclaimRequest.newBuilder()
            .setLeaseId(lease.id)
            .setToken(token)
            .setMetadata(Checks.metadata(metadata));
    throwIfLost();
    var queries =
        names().stream()
            .map(name -> proclaim.clone().setLock(name).setRequestId(Keeper.newId()))
            .map(each -> new Query(keeper, ClientMessage.newBuilder().setProclaim(each)))
            .toList();
    keeper.loop.post(() -> queries.forEach(query -> query.start(lease.cluster)));
    try {
      for (var query : queries) {
        // In an outage, the loss may come before the timeout.
        Futures.join(CompletableFuture.anyOf(query.result, release.afterEnd));
        if (!query.result.isDone()) {
          throwIfLost();
        }
      }
    } catch (LockException error) {
      lease.loseIfGone(error);
      throwIfLost();
      throw error;
    }
    queries.forEach(query -> Futures.join(query.result));
    value = metadata;
  }

  @Override
  public Optional<LossReason> release() {
    beginRelease(GrantState.ON_RELEASE);
    return awaitOutcome();
  }

  private Optional<LossReason> awaitOutcome() {
    var result = release.outcome.join();
    if (keeper.isLastBlock(this)) {
      keeper.closed.join();
    }
    return result;
  }

  @Override
  public CompletableFuture<Optional<LossReason>> releaseAsync() {
    beginRelease(GrantState.ON_RELEASE);
    return release.outcome.thenApplyAsync(
        result -> result, Tracing.withContext(keeper.workers::callBack));
  }

  @Override
  public void close() {
    boolean isFirst = beginRelease(GrantState.ON_RELEASE);
    var result = awaitOutcome();
    if (isFirst && result.isPresent()) {
      throw lostError(result.get());
    }
  }

  @Override
  public String toString() {
    return "lock " + request + " with token " + token;
  }

  GrantState state() {
    return state;
  }

  /** Returns whether the event has had an effect. Only this method changes the state. */
  boolean advance(Map<Phase, Phase> event, Loss cause) {
    while (true) {
      var before = state;
      var next = before.after(event, cause);
      if (next == null || STATE.compareAndSet(this, before, next)) {
        return next != null;
      }
    }
  }

  /** Whether it belongs to a block that has neither ended nor released it. */
  boolean isRunningBlock() {
    return request.isBlock && !state.isReleased();
  }

  /** Throws unless the block may begin. */
  void enterBlock() {
    if (!isHeld()) {
      if (state.loss() == Loss.CLOSED) {
        advance(GrantState.ON_OVERTAKE, Loss.NONE);
      }
      throwIfLost();
    }
  }

  boolean awaitsItsBlock() {
    return isRunningBlock() && !release.isSent();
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
    }
    return Errors.lost(request, reason, detail);
  }

  /** Runs the action on the loop after the loss, or before the release is sent. */
  void onEnd(Runnable action) {
    release.afterEnd.thenRun(action);
  }

  /** Is a listener that does not wait for a thread. A grant has at most one. */
  void interruptOnLoss(Scope scope) {
    listeners.setInterrupt(scope);
    listeners.announceLoss();
  }

  /** Is the release at the end of {@code withLock}. The future completes on the loop. */
  CompletableFuture<Optional<LossReason>> leave(boolean waits) {
    ancestry.blocks = List.of();
    beginRelease(waits ? GrantState.ON_RELEASE : GrantState.ON_DETACH);
    return release.left;
  }

  private boolean beginRelease(Map<Phase, Phase> event) {
    check();
    if (!advance(event, Loss.NONE)) {
      return false;
    }
    try {
      endLatch.countDown();
      var active = Tracing.traceparent();
      if (active != null) {
        release.traceparent = active;
      }
    } finally {
      if (!release.outcome.isDone()) {
        release.followUp.post();
      }
    }
    return true;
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
      endLatch.countDown();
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
    listeners.announceLoss();
    logLoss.post();
  }

  private void logLoss() {
    var reason = state.loss().reason.orElseThrow();
    if (reason != LossReason.CLOSED) {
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

  void onListed(String name, Holder holder) {
    if (holder.hasYielding()) {
      var yielding = holder.getYielding();
      listeners.announceYield(
          new YieldAsked(name, yielding.getReason(), Duration.ofMillis(yielding.getGraceMs())));
    }
  }

  /** Whether the service may have the grant, unless it has confirmed a release. */
  boolean mayStayHeld() {
    return state.loss() == Loss.UNVERIFIABLE || lossReason().orElse(null) != LossReason.FORCED;
  }

  /** The program will never see the grant, whose request is being cancelled. */
  void forget() {
    advance(GrantState.ON_CANCEL, Loss.NONE);
    endLatch.countDown();
    release.onCancelled();
  }

  void onLeaseLost() {
    check();
    release.followUp.post();
  }
}
