package lockmgr.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import lockmgr.DatabaseWork;
import lockmgr.LockClient;
import org.aopalliance.aop.Advice;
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
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.AsyncAnnotationBeanPostProcessor;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;
import org.springframework.util.ClassUtils;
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
  private final Map<Class<?>, LockedMethods> byClass = new ConcurrentHashMap<>();

  /** The proxies that beans got early, because of a circular reference. */
  private final Map<String, Object> early = new ConcurrentHashMap<>();

  private final Set<String> checked = ConcurrentHashMap.newKeySet();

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
    var proxy = advise(bean, name);
    early.put(name, proxy);
    return proxy;
  }

  /** Rejects a final class before Spring fails to make a proxy of it for its transactions. */
  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    check(AopProxyUtils.ultimateTargetClass(bean), name);
    Transactions.guardIfManager(bean);
    if (bean instanceof LockClient own) {
      DatabaseWork.checkLocksOf(own);
    }
    return bean;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    var proxy = name == null ? null : early.remove(name);
    if (proxy == null) {
      return advise(bean, name);
    }
    // Spring requires the original bean here, and registers its jobs and listeners with that.
    if (proxy != bean) {
      var type = AopProxyUtils.ultimateTargetClass(bean);
      // By type, because Spring 6 and 7 give this bean different names.
      var processor = ScheduledAnnotationBeanPostProcessor.class;
      boolean hasScheduling = beans.getBeanNamesForType(processor, true, false).length > 0;
      StartupChecks.checkCycle(type, methodsOf(type), hasScheduling, environment);
    }
    return bean;
  }

  /** Also checks the beans that are created later, and that there is one client to choose. */
  @Override
  public void afterSingletonsInstantiated() {
    for (var name : beans.getBeanDefinitionNames()) {
      var definition = beans.getMergedBeanDefinition(name);
      boolean isLater = definition.isLazyInit() || !definition.isSingleton();
      var type = isLater && !definition.isAbstract() ? beans.getType(name, false) : null;
      if (type != null) {
        check(type, name);
      }
    }
    boolean hasAsync =
        beans.getBeanNamesForType(AsyncAnnotationBeanPostProcessor.class, true, false).length > 0;
    byClass.forEach((type, methods) -> StartupChecks.checkListeners(type, methods, hasAsync));
    if (byClass.values().stream().anyMatch(methods -> !methods.all().isEmpty())) {
      client.get();
    }
  }

  Set<String> methodsWithMinimumHold() {
    return byClass.values().stream()
        .flatMap(LockedMethods::namesWithMinimumHold)
        .collect(Collectors.toSet());
  }

  /** A JDK proxy repeats the methods of its target, but lacks the target's annotations. */
  Stream<Method> unscheduledWithMinimumHold() {
    var ofTargets =
        byClass.entrySet().stream()
            .filter(it -> !Proxy.isProxyClass(it.getKey()))
            .flatMap(it -> it.getValue().namesWithMinimumHold())
            .collect(Collectors.toSet());
    return byClass.entrySet().stream()
        .flatMap(it ->
            it.getValue()
                .unscheduledWithMinimumHold()
                .filter(method ->
                    !Proxy.isProxyClass(it.getKey())
                        || !ofTargets.contains(ClassUtils.getQualifiedMethodName(method))));
  }

  private void check(Class<?> type, String name) {
    var methods = methodsOf(type);
    if (!methods.all().isEmpty()
        && name != null
        && beans.containsBeanDefinition(name)
        && checked.add(name)) {
      StartupChecks.checkDefinition(beans.getMergedBeanDefinition(name), methods);
    }
  }

  private Object advise(Object bean, String name) {
    // Such as the proxy of a scope, whose target gets the lock.
    if (bean instanceof AopInfrastructureBean) {
      return bean;
    }
    var type = AopProxyUtils.ultimateTargetClass(bean);
    var ofTarget = methodsOf(type);
    var ofProxy = AopUtils.isJdkDynamicProxy(bean) ? methodsOf(bean.getClass()) : ofTarget;
    if (ofTarget.all().isEmpty() && ofProxy.all().isEmpty()) {
      return bean;
    }
    // Spring then closes the client after this bean.
    for (var clientName : beans.getBeanNamesForType(LockClient.class, true, false)) {
      beans.registerDependentBean(clientName, String.valueOf(name));
    }
    if (bean instanceof Advised proxy && !proxy.isFrozen()) {
      var layers = layersOf(proxy);
      var transactions =
          Transactions.among(layers.stream().flatMap(it -> advicesOf(it).stream()).toList());
      var lock = new LockAdvice(ofTarget, ofProxy, transactions, client);
      for (var layer : layers) {
        int index = indexOf(layer, transactions::areBegunBy);
        if (index < layer.getAdvisorCount()) {
          layer.addAdvice(index + 1, lock.insideTransaction());
        }
      }
      int position =
          indexOf(proxy, it -> it instanceof CacheInterceptor || transactions.areBegunBy(it));
      proxy.addAdvice(ofTarget.all().isEmpty() ? 0 : position, lock);
      layers.getLast().addAdvice(new DefaultMethods(bean, ofTarget));
      return bean;
    }
    var factory = new ProxyFactory(bean);
    factory.setProxyTargetClass(true);
    factory.addAdvice(new LockAdvice(ofTarget, ofProxy, Transactions.among(List.of()), client));
    var proxy = factory.getProxy(bean.getClass().getClassLoader());
    factory.addAdvice(new DefaultMethods(proxy, ofTarget));
    return proxy;
  }

  /** A repository begins its transactions in its own proxy, which one for caching may wrap. */
  private static List<Advised> layersOf(Advised proxy) {
    return Stream.<Object>iterate(
            proxy,
            it -> it instanceof Advised layer && !layer.isFrozen(),
            AopProxyUtils::getSingletonTarget)
        .map(Advised.class::cast)
        .toList();
  }

  private static List<Advice> advicesOf(Advised proxy) {
    return Stream.of(proxy.getAdvisors()).map(Advisor::getAdvice).toList();
  }

  /** Returns the number of advices if none matches. */
  private static int indexOf(Advised proxy, Predicate<Advice> matches) {
    return (int) advicesOf(proxy).stream().takeWhile(matches.negate()).count();
  }

  private LockedMethods methodsOf(Class<?> type) {
    return byClass.computeIfAbsent(type, key -> new LockedMethods(type, environment, beans));
  }
}
