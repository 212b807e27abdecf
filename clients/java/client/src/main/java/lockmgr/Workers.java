package lockmgr;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadFactory;

/**
 * Makes the threads of a client, and runs the code of the program: its listeners, the stages of its
 * futures and its logger. Each callback gets a thread of its own. If none can be started, the
 * callback waits for one, and an open client keeps a thread in reserve for that case.
 */
final class Workers {
  static final System.Logger LOGGER = System.getLogger("lockmgr");

  private static final long IDLE_MS = 10_000;

  /** How long closing waits for the threads. A listener may block for ever. */
  private static final long END_MS_MAX = 2000;

  private final ThreadFactory source;
  private final Set<Thread> threads = ConcurrentHashMap.newKeySet();
  private final Job.Queue callbacks = new Job.Queue();
  private final Executor logs = inOrder();
  private int idle;
  private int reserve = 1;

  Workers() {
    // Without the inheritable thread-locals of whichever thread causes the start.
    this(task -> new Thread(null, task, "", 0, false));
  }

  Workers(ThreadFactory source) {
    this.source = source;
  }

  ThreadFactory daemons(String name) {
    return task -> {
      var thread = source.newThread(task);
      thread.setName(name);
      thread.setDaemon(true);
      threads.removeIf(other -> other.getState() == Thread.State.TERMINATED);
      threads.add(thread);
      return thread;
    };
  }

  void callBack(Runnable task) {
    callBack(new Job(task));
  }

  /** Never throws. */
  synchronized void callBack(Job job) {
    callbacks.add(job);
    notify();
    startThreads();
  }

  /** Runs a job that rarely blocks. If no thread is free for it, it runs on this one. */
  void callBackNow(Job job) {
    synchronized (this) {
      if (idle > callbacks.size) {
        callBack(job);
        return;
      }
    }
    run(job);
  }

  /** Starts the threads that are missing, as far as possible. */
  synchronized void startThreads() {
    try {
      for (; idle < callbacks.size + reserve; idle++) {
        var thread = daemons("lockmgr-callback").newThread(this::serve);
        try {
          thread.start();
        } finally {
          if (thread.getState() == Thread.State.NEW) {
            threads.remove(thread);
          }
        }
      }
    } catch (Throwable noThread) {
      // The keeper calls this again. A log line would need a thread, too.
    }
  }

  /** Returns an executor that runs one callback after the other. */
  Executor inOrder() {
    return new Executor() {
      private CompletableFuture<?> last = CompletableFuture.completedFuture(null);

      @Override
      public synchronized void execute(Runnable task) {
        var job = new Job(task);
        last = last.whenCompleteAsync((none, failure) -> run(job), Workers.this::callBack);
      }
    };
  }

  void log(Level level, String message) {
    log(level, message, null);
  }

  /** The cause may be null. */
  void log(Level level, String message, Throwable cause) {
    logs.execute(() -> LOGGER.log(level, "lockmgr: " + message, cause));
  }

  /** Lets the callback threads end as soon as they are idle. */
  synchronized void dismiss() {
    reserve = 0;
    notifyAll();
  }

  /** Waits for a bounded time until all other threads have ended. Leaves an interrupt set. */
  void awaitEnd() {
    long endAt = System.nanoTime() + MILLISECONDS.toNanos(END_MS_MAX);
    boolean isInterrupted = false;
    while (System.nanoTime() - endAt < 0) {
      var other =
          threads.stream().filter(it -> it.isAlive() && it != Thread.currentThread()).findAny();
      if (other.isEmpty()) {
        break;
      }
      try {
        NANOSECONDS.timedJoin(other.get(), endAt - System.nanoTime());
      } catch (InterruptedException interrupt) {
        isInterrupted = true;
      }
    }
    if (isInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private void serve() {
    for (var job = take(); job != null; job = take()) {
      run(job);
      Thread.interrupted();
      synchronized (this) {
        idle++;
      }
    }
  }

  /** Returns null if this thread is no longer needed. */
  private synchronized Job take() {
    long endAt = System.nanoTime() + MILLISECONDS.toNanos(IDLE_MS);
    while (callbacks.size == 0) {
      if (reserve == 0 || idle > reserve && System.nanoTime() - endAt >= 0) {
        idle--;
        return null;
      }
      try {
        wait(IDLE_MS);
      } catch (InterruptedException | OutOfMemoryError stray) {
        // A listener may have handed its thread to code that interrupts it later.
      }
    }
    idle--;
    return callbacks.take();
  }

  private static void run(Job job) {
    try {
      job.task.run();
    } catch (Throwable failure) {
      try {
        LOGGER.log(Level.ERROR, "lockmgr: a listener has thrown an exception", failure);
      } catch (Throwable ofLogger) {
        // There is no other place to report it.
      }
    }
  }
}
