package lockmgr;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import lockmgr.LockException.Code;

/**
 * One request of a {@link WorkLoop} for a lock, and the work under it, on a new thread. It is the
 * signal of that work, and decides whether the work has failed (S1 and S4 of PROTOCOL.md). It
 * interrupts only the request, because an interrupt would close the sockets and files of the work.
 */
final class Turn implements StopSignal {
  /** Only a request with a limited wait gets these. */
  private static final Set<Code> OF_BUSY_LOCK =
      Set.of(Code.LOCKED, Code.LOCK_DELAYED, Code.WAIT_TIMEOUT);

  /** How a turn has ended. Times are those of the {@link Clock}. */
  sealed interface End {}

  /** The work was told to stop, or the loop has failed. */
  record Stopped(long at) implements End {}

  record Busy(LockException error) implements End {}

  /**
   * The work or its request has failed.
   *
   * @param failures how many in a row, or 0 if an outage or a cancellation is the cause
   */
  record Failed(boolean hasBegun, long resumesAt, int failures) implements End {}

  /** Needs no memory, which the failure of a loop may have used up. */
  private static final End OF_FAILED_LOOP = new Stopped(Clock.now());

  /** Completes when the grant has ended, which its re-entrant holders can delay. It never fails. */
  final CompletableFuture<End> end = new CompletableFuture<>();

  private final Client client;
  private final WorkLoop loop;
  private final LockRequest request;
  private final Backoff backoff;
  private final LockClient.LeaderWork work;
  private final CountDownLatch fired = new CountDownLatch(1);

  /** Whether it was stopped, or asked to yield. */
  private volatile boolean isTold;

  /** Null until the block begins. */
  private volatile Entry lock;

  /** Null unless the request is open. */
  private Thread requester;

  // These two belong to the thread of the turn.
  private boolean hasEndedEarly;
  private Exception errorOfWork;

  Turn(
      Client client,
      WorkLoop loop,
      LockRequest request,
      Backoff backoff,
      LockClient.LeaderWork work) {
    this.client = client;
    this.loop = loop;
    this.request = request.interruptOnLoss(false);
    this.backoff = backoff;
    this.work = work;
  }

  synchronized void start(Thread.Builder threads) {
    Tracing.withContext(task -> requester = threads.start(task)).execute(this::run);
  }

  /** Cancels the request, or tells the work to stop. */
  synchronized void stop() {
    isTold = true;
    fired.countDown();
    if (requester != null) {
      requester.interrupt();
    }
  }

  @Override
  public boolean isRequested() {
    return fired.getCount() == 0 || loop.hasEnded() || !lock.isHeld();
  }

  @Override
  public boolean await(Duration timeout) throws InterruptedException {
    long nanos = Futures.nanos(timeout);
    return isRequested() || fired.await(nanos, NANOSECONDS) || isRequested();
  }

  private void run() {
    var result = OF_FAILED_LOOP;
    try {
      result = take();
    } catch (Throwable fatal) {
      loop.fail(fatal);
    } finally {
      end.complete(result);
    }
  }

  private End take() {
    try {
      client.withLock(request, granted -> runBlock((Entry) granted));
    } catch (Exception error) {
      // After the start of the block, this is the error of the work or the loss of its lock.
      if (lock == null) {
        endRequest();
        return afterRequest(error);
      }
    }
    return afterWork();
  }

  private synchronized void endRequest() {
    requester = null;
    Thread.interrupted();
  }

  private void runBlock(Entry granted) throws Exception {
    endRequest();
    lock = granted;
    granted.onEnd(fired::countDown);
    granted.onYield(_ -> stop());
    try {
      if (!isRequested()) {
        work.run(granted, this);
      }
    } catch (Exception error) {
      errorOfWork = error;
      throw error; // For recordResult.
    } finally {
      // Work that has released its own lock was not told to stop.
      hasEndedEarly = !isTold && !loop.hasEnded() && granted.lossReason().isEmpty();
      fired.countDown();
      Thread.interrupted();
      if (!hasEndedEarly) {
        // Closing waits only for the block, and the process may end directly afterwards.
        warnOfErrorAtStop();
      }
    }
  }

  private End afterRequest(Exception thrown) {
    if (thrown instanceof LockException error && OF_BUSY_LOCK.contains(error.code())) {
      return new Busy(error);
    }
    if (isTold) {
      return new Failed(false, Clock.now(), 0);
    }
    if (!(thrown instanceof LockException error)) {
      loop.fail(thrown);
      return OF_FAILED_LOOP;
    }
    long pauseMs = loop.afterError(request.names().getFirst(), error, backoff);
    int failures = WorkLoop.isOutage(error) ? 0 : backoff.failures();
    return new Failed(false, Clock.now() + pauseMs, failures);
  }

  private End afterWork() {
    // The release can reveal a loss.
    if (hasEndedEarly && lock.lossReason().isPresent()) {
      hasEndedEarly = false;
      warnOfErrorAtStop();
    }
    long pauseMs = hasEndedEarly ? backoff.next(Clock.now()) : 0;
    if (hasEndedEarly) {
      var again = "and starts again in " + Backoff.format(pauseMs);
      warn(
          errorOfWork == null
              ? "returned before it was told to stop, " + again
              : "failed, " + again);
    }
    lock.grant.awaitEnd();
    long now = Clock.now();
    return hasEndedEarly ? new Failed(true, now + pauseMs, backoff.failures()) : new Stopped(now);
  }

  private void warnOfErrorAtStop() {
    if (errorOfWork != null && !reportsStop(errorOfWork) && !reportsStop(errorOfWork.getCause())) {
      warn("failed while it stopped");
    }
  }

  /** The error may be null. */
  private boolean reportsStop(Throwable error) {
    return error instanceof LockException known
        && (known.code() == Code.LOST && lock.lossReason().isPresent()
            || known.code() == Code.CLOSED && !lock.keeper.isOpen());
  }

  private void warn(String event) {
    var detail = errorOfWork == null ? "" : ": " + errorOfWork;
    WorkLoop.warn("the work for " + request + " " + event + detail, errorOfWork);
  }
}
