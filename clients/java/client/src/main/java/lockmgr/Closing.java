package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.function.BinaryOperator;
import lockmgr.GrantState.Loss;
import lockmgr.v1.Lock.AcquireRequest;

/**
 * Decides when a closing client releases its locks, revokes its lease and stops (E1 to E5 of
 * PROTOCOL.md). It never hands on the lock of a running block. The revocation comes last, because
 * it would start lock-delays, and a later cancellation could not end a minimum hold. It belongs to
 * the loop.
 */
final class Closing {
  /** How long closing waits for the next confirmed release or cancellation. */
  private static final long STALL_MS = 3000;

  private final Keeper keeper;
  private final Lease lease;

  /** The grants whose release is not confirmed. */
  private final Set<Grant> leaving = new HashSet<>();

  /** Those of them that wait for the end of their block. */
  private final Set<Grant> kept = new HashSet<>();

  /** The blocks that are inside {@code close}, and those calls. */
  private final Set<Entry> enclosing = new HashSet<>();

  private final Set<CompletableFuture<Void>> innerCalls = new HashSet<>();

  /** A call of {@code close} has returned before the end. */
  private boolean isInBackground;

  private Loop.Step stall;
  private boolean isStalled;
  private boolean isOverdue;
  private boolean isRevoking;

  Closing(Keeper keeper, Lease lease) {
    this.keeper = keeper;
    this.lease = lease;
    leaving.addAll(lease.grants.values());
  }

  /** Signals all holders. It is safe to repeat. */
  void start() {
    if (stall == null) {
      keeper.loop.schedule(
          keeper.settings.closeTimeoutMs(),
          () -> {
            isOverdue = true;
            advance();
          });
      noteProgress();
    }
    for (var grant : lease.copyOfGrants()) {
      grant.lose(Loss.CLOSED);
      // Only now can no further block enter.
      if (!keeper.settings.closesAtOnce() && grant.awaitsItsBlock()) {
        kept.add(grant);
      }
      if (!kept.contains(grant)) {
        grant.release.send();
      }
    }
    advance();
  }

  /** Completes a call from inside a block when only blocks inside {@code close} are left. */
  void addCall(Thread thread, List<Entry> blocks, CompletableFuture<Void> call) {
    var own =
        kept.stream()
            .flatMap(grant -> grant.runningBlocks().stream())
            .filter(it -> it.ancestry.thread == thread || blocks.contains(it))
            .toList();
    if (!own.isEmpty()) {
      enclosing.addAll(own);
      innerCalls.add(call);
      advance();
    }
  }

  /** The release or the cancellation of the grant begins in this step of the loop. */
  void onLeaving(Grant grant) {
    if (kept.remove(grant)) {
      if (isInBackground && kept.isEmpty()) {
        keeper.lastBlock = grant;
      }
      noteProgress();
      keeper.loop.post(this::advance);
    }
  }

  void onReleased(Grant grant) {
    if (leaving.remove(grant)) {
      noteProgress();
    }
  }

  void noteProgress() {
    Keeper.cancel(stall);
    isStalled = false;
    stall =
        keeper.loop.schedule(
            Math.min(keeper.settings.requestTimeoutMs(), STALL_MS),
            () -> {
              isStalled = true;
              advance();
            });
  }

  void advance() {
    if (keeper.isClosed() || keeper.calls.hasVitalCalls() && !isStalled) {
      return;
    }
    if (kept.isEmpty()) {
      endLease();
    } else if (isOverdue) {
      keeper.stop(Errors.closed());
    } else if (kept.stream().allMatch(this::isOnlyInsideClose)) {
      isInBackground = true;
      innerCalls.forEach(call -> call.complete(null));
      innerCalls.clear();
      enclosing.clear();
    }
  }

  private boolean isOnlyInsideClose(Grant grant) {
    var blocks = grant.runningBlocks();
    return !blocks.isEmpty() && enclosing.containsAll(blocks);
  }

  private void endLease() {
    if (isStalled) {
      keeper.workers.log(
          Level.WARNING, "the service has not confirmed the end of the lease, which will expire");
    }
    if (isStalled || isRevoking) {
      keeper.stop(Errors.closed());
    } else {
      isRevoking = true;
      keeper.revoke(lease);
    }
  }

  /** Returns null unless blocks have outlasted the close timeout. */
  String timeoutWarning() {
    if (!isOverdue || kept.isEmpty()) {
      return null;
    }
    var names = new TreeSet<String>();
    kept.forEach(grant -> grant.names().stream().map(Checks::quote).forEach(names::add));
    return "the work under "
        + String.join(", ", names)
        + " has not ended within the closeTimeout of "
        + keeper.settings.closeTimeoutMs()
        + " ms, so its locks are left to expire with the lease";
  }

  /** An unconfirmed cancellation may leave a grant behind, too. */
  Map<String, Duration> leftovers() {
    var rests = new TreeMap<String, Duration>();
    if (lease.loss() != LossReason.REVOKED) {
      leaving.stream()
          .filter(grant -> grant.mayStayHeld() && !(isOverdue && kept.contains(grant)))
          .forEach(grant -> addLeftover(rests, grant.request.message, grant.grantedAt));
      keeper.calls.claimsUnder(lease).forEach(call -> addLeftover(rests, call.claim, Clock.now()));
    }
    return rests;
  }

  private void addLeftover(Map<String, Duration> rests, AcquireRequest request, long grantedAt) {
    // A renewal or a hello may have arrived, even if its response has not.
    long now = Clock.now();
    long leaseEnd = Math.min(now, lease.deadline()) + keeper.settings.ttlMs();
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
