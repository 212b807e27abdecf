package lockmgr.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.util.ClassUtils;

/** The methods of one class that have {@link WithLock}, wherever the class inherits it from. */
final class LockedMethods {
  private final Class<?> type;
  private final Environment environment;
  private final BeanFactory beans;
  private final Map<Method, LockedMethod> byImplementation = new HashMap<>();

  /** The inherited default methods that {@link DefaultMethods} runs on the proxy. */
  private final Set<Method> defaults = new HashSet<>();

  LockedMethods(Class<?> type, Environment environment, BeanFactory beans) {
    this.type = type;
    this.environment = environment;
    this.beans = beans;
    if (!AnnotationUtils.isCandidateClass(type, WithLock.class)) {
      return;
    }
    StartupChecks.checkClass(type);
    MethodIntrospector.selectMethods(type, LockedMethods::optionsOf).forEach(this::add);
    if (!Proxy.isProxyClass(type)) {
      ClassUtils.getAllInterfacesForClassAsSet(type).forEach(this::addMissingOf);
      if (!byImplementation.isEmpty()) {
        Stream.of(type.getMethods())
            .filter(it -> it.isDefault() && find(it) == null && !StartupChecks.isCallback(type, it))
            .forEach(defaults::add);
        SelfCalls.check(type, byImplementation, defaults);
      }
    }
  }

  /** Returns null if the method has no lock. */
  LockedMethod find(Method called) {
    return byImplementation.get(implementationOf(called));
  }

  /** Returns null unless the call reaches an inherited default method without a lock. */
  Method findDefault(Method called) {
    var method = defaults.isEmpty() ? null : implementationOf(called);
    return defaults.contains(method) ? method : null;
  }

  Stream<Method> unscheduledWithMinimumHold() {
    return byImplementation.keySet().stream()
        .filter(method -> byImplementation.get(method).hasMinimumHold())
        .filter(method ->
            !MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY)
                .isPresent(Scheduled.class));
  }

  Collection<LockedMethod> all() {
    return byImplementation.values();
  }

  /** Returns "class.method", also for each interface, as a JDK proxy would have it. */
  Stream<String> namesWithMinimumHold() {
    return byImplementation.keySet().stream()
        .filter(method -> byImplementation.get(method).hasMinimumHold())
        .flatMap(method ->
            Stream.concat(
                    Stream.of(method.getDeclaringClass()),
                    Stream.of(ClassUtils.getAllInterfacesForClass(type)))
                .map(owner -> owner.getName() + "." + method.getName()));
  }

  /**
   * One method has several forms: in interfaces, in base classes, and as the bridges that javac
   * generates. Both the keys and the lookups go through here, because a miss means "no lock".
   */
  private Method implementationOf(Method method) {
    return Proxy.isProxyClass(type) ? method : AopUtils.getMostSpecificMethod(method, type);
  }

  private static WithLock optionsOf(Method method) {
    return AnnotatedElementUtils.findMergedAnnotation(method, WithLock.class);
  }

  /**
   * Spring's search misses the annotation of an interface if the implementation comes from a base
   * class without that interface.
   */
  private void addMissingOf(Class<?> contract) {
    for (var method : contract.getMethods()) {
      var options = optionsOf(method);
      if (options != null && find(method) == null) {
        add(method, options);
      }
    }
  }

  private void add(Method method, WithLock options) {
    var implementation = implementationOf(method);
    if (byImplementation.containsKey(implementation)) {
      return;
    }
    try {
      Protectable.require(type, method, options);
      boolean isRetried = Attempts.areDeclared(type, implementation);
      var locked = new LockedMethod(method, options, isRetried, environment, beans);
      byImplementation.put(implementation, locked);
    } catch (RuntimeException problem) {
      throw new IllegalStateException(
          LockedMethod.describe(method) + ": " + problem.getMessage(), problem);
    }
    StartupChecks.checkMethod(type, implementation);
  }
}
