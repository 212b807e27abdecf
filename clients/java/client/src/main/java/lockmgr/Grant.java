package lockmgr;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;
import java.util.stream.Stream;
import lockmgr.LockException.Code;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ProclaimRequest;
import lockmgr.v1.Lock.ReleaseRequest;
import lockmgr.v1.Lock.ReleaseResponse;
import lockmgr.v1.Types.Ending;
import lockmgr.v1.Types.Holder;

/**
 * A granted lock, from the grant until its release. Only the public methods are for all threads.
 * Telling of a loss and beginning a release need no memory, so they also work while the heap is
 * full.
 */
final class Grant implements Leadership {
  /** A lock only moves down this list. A lost lock is released too, and keeps its loss. */
  private enum State {
    HELD,
    /** The program has not released it yet. */
    LOST,
    RELEASING,
    /** Is releasing while the program goes on, so only the listeners can learn of a loss. */
    RELEASING_UNAWAITED,
    ENDED
  }

  /** The time between the end of the longest hold and the release, without the lock-delay. */
  private static final long NOTICE_MS = 500;

  private static final long NEVER = Long.MAX_VALUE;
  private static final String UNVERIFIABLE =
      "it can no longer be verified, because the right to it was withdrawn";
  private static final List<Optional<LossReason>> LOSSES =
      Stream.of(LossReason.values()).map(Optional::of).toList();

  final LockRequest request;
  final Keeper keeper;

  /** The locks that it was requested in, innermost first. Empty after its end. */
  volatile List<Grant> enclosing;

  /** The blocks that it was requested in, also those with a lost lock or another task. */
  volatile List<Grant> outerBlocks = List.of();

  /** The thread that has acquired it; null for a request with a future. */
  volatile Thread thread;

  /** It is the last lock of a closing that goes on in the background (E5). */
  volatile boolean endsClosing;

  /** Cancels its request, on the loop. Only a block has it, until the grant ends. */
  Runnable undo;

  /** Closing has prevented its block from running (E3). */
  private volatile boolean isOvertaken;

  final long grantedAt = Clock.now();
  final long holdDeadline;

  private final Lease lease;
  private final long token;
  private volatile String value;

  private volatile State state = State.HELD;

  /** The loss that the listeners are told. It is set once, and before the state. */
  private volatile Optional<LossReason> loss = Optional.empty();

  /** Completes on the loop, soon after the end. */
  private final CompletableFuture<Void> afterEnd = new CompletableFuture<>();

  /** The result of the release. The service may report a loss that the client did not know of. */
  private final CompletableFuture<Optional<LossReason>> outcome = new CompletableFuture<>();

  /**
   * What {@code withLock} waits for: the outcome, or else what is known when the release is sent.
   */
  private final CompletableFuture<Optional<LossReason>> left = new CompletableFuture<>();

  private final CountDownLatch endLatch = new CountDownLatch(1);
  private final Loop.Step logLoss;
  private final Loop.Step followUp;

  /** Guards itself, changes of the state, the interrupt, and what belongs to requests to yield. */
  private final Job.Queue listeners = new Job.Queue();

  private Job interrupt;
  private final List<Consumer<? super YieldAsked>> yieldListeners = new ArrayList<>();
  private final Map<String, YieldAsked> yields = new HashMap<>();

  private volatile String lossDetail = "";
  private volatile boolean isHeldTooLong;

  /** The next step towards the release after the longest hold, if the request names one. */
  private Loop.Step notice;

  private volatile String releaseTrace;
  private final List<Runnable> riskListeners = new ArrayList<>();
  private Calls.Call releaseCall;
  private final AcquireRequest sent;

  Grant(
      Keeper keeper,
      Lease lease,
      LockRequest request,
      AcquireRequest sent,
      List<Grant> enclosing,
      long token,
      String traceparent) {
    this.keeper = keeper;
    this.lease = lease;
    this.request = request;
    this.sent = sent;
    this.enclosing = enclosing;
    this.token = token;
    holdDeadline = request.holdAtMostMs == 0 ? NEVER : grantedAt + request.holdAtMostMs;
    releaseTrace = traceparent;
    value = request.message.getMetadata();
    followUp = keeper.loop.step(this::followUp);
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
    lose(null);
    return state == State.HELD;
  }

