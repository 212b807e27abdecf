package lockmgr.spring;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import lockmgr.HeldLock;

/** The lock of the {@link WithLock} method that runs on this thread. */
public final class CurrentLock {
  private record Call(HeldLock lock, boolean protectsDatabase) {}

  /** The innermost is the first. */
  private static final ThreadLocal<Deque<Call>> LOCKS = new ThreadLocal<>();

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
    return locks.element().lock;
  }

  static boolean exists() {
    return LOCKS.get() != null;
  }

  /** Returns those locks of this thread's methods that protect database work. */
  static List<HeldLock> protectingDatabase() {
    return exists()
        ? LOCKS.get().stream().filter(Call::protectsDatabase).map(Call::lock).toList()
        : List.of();
  }

  static void enter(HeldLock lock, boolean protectsDatabase) {
    if (LOCKS.get() == null) {
      LOCKS.set(new ArrayDeque<>());
    }
    LOCKS.get().push(new Call(lock, protectsDatabase));
  }

  static void leave() {
    LOCKS.get().pop();
    if (LOCKS.get().isEmpty()) {
      LOCKS.remove();
    }
  }
}
