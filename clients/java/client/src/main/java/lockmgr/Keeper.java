package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.BinaryOperator;
import lockmgr.Dialer.Attempt;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;
import lockmgr.internal.Cluster;
import lockmgr.internal.net.Directory;
import lockmgr.v1.Lock;
import lockmgr.v1.Lock.AcquireRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.Hello;
import lockmgr.v1.Lock.OpenLeaseRequest;
import lockmgr.v1.Lock.RenewLeaseRequest;
import lockmgr.v1.Lock.RevokeLeaseRequest;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Lock.Welcome;
import lockmgr.v1.Types.Event;

/**
 * Keeps a session and a lease alive across all endpoints. A renewal also tests the node: if it
 * fails, the session ends, and the dialer moves to the next address. A session with the leader
 * replaces the current one only after its welcome. It belongs to the loop.
 */
final class Keeper {
  /** A request for locks or a watch: a call that may stay open for long. */
  interface Waiter {
    /** A session has begun. The calls are sent after all waiters know. */
    void onSession();

    /** A session has ended, or an attempt to connect has failed. */
    void onOutage(Outage outage);

    void onClose();
  }

  private enum Phase {
    OPEN,
    RELEASING,
    REVOKING,
    CLOSED
  }

  /** Exists in advance, because the first use of a lambda needs memory. */
  private static final BiConsumer<Long, Grant> TELL_OF_LOSS = (token, grant) -> grant.onLeaseLost();

  private static final int WAITERS_MAX = 9000;
  private static final long CONNECT_MS_DEFAULT = 10_000;

  /** How long closing waits for the next response. */
  private static final long CLOSE_MS_MAX = 3000;

  final Settings settings;
  final Workers workers;
  final Loop loop;
  final Calls calls;
  final Origins origins = new Origins();
  final CompletableFuture<Void> connected = new CompletableFuture<>();

  /** Completes with the locks that are left behind, and how long each may stay held. */
  final CompletableFuture<Map<String, Duration>> closed = new CompletableFuture<>();

  /** The latest lease, which may be lost. Null before the first session. Any thread may read it. */
  volatile Lease lease;

  /** That of the latest lease. */
  Comparison comparison;

  /** Null while a session is up. */
  Outage outage = new Outage(Errors.noResponse(), false);

  Cluster cluster = new Cluster();

  /** Empty until a node has named its cluster. Nodes of release 9e4d005c do not. */
  private String clusterUid = "";

  private final Set<Waiter> waiters = new LinkedHashSet<>();
  private Phase phase = Phase.OPEN;
  private final Dialer dialer;
  private final Loop.Step renewal;
  private final Loop.Step afterLoss;

  /** The session, and those that wait for their welcome. */
  private final Set<Session> sessions = new HashSet<>();

  /** Null unless a welcome has arrived. */
  private Session session;

  /** That of the latest session. */
  private Attempt sessionAttempt;

  /** The latest lease whose grants know of its loss. */
  private Lease announced;

  /** The grants at the start of the close. */
  private List<Grant> leaving;

  private Map<String, Duration> leftovers;

  /** The request for a new lease, which is retried under its id, and the time before its start. */
  private OpenLeaseRequest opening;

  private long openingSentAt;
  private long renewalDueAt;

  /** Limits connecting, and later closing. */
  private Loop.Step phaseTimer;

  Keeper(Settings settings, Directory directory, Workers workers) {
    this.settings = settings;
    this.workers = workers;
    loop = new Loop(workers.daemons("lockmgr-loop"), this::watch, this::repair);
    calls = new Calls(loop);
    renewal = loop.step(this::renew);
    afterLoss = loop.step(this::afterLoss);
    dialer = new Dialer(this, directory);
  }

  /** Initializes what renewals need, since that must not happen while the heap is full. */
  static void loadMessages() {
    var renew = ClientMessage.newBuilder().setRenew(RenewLeaseRequest.getDefaultInstance());
    Lock.SessionRequest.newBuilder().addMessages(renew).build().toByteArray();
    Lock.SessionResponse.getDefaultInstance();
    ServerMessage.getDefaultInstance();
    Hello.getDefaultInstance();
    Welcome.getDefaultInstance();
    Lock.RenewLeaseResponse.getDefaultInstance();
    Lock.Ping.getDefaultInstance();
    Lock.Pong.getDefaultInstance();
  }

