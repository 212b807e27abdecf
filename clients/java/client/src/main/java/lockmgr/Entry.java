package lockmgr;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;
import lockmgr.GrantState.Loss;
import lockmgr.GrantState.Phase;
import lockmgr.LockException.Code;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ProclaimRequest;

/**
 * One holder's part in a {@link Grant}, which is what the program sees as a lock. A grant has
 * further entries only by re-entrance. An entry shares the fate of its grant until the program ends
 * it.
 */
final class Entry implements Leadership {
  private enum Stage {
    OPEN,
    /** It has ended before other entries, so later events of the grant do not concern it. */
    LEFT,
    /** Its end has begun the release. */
    LAST
  }

  final Grant grant;
  final Keeper keeper;
  final Ancestry ancestry;
  final Listeners listeners = new Listeners(this);

  /** That of its own request. A future that enters has another task than the grant. */
  final String task;

  /** The open entries of the thread that this one is bound to, or null. */
  volatile Map<Entry, ?> ofThread;

  /** The set of {@link DatabaseWork#guardThread} that has this entry, or null. */
  volatile Set<Entry> guardedThread;

  /** Whether Spring's transactions need it. The starter has found its client, or its request. */
  final boolean protectsDatabase;

  private final Lease lease;
  private final boolean isBlock;
  private final CountDownLatch endLatch = new CountDownLatch(1);
  private final CompletableFuture<Void> afterEnd = new CompletableFuture<>();

  private volatile Stage stage = Stage.OPEN;
  private Loss lossAtEnd;
  private volatile boolean hasBlockBegun;

  private volatile boolean hasNotedResult;

  Entry(Grant grant, LockRequest request, Ancestry ancestry) {
    this.grant = grant;
    this.ancestry = ancestry;
    keeper = grant.keeper;
    lease = grant.lease;
    task = request.message.getContext();
    isBlock = request.isBlock;
    protectsDatabase =
        request.options.protectsDatabase
            && (keeper.checksDatabaseWork || request.options.position != null);
  }

  @Override
  public List<String> names() {
    return grant.names();
  }

  @Override
  public long token() {
    return grant.token();
  }

  @Override
  public long leaseId() {
    return lease.id;
  }

  @Override
  public String value() {
    return grant.value;
  }

  @Override
  public boolean isHeld() {
    return grant.isHeld() && isOpen();
  }

  @Override
  public Optional<LossReason> lossReason() {
    var ofGrant = grant.lossReason();
    return stage == Stage.LEFT ? lossAtEnd.reason : ofGrant;
  }

  @Override
  public Duration remaining() {
    return isHeld()
        ? Duration.ofMillis(
            Math.max(0, Math.min(lease.deadline(), grant.holdDeadline) - Clock.now()))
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
          .map(grant::lostError)
          .orElseGet(
              () -> new LockException(Code.NOT_HELD, "the lock " + grant.request + " is released"));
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
    grant.check();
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
            .setToken(token())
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
    grant.value = metadata;
  }

  @Override
  public Optional<LossReason> release() {
    endByProgram();
    return awaitOutcome();
  }

  private Optional<LossReason> awaitOutcome() {
    var result = Futures.await(ifLast(grant.release.outcome));
    if (keeper.isLastBlock(grant)) {
      Futures.await(keeper.closed);
    }
    return result;
  }

  @Override
  public CompletableFuture<Optional<LossReason>> releaseAsync() {
    endByProgram();
    return ifLast(grant.release.outcome)
        .thenApplyAsync(result -> result, Tracing.withContext(keeper.workers::callBack));
  }

  @Override
  public void close() {
    boolean isFirst = endByProgram();
    var result = awaitOutcome();
    if (isFirst && result.isPresent()) {
      throw grant.lostError(result.get());
    }
  }

  @Override
  public String toString() {
    return "lock " + grant.request + " with token " + token();
  }

  /** Whether the program has not ended it. It may be lost. */
  boolean isOpen() {
    return stage == Stage.OPEN;
  }