  @Override
  public Optional<LossReason> lossReason() {
    return isHeld() || loss.isPresent() ? loss : outcome.getNow(loss);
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
    keeper.loop.post(
        () -> {
          if (lease.isRiskAnnounced && isAtRisk()) {
            callBack(listener);
          }
          riskListeners.add(listener);
        });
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
    var job = jobOf(() -> listener.accept(lossReason().orElseThrow()));
    synchronized (listeners) {
      listeners.add(job);
    }
    lose(null);
    announce();
  }

  @Override
  public void onYield(Consumer<? super YieldAsked> listener) {
    Checks.present("the listener", listener);
    synchronized (listeners) {
      yieldListeners.add(listener);
      yields.values().forEach(asked -> callBack(() -> listener.accept(asked)));
    }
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
        Futures.join(CompletableFuture.anyOf(query.result, afterEnd));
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
    beginRelease(true);
    return awaitOutcome();
  }

  private Optional<LossReason> awaitOutcome() {
    var result = outcome.join();
    if (endsClosing) {
      keeper.closed.join();
    }
    return result;
  }

  @Override
  public CompletableFuture<Optional<LossReason>> releaseAsync() {
    beginRelease(true);
    return outcome.thenApplyAsync(result -> result, Tracing.withContext(keeper.workers::callBack));
  }

  @Override
  public void close() {
    boolean isFirst = beginRelease(true);
    var result = awaitOutcome();
    if (isFirst && result.isPresent()) {
      throw lostError(result.get());
    }
  }

  @Override
  public String toString() {
    return "lock " + request + " with token " + token;
  }

  private Job jobOf(Runnable listener) {
    return new Job(() -> Scope.runListener(this, listener));
  }

  private void callBack(Runnable listener) {
    keeper.workers.callBack(jobOf(listener));
  }

  String requestId() {
    return sent.getRequestId();
  }

  /** Whether it belongs to a block that has neither ended nor released it. */
  boolean isRunningBlock() {
    return request.isBlock && (state == State.HELD || state == State.LOST);
  }

  /** Throws unless the block may begin. */
  void enterBlock() {
    if (!isHeld()) {
      isOvertaken = loss.orElse(null) == LossReason.CLOSED;
      throwIfLost();
    }
  }

  boolean awaitsItsBlock() {
    return isRunningBlock() && releaseCall == null;
  }

  LockException lostError(LossReason reason) {
    if (isHeldTooLong) {
      return Errors.lost(
          request, reason, "it has reached its holdAtMost of " + request.holdAtMostMs + " ms");
    }
    return Errors.lost(request, reason, reason == LossReason.FORCED ? lossDetail : "");
  }

  /** Runs the action on the loop after the loss, or before the release is sent. */
  void onEnd(Runnable action) {
    afterEnd.thenRun(action);
  }

  /** Is a listener that does not wait for a thread. A grant has at most one. */
  void interruptOnLoss(Scope scope) {
    var job = new Job(scope::interrupt);
    synchronized (listeners) {
      interrupt = job;
    }
    announce();
  }

  /** Is the release at the end of {@code withLock}. The future completes on the loop. */
  CompletableFuture<Optional<LossReason>> leave(boolean waits) {
    outerBlocks = List.of();
    beginRelease(waits);
    return left;
  }

  private boolean beginRelease(boolean waits) {
    lose(null);
    synchronized (listeners) {
      if (state != State.HELD && state != State.LOST) {
        return false;
      }
      state = waits ? State.RELEASING : State.RELEASING_UNAWAITED;
    }
    try {
      endLatch.countDown();
      var active = Tracing.traceparent();
      releaseTrace = active == null ? releaseTrace : active;
    } finally {
      if (!outcome.isDone()) {
        followUp.post();
      }
    }
    return true;
  }

