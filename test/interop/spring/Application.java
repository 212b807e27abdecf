import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.Semaphore;
import lockmgr.LockClient;
import lockmgr.integration.LockmgrLockRegistry;
import lockmgr.shedlock.JobLock;
import lockmgr.shedlock.LockmgrLockProvider;
import net.javacrumbs.shedlock.core.LockAssert;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.context.LifecycleAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskSchedulingAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/**
 * An application with a scheduled job. Each line of its input is a command of test/interop/spring/main.ts, which decides
 * when a tick happens and when the job ends. Lines of its output that begin with "> " say what has happened.
 */
@SpringBootConfiguration(proxyBeanMethods = false)
@ImportAutoConfiguration({TaskSchedulingAutoConfiguration.class, LifecycleAutoConfiguration.class})
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "10m")
@Import(Application.Reports.class)
public class Application {
  private static final Duration PATIENCE = Duration.ofMinutes(2);
  private static final Semaphore MAY_END = new Semaphore(0);

  @Bean
  LockClient client(@Value("${lockmgr.endpoints}") String endpoints) {
    return LockClient.builder(endpoints).ttl(PATIENCE).connectTimeout(PATIENCE).requestTimeout(PATIENCE).connect();
  }

  @Bean
  LockProvider patientProvider(LockClient client) {
    return new LockmgrLockProvider(client);
  }

  @Bean
  LockmgrLockRegistry patientRegistry(LockClient client) {
    return new LockmgrLockRegistry(client, "billing/");
  }

  public static class Reports {
    @Scheduled(cron = "${report.cron}")
    @SchedulerLock(name = "hourly report/eu", lockAtLeastFor = "5m", lockAtMostFor = "5h")
    public void hourlyReport() {
      JobLock lock = LockmgrLockProvider.currentLock();
      buildReport(lock.token());
      lock.throwIfLost();
      publishReport(lock.token());
    }
  }

  private static void buildReport(long token) {
    LockAssert.assertLocked();
    say("running " + token);
    MAY_END.acquireUninterruptibly();
  }

  private static void publishReport(long token) {
    say("published " + token);
  }

  public static void main(String[] args) throws Exception {
    var context = SpringApplication.run(Application.class, args);
    var endpoints = context.getEnvironment().getProperty("lockmgr.endpoints");
    var reports = context.getBean(Reports.class);
    LockProvider defaultProvider = null;
    say("started");
    var commands = new BufferedReader(new InputStreamReader(System.in));
    for (String command; (command = commands.readLine()) != null; ) {
      switch (command) {
        case "tick" -> context.getBean(TaskScheduler.class).schedule(() -> tick(reports::hourlyReport), Instant.now());
        case "finish" -> MAY_END.release();
        case "examples" -> {
          var registry = (LockmgrLockRegistry) context.getBean(LockRegistry.class);
          new Examples().runAll(endpoints, context.getBean(LockClient.class), registry);
        }
        case "connect" -> defaultProvider = new Examples().lockProvider(endpoints);
        case "lock" -> {
          var provider = defaultProvider;
          tick(() -> provider.lock(new LockConfiguration(Instant.now(), "other", PATIENCE, Duration.ZERO)));
        }
        case "hold" -> context.getBean(LockProvider.class)
            .lock(new LockConfiguration(Instant.now(), "endless", Duration.ofHours(1), Duration.ZERO))
            .orElseThrow();
        case "close" -> context.close();
        default -> throw new IllegalArgumentException(command);
      }
      say("did " + command);
    }
    Runtime.getRuntime().halt(0);
  }

  private interface Job {
    void run() throws InterruptedException;
  }

  private static void tick(Job job) {
    try {
      job.run();
      say("ended");
    } catch (RuntimeException | InterruptedException e) {
      say("ended with " + e);
    }
  }

  private static void say(String line) {
    System.out.println("> " + line);
  }
}
