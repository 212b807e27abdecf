package lockmgr.spring;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import lockmgr.LockClient;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.SmartInstantiationAwareBeanPostProcessor;
import org.springframework.cache.interceptor.CacheInterceptor;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.MethodIntrospector.MetadataLookup;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.function.SingletonSupplier;

/**
 * Puts the lock into the proxy of each bean with {@link WithLock}, directly outside its transaction
 * and its cache. An ordered advisor could not do that: the application may change the order of
 * transactions, and no number lies between their default and that of Spring Retry.
 */
final class WithLockPostProcessor
    implements SmartInstantiationAwareBeanPostProcessor, SmartInitializingSingleton, Ordered {
  private final ConfigurableListableBeanFactory beans;
  private final Environment environment;
  private final Supplier<LockClient> client;
  private final Map<Class<?>, Map<Method, LockedMethod>> byClass = new ConcurrentHashMap<>();

  /** The beans that got their proxy early, because of a circular reference. */
  private final Set<String> early = ConcurrentHashMap.newKeySet();

  WithLockPostProcessor(ConfigurableListableBeanFactory beans, Environment environment) {
    this.beans = beans;
    this.environment = environment;
    client = SingletonSupplier.of(() -> beans.getBean(LockClient.class));
  }

  /** After the creator of Spring's proxies, and before {@code @Async} and {@code @Scheduled}. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE + 1;
  }

  @Override
  public Object getEarlyBeanReference(Object bean, String name) {
    early.add(name);
    return advise(bean, name);
  }

  /** Rejects a final class before Spring fails to make a proxy of it for its transactions. */
  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    methodsOf(AopProxyUtils.ultimateTargetClass(bean));
    return bean;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    return name != null && early.remove(name) ? bean : advise(bean, name);
  }

  /** Also checks the beans that are created later, and that there is one client to choose. */
  @Override
  public void afterSingletonsInstantiated() {
    for (var name : beans.getBeanDefinitionNames()) {
      var definition = beans.getMergedBeanDefinition(name);
      boolean isLater = definition.isLazyInit() || !definition.isSingleton();
      var type = isLater && !definition.isAbstract() ? beans.getType(name, false) : null;
      if (type != null) {
        methodsOf(type);
      }
    }
    if (byClass.values().stream().anyMatch(methods -> !methods.isEmpty())) {
      client.get();
    }
  }

  private Object advise(Object bean, String name) {
    // Such as the proxy of a scope, whose target gets the lock.
    if (bean instanceof AopInfrastructureBean) {
      return bean;
    }
    var type = AopProxyUtils.ultimateTargetClass(bean);
    var ofTarget = methodsOf(type);
    // The proxy of a repository implements methods that its target lacks.
    var ofProxy = AopUtils.isJdkDynamicProxy(bean) ? methodsOf(bean.getClass()) : ofTarget;
    if (ofTarget.isEmpty() && ofProxy.isEmpty()) {
      return bean;
    }
    // Spring then closes the client after this bean.
    for (var clientName : beans.getBeanNamesForType(LockClient.class, true, false)) {
      beans.registerDependentBean(clientName, String.valueOf(name));
    }
    MethodInterceptor lock =
        call -> {
          var specific = AopUtils.getMostSpecificMethod(call.getMethod(), type);
          var method = ofTarget.getOrDefault(specific, ofProxy.get(call.getMethod()));
          return method == null ? call.proceed() : method.invoke(client.get(), call);
        };
    if (bean instanceof Advised proxy && !proxy.isFrozen()) {
      int position = ofTarget.isEmpty() ? 0 : positionAmong(List.of(proxy.getAdvisors()));
      proxy.addAdvice(position, lock);
      return bean;
    }
    var factory = new ProxyFactory(bean);
    factory.setProxyTargetClass(true);
    factory.addAdvice(lock);
    return factory.getProxy(bean.getClass().getClassLoader());
  }

  private static int positionAmong(List<Advisor> advisors) {
    return (int)
        advisors.stream()
            .map(Advisor::getAdvice)
            .takeWhile(it -> !(it instanceof CacheInterceptor || Transactions.areBegunBy(it)))
            .count();
  }

  private Map<Method, LockedMethod> methodsOf(Class<?> type) {
    if (!AnnotationUtils.isCandidateClass(type, WithLock.class)) {
      return Map.of();
    }
    return byClass.computeIfAbsent(type, this::findMethods);
  }

  private Map<Method, LockedMethod> findMethods(Class<?> type) {
    MetadataLookup<WithLock> lookup =
        method -> AnnotatedElementUtils.findMergedAnnotation(method, WithLock.class);
    var methods = new HashMap<Method, LockedMethod>();
    MethodIntrospector.selectMethods(type, lookup)
        .forEach(
            (method, options) -> {
              try {
                Protectable.require(type, method, options);
                methods.put(method, new LockedMethod(method, options, environment, beans));
              } catch (RuntimeException problem) {
                throw new IllegalStateException(
                    LockedMethod.describe(method) + ": " + problem.getMessage(), problem);
              }
            });
    return methods;
  }
}
