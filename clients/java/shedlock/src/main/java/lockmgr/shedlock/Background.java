package lockmgr.shedlock;

import java.lang.System.Logger.Level;
import java.util.concurrent.locks.LockSupport;

/** Runs the work that no job waits for, on daemon threads that no error ends. */
final class Background {
  static final System.Logger LOG = System.getLogger(LockmgrLockProvider.class.getName());
  private static final long PAUSE_NANOS = 100_000_000;

  private Background() {}

  static Thread start(Runnable task) {
    var thread = new Thread(task, "lockmgr-shedlock");
    thread.setDaemon(true);
    thread.start();
    return thread;
  }

  /** Repeats the task until it returns, whatever it throws. */
  static void persist(Runnable task) {
    for (boolean isFirst = true; ; isFirst = false) {
      try {
        task.run();
        return;
      } catch (Throwable failure) {
        if (isFirst) {
          report(failure);
        }
        LockSupport.parkNanos(PAUSE_NANOS);
      }
    }
  }

  /** Calls a listener on a new thread, or on this one if none can be started. */
  static void callBack(Runnable listener) {
    Runnable guarded =
        () -> {
          try {
            listener.run();
          } catch (Throwable failure) {
            report(failure);
          }
        };
    try {
      start(guarded);
    } catch (Throwable noThread) {
      guarded.run();
    }
  }

  /** Never throws. */
  private static void report(Throwable failure) {
    try {
      LOG.log(Level.WARNING, failure.toString(), failure);
    } catch (Throwable ofLogger) {
      // Without memory or a working logger, nothing can be reported.
    }
  }
}