  static String newId() {
    return UUID.randomUUID().toString();
  }

  static void cancel(Loop.Step timer) {
    if (timer != null) {
      timer.cancel();
    }
  }

  /** Runs on the thread of the program, which learns if a thread cannot be started. */
  void start() {
    loop.post(workers::startThreads);
    workers.daemons("lockmgr-dialer").newThread(dialer).start();
  }

  void limitConnecting() {
    long limitMs =
        settings.connectTimeoutMs() > 0 ? settings.connectTimeoutMs() : CONNECT_MS_DEFAULT;
    if (!connected.isDone() && phaseTimer == null) {
      phaseTimer = loop.schedule(limitMs, () -> stop(outage.error()));
    }
  }

  /**
   * Follows an unexpected error. With a new session, all calls are sent again, and the lease is
   * compared with the service.
   */
  private void repair(Throwable defect) {
    var error = Errors.unexpected("an unexpected error in the client", defect);
    if (!connected.isDone() && !(defect instanceof OutOfMemoryError)) {
      stop(error);
      return;
    }
    var why = new LockException(Code.UNREACHABLE, error.getMessage(), defect);
    List.copyOf(sessions).forEach(each -> each.end(why));
    if (!isOpen()) {
      close();
    }
    workers.log(Level.ERROR, error.getMessage(), defect);
  }

  boolean isOpen() {
    return phase == Phase.OPEN;
  }

  /** Returns why the waiter cannot be added, or null. */
  LockException add(Waiter waiter) {
    if (!isOpen()) {
      return Errors.closed();
    }
    if (waiters.size() == WAITERS_MAX && !waiters.contains(waiter)) {
      var message = "too many open requests and watches on this client (limit " + WAITERS_MAX + ")";
      return new LockException(Code.OVERLOADED, message);
    }
    waiters.add(waiter);
    return null;
  }

  void remove(Waiter waiter) {
    waiters.remove(waiter);
  }

  /** While the lease lives, there is time to replace a token or a certificate. */
  boolean isRejected() {
    return outage != null && outage.isRejected() && !lease.isValid();
  }

  /** Returns why a call has no response, at the end of its time. The call may be null. */
  LockException timeoutError(Calls.Call call) {
    if (outage != null) {
      return outage.error();
    }
    return call != null && call.lastError != null ? call.lastError : Errors.noResponse();
  }

  /**
   * Starts a call that must not be dropped, such as a release. It tries until the client is closed.
   */
  Calls.Call deliver(
      Lease under, ClientMessage message, BiConsumer<ServerMessage, LockException> onEnd) {
    return deliver(under, message, false, onEnd);
  }

  Calls.Call deliver(
      Lease under,
      ClientMessage message,
      boolean isUnawaited,
      BiConsumer<ServerMessage, LockException> onEnd) {
    var call =
        new Calls.Call(
            message,
            under.cluster,
            (response, error) -> {
              if (error != null && Errors.isLeaseGone(error)) {
                under.lose(LossReason.REVOKED);
              }
              onEnd.accept(response, error);
              continueClosing();
            });
    call.isVital = true;
    call.isUnawaited = isUnawaited;
    if (phase == Phase.CLOSED) {
      loop.post(() -> onEnd.accept(null, Errors.closed()));
    } else {
      calls.start(call);
    }
    return call;
  }

  void revoke(Lease ended) {
    var revoke = RevokeLeaseRequest.newBuilder().setLeaseId(ended.id).setRequestId(newId());
    deliver(
        ended, ClientMessage.newBuilder().setRevokeLease(revoke).build(), (response, error) -> {});
  }

  // The session.

