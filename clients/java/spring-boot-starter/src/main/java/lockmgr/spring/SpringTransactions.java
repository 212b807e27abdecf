package lockmgr.spring;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;

import java.util.List;
import lockmgr.HeldLock;
import lockmgr.LockRequest;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.ResourceHolderSupport;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What the starter knows of spring-tx. This class is loaded only if that is present. */
final class SpringTransactions extends Transactions {
  /** Set from the lock to the method's transaction, which may turn out to be the caller's. */
  private static final ThreadLocal<LateCommit> IF_JOINED = new ThreadLocal<>();

  /** Null if the proxy begins no transactions. */
  private final TransactionInterceptor interceptor;

  private SpringTransactions(TransactionInterceptor interceptor) {
    this.interceptor = interceptor;
  }

  static Transactions of(List<Advice> advices) {
    var found = advices.stream().filter(TransactionInterceptor.class::isInstance).findFirst();
    return new SpringTransactions((TransactionInterceptor) found.orElse(null));
  }

  @Override
  boolean areBegunBy(Advice advice) {
    return advice == interceptor;
  }

  /** Returns null unless the method is transactional. */
  private TransactionDefinition definitionOf(MethodInvocation call) {
    var source = interceptor == null ? null : interceptor.getTransactionAttributeSource();
    var type = call.getThis() == null ? null : AopUtils.getTargetClass(call.getThis());
    return source == null ? null : source.getTransactionAttribute(call.getMethod(), type);
  }

  @Override
  Object checkAndProceed(
      LockedMethod method, MethodInvocation call, LockRequest request, boolean isNewGrant)
      throws Throwable {
    var own = definitionOf(call);
    if (own != null && hasSessionOfRequest()) {
      method.warnOnce(
          method.hasWarnedOfSession,
          LockedMethod.describe(method.method)
              + ": the request already has an EntityManager, so an entity that it has read before"
              + " the lock is not read again, and updates can be lost. Set"
              + " spring.jpa.open-in-view=false.");
    }
    if (isNewGrant && !TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
      var late =
          new LateCommit(
              method, request, TransactionSynchronizationManager.getCurrentTransactionName());
      if (own == null) {
        late.register();
      } else if (mayWriteForCaller(own)) {
        IF_JOINED.set(late);
      }
    }
    try {
      return call.proceed();
    } finally {
      IF_JOINED.remove();
    }
  }

  /** A caller's running transaction overrides the method's {@code readOnly}. */
  private static boolean mayWriteForCaller(TransactionDefinition own) {
    return own.getPropagationBehavior() != PROPAGATION_NOT_SUPPORTED
        && (!own.isReadOnly() || TransactionSynchronizationManager.isSynchronizationActive());
  }

  /** An EntityManager that a transaction has opened does not count: it ends or is suspended. */
  private static boolean hasSessionOfRequest() {
    return TransactionSynchronizationManager.getResourceMap().values().stream()
        .anyMatch(
            resource ->
                resource instanceof ResourceHolderSupport holder
                    && !holder.isSynchronizedWithTransaction()
                    && holdsEntityManager(holder.getClass()));
  }

  private static boolean holdsEntityManager(Class<?> type) {
    return type != null
        && (type.getName().equals("org.springframework.orm.jpa.EntityManagerHolder")
            || holdsEntityManager(type.getSuperclass()));
  }

  @Override
  Object rollBackIfLost(MethodInvocation call) throws Throwable {
    var late = IF_JOINED.get();
    IF_JOINED.remove();
    if (definitionOf(call) == null
        || !TransactionSynchronizationManager.isActualTransactionActive()) {
      return call.proceed();
    }
    var status = TransactionInterceptor.currentTransactionStatus();
    if (late != null && !status.isNewTransaction()) {
      late.warn();
    }
    var guard = new CommitGuard(CurrentLock.get());
    try {
      Object value = call.proceed();
      guard.throwIfLost();
      return value;
    } finally {
      if (guard.isLost()) {
        // An exception alone would not do: Spring commits after a checked one.
        status.setRollbackOnly();
      } else if (status.isNewTransaction()
          && TransactionSynchronizationManager.isSynchronizationActive()) {
        TransactionSynchronizationManager.registerSynchronization(guard);
      }
    }
  }

  /** Checks once more after the application's own work before the commit, such as listeners. */
  private record CommitGuard(HeldLock lock) implements TransactionSynchronization {
    /** A lock that the method has released itself is not lost. */
    boolean isLost() {
      return lock.lossReason().isPresent();
    }

    void throwIfLost() {
      if (isLost()) {
        lock.throwIfLost();
      }
    }

    @Override
    public void beforeCommit(boolean isReadOnly) {
      throwIfLost();
    }
  }

  /**
   * The warning about a caller's transaction that outlasts the lock.
   *
   * @param name that of the transaction, or null
   */
  private record LateCommit(LockedMethod method, LockRequest request, String name)
      implements TransactionSynchronization {
    /** Waits for the end, because Spring also calls a transaction active after its commit. */
    void register() {
      if (!method.hasWarnedOfCaller.get()
          && TransactionSynchronizationManager.isActualTransactionActive()
          && TransactionSynchronizationManager.isSynchronizationActive()
          && TransactionSynchronizationManager.getSynchronizations().stream()
              .noneMatch(it -> it instanceof LateCommit known && known.method == method)) {
        TransactionSynchronizationManager.registerSynchronization(this);
      }
    }

    @Override
    public void beforeCompletion() {
      warn();
    }

    void warn() {
      method.warnOnce(
          method.hasWarnedOfCaller,
          "the lock "
              + request
              + " was taken inside "
              + (name == null ? "a transaction" : "the transaction " + name)
              + " and released before its end, so the next holder can read old data and"
              + " overwrite this update. Take the lock around the transaction. After a commit, as"
              + " in a @TransactionalEventListener, use @Async. REQUIRES_NEW also prevents this,"
              + " but can exhaust the connection pool while callers wait for the lock.");
    }
  }
}
