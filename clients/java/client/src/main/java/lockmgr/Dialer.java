package lockmgr;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import lockmgr.LockException.Code;
import lockmgr.internal.net.Directory;
import lockmgr.internal.net.NetException;
import lockmgr.internal.net.Target;

/**
 * The thread that tries one address after the other, because connecting blocks. It gives each
 * connection to the keeper, and waits until its session has ended. An interrupt ends it.
 */
final class Dialer implements Runnable {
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

  /** How an attempt to connect has ended, with or without a session in between. */
  record Attempt(LockException error, boolean hadSession, boolean isRefused) {}

  private final Keeper keeper;
  private final Directory directory;

  /** The latest attempt of each address since the last session. */
  private final Map<Target, Attempt> attempts = new HashMap<>();

  Dialer(Keeper keeper, Directory directory) {
    this.keeper = keeper;
    this.directory = directory;
  }

  @Override
  public void run() {
    try {
      dialForever();
    } catch (InterruptedException closed) {
      Thread.currentThread().interrupt();
    }
  }

  private void dialForever() throws InterruptedException {
    directory.refresh();
    Target target;
    while ((target = directory.next()) == null) {
      publish(null);
      directory.awaitLookup();
    }
    publish(Errors.of(target.timeoutError()));
    for (int failures = 0; !Thread.interrupted(); target = directory.next()) {
      var attempt = attempt(target);
      failures++;
      if (attempt.hadSession()) {
        failures = 0;
        attempts.clear();
      }
      attempts.put(target, attempt);
      publish(attempt.error());
      int count = directory.targets().size();
      if (failures % count == 0) {
        directory.refresh();
        Thread.sleep(Math.min(Calls.backoffMs(failures / count), keeper.settings.ttlMs() / 10));
      }
    }
  }

  private Attempt attempt(Target target) throws InterruptedException {
    try {
      var connection = target.dial(Duration.ofMillis(keeper.settings.responseTimeoutMs()));
      directory.settle(target).ifPresent(warning -> keeper.workers.log(Level.WARNING, warning));
      var ended = new CompletableFuture<Attempt>();
      keeper.workers.post(() -> keeper.begin(target.toString(), connection, ended));
      return Futures.get(ended);
    } catch (NetException failure) {
      var error = Errors.of(directory.fail(target, failure));
      return new Attempt(error, false, failure.kind() != NetException.Kind.TIMEOUT);
    } catch (RuntimeException failure) {
      // From a class of the program, such as its key manager. The next attempt may succeed.
      var message = "cannot connect to " + target + ": " + failure;
      return new Attempt(new LockException(Code.INTERNAL, message, failure), false, true);
    }
  }

  /** The latest error is null before the first attempt. */
  private void publish(LockException latest) {
    var targets = directory.targets();
    attempts.keySet().retainAll(targets);
    var error = latest;
    for (var attempt : attempts.values()) {
      // A node that responds says more about the outage than the nodes that are down.
      if (attempt.error().code() != Code.UNREACHABLE && error.code() == Code.UNREACHABLE) {
        error = attempt.error();
      }
    }
    var unresolved = directory.unresolved();
    if (error == null) {
      error = unresolved.map(Errors::unreachable).orElseGet(Errors::noResponse);
    } else if (unresolved.isPresent() && error.code() == Code.UNREACHABLE) {
      error = Errors.unreachable(error.getMessage() + "; " + unresolved.get());
    }
    long refusals = attempts.values().stream().filter(Attempt::isRefused).count();
    var outage =
        new Outage(error, unresolved.isEmpty() && refusals > 0 && refusals == targets.size());
    keeper.workers.post(() -> keeper.onOutage(outage));
  }
}
