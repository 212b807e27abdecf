import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import lockmgr.HeldLock;
import lockmgr.Leadership;
import lockmgr.LockClient;
import lockmgr.LockRequest;
import lockmgr.integration.FencedLock;
import lockmgr.integration.LockmgrLockRegistry;
import lockmgr.shedlock.LockmgrLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.integration.transaction.PseudoTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The code of the migration pages. Each piece of work checks that its token holds the lock. The beans have the default
 * timeouts, which are too short for a failover on a busy machine, so the application calls them only elsewhere.
 */
class Examples {
  private final List<String> worked = new ArrayList<>();
  private LockClient observer;

  @Bean
  LockProvider lockProvider(@Value("${lockmgr.endpoints}") String endpoints) {
    return LockmgrLockProvider.create(endpoints);
  }

  @Bean
  LockmgrLockRegistry lockRegistry(@Value("${lockmgr.endpoints}") String endpoints) {
    return LockmgrLockRegistry.create(endpoints, "billing/");
  }

  void runAll(String endpoints, LockClient client, LockmgrLockRegistry registry) throws Exception {
    observer = client;
    lockRegistry(endpoints).close();
    waitForLock(client);
    lockWithin(client);
    lockAgain(client);
    reenter(registry);
    takeOtherModes(client);
    lead(client);
    new Shop(client).run();
    System.out.println("> worked " + String.join(" ", worked));
  }

  private void waitForLock(LockClient client) throws InterruptedException {
    var report = LockRequest.of("report").waitAtMost(Duration.ofSeconds(30));
    client.withLock(report, lock -> buildReport(lock.token()));
  }

  private void lockWithin(LockClient client) throws InterruptedException {
    var order = LockRequest.of("order/7").waitAtMost(Duration.ofSeconds(30));
    client.withLock(order, outer -> {
      client.withLock(order.within(outer), inner -> ship(inner.token()));
    });
  }

  private void lockAgain(LockClient client) throws InterruptedException {
    var order = LockRequest.of("order/7").waitAtMost(Duration.ofSeconds(30))
        .reentrant(true).threadBound(true);
    try (HeldLock outer = client.acquire(order)) {
      client.withLock(order, inner -> ship(inner.token()));
    }
  }

  private void reenter(LockmgrLockRegistry registry) throws InterruptedException {
    FencedLock lock = registry.obtain("invoice/7");
    if (lock.tryLock(30, TimeUnit.SECONDS)) {
      try {
        registry.executeLocked("invoice/7", () -> sendInvoice(lock.token())); // enters again
      } finally {
        lock.unlock();
      }
    }
  }

  private void takeOtherModes(LockClient client) throws InterruptedException {
    var timeout = Duration.ofSeconds(30);
    client.withLock(LockRequest.shared("rates").waitAtMost(timeout), lock -> readRates(lock.token()));
    client.withLock(LockRequest.semaphore("exports", 1, 4).waitAtMost(timeout),
        lock -> export(lock.token()));
    client.withLock(LockRequest.of("account/1", "account/2").waitAtMost(timeout),
        lock -> transfer(lock.token()));
  }

  private void lead(LockClient client) throws InterruptedException {
    try (Leadership leadership = client.campaign("scheduler", "10.0.0.7:8080")) {
      client.withLock(LockRequest.of("scheduler").within(leadership), lock -> {
        while (lock.isHeld() && hasWork()) {
          scheduleNext(lock.token());
        }
      });
    }
  }

  /** The transaction of JAVA.md. */
  record Shop(LockClient client) {
    private static int count;

    @EnableTransactionManagement
    static class Transactions {}

    void run() throws InterruptedException {
      count = 10;
      Class<?>[] beans = {Transactions.class, PseudoTransactionManager.class, Stock.class};
      try (var context = new AnnotationConfigApplicationContext(beans)) {
        sell(context.getBean(Stock.class));
      }
      if (count != 9) {
        throw new IllegalStateException("nothing was written with a token in a transaction");
      }
    }

    void sell(Stock stock) throws InterruptedException { // Neither this method nor its callers are @Transactional.
      var request = LockRequest.of("stock").waitAtMost(Duration.ofSeconds(5));
      client.withLock(request, lock -> stock.takeOne(lock.token()));
    }

    static class Stock {
      @Transactional
      public void takeOne(long token) {
        writeCount(readCount() - 1, token);
      }
    }

    private static int readCount() {
      return count;
    }

    private static void writeCount(int value, long token) {
      if (token > 0 && TransactionSynchronizationManager.isActualTransactionActive()) {
        count = value;
      }
    }
  }

  private void buildReport(long token) {
    work("report", token);
  }

  private void ship(long token) {
    work("order/7", token);
  }

  private void sendInvoice(long token) {
    work("billing/invoice/7", token);
  }

  private void readRates(long token) {
    work("rates", token);
  }

  private void export(long token) {
    work("exports", token);
  }

  private void transfer(long token) {
    work("account/1", token);
    work("account/2", token);
  }

  private boolean hasWork() {
    return !worked.contains("scheduler");
  }

  private void scheduleNext(long token) {
    work("scheduler", token);
  }

  private void work(String lock, long token) {
    if (!observer.verify(lock, token).current()) {
      throw new IllegalStateException("the token " + token + " does not hold " + lock);
    }
    worked.add(lock);
  }
}
