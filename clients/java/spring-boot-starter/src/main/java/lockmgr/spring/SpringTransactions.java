package lockmgr.spring;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NEVER;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.NoTransactionException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/** What the starter knows of spring-tx. This class is loaded only if that is present. */
final class SpringTransactions extends Transactions {
  /** Null if the proxy begins no transactions. */
  private final TransactionInterceptor interceptor;

  private SpringTransactions(TransactionInterceptor interceptor) {
    this.interceptor = interceptor;
  }

  static Transactions of(List<Advice> advices) {
    var found = advices.stream().filter(TransactionInterceptor.class::isInstance).findFirst();
    return new SpringTransactions((TransactionInterceptor) found.orElse(null));
  }

  static void addGuard(Object bean) {
    if (bean instanceof AbstractPlatformTransactionManager manager) {
      // The application may have set an immutable or a shared list.
      var listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
      listeners.add(new InnerTransactions());
      manager.setTransactionExecutionListeners(listeners);
    }
  }

  private static TransactionAttribute declaredBy(Class<?> type, Method method) {
    return new AnnotationTransactionAttributeSource(false).getTransactionAttribute(method, type);
  }

  static Access declaredAccessOf(Class<?> type, Method method) {
    var declared = declaredBy(type, method);
    return declared == null
        ? Access.NONE
        : switch (declared.getPropagationBehavior()) {
          case PROPAGATION_SUPPORTS, PROPAGATION_NOT_SUPPORTED, PROPAGATION_NEVER -> Access.NONE;
          default -> declared.isReadOnly() ? Access.READ : Access.WRITE;
        };
  }

  static boolean declaresSuspension(Class<?> type, Method method) {
    var declared = declaredBy(type, method);
    return declared != null
        && (declared.getPropagationBehavior() == PROPAGATION_REQUIRES_NEW
            || declared.getPropagationBehavior() == PROPAGATION_NOT_SUPPORTED);
  }

  static boolean isListenerAfterCompletion(Method method) {
    var listener =
        AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class);
    return listener != null
        && listener.phase() != TransactionPhase.BEFORE_COMMIT
        && !listener.fallbackExecution();
  }

  @Override
  boolean areBegunBy(Advice advice) {
    return advice == interceptor;
  }

  /** Returns null unless the method is transactional. */
  private TransactionAttribute definitionOf(MethodInvocation call) {
    var source = interceptor == null ? null : interceptor.getTransactionAttributeSource();
    return source == null ? null : source.getTransactionAttribute(call.getMethod(), typeOf(call));
  }

  private static Class<?> typeOf(MethodInvocation call) {
    return call.getThis() == null ? null : AopUtils.getTargetClass(call.getThis());
  }

  @Override
  boolean wouldJoinCaller(MethodInvocation call) {
    var own = definitionOf(call);
    return own == null
        || switch (own.getPropagationBehavior()) {
          case PROPAGATION_REQUIRES_NEW -> false;
          // Without a transaction to suspend, it keeps the caller's EntityManager.
          case PROPAGATION_NOT_SUPPORTED -> !hasTransaction(managerOf(own, call));
          case PROPAGATION_REQUIRED, PROPAGATION_NESTED -> hasTransaction(managerOf(own, call));
          default -> true;
        };
  }

  /** The caller's transaction may belong to another manager. {@code NEVER} begins none. */
  private static boolean hasTransaction(PlatformTransactionManager manager) {
    try {
      manager.commit(manager.getTransaction(new DefaultTransactionDefinition(PROPAGATION_NEVER)));
      return false;
    } catch (IllegalTransactionStateException exists) {
      return true;
    }
  }

  /** Spring's choice is a protected method. */
  private PlatformTransactionManager managerOf(TransactionAttribute own, MethodInvocation call) {
    var type = TransactionAspectSupport.class;
    String name = "determineTransactionManager";
    var choice = ReflectionUtils.findMethod(type, name, TransactionAttribute.class, Class.class);
    ReflectionUtils.makeAccessible(choice);
    return (PlatformTransactionManager)
        ReflectionUtils.invokeMethod(choice, interceptor, own, typeOf(call));
  }

  @Override
  Object rollBackIfLost(MethodInvocation call) throws Throwable {
    var status = definitionOf(call) == null ? null : currentStatus();
    // The thread's flags miss the transactions of a manager without synchronization, as Kafka's.
    if (status == null || !status.hasTransaction()) {
      return call.proceed();
    }
    var guard = new CommitGuard(List.of(CurrentLock.get()));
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

  /** Returns null if Spring has bound none to the thread, as with a reactive manager. */
  private static TransactionStatus currentStatus() {
    try {
      return TransactionInterceptor.currentTransactionStatus();
    } catch (NoTransactionException none) {
      return null;
    }
  }
}