  /**
   * Ends the lock for this reason, unless it is null. The longest hold and the loss of the lease
   * come first.
   */
  void lose(LossReason otherwise) {
    if (state != State.HELD) {
      return;
    }
    var ofLease = lease.loss();
    boolean isHoldOver =
        holdDeadline != NEVER && holdDeadline <= Math.min(Clock.now(), lease.deadline());
    var reason = isHoldOver ? LossReason.EXPIRED : ofLease == null ? otherwise : ofLease;
    if (reason == null) {
      return;
    }
    synchronized (listeners) {
      if (state != State.HELD) {
        return;
      }
      isHeldTooLong = isHoldOver;
      loss = LOSSES.get(reason.ordinal());
      state = State.LOST;
    }
    endLatch.countDown();
    announce();
    logLoss.post();
    followUp.post();
  }

  void announceRisk() {
    if (isHeld()) {
      riskListeners.forEach(this::callBack);
    }
  }

  private void announce() {
    if (state == State.HELD || loss.isEmpty()) {
      return;
    }
    Job first;
    synchronized (listeners) {
      first = interrupt;
      interrupt = null;
    }
    if (first != null) {
      keeper.workers.callBackNow(first);
    }
    synchronized (listeners) {
      while (listeners.size > 0) {
        keeper.workers.callBack(listeners.take());
      }
    }
  }

  /** Does what is left to do after the end. */
  private void followUp() {
    enclosing = List.of();
    afterEnd.complete(null);
    if (state != State.LOST) {
      sendRelease();
    }
    if (releaseCall != null && !lease.isValid()) {
      settle(null, false);
    }
    if (releaseCall != null && releaseCall.isUnawaited) {
      left.complete(loss);
    }
  }

  private void logLoss() {
    var reason = loss.orElseThrow();
    if (reason != LossReason.CLOSED) {
      keeper.workers.log(Level.WARNING, lostError(reason).getMessage() + ", token " + token);
    }
  }

  void register(boolean mayHaveMissedEvent) {
    lease.add(this);
    keeper.origins.ownTokens.put(token, lease.cluster);
    if (holdDeadline != NEVER) {
      notice = keeper.loop.step(this::beginNotice);
      lease.holdLimits.add(this);
      keeper.loop.wake();
    }
    if (mayHaveMissedEvent) {
      keeper.comparison.verify(this);
    }
  }

  /** An event and a comparison may report the same request. */
  void onAsked(YieldAsked asked) {
    synchronized (listeners) {
      if (state == State.HELD && !asked.equals(yields.get(asked.lock()))) {
        yieldListeners.forEach(listener -> callBack(() -> listener.accept(asked)));
        yields.put(asked.lock(), asked);
      }
    }
  }

  void onListed(String name, Holder holder) {
    if (holder.hasYielding()) {
      var yielding = holder.getYielding();
      onAsked(new YieldAsked(name, yielding.getReason(), Duration.ofMillis(yielding.getGraceMs())));
    }
  }

  void onMissing() {
    if (state == State.HELD) {
      lossDetail = "the service no longer has it";
      lose(LossReason.FORCED);
    }
  }

  /** The service may still have the grant. Its release needs no right, because it names no lock. */
  void onUnverifiable() {
    if (state == State.HELD) {
      lossDetail = UNVERIFIABLE;
      lose(LossReason.FORCED);
    }
  }

  /** Whether the service may have the grant, unless it has confirmed a release. */
  boolean mayStayHeld() {
    return lossDetail.equals(UNVERIFIABLE) || lossReason().orElse(null) != LossReason.FORCED;
  }

  /** The request is cancelled instead of released, which also ends a minimum hold. */
  void forget() {
    synchronized (listeners) {
      state = State.ENDED;
    }
    endLatch.countDown();
    onLeaving();
    if (keeper.closing != null) {
      // Closing warns about the cancellation instead, if that is not confirmed.
      keeper.closing.onReleased(this);
    }
    finish(null, false);
  }

