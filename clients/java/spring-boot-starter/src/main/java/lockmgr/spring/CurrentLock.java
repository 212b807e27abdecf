package lockmgr.spring;

import java.util.ArrayDeque;
import java.util.Deque;
import lockmgr.HeldLock;

/** The lock of the {@link WithLock} method that runs on this thread. */
public final class CurrentLock {
  /** The innermost is the first. */
  private static final ThreadLocal<Deque<HeldLock>> LOCKS = new ThreadLocal<>();

  private CurrentLock() {}

  /**
   * Returns the lock of the innermost such method.
   *
   * @throws IllegalStateException if there is none
   */
  public static HeldLock get() {
    var locks = LOCKS.get();
    if (locks == null) {
      throw new IllegalStateException(
          "this thread holds no lock of @WithLock: call the annotated method from another bean,"
              + " and pass its lock on to other threads");
    }
    return locks.element();
  }

  static boolean exists() {
    return LOCKS.get() != null;
  }

  static void enter(HeldLock lock) {
    if (LOCKS.get() == null) {
      LOCKS.set(new ArrayDeque<>());
    }
    LOCKS.get().push(lock);
  }

  static void leave() {
    LOCKS.get().pop();
    if (LOCKS.get().isEmpty()) {
      LOCKS.remove();
    }
  }
}
