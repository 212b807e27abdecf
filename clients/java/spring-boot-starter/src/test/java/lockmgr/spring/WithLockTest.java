package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import java.util.logging.Level;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockException.Code;
import lockmgr.LockRequest;
import lockmgr.Observation;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.springframework.aop.Advisor;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.NameMatchMethodPointcutAdvisor;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.cache.CacheManager;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.cache.concurrent.ConcurrentMapCacheManager;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Role;
import org.springframework.core.Ordered;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import reactor.core.publisher.Mono;

@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class WithLockTest {
  @RegisterExtension final Applications applications = new Applications();

  private final String key = applications.key;
  private AnnotationConfigApplicationContext context;
  private LockClient client;

  private <T> T start(Class<T> bean, Class<?>... others) {
    var beans = new ArrayList<>(List.of(others));
    beans.add(0, bean);
    context = applications.startWithNode(List.of("short=20ms"), beans.toArray(Class<?>[]::new));
    client = context.getBean(LockClient.class);
    return context.getBean(bean);
  }

  private boolean isHeld() {
    return !client.check(key).holders().isEmpty();
  }

  /** Holds the lock in another task. */
  private HeldLock occupy() {
    return client.acquireAsync(key).join();
  }

  private static Code codeOf(Executable call) {
    return assertThrows(LockException.class, call).code();
  }

  static class Service {
    @WithLock({"${key}/#{'#'}id/#{#id}", "${key}/#{'#'}id/#{#p1}"})
    public List<String> names(Object id, Object other) {
      return CurrentLock.get().names();
    }

    @WithLock("${key}")
    public void run(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock(value = "${key}", reentrant = true)
    public long enter() {
      return CurrentLock.get().token();
    }

    @WithLock(value = "${key}", waitAtMost = "${short}")
    public void impatient() {}

    @WithLock(value = "${key}", skipIfBusy = true)
    public void skip(Runnable work) {
      work.run();
    }

    @WithLock(value = "${key}", skipIfBusy = true, waitAtMost = "${short}", holdAtLeast = "5m")
    public void once(Runnable work) {
      work.run();
    }

    @WithLock(value = "${key}", shared = true, waitAtMost = "0s")
    public void read() {}

    @WithLock(value = "${key}", limit = "3", permits = 2, waitAtMost = "0s")
    public void takeTwo() {}

    @WithLock(value = "${key}", holdAtMost = "${short}")
    public void hang() throws InterruptedException {
      Thread.sleep(600_000);
    }

    @WithLock("${key}")
    public CompletableFuture<String> later(Thread caller, CompletableFuture<String> work) {
      assertSame(caller, Thread.currentThread());
      return work;
    }
  }

  @Test
  void theNamesComeFromTheArgumentsWhichAreNeverEvaluated() {
    var service = start(Service.class);
    String start = key + "/#id/";
    assertEquals(List.of(start + "#{1+1}", start + "${key}"), service.names("#{1+1}", "${key}"));
    assertEquals(List.of(start + 0), service.names(0, Optional.of(0)));
    assertEquals(List.of(start + 1, start + 2, start + 3), service.names(List.of(1, 2), 3));
    assertThrows(IllegalStateException.class, CurrentLock::get);
  }

  @Test
  void aPartWithoutAStableTextFailsBeforeAnyRequest() {
    var service = start(Service.class);
    for (Object id :
        Arrays.asList(
            null, "", Optional.empty(), List.of(), Arrays.asList(1, null), new Object())) {
      var failure = assertThrows(LockException.class, () -> service.names(id, 1));
      assertEquals(Code.INVALID, failure.code());
      assertTrue(failure.getMessage().contains("Service.names: #{#id} is "), failure::getMessage);
    }
    assertEquals(0, client.leaseId());
  }

  @Test
  void aCheckedExceptionPassesUnchangedAndTheLockIsReleased() {
    var service = start(Service.class);
    var failure = new IOException();
    Executable work =
        () -> {
          assertTrue(isHeld());
          throw failure;
        };
    assertSame(failure, assertThrows(IOException.class, () -> service.run(work)));
    assertFalse(isHeld());
  }

  @Test
  void aBusyLockThrowsOrSkips() {
    var service = start(Service.class);
    var runs = new ArrayList<String>();
    try (var other = occupy()) {
      assertEquals(Code.WAIT_TIMEOUT, codeOf(service::impatient));
      service.skip(() -> runs.add("held"));
      service.once(() -> runs.add("held after a wait"));
    }
    service.once(() -> runs.add("free"));
    service.skip(() -> runs.add("within the minimum hold"));
    assertEquals(List.of("free"), runs);
    var skips = applications.logged(Level.FINE);
    assertEquals(3, skips.size());
    assertTrue(skips.get(0).contains("Service.skip is skipped: "), skips::toString);
  }

  static class Defaults {
    @WithLock(value = "${key}", waitAtMost = "${unset:}", limit = "${unset:}")
    public void byDefault() {}

    @WithLock(value = "${key}", waitAtMost = "0s")
    public void own() {}

    @WithLock(value = "${key}", holdAtLeast = "5m")
    public void tick() {}

    @WithLock(value = "${key}", holdAtLeast = "5m", waitAtMost = "20ms")
    public void paced() {}

    @WithLock(value = "${key}", holdAtLeast = "0s")
    public void withoutMinimum() {}
  }

  @Test
  void aPropertyIsTheTimeoutOfMethodsWithoutTheirOwn() {
    context = applications.startWithNode(List.of("lockmgr.wait-at-most=20ms"), Defaults.class);
    client = context.getBean(LockClient.class);
    try (var other = occupy()) {
      assertEquals(Code.WAIT_TIMEOUT, codeOf(context.getBean(Defaults.class)::byDefault));
      assertEquals(Code.LOCKED, codeOf(context.getBean(Defaults.class)::own));
    }
  }

  @Test
  void aMinimumHoldWaitsOnlyWithItsOwnTimeout() {
    context = applications.startWithNode(List.of("lockmgr.wait-at-most=20ms"), Defaults.class);
    var jobs = context.getBean(Defaults.class);
    jobs.tick();
    assertEquals(Code.LOCK_DELAYED, codeOf(jobs::tick));
    assertEquals(Code.WAIT_TIMEOUT, codeOf(jobs::paced));
    assertEquals(Code.WAIT_TIMEOUT, codeOf(jobs::withoutMinimum));
    assertEquals(Code.LOCK_DELAYED, codeOf(start(Defaults.class)::tick));
  }

  @Test
  void aSkipDoesNotWaitForTheDefaultTimeout() {
    var properties = List.of("lockmgr.wait-at-most=1h", "short=20ms");
    context = applications.startWithNode(properties, Service.class);
    client = context.getBean(LockClient.class);
    try (var other = occupy()) {
      context.getBean(Service.class).skip(() -> fail("it has run"));
    }
  }

  @Test
  void noOtherFailureIsASkip() {
    var service = start(Service.class);
    Runnable work =
        () -> {
          throw new LockException(Code.LOCKED, "another lock");
        };
    assertEquals(Code.LOCKED, codeOf(() -> service.skip(work)));
    client.close();
    assertEquals(Code.CLOSED, codeOf(() -> service.skip(() -> {})));
  }

  @Test
  void theModesAndTheLongestHoldReachTheRequest() {
    var service = start(Service.class);
    try (var reader = client.acquireAsync(LockRequest.shared(key)).join()) {
      service.read();
    }
    try (var first = client.acquireAsync(LockRequest.semaphore(key, 1, 3)).join()) {
      service.takeTwo();
      try (var second = client.acquireAsync(LockRequest.semaphore(key, 1, 3)).join()) {
        assertEquals(Code.LOCKED, codeOf(service::takeTwo));
      }
    }
    assertEquals(Code.LOST, codeOf(service::hang));
  }

  @Test
  void anInnerCallEntersOnlyOnRequest() throws Throwable {
    var service = start(Service.class);
    service.run(() -> {
      var outer = CurrentLock.get();
      assertEquals(Code.DEADLOCK, codeOf(() -> service.run(() -> {})));
      assertEquals(outer.token(), service.enter());
      assertSame(outer, CurrentLock.get());
    });
  }

  @Test
  void anInterruptOfTheWaitIsAbortedUnlessTheMethodDeclaresIt() {
    var service = start(Service.class);
    Thread.currentThread().interrupt();
    assertEquals(Code.ABORTED, codeOf(service::enter));
    assertThrows(InterruptedException.class, service::hang);
  }

  @Test
  void aFutureKeepsTheLockUntilItsWorkHasEnded() throws Exception {
    var service = start(Service.class);
    var work = new CompletableFuture<String>();
    var result = service.later(Thread.currentThread(), work);
    assertTrue(isHeld());
    work.complete("done");
    assertEquals("done", result.get());
    assertFalse(isHeld());

    var failing = new CompletableFuture<String>();
    service.later(Thread.currentThread(), failing).cancel(true);
    assertTrue(isHeld());
    failing.completeExceptionally(new IOException());
    var failed = service.later(Thread.currentThread(), failing);
    var failure = assertThrows(ExecutionException.class, failed::get);
    assertEquals(IOException.class, failure.getCause().getClass());
  }

  static class Results {
    @WithLock("${key}")
    public Future<?> future(Future<?> work) {
      return work;
    }

    @WithLock("${key}")
    public Object any(Object value) {
      return value;
    }
  }

  @Test
  void aPlainFutureIsRefusedAndCancelledUnlessItHasFinished() {
    var results = start(Results.class);
    var unfinished = new FutureTask<>(() -> 1);
    var failure = assertThrows(LockException.class, () -> results.future(unfinished));
    assertEquals(Code.INVALID, failure.code());
    assertTrue(failure.getMessage().contains("The method has run"), failure::getMessage);
    assertTrue(unfinished.isCancelled());
    assertFalse(isHeld());
    var finished = new FutureTask<>(() -> 1);
    finished.run();
    assertSame(finished, results.future(finished));
  }

  @Test
  void aPublisherBehindAnotherTypeIsRefusedButAStreamIsNot() {
    var results = start(Results.class);
    var lazy = Mono.fromRunnable(() -> fail("it has run"));
    var failure = assertThrows(LockException.class, () -> results.any(lazy));
    assertEquals(Code.INVALID, failure.code());
    assertTrue(failure.getMessage().contains("Results.any: the work of"), failure::getMessage);
    assertTrue(failure.getMessage().contains("The method has run"), failure::getMessage);
    var later = results.future(CompletableFuture.completedFuture(lazy));
    var cause = assertThrows(ExecutionException.class, later::get).getCause();
    assertEquals(Code.INVALID, ((LockException) cause).code());
    var rows = List.of(1).stream();
    assertSame(rows, results.any(rows));
  }

  /** Its transactions ask to be outside everything else. */
  @EnableTransactionManagement(order = Ordered.HIGHEST_PRECEDENCE)
  @EnableCaching
  @EnableAsync
  static class Features {
    @Bean
    CacheManager caches() {
      return new ConcurrentMapCacheManager();
    }
  }

  @SuppressWarnings("serial")
  static class NoDatabase extends AbstractPlatformTransactionManager {
    @Override
    protected Object doGetTransaction() {
      return this;
    }

    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {}

    @Override
    protected void doCommit(DefaultTransactionStatus status) {}

    @Override
    protected void doRollback(DefaultTransactionStatus status) {}
  }

  @Transactional
  static class Store {
    @WithLock("${key}")
    public void save(Runnable afterCommit) {
      afterCommit(afterCommit);
    }

    @Async
    @WithLock("${key}")
    public CompletableFuture<Thread> saveLater() {
      CurrentLock.get().throwIfLost();
      return CompletableFuture.completedFuture(Thread.currentThread());
    }

    @Cacheable("tokens")
    @WithLock(value = "${key}", waitAtMost = "0s")
    public long cached() {
      return CurrentLock.get().token();
    }
  }

  private static void afterCommit(Runnable work) {
    TransactionSynchronizationManager.registerSynchronization(
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            work.run();
          }
        });
  }

  @Test
  void theLockIsOutsideTransactionsAndCachesAndInsideAsync() throws Exception {
    var store = start(Store.class, Features.class, NoDatabase.class);
    var wasHeld = new ArrayList<Boolean>();
    store.save(() -> wasHeld.add(isHeld()));
    assertEquals(List.of(true), wasHeld);
    assertEquals(store.cached(), store.cached());
    CompletableFuture<Thread> saved;
    try (var other = occupy()) {
      assertEquals(Code.LOCKED, codeOf(store::cached));
      saved = store.saveLater();
    }
    assertNotEquals(Thread.currentThread(), saved.get());
  }

  /** Calls a method twice, with the order that Spring Retry has. */
  static class Retries {
    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor twice() {
      MethodInterceptor twice =
          call -> {
            var first = ((ProxyMethodInvocation) call).invocableClone().proceed();
            return first.equals(call.proceed()) ? -1L : Long.MAX_VALUE;
          };
      var advisor = new NameMatchMethodPointcutAdvisor(twice);
      advisor.setMappedName("enter");
      advisor.setOrder(Ordered.LOWEST_PRECEDENCE - 1);
      return advisor;
    }
  }

  @Test
  void eachAttemptOfARetryGetsANewToken() {
    assertEquals(Long.MAX_VALUE, start(Service.class, Retries.class).enter());
  }

  @EnableScheduling
  static class Job {
    @Autowired private CompletableFuture<List<String>> names;

    @Bean
    static CompletableFuture<List<String>> names() {
      return new CompletableFuture<>();
    }

    @Scheduled(fixedDelay = 600_000)
    @WithLock(value = "${key}", skipIfBusy = true)
    public void run() {
      names.complete(CurrentLock.get().names());
    }
  }

  @Test
  void aScheduledMethodGetsItsLock() throws Exception {
    start(Job.class);
    assertEquals(List.of(key), context.getBean(CompletableFuture.class).get());
  }

  interface Repository {
    @WithLock("${key}/#{#id}")
    List<String> find(int id);
  }

  static class Repositories {
    @Bean
    Repository repository() {
      MethodInterceptor query = call -> CurrentLock.get().names();
      var factory = new ProxyFactory(Repository.class, query);
      factory.setTarget(new Object());
      return (Repository) factory.getProxy();
    }
  }

  @Test
  void aMethodThatOnlyAProxyImplementsIsLocked() {
    start(Repositories.class);
    assertEquals(List.of(key + "/7"), context.getBean(Repository.class).find(7));
  }

  static class Circular {
    @Autowired private Circular self;

    public long outer() {
      return self.inner();
    }

    @WithLock("${key}")
    public long inner() {
      return CurrentLock.get().token();
    }
  }

  @Test
  void aBeanThatInjectsItselfGetsItsProxy() {
    assertTrue(start(Circular.class).outer() > 0);
  }

  static class Farewell implements DisposableBean {
    @Autowired private Service service;
    long token;

    @Override
    public void destroy() {
      token = service.enter();
    }
  }

  @Test
  void theClientIsClosedAfterTheBeansThatUseIt() {
    var farewell = start(Farewell.class, Service.class);
    context.close();
    assertTrue(farewell.token > 0);
    assertEquals(Code.CLOSED, codeOf(() -> client.tryAcquire(key)));
  }

  static class Observing {
    final BlockingQueue<Observation> events = new LinkedBlockingQueue<>();

    @Bean
    Consumer<Observation> observer() {
      return events::add;
    }

    @Bean
    Consumer<Duration> unrelated() {
      return span -> {};
    }
  }

  @Test
  void anObserverOfTheApplicationReplacesThatOfMicrometer() throws Exception {
    var observing = start(Observing.class, Service.class, SimpleMeterRegistry.class);
    context.getBean(Service.class).enter();
    assertEquals(List.of(key), observing.events.take().names());
    assertEquals(List.of(), context.getBean(MeterRegistry.class).getMeters());
  }
}
