package lockmgr.shedlock;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockRequest;
import lockmgr.Observation.Outcome;
import lockmgr.internal.RawCalls;
import lockmgr.internal.Timing;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * A {@code LockProvider} for ShedLock 6 and 7. The name of a job's lock is the same in lockmgr.
 *
 * <pre>{@code
 * @Bean
 * LockProvider lockProvider() {
 *   return LockmgrLockProvider.create("localhost:9090");
 * }
 * }</pre>
 *
 * <p>A lock stays until its job ends or lockAtMostFor is over, also if the process is cut off,
 * shuts down or dies. A failure of the service is ShedLock's {@code LockException}, with a {@link
 * LockException} as its cause.
 *
 * <p>Each run has its own lease, with lockAtMostFor as its TTL. A running job is notified about 1 %
 * before that ends, and about a second after a force-release. A leader change can keep a dead
 * process's lock up to twice as long. Beyond 24 hours, the provider renews a 24-hour lease, so a
 * dead host's lock expires after 16 to 24 hours. A lockAtMostFor above a lower LEASE_MAX_TTL_MS of
 * the nodes is an error, and so is a lockAtLeastFor above 24 hours.
 *
 * <p>Half of lockAtLeastFor is reserved for clock skew, and half for a slow grant. If a grant takes
 * longer, the provider reads the lock's events, and skips a run that another host has done. That
 * needs a node that still has those events.
 *
 * <p>An extension can lengthen or shorten lockAtMostFor, to at least a second from now. One that
 * throws may still take effect, so the job relies on the earlier of both times. An extension cannot
 * shorten lockAtLeastFor below its initial value.
 *
 * <p>A {@link LockClient} cannot re-acquire the lock of a job, so pass the {@link JobLock} to the
 * code that the job calls. Metrics count a skipped run as {@code busy}, and a lock that the service
 * no longer has as {@code forced}.
 */
public final class LockmgrLockProvider implements ExtensibleLockProvider, AutoCloseable {
  /** The locks that a thread has taken, the innermost last. */
  private static final ThreadLocal<Deque<JobLock>> JOBS = ThreadLocal.withInitial(ArrayDeque::new);

  private static final Duration CLOSE_WAIT = Duration.ofSeconds(5);

  private final LockClient client;
  private final RawCalls calls;
  private final boolean ownsClient;

  /** The runs that may still need the client. It guards itself and {@link #isClosed}. */
  private final Set<Tenure> tenures = new HashSet<>();

  private boolean isClosed;

  /** Connects to the nodes, given as {@code "host:port,host:port"}, with a client of its own. */
  public LockmgrLockProvider(String endpoints) {
    this(LockClient.connect(endpoints), true);
  }

  /** Uses the client, and never closes it. */
  public LockmgrLockProvider(LockClient client) {
    this(client, false);
  }

  private LockmgrLockProvider(LockClient client, boolean ownsClient) {
    this.client = client;
    if (!(client instanceof RawCalls connected)) {
      throw new IllegalArgumentException(
          "the client must be one that LockClient has connected or created, not " + client);
    }
    this.calls = connected;
    this.ownsClient = ownsClient;
  }

  /**
   * Returns a provider with a client of its own, which connects for the first job. So the
   * application also starts during an outage.
   */
  public static LockmgrLockProvider create(String endpoints) {
    return new LockmgrLockProvider(LockClient.create(endpoints), true);
  }

  /**
   * Returns the lock of the job that runs on this thread; with nested jobs, the innermost. A unit
   * test can provide one with {@link TestJob}.
   *
   * @throws IllegalStateException if this thread has no lock of this kind of provider
   */
  public static JobLock currentLock() {
    JobLock job = runningJobs().peekLast();
    if (job == null) {
      throw new IllegalStateException(
          "this thread does not run a job under a lock of LockmgrLockProvider");
    }
    return job;
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    String name = configuration.getName();
    check(configuration);
    var timing = Timing.NONE;
    try {
      // This checks the name.
      timing = calls.time(LockRequest.of(name));
      var tenure = new Tenure(calls, name, timing);
      synchronized (tenures) {
        if (isClosed) {
          throw new LockException(LockException.Code.CLOSED, "the lock provider is closed");
        }
        tenure.start(() -> leave(tenure));
        tenures.add(tenure);
      }
      if (!tenure.acquire(client.owner(), configuration)) {
        timing.endRequest(Outcome.BUSY);
        return Optional.empty();
      }
      runningJobs().addLast(tenure.job());
      return Optional.of(new Handle(tenure));
    } catch (LockException e) {
      timing.failRequest(e);
      throw failure("cannot acquire the lock \"" + name + "\"", e);
    } finally {
      // It only counts if nothing else has ended the request.
      timing.endRequest(Outcome.ERROR);
    }
  }

