package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import lockmgr.LockException.Code;
import lockmgr.internal.net.Connection;
import lockmgr.internal.net.Directory;
import lockmgr.internal.net.NetException;
import lockmgr.internal.net.Network;
import lockmgr.internal.net.Target;

/**
 * The thread that opens connections, because that reads files. While there is no session, it tries
 * the addresses in turn, and does not wait for an attempt that has no response. During a session,
 * it looks for the leader. It gives each connection to the keeper. No error ends it.
 */
final class Dialer implements Runnable {
  static final int OPEN_ATTEMPTS_MAX = 8;

  private static final long LOOK_UP_WAIT_MS = 50;
  private static final long IDLE_MS = 60_000;

  /**
   * Why there is no session.
   *
   * @param isRefused every address has failed for a reason that a short wait rarely changes
   */
  record Outage(LockException error, boolean isRefused) {
    /** Whether the service is there, and does not accept this client. */
    boolean isRejected() {
      return isRefused && error.code() != Code.UNREACHABLE;
    }
  }

  /** A connection, from its start until it has failed or its session has ended. */
  final class Attempt {
    final Target target;

    /** Null unless it is to replace a session. Then its failure has no effect. */
    volatile LeaderSearch.Goal goal;

    Connection connection;
    private long startedAt = Clock.now();
    private boolean isHandedOver;
    private volatile boolean hasSession;
    private volatile Outage end;

    /** Empty unless the node of its session says that another one leads. */
    private volatile String leaderId = "";

    private Attempt(Target target, LeaderSearch.Goal goal) {
      this.target = target;
      this.goal = goal;
    }

    /** Whether the session that it is to replace is still up, and names the same leader. */
    boolean isWanted() {
      return goal.session().end == null && goal.session().leaderId.equals(goal.leaderId());
    }

    void onLeaderNamed(String id) {
      leaderId = id;
      if (!id.isEmpty()) {
        wake();
      }
    }

    void onSession() {
      hasSession = true;
      wake();
    }

    void onEnd(LockException error, boolean isRefused) {
      end = new Outage(error, isRefused);
      wake();
    }
  }

  private final Keeper keeper;
  private final Directory directory;
  private final Network network;
  private final LeaderSearch search;
  private final List<Attempt> open = new ArrayList<>();

  /** How the latest attempt of each address has ended, since the last session. */
  private final Map<Target, Outage> ends = new HashMap<>();

  private int failures;
  private long nextAt = Long.MIN_VALUE;
  private boolean isPrepared;
  private boolean hasDialed;
  private boolean isWoken;
  private volatile boolean isStopped;

  Dialer(Keeper keeper, Directory directory) {
    this.keeper = keeper;
    this.directory = directory;
    network = new Network(keeper.workers.daemons("lockmgr-network"));
    search = new LeaderSearch(directory, keeper.settings.ttlMs());
  }

  void stop() {
    isStopped = true;
    wake();
  }

  @Override
  public void run() {
    for (long waitMs = 0; !isStopped; ) {
      try {
        await(waitMs);
        waitMs = isStopped ? 0 : step();
      } catch (Throwable error) {
        keeper.loop.fail(error);
        waitMs = Loop.PAUSE_MS;
      }
    }
    try {
      network.close();
      directory.close();
    } catch (InterruptedException unexpected) {
      Thread.currentThread().interrupt();
    }
  }

  private synchronized void wake() {
    isWoken = true;
    notifyAll();
  }

  private synchronized void await(long waitMs) throws InterruptedException {
    if (!isWoken && waitMs > 0) {
      wait(waitMs);
    }
    isWoken = false;
  }

  /** Returns the time until the next step, unless something happens. It is safe to repeat. */
  private long step() throws InterruptedException {
    if (!isPrepared) {
      prepare();
    }
    long waitMs = IDLE_MS;
    var winner = open.stream().filter(attempt -> attempt.hasSession).findAny();
    for (var attempt : List.copyOf(open)) {
      if (winner.isPresent() && !attempt.hasSession && attempt.goal == null) {
        close(attempt);
        continue;
      }
      if (!attempt.isHandedOver && attempt.end == null) {
        handOverIfOpen(attempt);
        waitMs = attempt.end == null ? Math.min(waitMs, attempt.connection.remainingMs()) : waitMs;
      }
      if (attempt.end != null) {
        close(attempt);
        boolean isPartOfMove =
            attempt.hasSession
                ? open.stream().anyMatch(other -> other.hasSession)
                : attempt.goal != null;
        if (!isPartOfMove) {
          account(attempt);
        } else if (attempt.hasSession) {
          // Otherwise each session would keep all earlier ones in memory.
          attempt.goal = null;
        }
        return 0;
      }
    }
    if (winner.isPresent() && open.size() == 1 && keeper.settings.followsLeader()) {
      return lookForLeader(winner.get());
    }
    if (winner.isPresent() || open.size() == OPEN_ATTEMPTS_MAX) {
      return waitMs;
    }
    long now = Clock.now();
    if (now < nextAt) {
      return Math.min(waitMs, nextAt - now);
    }
    dial();
    return 0;
  }

