package lockmgr.spring;

import java.util.List;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.util.ClassUtils;

/** The transactions of one proxy. These defaults are for an application without spring-tx. */
class Transactions {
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

  boolean areBegunBy(Advice advice) {
    return false;
  }

  /** Whether the method would work in a caller's transaction that may write. */
  boolean wouldJoinCaller(MethodInvocation call) {
    return false;
  }

  /** Whether the method would work with the EntityManager that open-in-view has opened. */
  boolean hasEntityManagerOfRequest() {
    return false;
  }

  /** Proceeds with a locked method, inside its transaction. */
  Object rollBackIfLost(MethodInvocation call) throws Throwable {
    return call.proceed();
  }
}
