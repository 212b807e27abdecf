package lockmgr.spring;

import java.util.List;
import lockmgr.LockRequest;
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

  boolean areBegunBy(Advice advice) {
    return false;
  }

  /**
   * Proceeds with a locked method, and warns if it may read old data, or commit after the release.
   *
   * @param isNewGrant false if the method has entered the lock of a caller
   */
  Object checkAndProceed(
      LockedMethod method, MethodInvocation call, LockRequest request, boolean isNewGrant)
      throws Throwable {
    return call.proceed();
  }

  /** Proceeds with a locked method, inside its transaction. */
  Object rollBackIfLost(MethodInvocation call) throws Throwable {
    return call.proceed();
  }
}
