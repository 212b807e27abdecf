package lockmgr.internal;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import lockmgr.LockRequest;

/** Warns of locks that are left behind, and of failed work, also while the JVM shuts down. */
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
    warn(log, line, null);
  }

  /** Also shows the stack trace of the cause, which may be null. */
  public static void warn(System.Logger log, String line, Throwable cause) {
    // A shutdown hook of java.util.logging removes all handlers, also the bridge of Spring Boot.
    if (isShuttingDown() || !isLogged(log, line, cause)) {
      System.err.println("WARNING lockmgr: " + line);
      if (cause != null) {
        cause.printStackTrace();
      }
    }
  }

  private static boolean isLogged(System.Logger log, String line, Throwable cause) {
    try {
      log.log(Level.WARNING, line, cause);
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
