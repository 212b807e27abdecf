package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.persistence.EntityManager;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.integration.LockmgrLockRegistry;
import lockmgr.junit.LockmgrExtension;
import lockmgr.spring.LockmgrAutoConfiguration;
import lockmgr.spring.WithLock;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.SpringBootTest.WebEnvironment;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.web.server.LocalServerPort;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Profile;
import org.springframework.data.annotation.Id;
import org.springframework.data.annotation.Version;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.test.annotation.Commit;
import org.springframework.test.context.ActiveProfiles;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.test.context.transaction.TestTransaction;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The shop without its application.yaml, so with Spring Boot's default for open-in-view. */
@SpringBootTest(webEnvironment = WebEnvironment.RANDOM_PORT, properties = "spring.config.name=none")
@ActiveProfiles("defaults")
@Import({DefaultsTest.Service.class, DefaultsTest.Requests.class})
@Timeout(120)
class DefaultsTest {
  @RegisterExtension static final LockmgrExtension NODE = new LockmgrExtension();

  private static final String OPEN_IN_VIEW = "spring.jpa.open-in-view=false";
  private static final String TRANSACTION = "inside a transaction";
  private static final String ENTITIES = "has entities";
  private static final String PASS_ID = "Pass the id";

  @DynamicPropertySource
  static void useNode(DynamicPropertyRegistry registry) {
    registry.add("lockmgr.endpoints", NODE::endpoint);
  }

  /** Runs a part of a test in a web request. The profile keeps it out of the replicas. */
  @RestController
  @Profile("defaults")
  static class Requests {
    volatile Runnable next;

    @PostMapping("/next")
    void run() {
      next.run();
    }
  }

  record Inline(Runnable work) {}

  record Detached(Runnable work) {}

  /** Public, as SpEL reads only public members. */
  public record Change(long id, Order order) {}

  /** An entity of Spring Data, whose id the application assigns. */
  public record Coupon(@Id String id, @Version Long version) {}

  @EnableAsync
  static class Service {
    @WithLock("coupon/#{#coupon.id}")
    public String redeem(Coupon coupon) {
      return coupon.id();
    }

    @Transactional(propagation = Propagation.NOT_SUPPORTED)
    public void outside(Runnable work) {
      work.run();
    }

    @WithLock("service")
    @Transactional(propagation = Propagation.NOT_SUPPORTED)
    public void lockedOutside(Runnable work) {
      work.run();
    }

    @WithLock("service")
    @Transactional(readOnly = true)
    public void lockedReading(Runnable work) {
      work.run();
    }

    @WithLock(value = "order/#{#order.getId()}", reentrant = true)
    public void byEntity(Order order, Runnable work) {
      work.run();
    }

    @WithLock("order/#{#change.order.id}")
    public void byNestedEntity(Change change) {}

    @WithLock("order/#{#changes.![order().id]}")
    public void byEntities(List<Change> changes) {}

    @WithLock("order/#{#change.id}")
    public void byId(Change change, Runnable work) {
      work.run();
    }

    @WithLock(value = "file/#{#order.id}", protectsDatabase = false)
    public void export(Order order, Runnable work) {
      work.run();
    }

    @Transactional
    public void writing(Runnable work) {
      work.run();
    }

    @Transactional(readOnly = true)
    public void reading(Runnable work) {
      work.run();
    }

    @WithLock("service")
    public void locked(Runnable work) {
      work.run();
    }

    @WithLock(value = "service", reentrant = true)
    @Transactional
    public void reentrant(Runnable work) {
      work.run();
    }

    @WithLock("service")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    public void separately(Runnable work) {
      work.run();
    }

    @WithLock(value = "file", protectsDatabase = false)
    public void forFile(Runnable work) {
      work.run();
    }

    @TransactionalEventListener
    public void on(Inline event) {
      event.work().run();
    }

    @Async
    @TransactionalEventListener
    public void on(Detached event) {
      event.work().run();
    }
  }

  @LocalServerPort int port;
  @Autowired Requests requests;
  @Autowired Service service;
  @Autowired Orders orders;
  @Autowired OrderRepository repository;
  @Autowired JdbcTemplate database;
  @Autowired ApplicationEventPublisher events;
  @Autowired TaskScheduler scheduler;
  @Autowired LockClient client;
  @Autowired EntityManager entityManager;

  private LockmgrLockRegistry registry;
  private long id;

  @BeforeEach
  void createOrder() {
    registry = new LockmgrLockRegistry(client, "registry/");
    id = database.queryForObject("INSERT INTO orders DEFAULT VALUES RETURNING id", Long.class);
  }

