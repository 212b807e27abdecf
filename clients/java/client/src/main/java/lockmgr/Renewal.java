package lockmgr;

import java.util.concurrent.ThreadLocalRandom;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.RenewLeaseRequest;
import lockmgr.v1.Lock.ServerMessage;

/**
 * Renews the lease on one session, and notices when that is overdue (C4, L2 and L3 of PROTOCOL.md).
 * A renewal has no timeout, because its response counts however late it is. During a silence, it
 * renews early, and then begins a quiet search. It belongs to the loop.
 */
final class Renewal {
  private static final long NEVER = Long.MAX_VALUE;

  private final Keeper keeper;
  private final Settings settings;
  private final Session session;
  private final Lease lease;
  private final Loop.Step start;
  private final Loop.Step hurry;
  private long dueAt = Long.MIN_VALUE;

  /** The first transmission of the open renewal. */
  private long openSince = NEVER;

  /** The response time of the last confirmed renewal. */
  private long tookMs;

  private LockException lastError;
  private Loop.Step overdue;
  private Loop.Step retry;

  Renewal(Keeper keeper, Session session, Lease lease) {
    this.keeper = keeper;
    this.session = session;
    this.lease = lease;
    settings = keeper.settings;
    start = keeper.loop.step(this::startIfDue);
    hurry = keeper.loop.step(this::hurry);
  }

  /** Returns the time until it must be called again. It needs no memory. */
  long watch(long now) {
    return Math.min(
        postAt(openSince == NEVER ? dueAt : NEVER, start, now), postAt(hurryAt(), hurry, now));
  }

  private static long postAt(long time, Loop.Step step, long now) {
    if (now >= time) {
      step.post();
    }
    return now >= time || time == NEVER ? NEVER : time - now;
  }

  /** Returns when a silence calls for the renewal, or for a search if the renewal is open. */
  private long hurryAt() {
    long limitMs = keeper.silence.limitMs();
    if (openSince == NEVER) {
      return keeper.silence.reaches(limitMs / 2);
    }
    return keeper.outages.search == null
        ? Math.max(keeper.silence.reaches(limitMs), openSince + limitMs / 2)
        : NEVER;
  }

  private void hurry() {
    if (Clock.now() < hurryAt()) {
      // A message was ahead of this step.
      return;
    }
    if (openSince == NEVER) {
      startNow();
    } else {
      keeper.outages.searchQuietly(session);
    }
  }

  void startIfDue() {
    long now = Clock.now();
    if (openSince != NEVER || now < dueAt) {
      return;
    }
    long leastMs = Math.min(settings.ttlMs() / 4, 3000);
    long usualMs = Math.max(leastMs, Math.min(tookMs * 3 / 2, settings.ttlMs() / 3));
    overdue = keeper.loop.schedule(Math.max(settings.patienceMs(), usualMs), this::onOverdue);
    openSince = now;
    lastError = null;
    send(0);
  }

  void startNow() {
    dueAt = Long.MIN_VALUE;
    startIfDue();
  }

  boolean wasOpenAt(long time) {
    return openSince <= time;
  }

  /** A welcome is a confirmed renewal, too. */
  void onConfirmed(long sentAt, long responseMs) {
    long intervalMs = settings.renewalMs();
    long jitterMs = ThreadLocalRandom.current().nextLong(intervalMs / 10 + 1);
    dueAt = Math.max(dueAt, sentAt + intervalMs - jitterMs);
    tookMs = responseMs;
    keeper.silence.noteResponse(responseMs);
    keeper.loop.wake();
  }

  long comparisonDelayMs() {
    return ThreadLocalRandom.current().nextLong(Math.min(4 * tookMs, settings.renewalMs()) + 1);
  }

  void stop() {
    start.cancel();
    hurry.cancel();
    Keeper.cancel(overdue);
    Keeper.cancel(retry);
  }

  private void send(int failures) {
    long sentAt = Clock.now();
    if (lease.isValid()) {
      var renew = RenewLeaseRequest.newBuilder().setLeaseId(lease.id);
      session.send(
          ClientMessage.newBuilder().setRenew(renew).build(),
          response -> onResponse(response, sentAt, failures));
    }
  }

  private void onResponse(ServerMessage response, long sentAt, int failures) {
    if (!response.hasRenewed()) {
      lastError = Errors.of(response.getError());
      lease.loseIfGone(lastError);
      retry = keeper.loop.schedule(settings.retryPauseMs(failures), () -> send(failures + 1));
    } else if (lease.extend(sentAt + response.getRenewed().getUsableMs())) {
      overdue.cancel();
      openSince = NEVER;
      onConfirmed(sentAt, Clock.now() - sentAt);
      keeper.sessions.onRenewed(response.getRenewed());
    }
  }

  private void onOverdue() {
    var silence = Errors.unreachable("no response from " + session.node + " in time");
    keeper.outages.onLate(session, lastError == null ? silence : lastError);
  }
}