  /** Returns the time until the next step. */
  private long lookForLeader(Attempt session) throws InterruptedException {
    long now = Clock.now();
    var target = search.next(new LeaderSearch.Goal(session, session.leaderId), now);
    if (target == null) {
      return now < search.dueAt ? search.dueAt - now : IDLE_MS;
    }
    connect(new Attempt(target, search.goal));
    return 0;
  }

  /** The first client of a process loads many classes, which must not count as a slow service. */
  private void prepare() throws InterruptedException {
    directory.refresh();
    Keeper.loadMessages();
    try {
      network.rehearse(directory);
    } catch (NetException expected) {
      var error = Errors.of(expected);
      if (Errors.isBrokenBuild(error)) {
        keeper.loop.post(() -> keeper.stop(error));
        stop();
      }
    }
    keeper.loop.post(keeper::limitConnecting);
    isPrepared = true;
  }

  private void dial() throws InterruptedException {
    var target = isStopped ? null : directory.next();
    if (target == null) {
      publish(null);
      directory.awaitLookup(Duration.ofMillis(LOOK_UP_WAIT_MS));
      return;
    }
    if (!hasDialed) {
      publish(Errors.of(target.timeoutError()));
      hasDialed = true;
    }
    connect(new Attempt(target, null));
    var lease = keeper.lease;
    nextAt = Clock.now() + keeper.settings.attemptIntervalMs(lease != null && lease.isValid());
  }

  private void connect(Attempt attempt) throws InterruptedException {
    var target = attempt.target;
    open.add(attempt);
    try {
      var timeout = Duration.ofMillis(keeper.settings.responseTimeoutMs());
      attempt.connection = target.dial(network, timeout, this::wake);
      attempt.startedAt = Clock.now();
    } catch (NetException failure) {
      onFailure(attempt, failure);
    } catch (RuntimeException | Error failure) {
      // For example from a class of the program, such as its SSL context.
      var error = Errors.unexpected("cannot connect to " + target, failure);
      attempt.onEnd(error, !(failure instanceof OutOfMemoryError));
    } finally {
      if (attempt.connection == null && attempt.end == null) {
        open.remove(attempt);
      }
    }
  }

  private void handOverIfOpen(Attempt attempt) throws InterruptedException {
    try {
      if (attempt.target.isOpen(attempt.connection)) {
        if (attempt.goal == null) {
          directory
              .settle(attempt.target)
              .ifPresent(warning -> keeper.workers.log(Level.WARNING, warning));
        }
        keeper.loop.post(() -> keeper.begin(attempt));
        attempt.isHandedOver = true;
      }
    } catch (NetException failure) {
      onFailure(attempt, failure);
    }
  }

  private void onFailure(Attempt attempt, NetException failure) throws InterruptedException {
    if (attempt.goal != null) {
      attempt.onEnd(Errors.of(failure), false);
      return;
    }
    int before = directory.targets().size();
    var error = Errors.of(directory.fail(attempt.target, failure));
    if (directory.targets().size() > before) {
      // The way after a proxy.
      nextAt = Long.MIN_VALUE;
    }
    attempt.onEnd(error, failure.kind() != NetException.Kind.TIMEOUT);
  }

  private void close(Attempt attempt) {
    open.remove(attempt);
    if (attempt.connection != null) {
      attempt.connection.close();
    }
  }

  private void account(Attempt attempt) {
    failures++;
    if (attempt.hasSession) {
      failures = 0;
      ends.clear();
      if (attempt.goal != null) {
        // A leader that welcomes sessions and then fails them would draw this one back each time.
        search.avoid(attempt.goal.leaderId(), Clock.now());
      }
    }
    ends.put(attempt.target, attempt.end);
    publish(attempt.end.error());
    int count = Math.max(1, directory.targets().size());
    long pauseMs = 0;
    if (failures % count == 0) {
      directory.refresh();
      pauseMs = Math.min(Calls.backoffMs(failures / count), keeper.settings.ttlMs() / 10);
    }
    // The attempts after a silent one have begun already, and keep their pace.
    long now = Clock.now();
    if (attempt.hasSession || now - attempt.startedAt < keeper.settings.responseTimeoutMs() - 1) {
      nextAt = now + pauseMs;
    }
  }

  /** The latest error is null before the first attempt. */
  private void publish(LockException latest) {
    var targets = directory.targets();
    ends.keySet().retainAll(targets);
    var error = latest;
    for (var end : ends.values()) {
      // A node that responds says more about the outage than the nodes that are down.
      if (end.error().code() != Code.UNREACHABLE && error.code() == Code.UNREACHABLE) {
        error = end.error();
      }
    }
    var unresolved = directory.unresolved();
    if (error == null) {
      error = unresolved.map(Errors::unreachable).orElseGet(Errors::noResponse);
    } else if (unresolved.isPresent() && error.code() == Code.UNREACHABLE) {
      error = Errors.unreachable(error.getMessage() + "; " + unresolved.get());
    }
    long refusals = ends.values().stream().filter(Outage::isRefused).count();
    var outage =
        new Outage(error, unresolved.isEmpty() && refusals > 0 && refusals == targets.size());
    keeper.loop.post(() -> keeper.onOutage(outage));
  }
}