  void onLeaseLost() {
    lose(null);
    followUp.post();
  }

  void onHoldOver() {
    lose(null);
    notice.post();
  }

  private void beginNotice() {
    notice =
        keeper.loop.schedule(
            NOTICE_MS + request.message.getLockDelayMs(),
            () -> {
              // Otherwise this would revoke a lost lease that the program still uses (L4).
              if (lease.isValid()) {
                sendRelease();
              }
            });
  }

  private void onLeaving() {
    if (notice != null) {
      lease.holdLimits.remove(this);
      notice.cancel();
    }
    if (keeper.closing != null) {
      keeper.closing.onLeaving(this);
    }
  }

  void sendRelease() {
    if (releaseCall != null || state == State.ENDED) {
      return;
    }
    onLeaving();
    // A release would skip the lock-delay, or end a later grant with the same token.
    if (!lease.isValid() || lease.grants.get(token) != this) {
      finish(null, false);
      return;
    }
    if (isOvertaken && undo != null) {
      undo.run();
      return;
    }
    var timer =
        keeper.loop.schedule(
            keeper.settings.requestTimeoutMs(),
            () -> {
              keeper.workers.log(
                  Level.WARNING, "the release of " + request + " is not confirmed yet");
              settle(null, false);
            });
    var release =
        ReleaseRequest.newBuilder()
            .setLeaseId(lease.id)
            .setToken(token)
            .setRequestId(Keeper.newId());
    releaseCall =
        keeper.deliver(
            lease,
            Calls.traced(ClientMessage.newBuilder().setRelease(release), releaseTrace),
            state == State.RELEASING_UNAWAITED,
            (response, error) -> {
              timer.cancel();
              if (error != null && lease.isValid()) {
                keeper.workers.log(
                    Level.WARNING,
                    "the release of " + request + " was rejected: " + error.getMessage());
              }
              if (error == null && keeper.closing != null) {
                keeper.closing.onReleased(this);
              }
              finish(error == null ? takenBy(response.getReleased()) : null, error == null);
            });
  }

  /** Returns a reason if another request had ended the grant. That may be an earlier attempt. */
  private LossReason takenBy(ReleaseResponse response) {
    if (response.getAlreadyReleased() && releaseCall.attempts == 1) {
      return LossReason.FORCED;
    }
    var how = response.getHow();
    boolean isTaken = how == Ending.ENDING_FORCED || how == Ending.ENDING_REVOKED;
    return isTaken || releaseCall.isUnawaited && how == Ending.ENDING_EXPIRED
        ? Errors.lossOf(how)
        : null;
  }

  /**
   * A lease that only expires during the release does no harm, because the work is done. It counts
   * if the program has not waited, and has gone on as if the lock were released.
   */
  private void settle(LossReason taken, boolean isConfirmed) {
    boolean isUnawaited = state == State.RELEASING_UNAWAITED;
    afterEnd.complete(null);
    var ofLease = lease.loss();
    boolean counts =
        ofLease == LossReason.REVOKED
            || isUnawaited && !isConfirmed && ofLease != LossReason.CLOSED;
    var late = taken == null && counts ? ofLease : taken;
    outcome.complete(loss.or(() -> Optional.ofNullable(late)));
    left.complete(outcome.join());
    if (isUnawaited && late != null && left.join().isEmpty() && loss.isEmpty()) {
      loss = LOSSES.get(late.ordinal());
      announce();
      logLoss.post();
    }
  }

  private void finish(LossReason taken, boolean isConfirmed) {
    undo = null;
    settle(taken, isConfirmed);
    if (lease.grants.remove(token, this)) {
      lease.noteEnded(sent, token);
    }
    // The program no longer uses the lost lease, so others need not wait until it expires.
    if (lease.grants.isEmpty() && !lease.isValid()) {
      keeper.revoke(lease);
    }
    synchronized (listeners) {
      // After the close of the client, the program's own release must still report the loss.
      state = state == State.LOST ? state : State.ENDED;
    }
  }
}
