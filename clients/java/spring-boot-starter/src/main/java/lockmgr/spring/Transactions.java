package lockmgr.spring;

import java.lang.System.Logger.Level;
import java.util.concurrent.atomic.AtomicBoolean;
import lockmgr.LockRequest;
import org.aopalliance.aop.Advice;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** What the starter knows of spring-tx, which an application may lack. */
final class Transactions {
  private static final boolean ARE_PRESENT =
      ClassUtils.isPresent(
          "org.springframework.transaction.interceptor.TransactionInterceptor",
          Transactions.class.getClassLoader());

  private Transactions() {}

  static boolean areBegunBy(Advice advice) {
    return ARE_PRESENT && advice instanceof TransactionInterceptor;
  }

  static void warnIfOpen(LockRequest request, AtomicBoolean hasWarned) {
    if (ARE_PRESENT && !hasWarned.get()) {
      new Warning(request, hasWarned).register();
    }
  }

  /** Waits for the end, because Spring also calls a transaction active after its commit. */
  private record Warning(LockRequest request, AtomicBoolean hasWarned)
      implements TransactionSynchronization {
    void register() {
      if (TransactionSynchronizationManager.isActualTransactionActive()
          && TransactionSynchronizationManager.isSynchronizationActive()
          && TransactionSynchronizationManager.getSynchronizations().stream()
              .noneMatch(it -> it instanceof Warning known && known.hasWarned == hasWarned)) {
        TransactionSynchronizationManager.registerSynchronization(this);
      }
    }

    @Override
    public void beforeCompletion() {
      if (hasWarned.getAndSet(true)) {
        return;
      }
      String name = TransactionSynchronizationManager.getCurrentTransactionName();
      System.getLogger(WithLock.class.getName())
          .log(
              Level.WARNING,
              "the lock "
                  + request
                  + " was taken inside "
                  + (name == null ? "a transaction" : "the transaction " + name)
                  + " and released before its end, so the next holder can read old data and"
                  + " overwrite this update. Take the lock around the transaction. This is logged"
                  + " only once for each method.");
    }
  }
}
