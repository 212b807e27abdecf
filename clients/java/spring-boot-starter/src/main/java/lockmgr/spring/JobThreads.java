package lockmgr.spring;

import java.util.List;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.springframework.beans.factory.annotation.AnnotatedBeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.task.ThreadPoolTaskSchedulerBuilder;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.SchedulingAwareRunnable;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.scheduling.config.ScheduledTask;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.scheduling.config.Task;
import org.springframework.scheduling.config.TaskSchedulerRouter;
import org.springframework.util.StringUtils;

/**
 * Gives each scheduled job with a minimum hold its own thread. On the single thread of Spring
 * Boot's scheduler, the job could wait behind a long one until another replica's hold has ended,
 * and then run a second time. Other jobs stay on that thread, because they may rely on running one
 * at a time. A scheduler that the application has chosen is never replaced.
 */
final class JobThreads implements SchedulingConfigurer, Ordered {
  private static final String BOOT_SCHEDULER = TaskSchedulerRouter.DEFAULT_TASK_SCHEDULER_BEAN_NAME;
  private static final String OWN_SCHEDULER = "lockmgrJobScheduler";
  private static final String POOL_SIZE = "spring.task.scheduling.pool.size";

  private final ConfigurableListableBeanFactory beans;

  private final WithLockPostProcessor locks;
  private final Environment environment;

  JobThreads(
      ConfigurableListableBeanFactory beans, WithLockPostProcessor locks, Environment environment) {
    this.beans = beans;
    this.locks = locks;
    this.environment = environment;
  }

  /** After the application's configurers, which may add jobs or set another scheduler. */
  @Override
  public int getOrder() {
    return LOWEST_PRECEDENCE;
  }

  @Override
  public void configureTasks(ScheduledTaskRegistrar registrar) {
    // Each is "class.method", the only form in which a task shows its method.
    var names = locks.methodsWithMinimumHold();
    if (!names.isEmpty()
        && registrar.getScheduler() instanceof TaskSchedulerRouter usual
        && hasOnlyPoolOfBoot()) {
      Predicate<Runnable> getsThread =
          task ->
              names.contains(task.toString())
                  && !(task instanceof SchedulingAwareRunnable job
                      && StringUtils.hasLength(job.getQualifier()));
      requireThreads(jobsOf(registrar).filter(getsThread.negate()).count());
      registrar.setTaskScheduler(
          new TaskSchedulerRouter() {
            @Override
            protected TaskScheduler determineTargetScheduler(Runnable task) {
              return getsThread.test(task) ? addThread() : usual;
            }
          });
    }
  }

  /** The registrar does not list one-time tasks, and only it has those of a configurer. */
  private Stream<Runnable> jobsOf(ScheduledTaskRegistrar registrar) {
    var annotated =
        beans.getBeanProvider(ScheduledAnnotationBeanPostProcessor.class).stream()
            .flatMap(processor -> processor.getScheduledTasks().stream())
            .map(ScheduledTask::getTask);
    var listed =
        Stream.of(
                registrar.getCronTaskList(),
                registrar.getFixedRateTaskList(),
                registrar.getFixedDelayTaskList(),
                registrar.getTriggerTaskList())
            .flatMap(List::stream);
    return Stream.<Task>concat(annotated, listed).distinct().map(Task::getRunnable);
  }

  /** Any of these jobs may call a method with a minimum hold, after waiting for another job. */
  private void requireThreads(long jobs) {
    var method = locks.unscheduledWithMinimumHold().findAny();
    var pool = beans.getBean(BOOT_SCHEDULER, ThreadPoolTaskScheduler.class);
    if (method.isPresent()
        && jobs > 1
        && pool.getScheduledThreadPoolExecutor().getCorePoolSize() == 1
        && !Binder.get(environment).bind(POOL_SIZE, Integer.class).isBound()) {
      throw new IllegalStateException(
          ("%1$s: it has a minimum hold but no @Scheduled, and %2$d jobs share one thread. A job"
                  + " that calls it could wait for another job until the hold has ended, and then"
                  + " run a second time. Set %3$s=%2$d, or move @WithLock to the scheduled method. If no"
                  + " job calls it, set %3$s=1.")
              .formatted(LockedMethod.describe(method.get()), jobs, POOL_SIZE));
    }
  }

  /** With virtual threads, Spring Boot has no pool, and starts a thread for each run. */
  private boolean hasOnlyPoolOfBoot() {
    return List.of(beans.getBeanNamesForType(TaskScheduler.class)).equals(List.of(BOOT_SCHEDULER))
        && beans.containsBeanDefinition(BOOT_SCHEDULER)
        && beans.getBeanDefinition(BOOT_SCHEDULER) instanceof AnnotatedBeanDefinition definition
        && definition.getMetadata().getClassName().startsWith("org.springframework.boot.")
        && beans.isTypeMatch(BOOT_SCHEDULER, ThreadPoolTaskScheduler.class);
  }

  /** The pool is a bean with Spring Boot's settings, so it shuts down like the other one. */
  private synchronized TaskScheduler addThread() {
    if (beans.containsBean(OWN_SCHEDULER)) {
      var pool = beans.getBean(OWN_SCHEDULER, ThreadPoolTaskScheduler.class);
      pool.setPoolSize(pool.getScheduledThreadPoolExecutor().getCorePoolSize() + 1);
      return pool;
    }
    var builder = beans.getBean(ThreadPoolTaskSchedulerBuilder.class);
    var pool = builder.poolSize(1).threadNamePrefix("lockmgr-job-").build();
    var definition = new RootBeanDefinition(ThreadPoolTaskScheduler.class, () -> pool);
    definition.setAutowireCandidate(false);
    ((BeanDefinitionRegistry) beans).registerBeanDefinition(OWN_SCHEDULER, definition);
    return beans.getBean(OWN_SCHEDULER, TaskScheduler.class);
  }
}
