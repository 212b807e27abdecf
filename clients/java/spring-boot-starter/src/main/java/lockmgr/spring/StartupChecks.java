package lockmgr.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.Schedules;
import org.springframework.util.ReflectionUtils.MethodFilter;

/** Stops an application in which Spring would bypass a lock, or ignore an annotation. */
final class StartupChecks {
  private static final Set<String> CALLBACK_ANNOTATIONS =
      Set.of(
          "jakarta.annotation.PostConstruct",
          "jakarta.annotation.PreDestroy",
          "javax.annotation.PostConstruct",
          "javax.annotation.PreDestroy");

  /** Not {@code @EventListener}: Spring looks its bean up by name, and gets the proxy. */
  private static final Set<String> LISTENER_ANNOTATIONS =
      Set.of(
          "org.springframework.amqp.rabbit.annotation.RabbitHandler",
          "org.springframework.amqp.rabbit.annotation.RabbitListener",
          "org.springframework.jms.annotation.JmsListener",
          "org.springframework.kafka.annotation.KafkaHandler",
          "org.springframework.kafka.annotation.KafkaListener");

  private StartupChecks() {}

  private static void reject(Method method, String problem) {
    throw new IllegalStateException(LockedMethod.describe(method) + ": " + problem);
  }

  /** Only a composed annotation can be on a class. */
  static void checkClass(Class<?> type) {
    if (AnnotatedElementUtils.hasAnnotation(type, WithLock.class)) {
      throw new IllegalStateException(
          "@WithLock on the class " + type.getName() + " takes no lock: annotate its methods.");
    }
  }

  static void checkMethod(Class<?> type, Method method) {
    var annotations = MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY);
    if (isCallback(type, method)) {
      rejectCallback(method);
    }
    int nearest = annotations.get(WithLock.class).getAggregateIndex();
    if (annotations.stream(WithLock.class)
            .filter(it -> it.getAggregateIndex() == nearest)
            .map(it -> List.of(it.getStringArray("value")))
            .distinct()
            .count()
        > 1) {
      reject(method, "only one of its annotations takes a lock. List all names in one @WithLock.");
    }
    int modifiers = method.getModifiers();
    if (Modifier.isFinal(modifiers)) {
      reject(method, "a final method cannot be intercepted, so it takes no lock: remove final.");
    }
    if (!Modifier.isPublic(modifiers)
        && !Modifier.isProtected(modifiers)
        && !method.getDeclaringClass().getPackageName().equals(type.getPackageName())) {
      reject(method, "it takes no lock in a subclass from another package. Make it public.");
    }
  }

  /** Checks the methods that the definition names, as in {@code @Bean(initMethod = "seed")}. */
  static void checkDefinition(BeanDefinition definition, LockedMethods methods) {
    if (definition instanceof AbstractBeanDefinition bean) {
      var names =
          Stream.of(bean.getInitMethodNames(), bean.getDestroyMethodNames())
              .flatMap(some -> some == null ? Stream.empty() : Stream.of(some))
              .toList();
      methods.all().stream()
          .map(locked -> locked.method)
          .filter(method -> method.getParameterCount() == 0 && names.contains(method.getName()))
          .forEach(StartupChecks::rejectCallback);
    }
  }

  /** Checks a bean whose jobs and message listeners Spring calls without its proxy. */
  static void checkCycle(
      Class<?> type, LockedMethods methods, boolean hasScheduling, Environment environment) {
    if (methods.all().isEmpty()) {
      return;
    }
    MethodFilter bypassesProxy =
        method -> isListener(method) || hasScheduling && isScheduled(method, environment);
    for (var method : MethodIntrospector.selectMethods(type, bypassesProxy)) {
      if (methods.find(method) != null) {
        reject(
            method,
            "its bean is in a circular dependency, so Spring calls this job or listener without the"
                + " proxy, and it would run without its lock. Put @Lazy on an injection point of the"
                + " cycle, or move the method to another bean.");
      }
    }
  }

  /** Spring only logs the failure of an after-commit listener, so a refusal would go unnoticed. */
  static void checkListeners(Class<?> type, LockedMethods methods, boolean hasAsync) {
    for (var locked : methods.all()) {
      var method = AopUtils.getMostSpecificMethod(locked.method, type);
      if (!locked.options.protectsDatabase() || !Transactions.followsTransaction(method)) {
        continue;
      }
      String otherwise = " If the lock protects no database work, set protectsDatabase = false.";
      boolean isAsync =
          hasAsync
              && Stream.of(method, type)
                  .anyMatch(it -> AnnotatedElementUtils.hasAnnotation(it, Async.class));
      // On its publisher's thread, it may enter a lock around the transaction.
      if (locked.options.reentrant() && !isAsync) {
        continue;
      }
      if (!isAsync && !Transactions.suspendsCaller(type, method)) {
        reject(
            method,
            "this listener would run in its publisher's finished transaction, so it would be"
                + " refused at every event. Add @Async to it, and @EnableAsync to the application."
                + otherwise);
      }
      if (locked.isNamedAfterEntity()) {
        reject(
            method,
            "its name is derived from an entity that was read before the lock, so this listener"
                + " would be refused at every event. Put the id into the event instead, and load the"
                + " entity in the listener."
                + otherwise);
      }
    }
  }

  private static boolean isListener(Method method) {
    var annotations = MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY);
    return LISTENER_ANNOTATIONS.stream().anyMatch(annotations::isPresent);
  }

  private static boolean isScheduled(Method method, Environment environment) {
    return AnnotatedElementUtils.getMergedRepeatableAnnotations(
            method, Scheduled.class, Schedules.class)
        .stream()
        .map(schedule -> environment.resolvePlaceholders(schedule.cron()))
        .anyMatch(cron -> !cron.equals(Scheduled.CRON_DISABLED));
  }

  static boolean isCallback(Class<?> type, Method method) {
    var annotations = MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY);
    String call = method.getParameterCount() == 0 ? method.getName() : "";
    return CALLBACK_ANNOTATIONS.stream().anyMatch(annotations::isPresent)
        || call.equals("afterPropertiesSet") && InitializingBean.class.isAssignableFrom(type)
        || call.equals("destroy") && DisposableBean.class.isAssignableFrom(type);
  }

  private static void rejectCallback(Method method) {
    reject(
        method,
        "Spring calls a lifecycle method such as @PostConstruct without the proxy, so it would run"
            + " without its lock. Do the work in an ApplicationRunner, or call a locked method of"
            + " another bean.");
  }
}
