package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import javax.sql.DataSource;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockException.Code;
import lockmgr.LockRequest;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.function.ThrowingConsumer;
import org.junit.jupiter.api.function.ThrowingSupplier;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class TransactionsTest {
  private static final TransactionExecutionListener OWN_LISTENER =
      new TransactionExecutionListener() {};

  @RegisterExtension final Applications applications = new Applications();

  private ApplicationEventPublisher events;
  private Store store;
  private JdbcTemplate database;
  private LockClient client;
  private TransactionTemplate template;

  @EnableTransactionManagement
  static class Database {
    @Bean
    DataSource source() {
      var builder = new EmbeddedDatabaseBuilder().setType(EmbeddedDatabaseType.H2);
      return builder.generateUniqueName(true).build();
    }

    @Bean
    DataSourceTransactionManager transactions(DataSource source) {
      var manager = new DataSourceTransactionManager(source);
      manager.setTransactionExecutionListeners(List.of(OWN_LISTENER));
      return manager;
    }
  }

  static class Store {
    @WithLock("${key}")
    @Transactional
    public void locked(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock("${key}")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    public void lockedSeparately(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock("${key}")
    @Transactional(propagation = Propagation.NOT_SUPPORTED)
    public void lockedOutside() {}

    @WithLock("${key}")
    @Transactional(propagation = Propagation.SUPPORTS)
    public void lockedSupporting(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock("${key}")
    public void onlyLocked() {}

    @WithLock("${key}")
    public void batch(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock(value = "${key}", protectsDatabase = false)
    public void batchOfFiles(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock("${key}/item")
    @Transactional
    public void lockedItem(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock(value = "${key}", protectsDatabase = false)
    @Transactional
    public void lockedForFile(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock(value = "${key}", reentrant = true)
    @Transactional
    public void reentrant(Executable work) throws Throwable {
      work.execute();
    }

    @WithLock(value = "${key}/other", reentrant = true, skipIfBusy = true)
    public void otherLock() {}

    @WithLock("${key}")
    @Transactional(readOnly = true)
    public void lockedReader() {}

    @Transactional(readOnly = true)
    public void readOnly(Executable work) throws Throwable {
      work.execute();
    }

    @Transactional
    public void unlocked(Executable work) throws Throwable {
      work.execute();
    }

    @Transactional(propagation = Propagation.REQUIRES_NEW)
    public void separately(Executable work) throws Throwable {
      work.execute();
    }
  }

  record Committed(Executable work) {}

  static class Listener {
    @TransactionalEventListener
    public void on(Committed event) throws Throwable {
      event.work().execute();
    }
  }

  @BeforeEach
  void start() {
    var context =
        applications.startWithNode(List.of(), Database.class, Store.class, Listener.class);
    events = context;
    store = context.getBean(Store.class);
    client = context.getBean(LockClient.class);
    template = new TransactionTemplate(context.getBean(DataSourceTransactionManager.class));
    database = new JdbcTemplate(context.getBean(DataSource.class));
    database.execute("create table notes (text varchar)");
  }

  private void write(String text) {
    database.update("insert into notes values (?)", text);
  }

  private List<String> committed() {
    return database.queryForList("select text from notes", String.class);
  }

  private void lose() {
    applications.lose(client, CurrentLock.get());
  }

  private void assertLost(Executable call) {
    assertEquals(Code.LOST, assertThrows(LockException.class, call).code());
  }

  @Test
  void aLossRollsBackTheOwnTransactionButNoSeparateOne() {
    assertLost(() ->
        store.locked(() -> {
          write("stale");
          lose();
          store.separately(() -> write("failure"));
        }));
    assertEquals(List.of("failure"), committed());
  }

  @Test
  void aLossRollsBackATemplateInsideTheMethod() {
    assertLost(() ->
        store.batch(() -> {
          template.executeWithoutResult(status -> write("held"));
          template.executeWithoutResult(status -> {
            write("stale");
            lose();
          });
        }));
    assertEquals(List.of("held"), committed());
  }

  @Test
  void anotherBeanCannotCommitAfterALossUntilTheMethodHasEnded() throws Throwable {
    assertLost(() ->
        store.batch(() -> {
          store.unlocked(() -> write("held"));
          lose();
          assertLost(() -> store.unlocked(() -> write("stale")));
          assertLost(() -> store.separately(() -> write("stale")));
          assertDoesNotThrow(() -> store.readOnly(this::committed));
          write("without a transaction");
        }));
    store.unlocked(() -> write("afterwards"));
    assertEquals(List.of("held", "without a transaction", "afterwards"), committed());
  }

  /** The forms of a lock that belong to one thread. Each throws LOST at its end after a loss. */
  private List<ThrowingConsumer<Consumer<HeldLock>>> threadForms(LockRequest request) {
    return List.of(
        work -> client.withLock(request, work::accept),
        work ->
            client.callWithLock(
                request,
                lock -> {
                  work.accept(lock);
                  return null;
                }),
        work -> {
          try (var lock = client.acquire(request.threadBound(true))) {
            work.accept(lock);
          }
        });
  }

  /** Returns "committed", or the code of the refusal. */
  private String outcomeOf(Runnable work) {
    try {
      template.executeWithoutResult(status -> work.run());
      return "committed";
    } catch (LockException refusal) {
      return refusal.code().name();
    }
  }

  @Test
  void aTransactionUnderALockOfItsThreadDoesNotCommitAfterALoss() {
    for (var form : threadForms(request())) {
      var outcomes = new ArrayList<String>();
      assertLost(() ->
          form.accept(lock -> {
            outcomes.add(outcomeOf(() -> write("held")));
            outcomes.add(
                outcomeOf(() -> {
                  write("stale");
                  applications.lose(client, lock);
                  assertDoesNotThrow(() -> store.separately(() -> write("failure")));
                }));
            outcomes.add(outcomeOf(() -> write("stale")));
            template.setReadOnly(true);
            outcomes.add(outcomeOf(this::committed));
            template.setReadOnly(false);
          }));
      outcomes.add(outcomeOf(() -> write("afterwards")));
      assertEquals(List.of("committed", "LOST", "LOST", "committed", "committed"), outcomes);
      assertEquals(List.of("held", "failure", "afterwards"), committed());
      database.execute("delete from notes");
    }
  }

  @Test
  void aLostLockOfTheThreadForSomethingElseLetsTransactionsCommit() {
    for (var form : threadForms(request().protectsDatabase(false))) {
      assertLost(() ->
          form.accept(lock -> {
            applications.lose(client, lock);
            outcomeOf(() -> write("file"));
          }));
    }
    assertEquals(List.of("file", "file", "file"), committed());
  }

  @Test
  void aLostLockThatMayBelongToAnotherThreadLetsTransactionsCommit() throws Throwable {
    var plain = client.acquire(request());
    applications.lose(client, plain);
    store.unlocked(() -> write("plain"));
    plain.release();
    var bound = client.acquire(request().threadBound(true));
    applications.lose(client, bound);
    CompletableFuture.runAsync(() -> outcomeOf(() -> write("elsewhere"))).join();
    CompletableFuture.runAsync(bound::release).join();
    store.unlocked(() -> write("released"));
    assertEquals(List.of("plain", "elsewhere", "released"), committed());
  }

  private void assertClosingRollsBack(ThrowingConsumer<Consumer<HeldLock>> form) {
    var closed = new CompletableFuture<Void>();
    assertLost(() ->
        form.accept(lock ->
            outcomeOf(() -> {
              write("unfinished");
              var notified = new CompletableFuture<>();
              lock.onLost(notified::complete);
              closed.completeAsync(() -> {
                client.close();
                return null;
              });
              notified.join();
            })));
    closed.join();
    assertEquals(List.of(), committed());
  }

  @Test
  void closingTheClientRollsBackATransactionInsideAMethod() {
    assertClosingRollsBack(work -> store.batch(() -> work.accept(CurrentLock.get())));
  }

  @Test
  void closingTheClientRollsBackATransactionInsideABlock() {
    assertClosingRollsBack(work -> client.withLock(request(), work::accept));
  }

  @Test
  void aLossOfTheOuterLockRollsBackAnInnerLockedMethod() {
    assertLost(() ->
        store.batch(() -> {
          var outer = CurrentLock.get();
          store.lockedItem(() -> {
            write("stale");
            applications.lose(client, outer);
          });
        }));
    assertEquals(List.of(), committed());
  }

  @Test
  void springBatchCanRecordTheFailureAfterALoss() {
    template.setName(
        "org.springframework.batch.core.repository.support.SimpleJobRepository.update");
    assertLost(() ->
        store.batch(() -> {
          lose();
          template.executeWithoutResult(status -> write("failed"));
        }));
    assertEquals(List.of("failed"), committed());
  }

  @Test
  void aLostLockForSomethingElseLetsInnerTransactionsCommit() {
    assertLost(() ->
        store.batchOfFiles(() -> {
          lose();
          store.unlocked(() -> write("unrelated"));
        }));
    assertEquals(List.of("unrelated"), committed());
  }

  @Test
  void aCheckedExceptionCommitsOnlyUnderAHeldLock() {
    Executable fail =
        () -> {
          write(CurrentLock.get().isHeld() ? "held" : "stale");
          throw new IOException();
        };
    assertThrows(IOException.class, () -> store.locked(fail));
    assertLost(() ->
        store.locked(() -> {
          lose();
          fail.execute();
        }));
    assertEquals(List.of("held"), committed());
  }

  @Test
  void aLossAfterTheMethodButBeforeTheCommitRollsBack() {
    var listener =
        new TransactionSynchronization() {
          @Override
          public void beforeCommit(boolean isReadOnly) {
            write("stale");
            lose();
          }
        };
    assertLost(() ->
        store.locked(() -> TransactionSynchronizationManager.registerSynchronization(listener)));
    assertEquals(List.of(), committed());
  }

  @Test
  void aCallerThatCatchesTheLossCannotCommitTheJoinedWork() {
    Executable stale =
        () -> {
          write("stale");
          lose();
        };
    assertThrows(
        UnexpectedRollbackException.class,
        () -> store.unlocked(() -> assertLost(() -> store.lockedForFile(stale))));
    assertEquals(List.of(), committed());
  }

  /** As in Kafka's manager. Spring's flags on the thread then show no transaction. */
  private void turnOffSynchronization() {
    var manager = (DataSourceTransactionManager) template.getTransactionManager();
    manager.setTransactionSynchronization(DataSourceTransactionManager.SYNCHRONIZATION_NEVER);
  }

  @Test
  void aLossRollsBackTheOwnTransactionWithoutSynchronization() {
    turnOffSynchronization();
    assertLost(() ->
        store.lockedForFile(() -> {
          write("stale");
          lose();
        }));
    assertEquals(List.of(), committed());
  }

  @Test
  void aCallerThatCatchesTheLossCannotCommitWithoutSynchronization() {
    turnOffSynchronization();
    aCallerThatCatchesTheLossCannotCommitTheJoinedWork();
  }

  @Test
  void aHeldLockCommitsWithoutSynchronization() throws Throwable {
    turnOffSynchronization();
    store.locked(() -> write("own"));
    store.lockedForFile(() -> write("file"));
    store.unlocked(() -> store.lockedForFile(() -> write("joined")));
    assertEquals(List.of("own", "file", "joined"), committed());
  }

  @Test
  void aTransactionalMethodRunsWithoutATransaction() throws Throwable {
    store.lockedSupporting(() -> write("synchronized"));
    turnOffSynchronization();
    store.lockedSupporting(() -> write("held"));
    assertLost(() ->
        store.lockedSupporting(() -> {
          write("lost");
          lose();
        }));
    assertEquals(List.of("synchronized", "held", "lost"), committed());
  }

  /** Like one with a reactive manager, this interceptor binds no status to the thread. */
  static class WithoutManager {
    @Bean
    Store store() {
      var interceptor = new TransactionInterceptor();
      interceptor.setTransactionAttributeSource(new AnnotationTransactionAttributeSource());
      var proxy = new ProxyFactory(new Store());
      proxy.addAdvice(interceptor);
      return (Store) proxy.getProxy();
    }
  }

  @Test
  void aTransactionalMethodRunsWithoutAStatus() throws Throwable {
    var context = applications.startWithNode(List.of(), WithoutManager.class);
    context.getBean(Store.class).lockedForFile(() -> write("unmanaged"));
    assertEquals(List.of("unmanaged"), committed());
  }

  /** Wraps the proxy that has the transactions, as a cache wraps that of a repository. */
  static class Wrapped {
    @Bean
    Store store(DataSourceTransactionManager transactions) {
      var inner = new ProxyFactory(new Store());
      inner.addAdvice(
          new TransactionInterceptor(
              (TransactionManager) transactions, new AnnotationTransactionAttributeSource()));
      var outer = new ProxyFactory();
      outer.setTarget(inner.getProxy());
      return (Store) outer.getProxy();
    }

    @Bean
    DataSourceTransactionManager transactions(JdbcTemplate database) {
      return new DataSourceTransactionManager(database.getDataSource());
    }

    @Bean
    JdbcTemplate database() {
      return new JdbcTemplate(new Database().source());
    }
  }

  @Test
  void aLossRollsBackTheTransactionOfAnInnerProxy() {
    var context = applications.startWithNode(List.of(), Wrapped.class);
    client = context.getBean(LockClient.class);
    database = context.getBean(JdbcTemplate.class);
    database.execute("create table notes (text varchar)");
    Executable stale =
        () -> {
          write("stale");
          lose();
        };
    assertLost(() -> context.getBean(Store.class).locked(stale));
    assertEquals(List.of(), committed());
  }

  @Test
  void aMethodThatReleasesItsOwnLockCommits() throws Throwable {
    store.locked(() -> {
      write("early");
      CurrentLock.get().release();
    });
    assertEquals(List.of("early"), committed());
  }

  private void assertRefused(Executable call) {
    var failure = assertThrows(LockException.class, call);
    assertEquals(Code.INVALID, failure.code());
    var advice =
        ".*Store\\.\\w+: .*caller's transaction.*Move @WithLock.*@Async.*protectsDatabase.*";
    assertTrue(failure.getMessage().matches(advice), failure::getMessage);
  }

  @Test
  void aMethodThatWouldJoinItsCallerIsRefusedBeforeAnyRequest() {
    assertRefused(() -> store.unlocked(() -> store.locked(() -> write("joined"))));
    assertRefused(() -> store.unlocked(store::onlyLocked));
    assertRefused(() -> store.unlocked(store::lockedReader));
    assertRefused(() -> store.unlocked(store::otherLock));
    assertRefused(() -> store.unlocked(() -> store.reentrant(() -> write("joined"))));
    assertEquals(List.of(), committed());
    assertEquals(0, client.leaseId());
  }

  @Test
  void aCallerThatCatchesTheRefusalStillCommits() throws Throwable {
    store.unlocked(() -> {
      write("caller");
      assertRefused(() -> store.locked(() -> write("joined")));
    });
    assertEquals(List.of("caller"), committed());
  }

  @Test
  void aMethodThatSuspendsItsCallerRuns() throws Throwable {
    store.unlocked(() -> store.lockedSeparately(() -> write("separate")));
    store.unlocked(store::lockedOutside);
    assertEquals(List.of("separate"), committed());
  }

  @Test
  void aLockForSomethingElseMayJoinItsCaller() throws Throwable {
    store.unlocked(() -> store.lockedForFile(() -> write("joined")));
    assertEquals(List.of("joined"), committed());
  }

  @Test
  void aReentrantCallRunsOnlyUnderALockAroundTheTransaction() throws Throwable {
    store.locked(() -> store.reentrant(() -> store.reentrant(() -> write("annotation"))));
    client.withLock(
        applications.key,
        lock ->
            assertDoesNotThrow(() -> store.unlocked(() -> store.reentrant(() -> write("client")))));
    assertRefused(() -> store.locked(store::otherLock));
    assertRefused(() ->
        store.unlocked(() -> store.lockedForFile(() -> store.reentrant(() -> write("late")))));
    assertEquals(List.of("annotation", "client"), committed());
  }

  /** Spring only logs what a listener throws. */
  private void afterCommit(Executable work) throws Throwable {
    var hasPassed = new AtomicBoolean();
    Executable noted =
        () -> {
          work.execute();
          hasPassed.set(true);
        };
    store.unlocked(() -> events.publishEvent(new Committed(noted)));
    assertTrue(hasPassed.get());
  }

  @Test
  void aListenerMustNotJoinTheFinishedTransaction() throws Throwable {
    afterCommit(() -> assertRefused(() -> store.locked(() -> write("joined"))));
    afterCommit(() -> assertRefused(store::onlyLocked));
    afterCommit(() -> store.lockedSeparately(() -> write("separate")));
    assertEquals(List.of("separate"), committed());
  }

  @Test
  void anEarlierTransactionalCallOfAListenerDoesNotHideTheFinishedTransaction() throws Throwable {
    afterCommit(() -> {
      store.readOnly(this::committed);
      assertRefused(() -> store.locked(() -> write("joined")));
      assertRefused(store::onlyLocked);
    });
  }

  @Test
  void aMethodBeginsItsOwnTransactionInsideThatOfAnotherManager() {
    var other = new TransactionTemplate(new DataSourceTransactionManager(new Database().source()));
    other.executeWithoutResult(status -> {
      assertDoesNotThrow(() -> store.locked(() -> write("own")));
      assertRefused(store::onlyLocked);
    });
    assertEquals(List.of("own"), committed());
  }

  @Test
  void aReadOnlyCallerIsAccepted() {
    assertDoesNotThrow(() -> store.readOnly(() -> store.locked(this::committed)));
    assertDoesNotThrow(() -> store.readOnly(store::onlyLocked));
  }

  @Test
  void theListenersOfTheApplicationStay() {
    var manager = (DataSourceTransactionManager) template.getTransactionManager();
    assertTrue(manager.getTransactionExecutionListeners().contains(OWN_LISTENER));
  }

  private LockRequest request() {
    return LockRequest.of(applications.key);
  }

  private void writeInBlock(LockRequest request, String text) throws InterruptedException {
    client.withLock(request, lock -> write(text));
  }

  private void assertBlockRefused(Executable call) {
    var failure = assertThrows(LockException.class, call);
    assertEquals(Code.INVALID, failure.code());
    var advice = ".*Take the lock around the transaction.*LockRequest.protectsDatabase\\(false\\).";
    assertTrue(failure.getMessage().matches(advice), failure::getMessage);
  }

  @Test
  void aBlockOfTheClientIsRefusedInsideATransactionBeforeAnyRequest() throws Throwable {
    assertBlockRefused(() -> store.unlocked(() -> writeInBlock(request(), "joined")));
    afterCommit(() -> assertBlockRefused(() -> writeInBlock(request(), "finished")));
    assertEquals(0, client.leaseId());
    client.withLock(request(), lock -> template.executeWithoutResult(status -> write("around")));
    store.unlocked(() -> writeInBlock(request().protectsDatabase(false), "file"));
    assertEquals(List.of("around", "file"), committed());
  }

  @Test
  void aReentrantBlockRunsOnlyUnderALockAroundTheTransaction() throws Throwable {
    store.locked(() -> {
      writeInBlock(request().reentrant(true), "reentrant");
      writeInBlock(request().within(CurrentLock.get()), "within");
      var other = LockRequest.of(applications.key + "/other").within(CurrentLock.get());
      assertBlockRefused(() -> writeInBlock(other, "other"));
    });
    store.unlocked(() ->
        client.withLock(
            request().protectsDatabase(false),
            lock -> {
              assertBlockRefused(() -> writeInBlock(request().within(lock), "late"));
              assertRefused(() -> store.reentrant(() -> write("late")));
            }));
    assertEquals(List.of("reentrant", "within"), committed());
  }

  @Test
  void aLockThatCanOutlastTheTransactionOrRunsOnAnotherThreadIsAccepted() throws Throwable {
    var held =
        template.execute(status -> {
          var lock = client.acquireUninterruptibly(request());
          write("acquired");
          return lock;
        });
    held.close();
    store.unlocked(() ->
        client
            .withLockAsync(request(), lock -> CompletableFuture.runAsync(() -> write("future")))
            .join());
    assertEquals(List.of("acquired", "future"), committed());
  }

  @Test
  void theWorkOfALeaderOrAPartitionIsABlockOutsideTheCallersTransaction() throws Throwable {
    var caller = Thread.currentThread();
    LockClient.PartitionWork work =
        (_, lock, stop) -> {
          var own = LockRequest.of(lock.names()).within(lock);
          var other = LockRequest.of(applications.key + "/other");
          assertDoesNotThrow(() -> store.unlocked(() -> writeInBlock(own, "own")));
          assertBlockRefused(() -> store.unlocked(() -> writeInBlock(other, "other")));
          caller.interrupt();
          assertTrue(stop.await(Duration.ofMinutes(2)));
        };
    List<Executable> loops =
        List.of(
            () -> client.runAsLeader(request(), (lock, stop) -> work.run(0, lock, stop)),
            () -> client.sharePartitions(applications.key, 1, work));
    for (var loop : loops) {
      store.unlocked(() -> assertThrows(InterruptedException.class, loop));
      assertEquals(List.of("own"), committed());
      database.execute("delete from notes");
    }
  }

  private List<ThrowingSupplier<HeldLock>> acquisitions(LockRequest request) {
    return List.of(
        () -> client.acquire(request),
        () -> client.acquireUninterruptibly(request),
        () -> client.tryAcquire(request).orElseThrow(),
        () -> client.acquireAsync(request).join(),
        () -> client.tryAcquireAsync(request).join().orElseThrow(),
        () -> client.campaign(request));
  }

  private void writeAndClose(ThrowingSupplier<HeldLock> acquire, String text) throws Throwable {
    try (var _ = acquire.get()) {
      write(text);
    }
  }

  private void assertCommitRefused(Executable work) {
    var failure = assertThrows(LockException.class, () -> store.unlocked(work));
    assertEquals(Code.INVALID, failure.code());
    var advice = ".*released before the commit.*around the transaction.*protectsDatabase.*";
    assertTrue(failure.getMessage().matches(advice), failure::getMessage);
    assertEquals(List.of(), committed());
  }

  @Test
  void aTransactionDoesNotCommitAfterTheReleaseOfItsLock() {
    for (var acquire : acquisitions(request())) {
      assertCommitRefused(() -> writeAndClose(acquire, "early"));
    }
  }

  @Test
  void aLockFromBeforeTheTransactionMustNotBeReleasedInsideIt() throws Throwable {
    List<ThrowingConsumer<HeldLock>> releases =
        List.of(HeldLock::release, HeldLock::close, lock -> lock.releaseAsync().join());
    for (var release : releases) {
      var lock = client.acquire(request());
      assertCommitRefused(() -> {
        write("early");
        release.accept(lock);
      });
    }
  }

  @Test
  void aReleaseOnAnotherThreadOrInACallbackBeforeTheCommitCounts() {
    for (var acquire : acquisitions(request()).subList(0, 3)) {
      assertCommitRefused(() -> {
        write("thread");
        CompletableFuture.runAsync(acquire.get()::release).join();
      });
    }
    assertCommitRefused(() -> {
      write("callback");
      var lock = client.acquire(request());
      TransactionSynchronizationManager.registerSynchronization(
          new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean isReadOnly) {
              lock.release();
            }
          });
    });
  }

  @Test
  void aTransactionDoesNotCommitAfterTheLossOfALockThatItHasAcquired() {
    assertLost(() ->
        store.unlocked(() -> {
          write("stale");
          applications.lose(client, client.acquire(request()));
        }));
    assertEquals(List.of(), committed());
  }

  @Test
  void theRemediesForAReleaseBeforeTheCommitWork() throws Throwable {
    try (var _ = client.acquire(request())) {
      store.unlocked(() -> write("around"));
    }
    for (var acquire : acquisitions(request().protectsDatabase(false))) {
      store.unlocked(() -> writeAndClose(acquire, "file"));
    }
    assertEquals(7, committed().size());
  }

  @Test
  void aCallbackMayReleaseTheLockAfterTheCommit() throws Throwable {
    store.unlocked(() -> {
      write("listener");
      events.publishEvent(new Committed(client.acquire(request())::close));
    });
    store.unlocked(() -> {
      var lock = client.tryAcquire(request()).orElseThrow();
      write("callback");
      TransactionSynchronizationManager.registerSynchronization(
          new TransactionSynchronization() {
            @Override
            public void afterCommit() {
              lock.close();
              assertDoesNotThrow(() -> store.separately(() -> write("later")));
            }
          });
    });
    assertEquals(List.of("listener", "callback", "later"), committed());
  }

  @Test
  void aReentrantAcquireMayEndBeforeTheCommit() throws Throwable {
    try (var outer = client.acquire(request())) {
      store.unlocked(() -> writeAndClose(() -> client.acquire(request().within(outer)), "within"));
    }
    store.locked(() -> writeAndClose(() -> client.acquire(request().reentrant(true)), "again"));
    assertEquals(List.of("within", "again"), committed());
  }

  @Test
  void aReleaseFailsOnlyAWritingTransactionThatHadTheLock() throws Throwable {
    store.readOnly(() -> client.acquire(request()).close());
    var released = client.acquire(request());
    released.close();
    store.unlocked(() -> {
      released.close();
      client.acquireAsync(request()).thenAcceptAsync(HeldLock::close).join();
      write("unrelated");
    });
    assertEquals(List.of("unrelated"), committed());
  }

  @Test
  void aRollbackAfterTheReleaseKeepsTheProgramsException() {
    assertThrows(
        ArithmeticException.class,
        () ->
            store.unlocked(() -> {
              writeAndClose(() -> client.acquire(request()), "failed");
              throw new ArithmeticException();
            }));
    template.executeWithoutResult(status -> {
      client.acquireUninterruptibly(request()).close();
      status.setRollbackOnly();
    });
    assertEquals(List.of(), committed());
  }

  static class OwnClient {
    @Bean
    LockClient client() {
      return LockClient.create("127.0.0.1:1");
    }
  }

  @Test
  void theApplicationsOwnClientBeanIsCheckedToo() {
    client = applications.start(List.of(), OwnClient.class).getBean(LockClient.class);
    var request = request().waitAtMost(Duration.ZERO);
    assertBlockRefused(() -> store.unlocked(() -> writeInBlock(request, "joined")));
  }

  record Ordered(CompletableFuture<Void> done) {}

  /** Follows the remedies of the startup checks. */
  @EnableAsync
  static class Remedied {
    @Autowired Store store;

    @Async
    @TransactionalEventListener
    @WithLock("${key}")
    public void on(Ordered event) throws Throwable {
      store.unlocked(() -> event.done().complete(null));
    }

    @WithLock("${key}")
    @Transactional
    public boolean report() {
      return TransactionSynchronizationManager.isActualTransactionActive();
    }

    @WithLock("${key}")
    @Transactional
    public boolean reportNow() {
      return report();
    }
  }

  @Test
  void theRemediesOfTheStartupChecksWork() throws Throwable {
    var context =
        applications.startWithNode(List.of(), Database.class, Store.class, Remedied.class);
    assertTrue(context.getBean(Remedied.class).reportNow());
    var event = new Ordered(new CompletableFuture<>());
    context.getBean(Store.class).unlocked(() -> context.publishEvent(event));
    assertDoesNotThrow(() -> event.done().get(2, TimeUnit.MINUTES));
  }
}
