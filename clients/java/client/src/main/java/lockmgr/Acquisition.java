package lockmgr;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;
import lockmgr.Observation.Outcome;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Lock.AcquireResponse;
import lockmgr.v1.Lock.CancelRequest;
import lockmgr.v1.Lock.CheckRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.Queued;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Lock.TakeOverRequest;
import lockmgr.v1.Lock.WaitEnd;
import lockmgr.v1.Types.Holder;

/**
 * A request for locks. It keeps its id, and with it its queue position, for as long as its lease
 * lasts. If it ends without a response, it is cancelled on the service, so it leaves no waiter and
 * no grant behind. It belongs to the loop.
 */
final class Acquisition implements Waiters.Waiter {
  /** Lets even the shortest wait outlast a reconnect. */
  private static final long WAIT_MARGIN_MS = 250;

  /** How long a failed request waits for the service to confirm its cancellation. */
  static final long CANCEL_MS_MAX = 500;

  /** How long a request that has timed out waits for the name of the holder. */
  private static final long HOLDER_MS_MAX = 500;

  final CompletableFuture<Entry> result = new CompletableFuture<>();

  private final Keeper keeper;
  private final LockRequest request;
  private final String traceparent = Tracing.traceparent();
  private final long startedAt = Clock.now();
  private final Ancestry ancestry;
  private final Timing timing;
  private final Executor positions;
  private final CompletableFuture<Void> undone = new CompletableFuture<>();
  private final Loop.Step undo;

  private Lease lease;
  private AcquireRequest sent;

  /** The count of the lease from before the request was sent. */
  private int gaps;

  /** Null while the request waits for a lease. */
  private Calls.Call call;

  private Queued queued = Queued.getDefaultInstance();
  private Loop.Step timer;

  /** The call was not kept behind a release that the program has not waited for. */
  private boolean mayOvertake;

  private boolean isRepeated;
  private boolean isOverdue;
  private boolean isOver;
  private Grant grant;

  /** Null unless the request has entered an enclosing grant. */
  private Entry entered;

  /** Runs on the thread of the caller, which has the trace context. */
  Acquisition(Keeper keeper, LockRequest request, Ancestry ancestry) {
    this.keeper = keeper;
    this.ancestry = ancestry;
    undo = keeper.loop.step(this::undo);
    this.request = request;
    timing =
        request.options.timing == null ? keeper.observations.time(request) : request.options.timing;
    positions = keeper.workers.inOrder();
  }

  /** Runs on the thread of the caller. If that gives a result, the request is never started. */
  void enter(Entry outer) {
    try {
      entered = outer.grant.enter(outer, request, ancestry);
      if (entered != null) {
        result.complete(entered);
      }
    } catch (LockException refusal) {
      result.completeExceptionally(refusal);
    }
  }

  void start() {
    if (isOver) {
      return;
    }
    Keeper.cancel(timer);
    var refusal = keeper.waiters.add(this);
    if (refusal != null) {
      fail(refusal);
      return;
    }
    if (request.isTry()) {
      timer = keeper.loop.schedule(keeper.settings.requestTimeoutMs(), this::onTimeout);
    } else if (request.hasWaitLimit()) {
      timer = keeper.loop.schedule(request.message.getWaitMs() + WAIT_MARGIN_MS, this::onWaitOver);
    }
    // Without a lease, the program waits before there is a call.
    keeper.silence.begin();
    proceed();
  }

  /**
   * The program will never see the grant. The future completes when the undoing is done or late.
   */
  CompletableFuture<?> abandon() {
    if (entered != null) {
      return entered.leave(true);
    }
    undo.post();
    return undone;
  }

  private void undo() {
    if (grant != null) {
      grant.forget();
      cancel(CANCEL_MS_MAX).thenRun(() -> undone.complete(null));
      return;
    }
    if (!isOver || isOverdue) {
      giveUp(new LockException(Code.ABORTED, "stopped waiting for " + request));
    }
    result.whenComplete((none, error) -> undone.complete(null));
  }

  @Override
  public void onSession() {
    proceed();
  }

