package lockmgr.integration;

import java.lang.System.Logger.Level;
import java.util.concurrent.atomic.AtomicBoolean;
import lockmgr.LockRequest;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Warns once of a lock that is taken inside a transaction of Spring, and released before its end.
 * It never delays a release.
 *
 * <p>The warning comes when the transaction is about to end. The release is too early to decide:
 * Spring also calls a transaction active in the callbacks after its commit.
 */
final class TransactionCheck {
  private static final System.Logger LOG = System.getLogger(LockmgrLockRegistry.class.getName());

  /** An application without transactions may have excluded spring-tx. */
  private static final boolean HAS_TRANSACTIONS = hasTransactions();

  private final AtomicBoolean hasWarned = new AtomicBoolean();

  /** Notes a new grant of this thread, and returns what to run at its release. */
  Runnable onGrant(String name) {
    if (!HAS_TRANSACTIONS
        || hasWarned.get()
        || !TransactionSynchronizationManager.isActualTransactionActive()
        || !TransactionSynchronizationManager.isSynchronizationActive()) {
      return () -> {};
    }
    var transaction = Transaction.current(hasWarned);
    return () -> transaction.released = name;
  }

  private static boolean hasTransactions() {
    try {
      Class.forName("org.springframework.transaction.support.TransactionSynchronizationManager");
      return true;
    } catch (ClassNotFoundException e) {
      return false;
    }
  }

  /** One for each transaction and registry, however many locks it takes. */
  private static final class Transaction implements TransactionSynchronization {
    private final AtomicBoolean hasWarned;
    private String released;

    Transaction(AtomicBoolean hasWarned) {
      this.hasWarned = hasWarned;
    }

    static Transaction current(AtomicBoolean hasWarned) {
      for (var each : TransactionSynchronizationManager.getSynchronizations()) {
        if (each instanceof Transaction known && known.hasWarned == hasWarned) {
          return known;
        }
      }
      var transaction = new Transaction(hasWarned);
      TransactionSynchronizationManager.registerSynchronization(transaction);
      return transaction;
    }

    @Override
    public void beforeCompletion() {
      if (released == null || hasWarned.getAndSet(true)) {
        return;
      }
      String name = TransactionSynchronizationManager.getCurrentTransactionName();
      LOG.log(
          Level.WARNING,
          "the lock "
              + LockRequest.of(released)
              + " was taken inside "
              + (name == null ? "a transaction" : "the transaction " + name)
              + " and released before its end, so the next holder can read old data and overwrite"
              + " this update. Take the lock around the transaction. This is logged only once.");
    }
  }
}
