package lockmgr;

import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Predicate;
import lockmgr.Dialer.Attempt;
import lockmgr.LockException.Code;
import lockmgr.v1.Lock;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.Welcome;

/**
 * Decides which stream is the session, and when it moves to the leader (C9 and M1 to M4 of
 * PROTOCOL.md). A late session stays open, and only a welcome replaces it. It belongs to the loop.
 */
final class Sessions {
  private static final String NO_LEADER = "";

  /** A session moves to the leader after this many requests for locks. */
  private static final int BUSY_ACQUIRES = 32;

  private final Keeper keeper;
  private final Leases leases;
  private final Outages outages;

  /** The session, and those that wait for their welcome. */
  private final Set<Session> streams = new HashSet<>();

  /** Null unless a welcome has arrived. */
  private Session session;

  /** Renews on the session, while there is one. */
  private Renewal renewal;

  /** Empty unless the node of the session says that another one leads. */
  private String leaderId = NO_LEADER;

  Sessions(Keeper keeper, Leases leases, Outages outages) {
    this.keeper = keeper;
    this.leases = leases;
    this.outages = outages;
  }

  boolean isUp() {
    return session != null;
  }

  /** Resumes the lease or opens a new one. Several attempts may wait for their welcome. */
  void begin(Attempt attempt) {
    long now = Clock.now();
    boolean resumes = leases.isResumable();
    boolean isWanted =
        attempt.goal == null ? outages.search != null : resumes && attempt.isWanted();
    if (keeper.isClosed() || !isWanted) {
      attempt.dismiss();
      return;
    }
    var next = new Session(attempt, keeper.loop, this::onHeard, this::onSessionEnd);
    streams.add(next);
    attempt.isQuiet = outages.isQuiet();
    if (resumes) {
      attempt.lease = leases.latest;
    }
    boolean omitsLease =
        resumes && session == null && leases.latest.isOmittedAt(now, keeper.settings.ttlMs());
    var hello =
        omitsLease
            ? leases.helloWithoutLease()
            : resumes ? leases.helloToResume() : leases.helloToOpen(now);
    long countsFrom = resumes ? now : leases.openingSentAt();
    next.start(
        ClientMessage.newBuilder().setHello(hello).build(),
        Math.max(keeper.settings.ttlMs(), keeper.settings.patienceMs()),
        message -> {
          if (message.hasWelcome() && omitsLease) {
            onWelcomeWithoutLease(next, now);
          } else if (message.hasWelcome()) {
            onWelcome(next, message.getWelcome(), countsFrom, Clock.now() - now);
          } else if (message.hasError()) {
            next.end(Errors.of(message.getError()));
          } else if (next == session) {
            leases.onEvents(message.getEvents());
          }
        });
  }

  void endAll(LockException why) {
    List.copyOf(streams).forEach(each -> each.end(why));
  }

  /** Closes the streams of these attempts, but never the session. */
  void dismiss(Predicate<Attempt> isNeedless) {
    for (var other : List.copyOf(streams)) {
      if (other != session && isNeedless.test(other.attempt)) {
        other.dismiss();
      }
    }
  }

  private void onHeard(Session from) {
    if (from == session) {
      keeper.silence.onMessage();
    }
  }

  /** Such an attempt must lose no lease, because its route may lead to another cluster (C4, M4). */
  private boolean mayBeNeedless(Attempt attempt) {
    return attempt.goal != null || attempt.isQuiet && !outages.isReported();
  }

  /** Its node has a leader, and its responses arrive. So it gets the next hello (L11). */
  private void onWelcomeWithoutLease(Session from, long sentAt) {
    if (from.attempt.lease.nameAgain(sentAt)) {
      streams.remove(from);
      from.cancel();
      begin(from.attempt);
    } else {
      from.dismiss();
    }
  }