  @Override
  public void onOutage(Outage outage) {
    if (isOverdue && !keeper.outages.isStarting()
        || request.isTry() && outage.isRefused()
        || keeper.outages.isRejected()) {
      giveUp(outage.error());
    } else {
      proceed();
    }
  }

  @Override
  public void onClose() {
    giveUp(keeper.whyClosed);
  }

  /**
   * Sends the request if it needs a new lease and there is one. It then joins the end of the queue.
   */
  private void proceed() {
    if (call != null && lease.isLost()) {
      withdraw(0);
    }
    if (isOver || call != null || !keeper.leases.isLive()) {
      return;
    }
    lease = keeper.leases.latest;
    gaps = lease.gaps;
    long waitMs = request.message.getWaitMs();
    long leftMs = Math.min(waitMs, Math.max(waitMs - (Clock.now() - startedAt), 1));
    var acquire =
        request.message.toBuilder()
            .setLeaseId(lease.id)
            .setRequestId(Keeper.newId())
            .setWaitMs(request.hasWaitLimit() ? leftMs : LockRequest.WAIT_MS_MAX);
    if (ancestry.context != null) {
      acquire.setContext(ancestry.context);
    }
    if (ancestry.within != null) {
      acquire.setWithin(ancestry.within);
    }
    sent = acquire.build();
    send(0);
  }

  private void send(int earlierAttempts) {
    var message = Calls.traced(message(), traceparent);
    var next = new Calls.Call(message, lease.cluster, this::onEnd);
    next.attempts = earlierAttempts;
    next.claim = sent;
    next.wasQueued = queued.getPosition() > 0;
    next.onProgress = progress -> onQueued(progress.getQueued());
    // A queue position cannot be taken back.
    next.staysBehind = isRepeated || request.onQueued != null;
    keeper.calls.start(next);
    call = next;
    mayOvertake = !next.staysBehind && keeper.calls.followsRelease(next);
  }

  private ClientMessage.Builder message() {
    if (request.options.ticket == null) {
      return ClientMessage.newBuilder().setAcquire(sent);
    }
    var takeOver =
        TakeOverRequest.newBuilder()
            .setTicket(request.options.ticket)
            .addAllDemands(sent.getDemandsList())
            .setLeaseId(sent.getLeaseId())
            .setRequestId(sent.getRequestId())
            .setContext(sent.getContext())
            .setMetadata(sent.getMetadata())
            .setLockDelayMs(sent.getLockDelayMs())
            .setHoldAtLeastMs(sent.getHoldAtLeastMs());
    return ClientMessage.newBuilder().setTakeOver(takeOver);
  }

  private void onQueued(Queued latest) {
    if (request.onQueued != null && latest.getPosition() != queued.getPosition()) {
      positions.execute(() -> request.onQueued.accept(latest.getPosition()));
    }
    queued = latest;
    if (isOverdue) {
      cancelWait();
    }
  }

  private void onEnd(ServerMessage message, LockException error) {
    var response = error == null ? message.getAcquired() : AcquireResponse.getDefaultInstance();
    var waitEnd = response.getWaitEnded().getReason();
    if (response.hasWaitEnded() || response.hasDeadlock()) {
      lease.noteEnded(sent, 0);
    }
    if (error != null && Errors.isLeaseGone(error) || waitEnd == WaitEnd.WAIT_END_LEASE_ENDED) {
      // It cannot have expired before its deadline, which the lease checks first.
      lease.lose(LossReason.REVOKED);
      proceed();
    } else if (mayOvertake && isRejection(response, error)) {
      // Also if the release has its response by now, because a retry gets a stored result.
      isRepeated = true;
      call = null;
      proceed();
    } else if (error != null) {
      giveUp(error);
    } else if (response.hasGranted() && !lease.isValid()) {
      if (lease.isLost()) {
        proceed();
      } else {
        // The session that resumes the lease brings the grant again (L10).
        keeper.loop.wake();
        send(call.attempts);
      }
    } else if (response.hasGranted()) {
      if (grant == null) {
        long token = response.getGranted().getToken();
        grant = new Grant(keeper, lease, request, sent, ancestry, token, traceparent, timing);
      }
      timing.endRequest(Outcome.GRANTED);
      grant.release.undo = request.isBlock ? this::undo : null;
      grant.register(lease.gaps != gaps);
      end();
      result.complete(grant.first);
    } else if (waitEnd == WaitEnd.WAIT_END_TIMEOUT && !request.hasWaitLimit()) {
      call = null;
      proceed();
    } else if (waitEnd == WaitEnd.WAIT_END_TIMEOUT) {
      timeOut();
    } else {
      fail(Errors.refusal(request, ancestry, response));
    }
  }