  /** Resumes the lease or opens a new one. Several attempts may wait for their welcome. */
  void begin(Attempt attempt) {
    long now = Clock.now();
    boolean resumes = lease != null && lease.isValid();
    boolean isMove = attempt.goal != null;
    if (phase == Phase.CLOSED || (isMove ? !resumes || !attempt.isWanted() : session != null)) {
      attempt.onEnd(Errors.unreachable("another connection was faster"), false);
      return;
    }
    var node = attempt.target.toString();
    var next =
        new Session(
            node, attempt.connection, loop, (ended, why) -> onSessionEnd(ended, attempt, why));
    sessions.add(next);
    next.start();
    var hello = Hello.newBuilder().setClusterUid(clusterUid);
    if (resumes) {
      hello.setLeaseId(lease.id);
    } else {
      // The response to an old request would be a lease with little time left.
      if (opening == null || now - openingSentAt > settings.ttlMs() / 3) {
        openingSentAt = now;
        opening =
            OpenLeaseRequest.newBuilder()
                .setOwner(settings.owner())
                .setTtlMs(settings.ttlMs())
                .setMetadata(settings.metadata())
                .setRequestId(newId())
                .build();
      }
      hello.setOpen(opening);
    }
    long sentAt = resumes ? now : openingSentAt;
    var silent =
        "connected to "
            + node
            + ", but no session in time: the service may have no leader or no quorum";
    next.probe(
        ClientMessage.newBuilder().setHello(hello).build(),
        settings.responseTimeoutMs(),
        () -> new LockException(Code.NO_QUORUM, silent),
        message -> {
          if (message.hasWelcome()) {
            var welcome = message.getWelcome();
            attempt.target.nodeId = welcome.getNodeId();
            if (isMove && !mayMove(attempt, welcome)) {
              next.end(Errors.unreachable(node + " is not the leader"));
            } else if (takeLease(next, welcome, resumes, sentAt)) {
              sessionAttempt = attempt;
              attempt.onLeaderNamed(welcome.getLeaderId());
              attempt.onSession();
              onSession(next, resumes, sentAt);
            }
          } else if (message.hasError()) {
            next.end(Errors.of(message.getError()));
          } else if (!isMove || next == session) {
            message.getEvents().getEventsList().forEach(this::onEvent);
          }
        });
  }

  /** Two nodes that name each other as the leader must not pass the client back and forth. */
  private boolean mayMove(Attempt attempt, Welcome welcome) {
    return isOpen()
        && attempt.isWanted()
        && welcome.getNodeId().equals(attempt.goal.leaderId())
        && welcome.getClusterUid().equals(clusterUid)
        && !welcome.hasLeaderId();
  }

  /** Returns whether the lease is valid. Otherwise the session ends. */
  private boolean takeLease(Session from, Welcome welcome, boolean resumes, long sentAt) {
    var uid = welcome.getClusterUid();
    if (!uid.isEmpty()) {
      cluster = clusterUid.isEmpty() || clusterUid.equals(uid) ? cluster : new Cluster();
      clusterUid = uid;
    }
    long deadline = sentAt + welcome.getLease().getUsableMs();
    if (!resumes) {
      // The grants of the last lease learn of its loss first.
      watch();
      var opened =
          new Lease(welcome.getLease().getLeaseId(), cluster, deadline, lost -> loop.wake());
      comparison = new Comparison(this, opened);
      lease = opened;
      opening = null;
      origins.ownLeases.put(lease.id, cluster);
    } else if (lease.cluster == cluster) {
      lease.extend(deadline);
    } else {
      lease.lose(LossReason.REVOKED);
    }
    lease.term = welcome.getTerm();
    if (lease.isValid()) {
      return true;
    }
    from.end(
        Errors.unreachable("the lease has ended before the response of " + from.node + " arrived"));
    return false;
  }

  private void onSession(Session winner, boolean resumes, long sentAt) {
    boolean isMove = session != null;
    if (isMove) {
      calls.detach(Errors.unreachable("the client has moved to the leader"));
    }
    session = winner;
    outage = null;
    renewalDueAt = sentAt + settings.renewalMs();
    loop.wake();
    for (var other : List.copyOf(sessions)) {
      if (other != winner) {
        other.end(Errors.unreachable("another connection was faster"));
      }
    }
    // The events of this session begin now.
    if (resumes) {
      compare();
    }
    List.copyOf(waiters).forEach(Waiter::onSession);
    calls.attach(session, cluster);
    if (isMove) {
      workers.log(Level.DEBUG, "moved to the leader at " + session.node);
    } else if (connected.isDone()) {
      workers.log(Level.INFO, "reconnected to " + session.node);
    } else {
      cancel(phaseTimer);
      connected.complete(null);
    }
  }

