package lockmgr.spring;

import java.util.function.Supplier;
import java.util.stream.Stream;
import lockmgr.LockClient;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;

/**
 * Takes the locks for one proxy. Two more interceptors assist it, so that a call passes {@code
 * aroundRetry}, the retry, this advice, the transaction and {@code insideTransaction}.
 *
 * @param ofProxy the proxy of a repository implements methods that its target lacks
 */
record LockAdvice(
    LockedMethods ofTarget,
    LockedMethods ofProxy,
    Transactions transactions,
    Supplier<LockClient> client)
    implements MethodInterceptor {

  @Override
  public Object invoke(MethodInvocation call) throws Throwable {
    var method = methodOf(call);
    return method == null ? call.proceed() : method.invoke(client.get(), transactions, call);
  }

  boolean countsAttempts() {
    return Stream.of(ofTarget, ofProxy)
        .flatMap(methods -> methods.all().stream())
        .anyMatch(LockedMethod::countsAttempts);
  }

  MethodInterceptor aroundRetry() {
    return call -> {
      var method = methodOf(call);
      return method != null && method.countsAttempts() ? method.retry(call) : call.proceed();
    };
  }

  /** There is no lock if an inner proxy has called itself. */
  MethodInterceptor insideTransaction() {
    return call ->
        CurrentLock.exists() && methodOf(call) != null
            ? transactions.rollBackIfLost(call)
            : call.proceed();
  }

  private LockedMethod methodOf(MethodInvocation call) {
    var method = ofTarget.find(call.getMethod());
    return method == null && ofProxy != ofTarget ? ofProxy.find(call.getMethod()) : method;
  }
}
