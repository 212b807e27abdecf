package lockmgr;

import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import lockmgr.GrantState.Loss;
import lockmgr.GrantState.Phase;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ReleaseRequest;
import lockmgr.v1.Lock.ReleaseResponse;
import lockmgr.v1.Lock.RunResult;
import lockmgr.v1.Types.Ending;

/**
 * Ends one grant on the service, and decides what the program learns of that (G4 and G5 of
 * PROTOCOL.md). It sends one release, although the program, closing and the longest hold may all
 * ask for it. It belongs to the loop, and other threads only post it or wait for its futures.
 */
final class Release {
  /** The time between the end of the longest hold and the release, without the lock-delay. */
  private static final long NOTICE_MS = 500;

  /** The result of the release. The service may report a loss that the client did not know of. */
  final CompletableFuture<Optional<LossReason>> outcome = new CompletableFuture<>();

  /**
   * What {@code withLock} waits for: the outcome, or else what is known when the release is sent.
   */
  final CompletableFuture<Optional<LossReason>> left = new CompletableFuture<>();

  /** Follows each change of the grant's state. */
  final Loop.Step followUp;

  /** The program's thread replaces it before it posts {@link #followUp}. */
  String traceparent;

  /** Cancels the request. Only a block has it, until the grant ends. */
  Runnable undo;

  private final Grant grant;
  private final Keeper keeper;
  private final Lease lease;
  private final AcquireRequest sent;
  private final Timing timing;

  /** The next step towards the release after the longest hold, if the request names one. */
  private Loop.Step notice;

  private Calls.Call call;

  Release(Grant grant, Lease lease, AcquireRequest sent, String traceparent, Timing timing) {
    this.timing = timing;
    this.grant = grant;
    this.lease = lease;
    this.sent = sent;
    this.traceparent = traceparent;
    keeper = grant.keeper;
    followUp = keeper.loop.step(this::followUp);
  }

  String requestId() {
    return sent.getRequestId();
  }

  boolean isSent() {
    return call != null;
  }

  private void followUp() {
    grant.announceEnd();
    if (grant.state().loss() != Loss.NONE) {
      timing.endHold(grant.state().loss().reason.orElseThrow());
    }
    if (grant.state().isReleased()) {
      send();
    }
    if (call != null && !lease.isValid()) {
      settle(null, false);
    }
    if (call != null && call.isUnawaited) {
      left.complete(grant.state().loss().reason);
    }
  }

  void limitHold() {
    notice = keeper.loop.step(this::beginNotice);
    lease.holdLimits.add(grant);
    keeper.loop.wake();
  }

  /** It needs no memory. */
  void onHoldOver() {
    grant.check();
    notice.post();
  }

  private void beginNotice() {
    notice =
        keeper.loop.schedule(
            NOTICE_MS + grant.request.message.getLockDelayMs(),
            () -> {
              // Otherwise this would revoke a lost lease that the program still uses (L4).
              if (lease.isValid()) {
                send();
              }
            });
  }

  private void onLeaving() {
    timing.stopHold();
    if (notice != null) {
      lease.holdLimits.remove(grant);
      notice.cancel();
    }
    if (keeper.closing != null) {
      keeper.closing.onLeaving(grant);
    }
  }

  /** The request is cancelled instead of released, which also ends a minimum hold. */
  void onCancelled() {
    onLeaving();
    if (keeper.closing != null) {
      // Closing warns about the cancellation instead, if that is not confirmed.
      keeper.closing.onReleased(grant);
    }
    finish(null, false);
  }

  void send() {
    if (call != null || grant.state().phase() == Phase.ENDED) {
      return;
    }
    onLeaving();
    // A release would skip the lock-delay, or end a later grant with the same token.
    if (!lease.isValid() || lease.grants.get(grant.token()) != grant) {
      finish(null, false);
      return;
    }
    if (grant.state().isOvertaken()) {
      undo.run();
      return;
    }
    var timer =
        keeper.loop.schedule(
            keeper.settings.requestTimeoutMs(),
            () -> {
              warn("is not confirmed yet");
              settle(null, false);
            });
    // A block may return early at a loss. Closing and the longest hold also cause one first.
    boolean hasResult = grant.result != null && grant.state().loss() == Loss.NONE;
    var result = hasResult ? grant.result.message() : null;
    // Only the name of a lock needs a right.
    var ifForbidden = result == null ? null : message(null);
    call =
        keeper.deliver(
            lease,
            message(result),
            grant.state().phase() == Phase.DETACHED,
            (response, error) -> {
              timer.cancel();
              if (error != null && lease.isValid()) {
                warn("was rejected: " + error.getMessage());
              }
              if (error == null && keeper.closing != null) {
                keeper.closing.onReleased(grant);
              }
              finish(error == null ? takenBy(response.getReleased()) : null, error == null);
            });
    call.ifForbidden = ifForbidden;
  }

  /** The result may be null. */
  private ClientMessage message(RunResult result) {
    var release =
        ReleaseRequest.newBuilder()
            .setLeaseId(lease.id)
            .setToken(grant.token())
            .setRequestId(Keeper.newId())
            .setWithoutEvent(true);
    if (result != null) {
      release.setLock(grant.names().get(0)).setResult(result);
    }
    return Calls.traced(ClientMessage.newBuilder().setRelease(release), traceparent);
  }

  private void warn(String problem) {
    keeper.workers.log(Level.WARNING, "the release of " + grant.request + " " + problem);
  }

  /** Returns a reason if another request had ended the grant. That may be an earlier attempt. */
  private LossReason takenBy(ReleaseResponse response) {
    if (response.getAlreadyReleased() && call.attempts == 1) {
      return LossReason.FORCED;
    }
    var how = response.getHow();
    boolean isTaken = how == Ending.ENDING_FORCED || how == Ending.ENDING_REVOKED;
    return isTaken || call.isUnawaited && how == Ending.ENDING_EXPIRED ? Errors.lossOf(how) : null;
  }

  /**
   * A lease that only expires during the release does no harm, because the work is done. It counts
   * if the program has not waited, and has gone on as if the lock were released.
   */
  private void settle(LossReason taken, boolean isConfirmed) {
    boolean isDetached = grant.state().phase() == Phase.DETACHED;
    grant.announceEnd();
    var ofLease = lease.loss();
    boolean counts =
        ofLease == LossReason.REVOKED || isDetached && !isConfirmed && ofLease != LossReason.CLOSED;
    var late = Loss.of(taken == null && counts ? ofLease : taken);
    var known = grant.state().loss();
    boolean isTaken = late == Loss.FORCED || late == Loss.REVOKED;
    timing.endHold((known == Loss.NONE && isTaken ? late : known).reason.orElse(null));
    outcome.complete((known == Loss.NONE ? late : known).reason);
    left.complete(outcome.join());
    if (late != Loss.NONE && known == Loss.NONE && left.join().isEmpty()) {
      grant.loseLate(late);
    }
  }

  private void finish(LossReason taken, boolean isConfirmed) {
    undo = null;
    settle(taken, isConfirmed);
    if (lease.remove(grant)) {
      lease.noteEnded(sent, grant.token());
    }
    // The program no longer uses the lost lease, so others need not wait until it expires.
    if (lease.grants.isEmpty() && lease.isLost()) {
      keeper.revoke(lease);
    }
    grant.advance(GrantState.ON_END, Loss.NONE);
  }
}