  private void compare() {
    lease.noteGap();
    comparison.start();
  }

  private void onSessionEnd(Session ended, Attempt attempt, LockException why) {
    if (!sessions.contains(ended)) {
      return;
    }
    boolean wasUp = ended == session;
    var error = why;
    boolean isLeaseGone = Errors.isLeaseGone(why) && (wasUp || attempt.goal == null);
    if (isLeaseGone) {
      opening = null;
      if (lease != null) {
        lease.lose(LossReason.REVOKED);
      }
      error = Errors.unreachable("the lease has ended");
    }
    // UNREACHABLE is a port that is not for gRPC here, or a proxy that has no node.
    boolean mayPass =
        why.getCause() instanceof OutOfMemoryError
            || error.code() == Code.OVERLOADED
            || error.code() != Code.UNREACHABLE && Errors.isTransient(error);
    attempt.onEnd(error, !wasUp && !isLeaseGone && !mayPass);
    if (wasUp) {
      if (isOpen()) {
        workers.log(Level.WARNING, "disconnected from " + ended.node + ": " + why.getMessage());
      }
      outage = new Outage(error, false);
      calls.detach(error);
      session = null;
      onOutage(outage);
    }
    sessions.remove(ended);
  }

  void onOutage(Outage latest) {
    if (session != null) {
      // From an attempt that has ended before the welcome of another.
      return;
    }
    outage = latest;
    if (!connected.isDone()) {
      if (Errors.isBrokenBuild(latest.error())
          || latest.isRejected()
          || latest.isRefused() && settings.connectTimeoutMs() == 0) {
        stop(latest.error());
      }
    } else if (phase != Phase.CLOSED) {
      lease.noteOutage();
      List.copyOf(waiters).forEach(waiter -> waiter.onOutage(latest));
      stopIfLeaseIsOver();
    }
  }

  // The lease.

  /**
   * Notices the deadline of the lease and that a renewal is due. It depends on no earlier step, and
   * needs no memory. Returns the time until it must run again.
   */
  private long watch() {
    long waitMs = Clock.RESUME_CHECK_MS;
    if (lease != null && lease.isValid()) {
      long now = Clock.now();
      waitMs = lease.deadline() - now;
      if (session != null && !session.isProbing()) {
        if (now >= renewalDueAt) {
          renewal.post();
        } else {
          waitMs = Math.min(waitMs, renewalDueAt - now);
        }
      }
    } else if (lease != announced) {
      lease.grants.forEach(TELL_OF_LOSS);
      afterLoss.post();
      announced = lease;
    }
    if (isOpen()) {
      workers.startThreads();
    }
    return waitMs;
  }

  private void renew() {
    var current = session;
    if (current == null || current.isProbing() || !lease.isValid()) {
      return;
    }
    long sentAt = Clock.now();
    renewalDueAt = sentAt + settings.renewalMs();
    current.probe(
        ClientMessage.newBuilder()
            .setRenew(RenewLeaseRequest.newBuilder().setLeaseId(lease.id))
            .build(),
        settings.responseTimeoutMs(),
        () -> Errors.unreachable("no response from " + current.node + " in time"),
        message -> {
          if (!message.hasRenewed()) {
            current.end(Errors.of(message.getError()));
            return;
          }
          var renewed = message.getRenewed();
          lease.extend(sentAt + renewed.getUsableMs());
          loop.wake();
          sessionAttempt.onLeaderNamed(renewed.getLeaderId());
          if (renewed.hasTerm() && renewed.getTerm() != lease.term) {
            lease.term = renewed.getTerm();
            compare();
          } else {
            comparison.onRenewal();
          }
        });
  }