  @Test
  void aRequestIsRefusedBeforeItWaitsForTheLock() throws Exception {
    try (var held = NODE.client().acquire("order/" + id)) {
      inRequest(() -> assertRefused(OPEN_IN_VIEW, () -> orders.addItem(id)));
    }
    assertEquals(500, post("/orders/" + id));
    assertEquals(0, items());
  }

  @Test
  void noFormOfLockUsesTheEntityManagerOfARequest() throws Exception {
    inRequest(() -> {
      repository.findById(id);
      assertRefused(OPEN_IN_VIEW, () -> service.locked(this::addItem));
      assertRefused(OPEN_IN_VIEW, () -> service.separately(this::addItem));
      assertRefused(OPEN_IN_VIEW, this::addUnderRegistry);
      assertRefused(OPEN_IN_VIEW, () -> inBlock(this::addItem));
      assertRefused(TRANSACTION, () -> service.writing(() -> orders.addItem(id)));
      assertRefused(TRANSACTION, () -> service.writing(this::addUnderRegistry));
    });
    assertEquals(0, items());
  }

  @Test
  void aLockForSomethingElseRunsInARequest() throws Exception {
    registry.setProtectsDatabase(false);
    inRequest(() -> {
      service.forFile(this::addItem);
      service.writing(() -> service.forFile(this::addUnderRegistry));
    });
    assertEquals(2, items());
  }

  @Test
  @Transactional
  void aTransactionalTestTakesLocks() {
    addUnderRegistry();
    assertEquals(2, orders.addItem(id));
    inBlock(this::addItem);
    service.byEntity(repository.findById(id).orElseThrow(), this::addItem);
    assertEquals(4, items());
  }

  @Test
  @Transactional
  @Commit
  void aTransactionalTestCommitsAfterARelease() {
    addUnderRegistry();
    addUnderAcquiredLock();
    TestTransaction.end();
    assertEquals(2, items());
  }

  @Test
  void aTransactionRollsBackIfItsAcquiredLockIsReleased() {
    assertRefused("before the commit", () -> service.writing(this::addUnderAcquiredLock));
    assertEquals(0, items());
  }

  @Test
  void aReadOnlyCallerTakesLocks() throws Exception {
    Runnable read = () -> assertEquals(0, repository.findById(id).orElseThrow().items);
    Runnable caller = () -> service.reading(() -> service.locked(() -> underRegistry(read)));
    caller.run();
    inRequest(caller);
  }

  @Test
  void noFormOfLockSharesEntitiesFromBeforeIt() {
    Runnable requests =
        () -> {
          entityManager.createQuery("select o from Order o").getResultList();
          assertRefused(ENTITIES, () -> service.locked(this::addItem));
          assertRefused(ENTITIES, this::addUnderRegistry);
          assertRefused(ENTITIES, () -> inBlock(this::addItem));
        };
    service.reading(requests);
    service.outside(requests);
    service.reading(() -> {
      repository.findById(id);
      assertRefused(ENTITIES, () -> orders.addItem(id));
    });
    service.outside(() -> {
      entityManager.find(Order.class, id);
      assertRefused(ENTITIES, () -> service.lockedOutside(this::addItem));
    });
    assertEquals(0, items());
  }

  @Test
  void aMethodWithItsOwnEntityManagerRunsAfterARead() {
    service.reading(() -> {
      repository.findById(id);
      service.separately(this::addItem);
      service.lockedOutside(this::addItem);
    });
    service.outside(() -> {
      entityManager.find(Order.class, id);
      orders.addItem(id);
    });
    assertEquals(3, items());
  }

  @Test
  void aLockAroundTheReadsCoversTheirEntities() {
    Runnable caller =
        () -> {
          repository.findById(id);
          service.reentrant(() -> assertEquals(0, items()));
        };
    service.lockedReading(caller);
    inBlock(() ->
        service.reading(() ->
            service.byEntity(
                repository.findById(id).orElseThrow(), () -> assertEquals(0, items()))));
  }

  @Test
  void aNameFromAStoredEntityIsRefused() {
    var order = repository.findById(id).orElseThrow();
    // SpEL caches how it has read a value.
    for (int round = 0; round < 2; round++) {
      assertRefused(PASS_ID, () -> service.byEntity(order, this::addItem));
      assertRefused(PASS_ID, () -> service.byNestedEntity(new Change(id, order)));
      assertRefused(PASS_ID, () -> service.byEntities(List.of(new Change(id, order))));
    }
    var proxy = entityManager.getReference(Order.class, id);
    assertRefused(PASS_ID, () -> service.byEntity(proxy, this::addItem));
    assertEquals(1, orders.addItem(order.id));
  }

  @Test
  void anEntityThatIsNewOrGivesNoDatabaseLockItsNamePasses() {
    var order = repository.findById(id).orElseThrow();
    service.byEntity(new Order(), this::addItem);
    service.byId(new Change(id, order), this::addItem);
    service.export(order, this::addItem);
    assertEquals(3, items());
  }