  /** Does not read the clock. */
  Loss loss() {
    var ofGrant = grant.state().loss();
    return stage == Stage.LEFT ? lossAtEnd : ofGrant;
  }

  /** Whether it belongs to a block that has neither ended nor released it. */
  boolean isRunningBlock() {
    return isBlock && isOpen() && !grant.state().isReleased();
  }

  /** Whether it is bound to the calling thread, and no block will release it. */
  boolean isOwedByThisThread() {
    return ofThread != null && !isBlock && ancestry.thread == Thread.currentThread();
  }

  /** Lets this thread's transaction commit only under the lock. A block is checked at its start. */
  void guardCommit() {
    if (protectsDatabase && !isBlock) {
      DatabaseWork.guardCommit(this);
    }
  }

  /** Throws unless the block may begin. */
  void enterBlock() {
    if (!isHeld()) {
      if (this == grant.first && loss() == Loss.CLOSED) {
        grant.advance(GrantState.ON_OVERTAKE, Loss.NONE);
      }
      throwIfLost();
    }
    hasBlockBegun = true;
  }

  /** Runs the action after the loss or the end of this entry, and before a release is sent. */
  void onEnd(Runnable action) {
    afterEnd.thenRun(action);
  }

  /** Is a listener that does not wait for a thread. An entry has at most one. */
  void interruptOnLoss(Scope scope) {
    listeners.setInterrupt(scope);
    listeners.announceLoss();
  }

  /** Is {@link #leave} after a block. The failure is null if its function has returned. */
  CompletableFuture<Optional<LossReason>> endBlock(boolean waits, Object value, Throwable failure) {
    // After its own release, the function has gone on without the lock.
    if (grant.result != null && hasBlockBegun && isOpen()) {
      if (failure == null) {
        ReturnedWork.note(value, grant.result, this == grant.first);
      } else {
        grant.result.note(this == grant.first, failure.getClass(), true);
      }
      hasNotedResult = true;
    }
    return leave(waits);
  }

  /** Is the release at the end of {@code withLock}. The future may complete on the loop. */
  CompletableFuture<Optional<LossReason>> leave(boolean waits) {
    ancestry.blocks = List.of();
    end(waits ? GrantState.ON_RELEASE : GrantState.ON_DETACH);
    return ifLast(grant.release.left);
  }

  /** The grant calls this under its monitor. */
  void markEnded(boolean isLast) {
    lossAtEnd = grant.state().loss();
    stage = isLast ? Stage.LAST : Stage.LEFT;
  }

  void announceLoss() {
    endLatch.countDown();
    listeners.announceLoss();
  }

  void announceEnd() {
    afterEnd.complete(null);
  }

  private CompletableFuture<Optional<LossReason>> ifLast(
      CompletableFuture<Optional<LossReason>> result) {
    return stage == Stage.LAST ? result : CompletableFuture.completedFuture(lossAtEnd.reason);
  }

  private boolean endByProgram() {
    boolean isFirst = end(GrantState.ON_RELEASE);
    if (isFirst) {
      guardCommit();
    }
    return isFirst;
  }

  private boolean end(Map<Phase, Phase> event) {
    grant.check();
    if (grant.result != null && !hasNotedResult && isOpen()) {
      grant.result.note(false, null, false); // The work of this entry ends unseen (G7).
    }
    if (!grant.leave(this, event)) {
      return false;
    }
    try {
      endLatch.countDown();
      ancestry.enclosing = List.of();
      ancestry.enterable = List.of();
      if (ofThread != null) {
        ofThread.remove(this);
      }
      if (guardedThread != null) {
        guardedThread.remove(this);
      }
      var active = Tracing.traceparent();
      if (active != null && stage == Stage.LAST) {
        grant.release.traceparent = active;
      }
    } finally {
      if (stage == Stage.LEFT) {
        announceEnd();
        if (!keeper.isOpen()) {
          // A close inside another entry may wait for this one.
          keeper.loop.post(keeper::close);
        }
      } else if (!grant.release.outcome.isDone()) {
        grant.release.followUp.post();
      }
    }
    return true;
  }
}
