package lockmgr.spring;

import lockmgr.DatabaseWork;
import lockmgr.DatabaseWork.CommitCheck;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Keeps the writing transactions that one manager begins under a thread's locks from committing
 * after a known loss, as for a {@code TransactionTemplate} or another bean. A transaction that
 * suspends such a one still commits: {@code REQUIRES_NEW} asks for a separate outcome, for example
 * to record the failure.
 */
final class InnerTransactions implements TransactionExecutionListener {
  /** A job whose failure Spring Batch cannot record counts as running, and never restarts. */
  private static final String BATCH_METADATA = "org.springframework.batch.core.repository.";

  private final ThreadLocal<TransactionExecution> guarded = new ThreadLocal<>();

  @Override
  public void afterBegin(TransactionExecution transaction, Throwable failure) {
    var outer = guarded.get();
    if (failure == null
        && transaction.isNewTransaction()
        && !transaction.isReadOnly()
        && !transaction.getTransactionName().startsWith(BATCH_METADATA)
        && (outer == null || outer.isCompleted())
        && !DatabaseWork.locksOfThread().isEmpty()) {
      guarded.set(transaction);
    }
  }

  /** This follows all of the application's callbacks. Spring rolls back if it throws. */
  @Override
  public void beforeCommit(TransactionExecution transaction) {
    if (guarded.get() == transaction) {
      new CommitGuard(DatabaseWork.locksOfThread()).throwIfLost();
    }
    // One of those callbacks may have released a lock from acquire.
    if (transaction.isNewTransaction()
        && TransactionSynchronizationManager.isSynchronizationActive()) {
      for (var synchronization : TransactionSynchronizationManager.getSynchronizations()) {
        if (synchronization instanceof CommitCheck check) {
          check.requireLock();
        }
      }
    }
  }

  @Override
  public void afterCommit(TransactionExecution transaction, Throwable failure) {
    forget(transaction);
  }

  @Override
  public void afterRollback(TransactionExecution transaction, Throwable failure) {
    forget(transaction);
  }

  private void forget(TransactionExecution transaction) {
    if (guarded.get() == transaction) {
      guarded.remove();
    }
  }
}
