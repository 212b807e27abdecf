package lockmgr.spring;

import java.lang.reflect.Method;
import java.util.List;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.util.ClassUtils;

/** The transactions of one proxy. These defaults are for an application without spring-tx. */
class Transactions {
  /** What a method's transaction may do, in ascending order. */
  enum Access {
    NONE,
    READ,
    WRITE
  }

  private static final boolean ARE_PRESENT =
      ClassUtils.isPresent(
          "org.springframework.transaction.interceptor.TransactionInterceptor",
          Transactions.class.getClassLoader());

  static Transactions among(List<Advice> advices) {
    return ARE_PRESENT ? SpringTransactions.of(advices) : new Transactions();
  }

  static void guardIfManager(Object bean) {
    if (ARE_PRESENT) {
      SpringTransactions.addGuard(bean);
    }
  }

  /** Reads the annotations of the method and its class. */
  static Access accessOf(Class<?> type, Method method) {
    return ARE_PRESENT ? SpringTransactions.declaredAccessOf(type, method) : Access.NONE;
  }

  /** Whether the method is a listener that Spring always calls in a finished transaction. */
  static boolean followsTransaction(Method method) {
    return ARE_PRESENT && SpringTransactions.isListenerAfterCompletion(method);
  }

  static boolean suspendsCaller(Class<?> type, Method method) {
    return ARE_PRESENT && SpringTransactions.declaresSuspension(type, method);
  }

  boolean areBegunBy(Advice advice) {
    return false;
  }

  /** Whether the method would use the transaction and the EntityManager of its caller. */
  boolean wouldJoinCaller(MethodInvocation call) {
    return true;
  }

  /** Proceeds with a locked method, inside its transaction. */
  Object rollBackIfLost(MethodInvocation call) throws Throwable {
    return call.proceed();
  }
}
