package lockmgr.spring;

import java.util.List;
import java.util.Set;
import java.util.function.Supplier;
import org.springframework.beans.factory.annotation.AnnotatedBeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.task.ThreadPoolTaskSchedulerBuilder;
import org.springframework.core.Ordered;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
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

  private final ConfigurableListableBeanFactory beans;

  /** Each is "class.method", the only form in which a task shows its method. */
  private final Supplier<Set<String>> jobs;

  JobThreads(ConfigurableListableBeanFactory beans, Supplier<Set<String>> jobs) {
    this.beans = beans;
    this.jobs = jobs;
  }

  /** Before the application's configurers, which may set another scheduler. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  @Override
  public void configureTasks(ScheduledTaskRegistrar registrar) {
    var names = jobs.get();
    if (!names.isEmpty()
        && registrar.getScheduler() instanceof TaskSchedulerRouter usual
        && hasOnlyPoolOfBoot()) {
      registrar.setTaskScheduler(
          new TaskSchedulerRouter() {
            @Override
            protected TaskScheduler determineTargetScheduler(Runnable task) {
              return names.contains(task.toString())
                      && !StringUtils.hasLength(determineQualifier(task))
                  ? addThread()
                  : usual;
            }
          });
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