  private void onWelcome(Session from, Welcome welcome, long sentAt, long tookMs) {
    var attempt = from.attempt;
    attempt.target.nodeId = welcome.getNodeId();
    afterLoss();
    if (!streams.contains(from)) {
      return;
    }
    considerMove();
    boolean resumes = attempt.lease != null;
    boolean isSameCluster = leases.isSameCluster(welcome);
    if (mayBeNeedless(attempt) && !isSameCluster) {
      // M4, also if the session has ended meanwhile.
      from.dismiss();
      return;
    }
    boolean isMove = attempt.isWanted() && welcome.getNodeId().equals(leaderId);
    if (session == null || isMove || outages.search != null && renewal.wasOpenAt(sentAt)) {
      if (leases.take(attempt, welcome, sentAt)) {
        replaceSession(from, isMove || outages.isQuiet());
        leaderId = welcome.getLeaderId();
        renewal.onConfirmed(sentAt, tookMs);
        onSession(resumes);
      } else {
        from.end(
            Errors.unreachable(
                "the lease has ended before the response of " + from.node + " arrived"));
      }
      return;
    }
    if (resumes
        && isSameCluster
        && leases.latest.extend(sentAt + welcome.getLease().getUsableMs())) {
      renewal.onConfirmed(sentAt, tookMs);
      if (outages.isReported()) {
        leases.latest.noteOutage();
      }
    }
    from.dismiss();
  }

  /** Tells the dialer which leader to look for, if any (M1, M2). It needs no memory. */
  void considerMove() {
    if (session != null) {
      boolean isUseful = keeper.settings.followsLeader() && session.acquires >= BUSY_ACQUIRES;
      boolean isHarmless = keeper.isOpen() && outages.search == null && !keeper.waiters.hasWatch();
      session.attempt.moveTo(isUseful && isHarmless ? leaderId : NO_LEADER);
    }
  }

  private void replaceSession(Session winner, boolean isMove) {
    var former = session;
    var next = new Renewal(keeper, winner, leases.latest);
    if (former != null) {
      renewal.stop();
      keeper.calls.detach();
    }
    session = winner;
    renewal = next;
    if (isMove) {
      keeper.calls.noteMove();
      former.dismiss();
      keeper.workers.log(Level.DEBUG, "moved to " + winner.node);
    } else if (former != null) {
      former.end(Errors.unreachable("the client has changed to " + winner.node));
    }
  }

  private void onSession(boolean resumes) {
    outages.endSearch(session);
    session.attempt.onSession();
    dismiss(attempt -> attempt.lease != leases.latest);
    renewal.startIfDue();
    if (resumes) {
      leases.compare(renewal);
    }
    keeper.waiters.all().forEach(Waiters.Waiter::onSession);
    keeper.silence.noteSession();
    keeper.calls.attach(session, leases.cluster);
  }

  private void onSessionEnd(Session ended, LockException why) {
    if (!streams.contains(ended)) {
      return;
    }
    var attempt = ended.attempt;
    boolean wasUp = ended == session;
    var error = why;
    boolean isLeaseGone = Errors.isLeaseGone(why);
    if (isLeaseGone) {
      if (wasUp || !mayBeNeedless(attempt)) {
        leases.onGone(attempt);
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
            || error.code() == Code.INTERNAL
            || error.code() != Code.UNREACHABLE && Errors.isTransient(error);
    attempt.onEnd(error, !wasUp && !isLeaseGone && !mayPass);
    if (wasUp) {
      outages.onLate(session, error);
      renewal.stop();
      keeper.calls.detach();
      session = null;
      outages.onDown();
    }
    streams.remove(ended);
  }

  /** A lapse also ends the session, but not the attempts, which may resume the lease (L10). */
  void afterLoss() {
    dismiss(attempt -> attempt.lease != null && attempt.lease.isLost());
    if (session != null && !leases.latest.isValid()) {
      var why = leases.latest.isLost() ? "has ended" : "was not renewed in time";
      session.end(Errors.unreachable("the lease " + why));
    }
    keeper.stopIfLeaseIsOver();
  }

  /**
   * Notices that a renewal is due. Returns the time until it must run again, and needs no memory.
   */
  long watch() {
    if (session == null || !leases.isLive()) {
      return Long.MAX_VALUE;
    }
    considerMove();
    return renewal.watch(Clock.now());
  }

  void renewNow() {
    renewal.startNow();
  }

  void onRenewed(Lock.RenewLeaseResponse renewed) {
    outages.endSearch(session);
    leaderId = renewed.getLeaderId();
    leases.onRenewed(renewed, renewal);
  }
}
