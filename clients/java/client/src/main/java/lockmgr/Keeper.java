package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Predicate;
import lockmgr.Dialer.Attempt;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;
import lockmgr.internal.Cluster;
import lockmgr.internal.net.Directory;
import lockmgr.v1.Lock;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.Hello;
import lockmgr.v1.Lock.OpenLeaseRequest;
import lockmgr.v1.Lock.RenewLeaseRequest;
import lockmgr.v1.Lock.RevokeLeaseRequest;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Lock.Welcome;
import lockmgr.v1.Types.Event;

/**
 * Keeps a session and a lease alive across all endpoints. A renewal also tests the node: while it
 * is overdue, the session is late, and the dialer searches beside it. Only a welcome replaces a
 * session. The rules are those of docs/internals/PROTOCOL.md. It belongs to the loop.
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
    CLOSING,
    CLOSED
  }

  /** Exists in advance, because the first use of a lambda needs memory. */
  private static final BiConsumer<Long, Grant> TELL_OF_LOSS = (token, grant) -> grant.onLeaseLost();

  private static final String NO_LEADER = "";
  private static final int WAITERS_MAX = 9000;
  private static final long CONNECT_MS_DEFAULT = 10_000;

  /** A session moves to the leader after this many requests for locks. */
  private static final int BUSY_ACQUIRES = 32;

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

  /** Null while a session is up and not late. The dialer reads it. */
  volatile Search search;

  /** Null unless there is a search. */
  private Outage outage = new Outage(Errors.noResponse(), false);

  Cluster cluster = new Cluster();

  /** Empty until a node has named its cluster. Nodes of release 9e4d005c do not. */
  private String clusterUid = "";

  private final Set<Waiter> waiters = new LinkedHashSet<>();
  private int watches;
  private Phase phase = Phase.OPEN;
  private volatile boolean isStarted;

  /** No program waits for the first session, so the search for it never gives up (C11). */
  private volatile boolean isLazy;

  private boolean hasFailedToStart;

  /** What calls fail with unless the client is open. */
  LockException whyClosed = Errors.closed();

  private final Dialer dialer;
  private final Loop.Step announceRisk;
  private final Loop.Step afterLoss;

  /** The session, and those that wait for their welcome. */
  private final Set<Session> sessions = new HashSet<>();

  /** Null unless a welcome has arrived. */
  private Session session;

  /** Renews on the session, while there is one. */
  private Renewal renewal;

  /** Empty unless the node of the session says that another one leads. */
  private String leaderId = NO_LEADER;

  /** The latest lease whose grants know of its loss. */
  private Lease announced;

  /** Null until a client with a lease is closed. */
  Closing closing;

  /** Names the blocks that closing has given up on, or is null. It is set before the end. */
  volatile String timeoutWarning;

  private Map<String, Duration> leftovers;

  /** The request for a new lease, which is retried under its id, and the time before its start. */
  private OpenLeaseRequest opening;

  private long openingSentAt;

  private Loop.Step connectTimer;

  Keeper(Settings settings, Directory directory, Workers workers) {
    this.settings = settings;
    this.workers = workers;
    loop = new Loop(workers.daemons("lockmgr-loop"), this::watch, this::repair);
    calls = new Calls(loop, settings, () -> renewal.startNow());
    search = new Search(settings, null, null);
    announceRisk = loop.step(this::announceRisk);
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
    isStarted = true;
  }

  /** Posts a call of the program. The first one starts a client that has not connected. */
  void submit(Runnable call) {
    if (!isStarted) {
      startLazily();
    }
    loop.post(call);
  }

  private synchronized void startLazily() {
    if (!isStarted) {
      isLazy = true;
      start();
    }
  }

  private boolean isConnecting() {
    return !isLazy && !connected.isDone();
  }

  /** Whether the first session may be a moment away, so that its absence is no outage yet. */
  boolean isStarting() {
    return lease == null && !hasFailedToStart;
  }

  boolean hasLease() {
    return lease != null && lease.isValid();
  }

  void limitConnecting() {
    long limitMs =
        settings.connectTimeoutMs() > 0 ? settings.connectTimeoutMs() : CONNECT_MS_DEFAULT;
    if (isConnecting() && connectTimer == null) {
      connectTimer = loop.schedule(limitMs, () -> stop(outage.error()));
    }
  }

  /**
   * Follows an unexpected error. With a new session, all calls are sent again, and the lease is
   * compared with the service.
   */
  private void repair(Throwable defect) {
    var error = Errors.unexpected("an unexpected error in the client", defect);
    if (isConnecting() && !(defect instanceof OutOfMemoryError)
        || lease == null && Errors.isBrokenBuild(error)) {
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

  boolean isClosed() {
    return phase == Phase.CLOSED;
  }

  boolean hasSession() {
    return session != null;
  }

  /** Returns why the waiter cannot be added, or null. */
  LockException add(Waiter waiter) {
    if (!isOpen()) {
      return whyClosed;
    }
    if (waiters.size() == WAITERS_MAX && !waiters.contains(waiter)) {
      var message = "too many open requests and watches on this client (limit " + WAITERS_MAX + ")";
      return new LockException(Code.OVERLOADED, message);
    }
    if (waiters.add(waiter) && waiter instanceof Subscription) {
      watches++;
    }
    considerMove();
    return null;
  }

  void remove(Waiter waiter) {
    if (waiters.remove(waiter) && waiter instanceof Subscription) {
      watches--;
    }
    considerMove();
  }

  /** While the lease lives, there is time to replace a token or a certificate. */
  boolean isRejected() {
    return outage != null && outage.isRejected() && !hasLease();
  }

  /** Returns why a call has no response, at the end of its time. The call may be null. */
  LockException timeoutError(Calls.Call call) {
    if (call != null && call.lastError != null) {
      return call.lastError;
    }
    return outage == null ? Errors.noResponse() : outage.error();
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
              under.loseIfGone(error);
              onEnd.accept(response, error);
              if (closing != null) {
                closing.advance();
              }
            });
    call.isVital = true;
    call.isPersistent = true;
    call.isUnawaited = isUnawaited;
    if (isClosed()) {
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
    boolean resumes = hasLease();
    boolean isWanted = attempt.goal == null ? search != null : resumes && attempt.isWanted();
    if (isClosed() || !isWanted) {
      attempt.dismiss();
      return;
    }
    var next = new Session(attempt, loop, this::onSessionEnd);
    sessions.add(next);
    var hello = Hello.newBuilder().setClusterUid(clusterUid);
    if (resumes) {
      attempt.lease = lease;
      hello.setLeaseId(lease.id).setAfterRevision(lease.revision);
    } else {
      // The response to an old request would be a lease with little time left.
      if (opening == null || now - openingSentAt > settings.ttlMs() / 2) {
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
    long countsFrom = resumes ? now : openingSentAt;
    next.start(
        ClientMessage.newBuilder().setHello(hello).build(),
        Math.max(settings.ttlMs(), settings.patienceMs()),
        message -> {
          if (message.hasWelcome()) {
            onWelcome(next, message.getWelcome(), countsFrom, Clock.now() - now);
          } else if (message.hasError()) {
            next.end(Errors.of(message.getError()));
          } else if (next == session) {
            message.getEvents().getEventsList().forEach(this::onEvent);
            lease.revision = Math.max(lease.revision, message.getEvents().getRevision());
          }
        });
  }

  /** Closes the streams of these attempts, but never the session. */
  void dismiss(Predicate<Attempt> isNeedless) {
    for (var other : List.copyOf(sessions)) {
      if (other != session && isNeedless.test(other.attempt)) {
        other.dismiss();
      }
    }
  }

  private void onWelcome(Session from, Welcome welcome, long sentAt, long tookMs) {
    var attempt = from.attempt;
    attempt.target.nodeId = welcome.getNodeId();
    afterLoss();
    if (!sessions.contains(from)) {
      return;
    }
    considerMove();
    boolean resumes = attempt.lease != null;
    var uid = welcome.getClusterUid();
    boolean isSameCluster = uid.isEmpty() || clusterUid.isEmpty() || uid.equals(clusterUid);
    if (attempt.goal != null && !isSameCluster) {
      // M4, also if the session has ended meanwhile.
      from.dismiss();
      return;
    }
    boolean isMove = attempt.isWanted() && welcome.getNodeId().equals(leaderId);
    if (session == null || isMove || search != null && renewal.wasOpenAt(sentAt)) {
      cluster = isSameCluster ? cluster : new Cluster();
      clusterUid = uid.isEmpty() ? clusterUid : uid;
      if (takeLease(from, welcome, resumes, sentAt)) {
        replaceSession(from, isMove);
        leaderId = welcome.getLeaderId();
        renewal.onConfirmed(sentAt, tookMs);
        onSession(resumes);
      }
      return;
    }
    if (resumes && isSameCluster && lease.extend(sentAt + welcome.getLease().getUsableMs())) {
      renewal.onConfirmed(sentAt, tookMs);
      if (search != null) {
        lease.noteOutage();
      }
    }
    from.dismiss();
  }

  /** Tells the dialer which leader to look for, if any (M1, M2). It needs no memory. */
  private void considerMove() {
    if (session != null) {
      boolean isUseful = settings.followsLeader() && session.acquires >= BUSY_ACQUIRES;
      boolean isHarmless = isOpen() && search == null && watches == 0;
      session.attempt.moveTo(isUseful && isHarmless ? leaderId : NO_LEADER);
    }
  }

  /** Returns whether the lease is valid. Otherwise the session ends. */
  private boolean takeLease(Session from, Welcome welcome, boolean resumes, long sentAt) {
    long deadline = sentAt + welcome.getLease().getUsableMs();
    if (!resumes) {
      // The grants of the last lease learn of its loss first.
      watch();
      var opened =
          new Lease(welcome.getLease().getLeaseId(), cluster, deadline, lost -> loop.wake());
      comparison = new Comparison(this, opened);
      lease = opened;
      from.attempt.lease = opened;
      opening = null;
      origins.ownLeases.put(lease.id, cluster);
    } else if (lease.cluster == cluster) {
      lease.extend(deadline);
    } else {
      lease.lose(LossReason.REVOKED);
    }
    lease.term = welcome.getTerm();
    lease.revision = welcome.getRevision();
    if (lease.isValid()) {
      return true;
    }
    from.end(
        Errors.unreachable("the lease has ended before the response of " + from.node + " arrived"));
    return false;
  }

  private void replaceSession(Session winner, boolean isMove) {
    var former = session;
    var next = new Renewal(this, winner, lease);
    var why = Errors.unreachable("the client has changed to " + winner.node);
    if (former != null) {
      renewal.stop();
      calls.detach(why);
    }
    session = winner;
    renewal = next;
    if (isMove) {
      calls.noteMove();
      former.dismiss();
      workers.log(Level.DEBUG, "moved to the leader at " + winner.node);
    } else if (former != null) {
      former.end(why);
    }
  }

  private void onSession(boolean resumes) {
    endSearch();
    session.attempt.onSession();
    dismiss(attempt -> attempt.lease != lease);
    renewal.startIfDue();
    if (resumes) {
      compare();
    }
    List.copyOf(waiters).forEach(Waiter::onSession);
    calls.attach(session, cluster);
  }

  /** Begins a search, unless the session is late already. */
  void onLate(LockException why) {
    if (search != null) {
      return;
    }
    outage = new Outage(why, false);
    search = new Search(settings, lease, session.attempt);
    dialer.wake();
    lease.noteOutage();
    considerMove();
    if (isOpen()) {
      workers.log(Level.WARNING, "disconnected from " + session.node + ": " + why.getMessage());
    }
  }

  private void endSearch() {
    if (search == null) {
      return;
    }
    search = null;
    outage = null;
    dialer.wake();
    if (connected.isDone()) {
      workers.log(Level.INFO, "reconnected to " + session.node);
    } else {
      cancel(connectTimer);
      connected.complete(null);
    }
  }

  private void compare() {
    lease.noteGap();
    comparison.start(renewal.comparisonDelayMs());
  }

  private void onSessionEnd(Session ended, LockException why) {
    if (!sessions.contains(ended)) {
      return;
    }
    var attempt = ended.attempt;
    boolean wasUp = ended == session;
    var error = why;
    boolean isLeaseGone = Errors.isLeaseGone(why) && (wasUp || attempt.goal == null);
    if (isLeaseGone) {
      if (attempt.lease == null) {
        opening = null;
      } else {
        attempt.lease.lose(LossReason.REVOKED);
      }
      error = Errors.unreachable("the lease has ended");
    } else if (why.code() == Code.REVISION_GONE && attempt.lease != null) {
      attempt.lease.revision = 0;
      error = Errors.unreachable(why.getMessage());
    }
    // UNREACHABLE is a port that is not for gRPC here, or a proxy that has no node.
    boolean mayPass =
        why.getCause() instanceof OutOfMemoryError
            || why.code() == Code.REVISION_GONE
            || error.code() == Code.OVERLOADED
            || error.code() != Code.UNREACHABLE && Errors.isTransient(error);
    attempt.onEnd(error, !wasUp && !isLeaseGone && !mayPass);
    if (wasUp) {
      onLate(error);
      renewal.stop();
      calls.detach(error);
      session = null;
      onOutage(search, outage, false);
    }
    sessions.remove(ended);
  }

  /** An outage is everywhere when each route has failed, or has used up the patience. */
  void onOutage(Search source, Outage latest, boolean isEverywhere) {
    if (source != search) {
      // From an attempt that has ended before the welcome of another.
      return;
    }
    outage = latest;
    if (!connected.isDone() && Errors.isBrokenBuild(latest.error())) {
      stop(latest.error());
    } else if (isConnecting()) {
      if (latest.isRejected() || latest.isRefused() && settings.connectTimeoutMs() == 0) {
        stop(latest.error());
      }
    } else if (!isClosed() && session == null) {
      if (isStarting() && isEverywhere) {
        hasFailedToStart = true;
        workers.log(Level.WARNING, "not connected yet: " + latest.error().getMessage());
      }
      List.copyOf(waiters).forEach(waiter -> waiter.onOutage(latest));
      if (!connected.isDone() && latest.isRejected()) {
        calls.failAll(latest.error());
      }
      stopIfLeaseIsOver();
    }
  }

  // The lease.

  /**
   * Notices the deadline of the lease, its risk, and that a renewal is due. It depends on no
   * earlier step, and needs no memory. Returns the time until it must run again.
   */
  private long watch() {
    long waitMs = Clock.RESUME_CHECK_MS;
    if (hasLease()) {
      long now = Clock.now();
      long leftMs = lease.deadline() - now;
      boolean isAtRisk = leftMs < settings.atRiskMs();
      if (isAtRisk != lease.isRiskAnnounced) {
        announceRisk.post();
      }
      waitMs = isAtRisk ? leftMs : leftMs - settings.atRiskMs() + 1;
      waitMs = Math.min(waitMs, lease.holdLimits.watch(now));
      if (session != null) {
        waitMs = Math.min(waitMs, renewal.watch(now));
      }
      considerMove();
    } else if (lease != announced) {
      lease.grants.forEach(TELL_OF_LOSS);
      afterLoss.post();
      announced = lease;
    }
    if (!isClosed()) {
      workers.startThreads();
    }
    return waitMs;
  }

  private void announceRisk() {
    boolean isAtRisk = lease.deadline() - Clock.now() < settings.atRiskMs();
    if (isAtRisk && !lease.isRiskAnnounced) {
      lease.copyOfGrants().forEach(Grant::announceRisk);
    }
    lease.isRiskAnnounced = isAtRisk;
  }

  void onRenewed(Lock.RenewLeaseResponse renewed) {
    endSearch();
    leaderId = renewed.getLeaderId();
    if (renewed.hasTerm() && renewed.getTerm() != lease.term) {
      lease.term = renewed.getTerm();
      compare();
    } else {
      comparison.onRenewal();
    }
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
    dismiss(attempt -> attempt.lease != null && !attempt.lease.isValid());
    if (session != null && !lease.isValid()) {
      session.end(Errors.unreachable("the lease has ended"));
    }
    stopIfLeaseIsOver();
  }

  // Closing.

  void close() {
    if (isOpen() && lease != null) {
      closing = new Closing(this, lease);
      phase = Phase.CLOSING;
    }
    if (phase == Phase.CLOSING) {
      List.copyOf(waiters).forEach(Waiter::onClose);
      closing.start();
    }
    if (isClosed() || !hasLease()) {
      stop(Errors.closed());
    }
  }

  /** Completes the call early if one of these blocks, or one of its thread, delays the end (E5). */
  void close(Thread thread, List<Grant> blocks, CompletableFuture<Void> call) {
    close();
    if (closing != null) {
      closing.addCall(thread, blocks, call);
    }
  }

  /** A new session would open a new lease. */
  private void stopIfLeaseIsOver() {
    if (!isOpen() && !hasLease()) {
      stop(Errors.closed());
    }
  }

  void stop(LockException why) {
    if (closed.isDone()) {
      return;
    }
    if (leftovers == null) {
      timeoutWarning = closing == null ? null : closing.timeoutWarning();
      leftovers = closing == null ? Map.of() : closing.leftovers();
    }
    phase = Phase.CLOSED;
    whyClosed = why;
    List.copyOf(waiters).forEach(Waiter::onClose);
    connected.completeExceptionally(why);
    dialer.stop();
    cancel(connectTimer);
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
}
