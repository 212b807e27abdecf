package lockmgr.spring;

import java.util.stream.Stream;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.interceptor.AsyncExecutionInterceptor;
import org.springframework.beans.factory.config.SmartInstantiationAwareBeanPostProcessor;

/**
 * Marks the start and end of a call for {@link Attempts}, outside the retry and inside
 * {@code @Async}. It has no order, so it runs after the processor of Spring 7 that adds the retry.
 * It also moves {@link DefaultMethods} behind advice that was appended later, such as validation.
 */
final class AttemptsPostProcessor implements SmartInstantiationAwareBeanPostProcessor {
  @Override
  public Object getEarlyBeanReference(Object bean, String name) {
    return postProcessAfterInitialization(bean, name);
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (bean instanceof Advised proxy && !proxy.isFrozen()) {
      var advices = Stream.of(proxy.getAdvisors()).map(Advisor::getAdvice).toList();
      for (var advice : advices) {
        if (advice instanceof DefaultMethods && proxy.removeAdvice(advice)) {
          proxy.addAdvice(advice);
        }
      }
      int position = 0;
      for (int index = 0; index < advices.size(); index++) {
        if (advices.get(index) instanceof AsyncExecutionInterceptor) {
          position = index + 1;
        } else if (advices.get(index) instanceof LockAdvice lock && lock.countsAttempts()) {
          proxy.addAdvice(position, lock.aroundRetry());
          break;
        }
      }
    }
    return bean;
  }
}
