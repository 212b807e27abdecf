package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import lockmgr.LockException.Code;
import lockmgr.internal.net.Directory;
import lockmgr.v1.Lock;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.Hello;
import lockmgr.v1.Lock.RenewLeaseRequest;
import lockmgr.v1.Lock.RevokeLeaseRequest;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Lock.Welcome;

/**
 * Connects the parts that keep a session and a lease alive, and starts, repairs and stops them. The
 * rules are those of docs/internals/PROTOCOL.md. It belongs to the loop.
 */
final class Keeper {
  private enum Phase {
    OPEN,
    CLOSING,
    CLOSED
  }

  final Settings settings;
  final Workers workers;
  final Observations observations;
  final Loop loop;
  final Calls calls;
  final Silence silence;
  final Waiters waiters;
  final Leases leases;
  final Outages outages;
  final Sessions sessions;
  final Dialer dialer;
  final Origins origins = new Origins();

  /** Completes with the locks that are left behind, and how long each may stay held. */
  final CompletableFuture<Map<String, Duration>> closed = new CompletableFuture<>();

  /** Completes with {@link #whyClosed} when the client is no longer open, before calls fail. */
  final CompletableFuture<LockException> refusal = new CompletableFuture<>();

  private volatile Phase phase = Phase.OPEN;
  private volatile boolean isStarted;

  /** What calls fail with unless the client is open. */
  LockException whyClosed = Errors.closed();

  /** Null until a client with a lease is closed. */
  Closing closing;

  /** See {@link #isLastBlock}. It is set before the release of that grant. */
  volatile Grant lastBlock;

  /** Names the blocks that closing has given up on, or is null. It is set before the end. */
  volatile String timeoutWarning;

  /** Whether the Spring Boot starter has found the client among its beans. */
  volatile boolean checksDatabaseWork;

  private Map<String, Duration> leftovers;

  Keeper(Settings settings, Directory directory, Workers workers) {
    this(settings, directory, workers, null);
  }

  /** The observer may be null. */
  Keeper(
      Settings settings,
      Directory directory,
      Workers workers,
      Consumer<? super Observation> observer) {
    observations = new Observations(observer, workers);
    this.settings = settings;
    this.workers = workers;
    loop = new Loop(workers.daemons("lockmgr-loop"), this::watch, this::repair);
    waiters = new Waiters(this);
    leases = new Leases(this);
    outages = new Outages(this);
    sessions = new Sessions(this, leases, outages);
    silence = new Silence(outages::onSilence);
    calls = new Calls(loop, settings, silence, sessions::renewNow);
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
      outages.isLazy = true;
      start();
    }
  }

  /**
   * Runs between the steps of the loop, and needs no memory. Returns the time until its next run.
   */
  private long watch() {
    long waitMs = Math.min(leases.watch(), sessions.watch());
    if (!isClosed()) {
      workers.startThreads();
    }
    return waitMs;
  }

  /**
   * Follows an unexpected error. With a new session, all calls are sent again, and the lease is
   * compared with the service.
   */
  private void repair(Throwable defect) {
    var error = Errors.unexpected("an unexpected error in the client", defect);
    if (outages.isConnecting() && !(defect instanceof OutOfMemoryError)
        || leases.latest == null && Errors.isBrokenBuild(error)) {
      stop(error);
      return;
    }
    var why = new LockException(Code.UNREACHABLE, error.getMessage(), defect);
    sessions.endAll(why);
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
                if (error == null && message.hasCancel()) {
                  closing.noteProgress();
                }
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

  void close() {
    if (isOpen() && leases.latest != null) {
      closing = new Closing(this, leases.latest);
      phase = Phase.CLOSING;
    }
    if (phase == Phase.CLOSING) {
      refusal.complete(whyClosed);
      waiters.all().forEach(Waiters.Waiter::onClose);
      closing.start();
    }
    if (isClosed() || !leases.isLive()) {
      stop(Errors.closed());
    }
  }

  /** Completes the call early if one of these blocks, or one of its thread, delays the end (E5). */
  void close(Thread thread, List<Entry> blocks, CompletableFuture<Void> call) {
    close();
    if (closing != null) {
      closing.addCall(thread, blocks, call);
    }
  }

  /** Whether a closing that goes on in the background has waited for this grant last (E5). */
  boolean isLastBlock(Grant grant) {
    return lastBlock == grant;
  }

  /** A new session would open a new lease. */
  void stopIfLeaseIsOver() {
    if (!isOpen() && !leases.isLive()) {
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
    refusal.complete(why);
    waiters.all().forEach(Waiters.Waiter::onClose);
    outages.stop(why);
    dialer.stop();
    if (leases.latest != null) {
      leases.latest.lose(LossReason.CLOSED);
      leases.watch();
    }
    sessions.endAll(why);
    calls.failAll(why);
    loop.dismiss();
    workers.dismiss();
    closed.complete(leftovers);
  }
}
