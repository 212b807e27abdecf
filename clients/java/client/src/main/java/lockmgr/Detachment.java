package lockmgr;

import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;
import lockmgr.Observation.Outcome;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.CancelRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.DetachRequest;
import lockmgr.v1.Lock.ServerMessage;

/**
 * Exchanges the grant of an acquisition for a ticket, and undoes both unless the program gets that
 * ticket (H1 and H2 of PROTOCOL.md). It belongs to the loop.
 */
final class Detachment implements Waiters.Waiter {
  final CompletableFuture<String> ticket = new CompletableFuture<>();

  private final Keeper keeper;
  private final Acquisition acquisition;
  private final long ttlMs;
  private final Timing timing;
  private final String requestId = Keeper.newId();
  private final String traceparent = Tracing.traceparent();
  private final CompletableFuture<Void> undone = new CompletableFuture<>();
  private final Loop.Step abandon;

  private Grant grant;
  private Calls.Call call;
  private Loop.Step timer;
  private boolean hasFailed;

  /** Runs on the thread of the caller, which has the trace context. */
  Detachment(Keeper keeper, Acquisition acquisition, long ttlMs, Timing timing) {
    this.timing = timing;
    this.keeper = keeper;
    this.acquisition = acquisition;
    this.ttlMs = ttlMs;
    abandon = keeper.loop.step(() -> fail(new LockException(Code.ABORTED, "stopped waiting")));
    var detach = keeper.loop.step(this::detach);
    acquisition.result.whenComplete((entry, failure) -> detach.post());
  }

  /** The program will never see the ticket. The future is like that of an acquisition. */
  CompletableFuture<?> abandon() {
    abandon.post();
    return undone;
  }

  @Override
  public void onSession() {}

  @Override
  public void onOutage(Outage outage) {
    if (keeper.outages.isRejected()) {
      fail(outage.error());
    }
  }

  @Override
  public void onClose() {
    fail(keeper.whyClosed);
  }

  private void detach() {
    if (hasFailed) {
      return;
    }
    try {
      grant = Futures.join(acquisition.result).grant;
      var refusal = keeper.waiters.add(this);
      if (refusal != null) {
        throw refusal;
      }
      grant.first.throwIfLost();
    } catch (LockException error) {
      fail(error);
      return;
    }
    grant.isHandedOver = true;
    var detach =
        DetachRequest.newBuilder()
            .setLeaseId(grant.lease.id)
            .setToken(grant.token())
            .setLock(grant.names().get(0))
            .setTtlMs(ttlMs)
            .setRequestId(requestId);
    var message = Calls.traced(ClientMessage.newBuilder().setDetach(detach), traceparent);
    call = new Calls.Call(message, grant.lease.cluster, this::onEnd);
    Keeper.cancel(timer);
    timer =
        keeper.loop.schedule(
            keeper.settings.requestTimeoutMs(), () -> fail(keeper.outages.timeoutError(call)));
    keeper.calls.start(call);
  }

  private void onEnd(ServerMessage response, LockException error) {
    grant.lease.loseIfGone(error);
    if (error == null) {
      end();
      grant.forget();
      timing.endRequest(Outcome.GRANTED);
      ticket.complete(response.getDetached().getTicket());
    } else if (Errors.isLeaseGone(error)
        || error.code() == Code.NOT_HELD
        || error.code() == Code.STALE_TOKEN) {
      fail(grant.lostError(grant.lossReason().orElse(LossReason.FORCED)));
    } else {
      fail(error);
    }
  }

  private void end() {
    Keeper.cancel(timer);
    keeper.waiters.remove(this);
  }

  private void fail(LockException error) {
    if (hasFailed) {
      return;
    }
    end();
    timing.failRequest(error);
    undone.thenRun(() -> ticket.completeExceptionally(error));
    var undoing =
        call == null
            ? acquisition.abandon()
            : CompletableFuture.allOf(grant.first.leave(true), cancel());
    undoing.thenRun(() -> undone.complete(null));
    keeper.loop.schedule(
        keeper.sessions.isUp() ? Acquisition.CANCEL_MS_MAX : 0, () -> undone.complete(null));
    hasFailed = true;
  }

  private CompletableFuture<Void> cancel() {
    keeper.calls.drop(call);
    if (call.attempts == 0) {
      return CompletableFuture.completedFuture(null);
    }
    var ended = new CompletableFuture<Void>();
    var cancel = CancelRequest.newBuilder().setLeaseId(grant.lease.id).setRequestId(requestId);
    keeper.deliver(
        grant.lease,
        Calls.traced(ClientMessage.newBuilder().setCancel(cancel), traceparent),
        (response, error) -> {
          if (error != null && !Errors.isOtherCluster(error)) {
            keeper.workers.log(
                Level.WARNING,
                "the detached lock %s may stay held for %s ms, because it was not cancelled: %s"
                    .formatted(grant.request, ttlMs, error.getMessage()));
          }
          ended.complete(null);
        });
    return ended;
  }
}
