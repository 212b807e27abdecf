package lockmgr;

import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;

/**
 * Knows why a client has no session or a late one, and tells the log and the open calls. It begins
 * and ends the searches of the dialer, and decides when the first connect gives up (C4 and C10 to
 * C12 of PROTOCOL.md). It belongs to the loop.
 */
final class Outages {
  private static final long CONNECT_MS_DEFAULT = 10_000;

  final CompletableFuture<Void> connected = new CompletableFuture<>();

  /** Null while a session is up and not late. The dialer reads it. */
  volatile Search search;

  /** No program waits for the first session, so the search for it never gives up (C11). */
  volatile boolean isLazy;

  private final Keeper keeper;
  private final Settings settings;

  /** Null unless there is a search that is not quiet. */
  private Outage outage = new Outage(Errors.noResponse(), false);

  private boolean hasFailedToStart;
  private Loop.Step connectTimer;

  /** Is postponed while the search after a change of access may still be routine (C12), or null. */
  private Loop.Step warning;

  Outages(Keeper keeper) {
    this.keeper = keeper;
    settings = keeper.settings;
    search = new Search(settings, null, null);
  }

  boolean isConnecting() {
    return !isLazy && !connected.isDone();
  }

  /** Whether the first session may be a moment away, so that its absence is no outage yet. */
  boolean isStarting() {
    return keeper.leases.latest == null && !hasFailedToStart;
  }

  void limitConnecting() {
    long limitMs =
        settings.connectTimeoutMs() > 0 ? settings.connectTimeoutMs() : CONNECT_MS_DEFAULT;
    if (isConnecting() && connectTimer == null) {
      connectTimer = keeper.loop.schedule(limitMs, () -> keeper.stop(outage.error()));
    }
  }

  /** While the lease lives, there is time to replace a token or a certificate. */
  boolean isRejected() {
    return outage != null && outage.isRejected() && !keeper.leases.isLive();
  }

  /** Returns why a call has no response, at the end of its time. The call may be null. */
  LockException timeoutError(Calls.Call call) {
    if (call != null && call.lastError != null) {
      return call.lastError;
    }
    return outage == null ? Errors.noResponse() : outage.error();
  }

  boolean isQuiet() {
    return search != null && search.isQuiet;
  }

  /** Whether there is a search that the program may learn of. */
  boolean isReported() {
    return search != null && !search.isQuiet;
  }

  /** A silence shortens the gaps of a search (C5). */
  void onSilence() {
    if (search != null) {
      keeper.dialer.wake();
    }
  }

  /** Begins a search, unless the session is late already. */
  void searchQuietly(Session session) {
    if (search == null) {
      search = new Search(settings, keeper.leases.latest, session.attempt);
      keeper.dialer.wake();
      keeper.sessions.considerMove();
    }
  }

  /** Begins a search or goes on with a quiet one, and reports it once. */
  void onLate(Session session, LockException why) {
    if (isReported()) {
      return;
    }
    outage = new Outage(why, false);
    searchQuietly(session);
    search.isQuiet = false;
    keeper.leases.latest.noteOutage();
    if (why.serviceReason.equals("access-changed")) {
      warning = keeper.loop.schedule(settings.patienceMs(), this::warn);
    } else {
      warn();
    }
  }

  private void warn() {
    cancelWarning();
    if (keeper.isOpen()) {
      var message = "disconnected from " + search.last + ": " + outage.error().getMessage();
      keeper.workers.log(Level.WARNING, message);
    }
  }

  private void cancelWarning() {
    Keeper.cancel(warning);
    warning = null;
  }

  void endSearch(Session session) {
    if (search == null) {
      return;
    }
    var level = search.isQuiet ? Level.DEBUG : Level.INFO;
    search = null;
    outage = null;
    cancelWarning();
    keeper.dialer.wake();
    if (connected.isDone()) {
      keeper.workers.log(level, "reconnected to " + session.node);
    } else {
      Keeper.cancel(connectTimer);
      connected.complete(null);
    }
  }

  /** Notes whether the last attempt on some route has failed for its credentials (L9). */
  void setRejected(Search source, boolean isRejected) {
    if (source == search && keeper.leases.isLive()) {
      keeper.leases.latest.isRejected = isRejected;
    }
  }

  /** An outage is everywhere when each route has failed, or has used up the patience. */
  void onOutage(Search source, Outage latest, boolean isEverywhere) {
    if (source != search || isQuiet()) {
      // From an attempt that has ended before the welcome of another, or that may be needless.
      return;
    }
    outage = latest;
    if (warning != null && latest.error().code() == Code.UNAUTHENTICATED) {
      warn();
    }
    if (!connected.isDone() && Errors.isBrokenBuild(latest.error())) {
      keeper.stop(latest.error());
    } else if (isConnecting()) {
      if (latest.isRejected() || latest.isRefused() && settings.connectTimeoutMs() == 0) {
        keeper.stop(latest.error());
      }
    } else if (!keeper.isClosed() && !keeper.sessions.isUp()) {
      if (isStarting() && isEverywhere) {
        hasFailedToStart = true;
        keeper.workers.log(Level.WARNING, "not connected yet: " + latest.error().getMessage());
      }
      keeper.waiters.all().forEach(waiter -> waiter.onOutage(latest));
      if (!connected.isDone() && latest.isRejected()) {
        keeper.calls.failAll(latest.error());
      }
      keeper.stopIfLeaseIsOver();
    }
  }

  /** The session has ended, after {@link #onLate}. */
  void onDown() {
    onOutage(search, outage, false);
  }

  void stop(LockException why) {
    connected.completeExceptionally(why);
    Keeper.cancel(connectTimer);
  }
}
