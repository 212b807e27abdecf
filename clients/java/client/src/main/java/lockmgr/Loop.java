package lockmgr;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.Comparator;
import java.util.TreeSet;
import java.util.concurrent.ThreadFactory;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/**
 * The thread that owns the state of a client. It never blocks and never runs code of the program,
 * not even a logger.
 *
 * <p>No error ends it. An executor of the JDK would not do, because it needs memory to wait. A step
 * that runs out of memory is run again later, so each step must be safe to repeat.
 */
final class Loop {
  /** The pause after an error. Each attempt with a full heap costs a full garbage collection. */
  static final long PAUSE_MS = 250;

  /** A century, whose nanoseconds fit into a long. */
  private static final long DELAY_MS_MAX = 36_500L * 86_400_000;

  private static final int ATTEMPTS_MAX = 20;
  private static final int ROOM_BYTES = 256 * 1024;

  /** A task of the loop. It can be posted many times, which needs no memory. */
  final class Step extends Job {
    private long dueAt;
    private long number;
    private int failures;
    private volatile boolean isCancelled;

    private Step(Runnable task) {
      super(task);
    }

    void post() {
      synchronized (Loop.this) {
        ready.add(this);
        notifyThread();
      }
    }

    void cancel() {
      synchronized (Loop.this) {
        isCancelled = true;
        timers.remove(this);
      }
    }
  }

  private final ThreadFactory threads;
  private final LongSupplier watch;
  private final Step repair;
  private final long origin = System.nanoTime();
  private final Job.Queue ready = new Job.Queue();
  private final TreeSet<Step> timers =
      new TreeSet<>(
          Comparator.<Step>comparingLong(step -> step.dueAt)
              .thenComparingLong(step -> step.number));

  private volatile Throwable defect;
  private volatile long watchAt;
  private volatile byte[] room;
  private long scheduled;

  /** The end of the pause after an error, or 0. */
  private long resumeAt;

  private boolean isRunning;
  private boolean isDismissed;

  /**
   * Creates a loop, whose thread starts with its first step.
   *
   * @param watch runs between the steps, whatever becomes of them. It returns the milliseconds
   *     until it is due again, and should need no memory.
   * @param repair is a step that follows an error
   */
  Loop(ThreadFactory threads, LongSupplier watch, Consumer<Throwable> repair) {
    this.threads = threads;
    this.watch = watch;
    this.repair = new Step(() -> repair.accept(defect));
  }

  /** Returns a step that is not posted yet. */
  Step step(Runnable task) {
    return new Step(task);
  }

  void post(Runnable task) {
    step(task).post();
  }

  synchronized Step schedule(long delayMs, Runnable task) {
    var step = step(task);
    step.dueAt = now() + MILLISECONDS.toNanos(Math.min(delayMs, DELAY_MS_MAX));
    step.number = ++scheduled;
    timers.add(step);
    notifyThread();
    return step;
  }

  /** Makes the watch due. */
  synchronized void wake() {
    watchAt = 0;
    notifyAll();
  }

  /** Reports an error that may have left work half done. */
  synchronized void fail(Throwable error) {
    defect = error;
    resumeAt = now() + MILLISECONDS.toNanos(PAUSE_MS);
    repair.post();
  }

  /**
   * Makes all timers due, and lets the thread end when it has no work. A later step starts another
   * one, so that a call after the close still gets its answer.
   */
  synchronized void dismiss() {
    isDismissed = true;
    notifyAll();
  }

  private long now() {
    return System.nanoTime() - origin;
  }

  private void notifyThread() {
    if (!isRunning) {
      threads.newThread(this::run).start();
      isRunning = true;
    }
    notifyAll();
  }

  private void run() {
    while (true) {
      Step step = null;
      try {
        runWatch();
        synchronized (this) {
          if (isDismissed && ready.size == 0 && timers.isEmpty()) {
            isRunning = false;
            return;
          }
          step = take();
        }
        if (step != null && !step.isCancelled) {
          step.task.run();
          step.failures = 0;
        }
      } catch (Throwable error) {
        fail(error);
        if (step != null && error instanceof OutOfMemoryError && ++step.failures < ATTEMPTS_MAX) {
          step.post();
        }
      }
    }
  }

  private void runWatch() {
    if (now() >= watchAt) {
      long provisional = now() + MILLISECONDS.toNanos(Clock.RESUME_CHECK_MS);
      watchAt = provisional;
      long delayMs = watch.getAsLong();
      synchronized (this) {
        // Unless it was woken in the meantime.
        watchAt = watchAt == 0 ? 0 : Math.min(provisional, now() + MILLISECONDS.toNanos(delayMs));
      }
    }
  }

  /** Returns the next step, or waits and returns null. */
  private Step take() throws InterruptedException {
    long now = now();
    if (now < resumeAt) {
      NANOSECONDS.timedWait(this, Math.min(watchAt, resumeAt) - now);
      return null;
    }
    if (resumeAt != 0) {
      // Steps wait for some room, because a class whose initializer fails is broken for good.
      room = new byte[ROOM_BYTES];
      room = null;
      resumeAt = 0;
    }
    while (!timers.isEmpty() && (timers.first().dueAt <= now || isDismissed && ready.size == 0)) {
      ready.add(timers.first());
      timers.remove(timers.first());
    }
    if (ready.size > 0) {
      return (Step) ready.take();
    }
    NANOSECONDS.timedWait(
        this, (timers.isEmpty() ? watchAt : Math.min(watchAt, timers.first().dueAt)) - now);
    return null;
  }
}