  /**
   * Rejects new jobs, and waits up to 5 seconds for running jobs and their releases. It then names
   * each lock that it leaves behind in a warning. Jobs that still run keep their locks, and the
   * provider's own client ends after the last.
   */
  @Override
  public void close() {
    close(CLOSE_WAIT);
  }

  void close(Duration wait) {
    List<Tenure> open;
    synchronized (tenures) {
      if (isClosed) {
        return;
      }
      isClosed = true;
      open = List.copyOf(tenures);
    }
    if (open.isEmpty() && ownsClient) {
      client.close();
    }
    long deadline = System.nanoTime() + wait.toNanos();
    open.forEach(tenure -> tenure.awaitEnd(deadline));
    open.forEach(tenure -> tenure.warnIfHeld("the provider is closed before its release"));
  }

  private void leave(Tenure tenure) {
    synchronized (tenures) {
      tenures.remove(tenure);
      if (!ownsClient || !isClosed || !tenures.isEmpty()) {
        return;
      }
    }
    client.close();
  }

  /** Another thread may have unlocked a job. */
  static Deque<JobLock> runningJobs() {
    Deque<JobLock> jobs = JOBS.get();
    jobs.removeIf(JobLock::isUnlocked);
    return jobs;
  }

  private static void check(LockConfiguration configuration) {
    Duration least = configuration.getLockAtLeastFor();
    if (least.isNegative() || least.compareTo(Lease.LONGEST) > 0) {
      throw new IllegalArgumentException(
          "lockAtLeastFor of the lock \"%s\" must be from 0 to 24 hours, not %s"
              .formatted(configuration.getName(), least));
    }
  }

  private static RuntimeException failure(String what, LockException cause) {
    return new net.javacrumbs.shedlock.support.LockException(
        what + ": " + cause.getMessage(), cause);
  }

  /**
   * Unlike ShedLock's AbstractSimpleLock, it stays valid after an extension has failed. ShedLock
   * unlocks it after the job, and an exception there would hide that of the job.
   */
  private final class Handle implements SimpleLock {
    private final Tenure tenure;
    private final AtomicBoolean isValid = new AtomicBoolean(true);

    Handle(Tenure tenure) {
      this.tenure = tenure;
    }

    @Override
    public void unlock() {
      invalidate();
      try {
        tenure.unlock();
      } finally {
        if (runningJobs().isEmpty()) {
          JOBS.remove();
        }
      }
    }

    @Override
    public Optional<SimpleLock> extend(Duration lockAtMostFor, Duration lockAtLeastFor) {
      check(
          new LockConfiguration(Instant.now(), tenure.job().name(), lockAtMostFor, lockAtLeastFor));
      invalidate();
      boolean isExtended = false;
      try {
        isExtended = tenure.extend(lockAtMostFor, lockAtLeastFor);
        return isExtended ? Optional.of(new Handle(tenure)) : Optional.empty();
      } catch (LockException e) {
        var failure = failure("cannot extend the lock " + tenure.job(), e);
        // KeepAliveLockProvider drops the exception, and extends no more.
        Background.LOG.log(System.Logger.Level.WARNING, failure.getMessage());
        throw failure;
      } finally {
        isValid.set(!isExtended);
      }
    }

    private void invalidate() {
      if (!isValid.getAndSet(false)) {
        throw new IllegalStateException(
            "the lock " + tenure.job() + " has already been unlocked or extended");
      }
    }
  }
}
