package lockmgr.spring;

import java.util.List;
import lockmgr.HeldLock;
import org.springframework.transaction.support.TransactionSynchronization;

/**
 * Rolls a transaction back if one of its locks is known to be lost. It checks after the
 * application's own work before the commit, such as listeners.
 */
record CommitGuard(List<HeldLock> locks) implements TransactionSynchronization {
  boolean isLost() {
    return locks.stream().anyMatch(CommitGuard::isLost);
  }

  /** A lock that the method has released itself is not lost. */
  private static boolean isLost(HeldLock lock) {
    return lock.lossReason().isPresent();
  }

  void throwIfLost() {
    locks.stream().filter(CommitGuard::isLost).forEach(HeldLock::throwIfLost);
  }

  @Override
  public void beforeCommit(boolean isReadOnly) {
    throwIfLost();
  }
}