  @Test
  void anEntityWithAnAssignedIdIsNewUntilItHasAVersion() {
    assertEquals("spring", service.redeem(new Coupon("spring", null)));
    assertRefused(PASS_ID, () -> service.redeem(new Coupon("spring", 0L)));
  }

  /** These two are no part of the shop. */
  static class ListensByEntity {
    @TransactionalEventListener
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    @WithLock("order/#{#change.order.id}")
    public void on(Change change) {}
  }

  static class ListensById {
    @TransactionalEventListener
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    @WithLock("order/#{#change.id}")
    public void on(Change change) {}
  }

  @Test
  void aListenerThatIsNamedAfterAnEntityStopsTheStartup() {
    var runner =
        new ApplicationContextRunner()
            .withPropertyValues("lockmgr.endpoints=" + NODE.endpoint())
            .withUserConfiguration(LockmgrAutoConfiguration.class);
    runner
        .withBean(ListensByEntity.class)
        .run(context ->
            assertTrue(context.getStartupFailure().getMessage().contains("Put the id into")));
    runner.withBean(ListensById.class).run(context -> assertNull(context.getStartupFailure()));
  }

  @Test
  void aSeparateTransactionDoesNotSeeWhatItsCallerHasRead() throws Exception {
    Runnable caller =
        () -> {
          repository.findById(id);
          CompletableFuture.runAsync(() -> orders.addItem(id)).join();
          service.separately(this::addItem);
        };
    service.writing(caller);
    inRequest(() -> service.writing(caller));
    assertEquals(4, items());
  }

  @Test
  void aReentrantCallRunsUnderALockAroundTheTransaction() {
    service.locked(() -> service.writing(() -> service.reentrant(this::addItem)));
    underRegistry(() -> service.writing(this::addUnderRegistry));
    assertEquals(2, items());
  }

  @Test
  void scheduledJobsAndAsynchronousListenersTakeLocks() throws Exception {
    Runnable work =
        () -> {
          orders.addItem(id);
          addUnderRegistry();
        };
    scheduler.schedule(work, Instant.now()).get();
    var listener = new FutureTask<>(work, null);
    inRequest(() -> service.writing(() -> events.publishEvent(new Detached(listener))));
    listener.get();
    assertEquals(4, items());
  }

  @Test
  void aListenerIsRefusedInTheFinishedTransactionAlsoAfterAQuery() throws Exception {
    Runnable work =
        () -> {
          for (int round = 0; round < 2; round++) {
            assertRefused(TRANSACTION, () -> orders.addItem(id));
            assertRefused(TRANSACTION, this::addUnderRegistry);
            repository.findById(id);
          }
        };
    var listener = new FutureTask<>(work, null);
    service.writing(() -> events.publishEvent(new Inline(listener)));
    listener.get();
  }

  @Test
  void aRefusalLeavesTheThreadUsable() {
    assertRefused(TRANSACTION, () -> service.writing(() -> orders.addItem(id)));
    assertEquals(1, orders.addItem(id));
  }

  private void addItem() {
    var order = repository.findById(id).orElseThrow();
    order.addItem();
    repository.save(order);
  }

  private void addUnderAcquiredLock() {
    try (var _ = client.tryAcquire("order/" + id).orElseThrow()) {
      addItem();
    }
  }

  private void addUnderRegistry() {
    underRegistry(this::addItem);
  }

  private void underRegistry(Runnable work) {
    var lock = registry.obtain("order/" + id);
    lock.lock();
    try {
      work.run();
    } finally {
      lock.unlock();
    }
  }

  private void inBlock(Runnable work) {
    try {
      client.withLock("order/" + id, lock -> work.run());
    } catch (InterruptedException interrupt) {
      throw new AssertionError(interrupt);
    }
  }

  private int items() {
    return repository.findById(id).orElseThrow().items;
  }

  private static void assertRefused(String cause, Runnable call) {
    var failure = assertThrows(LockException.class, call::run);
    assertEquals(LockException.Code.INVALID, failure.code());
    assertTrue(failure.getMessage().contains(cause), failure::getMessage);
  }

  private void inRequest(Runnable work) throws Exception {
    var task = new FutureTask<>(work, null);
    requests.next = task;
    assertEquals(200, post("/next"));
    task.get();
  }

  private int post(String path) throws Exception {
    var uri = URI.create("http://127.0.0.1:" + port + path);
    var request = HttpRequest.newBuilder(uri).POST(BodyPublishers.noBody()).build();
    return HttpClient.newHttpClient().send(request, BodyHandlers.discarding()).statusCode();
  }
}