  private void onEvent(Event event) {
    if (lease == null || lease.id != event.getLeaseId()) {
      return;
    }
    switch (event.getKind()) {
      case EVENT_KIND_EXPIRED -> lease.lose(LossReason.EXPIRED);
      case EVENT_KIND_REVOKED -> lease.lose(LossReason.REVOKED);
      case EVENT_KIND_FORCED, EVENT_KIND_RELEASED -> lease.onGrantEnded(event.getToken());
      case EVENT_KIND_YIELD_ASKED ->
          lease.onYieldAsked(
              event.getToken(),
              new YieldAsked(
                  event.getLock(), event.getText(), Duration.ofMillis(event.getSpanMs())));
      default -> {}
    }
  }

  private void afterLoss() {
    if (session != null && !lease.isValid()) {
      session.end(Errors.unreachable("the lease has ended"));
    }
    stopIfLeaseIsOver();
  }

  // Closing. The locks are released first, because a revocation would start their lock-delays.
  // After it, a cancellation could no longer end a minimum hold either.

  void close() {
    if (isOpen()) {
      leaving = lease.copyOfGrants();
      phase = Phase.RELEASING;
    }
    if (phase == Phase.RELEASING) {
      List.copyOf(waiters).forEach(Waiter::onClose);
      lease.copyOfGrants().forEach(Grant::onClose);
    }
    continueClosing();
    if (phase == Phase.CLOSED || !lease.isValid()) {
      stop(Errors.closed());
    }
  }

  private void continueClosing() {
    if (phase == Phase.OPEN || phase == Phase.CLOSED) {
      return;
    }
    if (!calls.hasVitalCalls()) {
      if (phase == Phase.REVOKING) {
        stop(Errors.closed());
        return;
      }
      phase = Phase.REVOKING;
      revoke(lease);
    }
    cancel(phaseTimer);
    phaseTimer =
        loop.schedule(
            Math.min(settings.requestTimeoutMs(), CLOSE_MS_MAX),
            () -> {
              workers.log(
                  Level.WARNING,
                  "the service has not confirmed the end of the lease, which will expire");
              stop(Errors.closed());
            });
  }

  /** A new session would open a new lease. */
  private void stopIfLeaseIsOver() {
    if (!isOpen() && !lease.isValid()) {
      stop(Errors.closed());
    }
  }

  void stop(LockException why) {
    if (closed.isDone()) {
      return;
    }
    if (leftovers == null) {
      leftovers = leaving == null ? Map.of() : leftovers();
    }
    phase = Phase.CLOSED;
    connected.completeExceptionally(why);
    dialer.stop();
    cancel(phaseTimer);
    if (lease != null) {
      lease.lose(LossReason.CLOSED);
      watch();
    }
    List.copyOf(sessions).forEach(each -> each.end(why));
    calls.failAll(why);
    loop.dismiss();
    workers.dismiss();
    closed.complete(leftovers);
  }

  /** An unconfirmed cancellation may leave a grant behind, too. */
  private Map<String, Duration> leftovers() {
    var rests = new TreeMap<String, Duration>();
    if (lease.loss() != LossReason.REVOKED) {
      leaving.stream()
          .filter(Grant::mayStayHeld)
          .forEach(grant -> addLeftover(rests, grant.request.message, grant.grantedAt));
      calls.claimsUnder(lease).forEach(call -> addLeftover(rests, call.claim, Clock.now()));
    }
    return rests;
  }

  private void addLeftover(Map<String, Duration> rests, AcquireRequest request, long grantedAt) {
    // A renewal or a hello may have arrived, even if its response has not.
    long now = Clock.now();
    long leaseEnd = Math.min(now, lease.deadline()) + settings.ttlMs();
    long end =
        Math.max(leaseEnd + request.getLockDelayMs(), grantedAt + request.getHoldAtLeastMs());
    var rest = Duration.ofMillis(end - now);
    if (!rest.isNegative()) {
      for (var demand : request.getDemandsList()) {
        rests.merge(demand.getLock(), rest, BinaryOperator.maxBy(Duration::compareTo));
      }
    }
  }
}
