import java.time.Duration;
import java.time.Instant;
import lockmgr.LockClient;
import lockmgr.integration.LockmgrLockRegistry;
import lockmgr.spring.WithLock;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** For shutdown.ts: a route that needs the starter's client, and the beans of both migration pages. */
@EnableAutoConfiguration
@Import(Examples.class)
@RestController
public class WebApplication {
  @Autowired private LockClient client;
  @Autowired private LockProvider provider;
  @Autowired private LockmgrLockRegistry registry;

  public static void main(String[] args) throws InterruptedException {
    try (var first = SpringApplication.run(WebApplication.class, args)) {
      first.getBean(WebApplication.class).order();
    }
    SpringApplication.run(WebApplication.class, args);
    System.out.println("started twice");
  }

  @GetMapping("/")
  @WithLock("order")
  public void order() throws InterruptedException {
    client.acquire("gate").close();
    var job = new LockConfiguration(Instant.now(), "job", Duration.ofMinutes(5), Duration.ZERO);
    provider.lock(job).orElseThrow().unlock();
    var invoice = registry.obtain("invoice");
    invoice.lock();
    invoice.unlock();
  }
}