  /** Whether the request has left nothing behind, and a held lock may be the cause. */
  private boolean isRejection(AcquireResponse response, LockException error) {
    if (error != null) {
      // An error says nothing about earlier attempts.
      return call != null
          && call.attempts == 1
          && List.of("quota", "limit-differs").contains(error.serviceReason);
    }
    return response.hasHeld()
        || response.hasDeadlock()
        || response.getWaitEnded().getReason() == WaitEnd.WAIT_END_TIMEOUT;
  }

  /**
   * The service ends the wait itself, but its response is late. Only an answer shows that the cause
   * is the lock, and not an outage.
   */
  private void onWaitOver() {
    isOverdue = true;
    boolean mayRespond = keeper.sessions.isUp() || keeper.outages.isStarting();
    timer =
        keeper.loop.schedule(mayRespond ? keeper.settings.requestTimeoutMs() : 0, this::onTimeout);
    if (grant == null && call != null && call.attempts > 0 && queued.getPosition() > 0) {
      cancelWait();
    }
  }

  private void cancelWait() {
    isOver = true;
    withdraw(keeper.settings.requestTimeoutMs())
        .thenAccept(isConfirmed -> {
          if (isConfirmed) {
            timeOut();
          } else {
            fail(keeper.outages.timeoutError(null));
          }
        });
  }

  /** The holder may have changed since the request was queued. */
  private void timeOut() {
    end();
    var obstacle = queued.getObstacle();
    var name = obstacle.getLock().isEmpty() ? request.names().get(0) : obstacle.getLock();
    var check = CheckRequest.newBuilder().setLock(name);
    var query = new Query(keeper, ClientMessage.newBuilder().setCheck(check));
    query.result.whenComplete((response, unknown) -> {
      var holders =
          response == null
              ? List.<Holder>of()
              : response.message().getChecked().getLock().getHoldersList();
      fail(Errors.waitTimeout(request, name, holders, obstacle));
    });
    query.start(null, HOLDER_MS_MAX);
  }

  private void onTimeout() {
    if (grant == null) {
      giveUp(keeper.outages.timeoutError(call));
    }
  }

  private void giveUp(LockException error) {
    end();
    withdraw(CANCEL_MS_MAX).thenRun(() -> fail(error));
  }

  private void fail(LockException error) {
    end();
    if (request.options.timing == null) {
      timing.failRequest(error);
    }
    result.completeExceptionally(error);
  }

  private void end() {
    isOver = true;
    Keeper.cancel(timer);
    keeper.waiters.remove(this);
  }

  private CompletableFuture<Boolean> withdraw(long timeoutMs) {
    var withdrawn = call;
    call = null;
    if (withdrawn != null) {
      keeper.calls.drop(withdrawn);
    }
    boolean wasSent = withdrawn != null && withdrawn.attempts > 0;
    return wasSent ? cancel(timeoutMs) : CompletableFuture.completedFuture(false);
  }

  /** Undoes the request in the background. The future says whether that was confirmed in time. */
  private CompletableFuture<Boolean> cancel(long timeoutMs) {
    lease.noteEnded(sent, 0);
    var confirmed = new CompletableFuture<Boolean>();
    var limit =
        keeper.loop.schedule(
            keeper.sessions.isUp() ? timeoutMs : 0, () -> confirmed.complete(false));
    var cancel = CancelRequest.newBuilder().setLeaseId(lease.id).setRequestId(sent.getRequestId());
    var cancellation =
        keeper.deliver(
            lease,
            Calls.traced(ClientMessage.newBuilder().setCancel(cancel), traceparent),
            (response, error) -> {
              limit.cancel();
              confirmed.complete(error == null);
            });
    cancellation.claim = sent;
    return confirmed;
  }
}
