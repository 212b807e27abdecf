package lockmgr.internal;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import lockmgr.LockRequest;

/** Names the locks that are left behind, also while the JVM shuts down. */
public final class Leftovers {
  private static final DateTimeFormatter TIME =
      new DateTimeFormatterBuilder().appendInstant(3).toFormatter();

  private Leftovers() {}

  /** Warns that a lock may stay held for this long, and why. */
  public static void warn(System.Logger log, String name, Duration rest, String reason) {
    String line =
        "the lock %s may stay held until %s: %s"
            .formatted(LockRequest.of(name), TIME.format(Instant.now().plus(rest)), reason);
    warn(log, line);
  }

  /** Warns with a line that names the locks itself. */
  public static void warn(System.Logger log, String line) {
    // A shutdown hook of java.util.logging removes all handlers, also the bridge of Spring Boot.
    if (isShuttingDown() || !isLogged(log, line)) {
      System.err.println("WARNING lockmgr: " + line);
    }
  }

  private static boolean isLogged(System.Logger log, String line) {
    try {
      log.log(Level.WARNING, line);
      return true;
    } catch (RuntimeException | Error ofLogger) {
      return false;
    }
  }

  private static boolean isShuttingDown() {
    try {
      Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
      return false;
    } catch (IllegalStateException inProgress) {
      return true;
    }
  }
}
