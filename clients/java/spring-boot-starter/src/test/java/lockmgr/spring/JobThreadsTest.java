package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.task.TaskSchedulingAutoConfiguration;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;

/** A job with a minimum hold does not wait for another job, which would make it run twice. */
@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class JobThreadsTest {
  private static final long DAY_MS = 86_400_000;

  @RegisterExtension final Applications applications = new Applications();

  @EnableScheduling
  static class Runs {
    final BlockingQueue<Thread> threads = new LinkedBlockingQueue<>();
    final CountDownLatch begun = new CountDownLatch(3);
    final Map<String, Boolean> metAll = new ConcurrentHashMap<>();

    void note() {
      threads.add(Thread.currentThread());
    }

    /** Returns when three jobs run at the same time. */
    void meet(String job) throws InterruptedException {
      begun.countDown();
      metAll.put(job, begun.await(1, TimeUnit.MINUTES));
      note();
    }
  }

  static class LongJobs {
    @Autowired Runs runs;

    @Scheduled(fixedDelay = DAY_MS)
    public void unlocked() throws InterruptedException {
      runs.meet("unlocked");
    }

    @Scheduled(fixedDelay = DAY_MS)
    @WithLock(value = "${key}/report", skipIfBusy = true, holdAtLeast = "1m")
    public void report() throws InterruptedException {
      runs.meet("report");
    }

    @Scheduled(cron = "* * * * * *")
    @WithLock(value = "${key}/billing", skipIfBusy = true, holdAtLeast = "5m")
    public void bill() throws InterruptedException {
      runs.meet("bill");
    }
  }

  static class OtherJobs {
    @Autowired Runs runs;

    @Scheduled(fixedDelay = DAY_MS)
    public void unlocked() {
      runs.note();
    }

    @Scheduled(fixedDelay = DAY_MS)
    @WithLock("${key}/sync")
    public void sync() {
      runs.note();
    }
  }

  static class Report {
    @Autowired Runs runs;

    @Scheduled(fixedDelay = DAY_MS)
    @WithLock(value = "${key}/report", skipIfBusy = true, holdAtLeast = "1m")
    public void report() {
      runs.note();
    }
  }

  private AnnotationConfigApplicationContext start(
      List<String> properties, Class<?> a, Class<?> b) {
    return applications.startWithNode(
        properties, Runs.class, a, b, TaskSchedulingAutoConfiguration.class);
  }

  private static List<Thread> threadsOf(AnnotationConfigApplicationContext context)
      throws InterruptedException {
    var threads = context.getBean(Runs.class).threads;
    return List.of(threads.take(), threads.take(), threads.take());
  }

  private static List<String> poolsOf(AnnotationConfigApplicationContext context)
      throws InterruptedException {
    return threadsOf(context).stream()
        .map(thread -> thread.getName().replaceAll("-\\d+$", ""))
        .sorted()
        .toList();
  }

  @Test
  void jobsWithAMinimumHoldRunBesideAllOthersAndEndWithTheContext() throws InterruptedException {
    var context = start(List.of(), LongJobs.class, Object.class);
    var threads = threadsOf(context);
    assertEquals(
        Map.of("unlocked", true, "report", true, "bill", true), context.getBean(Runs.class).metAll);
    assertSame(context.getBean("taskScheduler"), context.getBean(TaskScheduler.class));
    context.close();
    for (var thread : threads) {
      thread.join();
    }
  }

  @Test
  void otherJobsStayOnTheirSingleThread() throws InterruptedException {
    var context = start(List.of(), OtherJobs.class, Report.class);
    assertEquals(List.of("lockmgr-job", "scheduling", "scheduling"), poolsOf(context));
  }

  static class Reports {
    @WithLock(value = "${key}/sent", skipIfBusy = true, holdAtLeast = "1m")
    public void send() {}
  }

  static class Delegates {
    @Autowired Runs runs;
    @Autowired Reports reports;

    @Scheduled(fixedDelay = DAY_MS)
    public void report() throws InterruptedException {
      reports.send();
      runs.meet("report");
    }
  }

  static class SlowJobs {
    @Autowired Runs runs;

    @Scheduled(fixedDelay = DAY_MS)
    public void repeated() throws InterruptedException {
      runs.meet("repeated");
    }

    @Scheduled(initialDelay = 1)
    public void once() throws InterruptedException {
      runs.meet("once");
    }
  }

  private AnnotationConfigApplicationContext startDelegating(String... properties) {
    return applications.startWithNode(
        List.of(properties),
        Runs.class,
        Reports.class,
        Delegates.class,
        SlowJobs.class,
        TaskSchedulingAutoConfiguration.class);
  }

  @Test
  void aMinimumHoldInAnotherBeanNeedsAThreadForEachJob() throws InterruptedException {
    String error = Applications.refusalOf(this::startDelegating);
    String remedy = "spring.task.scheduling.pool.size=3";
    assertTrue(error.contains("Reports.send: ") && error.contains("Set " + remedy), error);
    var context = startDelegating(remedy);
    threadsOf(context);
    assertEquals(
        Map.of("report", true, "repeated", true, "once", true), context.getBean(Runs.class).metAll);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {"spring.task.scheduling.pool.size=1", "spring.threads.virtual.enabled=true"})
  void aMinimumHoldInAnotherBeanStartsWithChosenThreads(String property) {
    assertDoesNotThrow(() -> start(List.of(property), OtherJobs.class, Reports.class));
  }

  static class OneSharingJob extends Report {
    @Scheduled(fixedDelay = DAY_MS)
    public void unlocked() {}
  }

  static class Disabled {
    @Scheduled(cron = "-")
    @WithLock(value = "${key}", holdAtLeast = "1m")
    public void report() {}
  }

  @Test
  void aMinimumHoldThatNoJobCanDelayStarts() {
    assertDoesNotThrow(() -> start(List.of(), OneSharingJob.class, Reports.class));
    assertDoesNotThrow(() -> start(List.of(), OtherJobs.class, Disabled.class));
  }

  static class NamesScheduler extends Report {
    @Override
    @Scheduled(fixedDelay = DAY_MS, scheduler = "taskScheduler")
    public void report() {
      super.report();
    }
  }

  @Test
  void aJobThatNamesItsSchedulerKeepsIt() throws InterruptedException {
    var context = start(List.of(), OtherJobs.class, NamesScheduler.class);
    assertEquals(List.of("scheduling", "scheduling", "scheduling"), poolsOf(context));
  }

  @Test
  void virtualThreadsStayVirtual() throws InterruptedException {
    var context =
        start(List.of("spring.threads.virtual.enabled=true"), OtherJobs.class, Report.class);
    assertTrue(threadsOf(context).stream().allMatch(Thread::isVirtual));
  }

  static class OwnBean extends OtherJobs {
    @Bean
    TaskScheduler taskScheduler() {
      var scheduler = new ThreadPoolTaskScheduler();
      scheduler.setThreadNamePrefix("own-");
      return scheduler;
    }
  }

  static class OwnConfigurer extends OtherJobs implements SchedulingConfigurer, AutoCloseable {
    private final SimpleAsyncTaskScheduler scheduler = new SimpleAsyncTaskScheduler();

    @Override
    public void configureTasks(ScheduledTaskRegistrar registrar) {
      scheduler.setThreadNamePrefix("own-");
      registrar.setScheduler(scheduler);
    }

    @Override
    public void close() {
      scheduler.close();
    }
  }

  @ParameterizedTest
  @ValueSource(classes = {OwnBean.class, OwnConfigurer.class})
  void aSchedulerOfTheApplicationRunsAllJobs(Class<?> choice) throws InterruptedException {
    assertEquals(List.of("own", "own", "own"), poolsOf(start(List.of(), choice, Report.class)));
  }
}
