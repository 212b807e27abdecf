package lockmgr;

import java.time.Duration;
import java.util.function.BiConsumer;
import lockmgr.Dialer.Attempt;
import lockmgr.internal.Cluster;
import lockmgr.v1.Lock;
import lockmgr.v1.Lock.Hello;
import lockmgr.v1.Lock.OpenLeaseRequest;
import lockmgr.v1.Lock.WatchResponse;
import lockmgr.v1.Lock.Welcome;
import lockmgr.v1.Types.Event;

/**
 * Opens one lease after the other, and resumes the latest. It applies its events, and tells its
 * grants of a risk and of the loss (C1, L1 to L7 and L10 of PROTOCOL.md). It belongs to the loop.
 */
final class Leases {
  /** Exists in advance, because the first use of a lambda needs memory. */
  private static final BiConsumer<Long, Grant> TELL_OF_LOSS = (token, grant) -> grant.onLeaseLost();

  /** It may be lapsed or lost. Null before the first session. Any thread may read it. */
  volatile Lease latest;

  /** That of the latest lease. */
  Comparison comparison;

  Cluster cluster = new Cluster();

  /** Empty until a node has named its cluster. */
  private String clusterUid = "";

  private final Keeper keeper;
  private final Settings settings;
  private final Loop.Step announceRisk;
  private final Loop.Step afterLoss;

  /** The latest lease whose grants know of its loss. */
  private Lease announced;

  /** The request for a new lease, which is retried under its id, and the time before its start. */
  private OpenLeaseRequest opening;

  private long openingSentAt;

  Leases(Keeper keeper) {
    this.keeper = keeper;
    settings = keeper.settings;
    announceRisk = keeper.loop.step(this::announceRisk);
    afterLoss = keeper.loop.step(() -> keeper.sessions.afterLoss());
  }

  boolean isLive() {
    return latest != null && latest.isValid();
  }

  boolean isResumable() {
    return latest != null && !latest.isLost();
  }

  Hello.Builder helloToResume() {
    return Hello.newBuilder()
        .setClusterUid(clusterUid)
        .setLeaseId(latest.id)
        .setAfterRevision(latest.revision);
  }

  Hello.Builder helloWithoutLease() {
    return Hello.newBuilder()
        .setClusterUid(clusterUid)
        .setOpen(OpenLeaseRequest.newBuilder().setOwner(settings.owner()))
        .setWithoutLease(true);
  }

  Hello.Builder helloToOpen(long now) {
    // The response to an old request would be a lease with little time left.
    if (opening == null || now - openingSentAt > settings.ttlMs() / 2) {
      openingSentAt = now;
      opening =
          OpenLeaseRequest.newBuilder()
              .setOwner(settings.owner())
              .setTtlMs(settings.ttlMs())
              .setMetadata(settings.metadata())
              .setRequestId(Keeper.newId())
              .build();
    }
    return Hello.newBuilder().setClusterUid(clusterUid).setOpen(opening);
  }

  /** The deadline of a new lease counts from this time (L1). */
  long openingSentAt() {
    return openingSentAt;
  }

  /** The service has ended the lease of this attempt, or the one that it would open. */
  void onGone(Attempt attempt) {
    if (attempt.lease == null) {
      opening = null;
    } else {
      attempt.lease.lose(LossReason.REVOKED);
    }
  }

  boolean isSameCluster(Welcome welcome) {
    return clusterUid.isEmpty() || clusterUid.equals(welcome.getClusterUid());
  }

  /** Takes the lease of a welcome that begins a session, and returns whether it is valid. */
  boolean take(Attempt attempt, Welcome welcome, long sentAt) {
    cluster = isSameCluster(welcome) ? cluster : new Cluster();
    clusterUid = welcome.getClusterUid();
    long deadline = sentAt + welcome.getLease().getUsableMs();
    if (attempt.lease == null) {
      // The grants of the last lease learn of its loss first.
      watch();
      long id = welcome.getLease().getLeaseId();
      var opened = new Lease(id, cluster, deadline, lost -> keeper.loop.wake());
      comparison = new Comparison(keeper, opened);
      latest = opened;
      attempt.lease = opened;
      opening = null;
      keeper.origins.ownLeases.put(id, cluster);
      if (!opened.isValid()) {
        // Another attempt may still open a lease, so no hello must resume this one.
        opened.lose(LossReason.EXPIRED);
      }
    } else if (latest.cluster == cluster) {
      latest.resume(sentAt, welcome.getLease().getUsableMs());
      latest.extend(deadline);
    } else {
      latest.lose(LossReason.REVOKED);
    }
    latest.term = welcome.getTerm();
    latest.revision = welcome.getRevision();
    return latest.isValid();
  }

  void compare(Renewal renewal) {
    latest.noteGap();
    comparison.start(renewal.comparisonDelayMs());
  }

  void onRenewed(Lock.RenewLeaseResponse renewed, Renewal renewal) {
    if (renewed.getTerm() != latest.term) {
      latest.term = renewed.getTerm();
      compare(renewal);
    } else {
      comparison.onRenewal();
    }
  }

  void onEvents(WatchResponse page) {
    page.getEventsList().forEach(this::onEvent);
    // It goes back if the service has returned from an old copy of its data (C1).
    if (page.getRevision() != 0) {
      latest.revision = page.getRevision();
    }
  }

  private void onEvent(Event event) {
    if (latest == null || latest.id != event.getLeaseId()) {
      return;
    }
    switch (event.getKind()) {
      case EVENT_KIND_EXPIRED -> latest.lose(LossReason.EXPIRED);
      case EVENT_KIND_REVOKED -> latest.lose(LossReason.REVOKED);
      case EVENT_KIND_FORCED, EVENT_KIND_RELEASED -> latest.onGrantEnded(event.getToken());
      case EVENT_KIND_YIELD_ASKED ->
          latest.onYieldAsked(
              event.getToken(),
              new YieldAsked(
                  event.getLock(), event.getText(), Duration.ofMillis(event.getSpanMs())));
      default -> {}
    }
  }

  /**
   * Notices the deadline of the lease, its risk, and the longest holds. It depends on no earlier
   * step, and needs no memory. Returns the time until it must run again.
   */
  long watch() {
    if (isLive()) {
      long now = Clock.now();
      long leftMs = latest.deadline() - now;
      boolean isAtRisk = leftMs < settings.atRiskMs();
      if (isAtRisk != latest.isRiskAnnounced) {
        announceRisk.post();
      }
      long waitMs = isAtRisk ? leftMs : leftMs - settings.atRiskMs() + 1;
      return Math.min(waitMs, latest.holdLimits.watch(now));
    }
    if (isResumable()) {
      if (keeper.sessions.isUp()) {
        afterLoss.post();
      }
    } else if (latest != announced) {
      latest.grants.forEach(TELL_OF_LOSS);
      afterLoss.post();
      announced = latest;
    }
    return Clock.RESUME_CHECK_MS;
  }

  private void announceRisk() {
    boolean isAtRisk = latest.deadline() - Clock.now() < settings.atRiskMs();
    if (isAtRisk && !latest.isRiskAnnounced) {
      latest.copyOfGrants().forEach(Grant::announceRisk);
    }
    latest.isRiskAnnounced = isAtRisk;
  }
}
