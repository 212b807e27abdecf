package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.List;
import java.util.logging.Level;
import javax.sql.DataSource;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockException.Code;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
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
  @RegisterExtension final Applications applications = new Applications();

  private ApplicationEventPublisher events;
  private Store store;
  private JdbcTemplate database;
  private LockClient client;

  @EnableTransactionManagement
  static class Database {
    @Bean
    DataSource source() {
      var builder = new EmbeddedDatabaseBuilder().setType(EmbeddedDatabaseType.H2);
      return builder.generateUniqueName(true).build();
    }

    @Bean
    DataSourceTransactionManager transactions(DataSource source) {
      return new DataSourceTransactionManager(source);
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
    public void onlyLocked() {}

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
    assertLost(
        () ->
            store.locked(
                () -> {
                  write("stale");
                  lose();
                  store.separately(() -> write("failure"));
                }));
    assertEquals(List.of("failure"), committed());
  }

  @Test
  void aCheckedExceptionCommitsOnlyUnderAHeldLock() {
    Executable fail =
        () -> {
          write(CurrentLock.get().isHeld() ? "held" : "stale");
          throw new IOException();
        };
    assertThrows(IOException.class, () -> store.locked(fail));
    assertLost(
        () ->
            store.locked(
                () -> {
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
    assertLost(
        () ->
            store.locked(
                () -> TransactionSynchronizationManager.registerSynchronization(listener)));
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
        () -> store.unlocked(() -> assertLost(() -> store.locked(stale))));
    assertEquals(List.of(), committed());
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
    store.locked(
        () -> {
          write("early");
          CurrentLock.get().release();
        });
    assertEquals(List.of("early"), committed());
  }

  @Test
  void onlyAMethodThatJoinsTheTransactionOfItsCallerIsWarnedOf() throws Throwable {
    store.unlocked(() -> store.lockedSeparately(() -> write("separate")));
    assertEquals(List.of(), applications.logged(Level.WARNING));
    store.unlocked(() -> store.locked(() -> write("joined")));
    var warnings = applications.logged(Level.WARNING);
    assertEquals(1, warnings.size());
    assertTrue(warnings.get(0).contains("released before its end"), warnings::toString);
    var advice = ".*around the transaction.*@Async.*REQUIRES_NEW.*connection pool.*";
    assertTrue(warnings.get(0).matches(advice), warnings::toString);
  }

  private void afterCommit(Executable work) throws Throwable {
    store.unlocked(() -> events.publishEvent(new Committed(work)));
  }

  @Test
  void aListenerThatJoinsAFinishedTransactionGetsAWarning() throws Throwable {
    afterCommit(() -> store.lockedSeparately(() -> write("separate")));
    assertEquals(List.of("separate"), committed());
    afterCommit(store::lockedReader);
    assertEquals(List.of(), applications.logged(Level.WARNING));
    afterCommit(() -> store.locked(() -> write("joined")));
    var warnings = applications.logged(Level.WARNING);
    assertEquals(1, warnings.size());
    assertTrue(warnings.get(0).contains("Store.unlocked and released"), warnings::toString);
  }

  @Test
  void aCallerWithAnotherTransactionManagerGetsNoWarning() {
    var other = new TransactionTemplate(new DataSourceTransactionManager(new Database().source()));
    other.executeWithoutResult(
        status -> assertDoesNotThrow(() -> store.locked(() -> write("own"))));
    other.executeWithoutResult(status -> store.lockedOutside());
    assertEquals(List.of(), applications.logged(Level.WARNING));
  }

  @Test
  void aReadOnlyCallerGetsNoWarning() throws Throwable {
    store.readOnly(() -> store.locked(this::committed));
    store.readOnly(store::onlyLocked);
    assertEquals(List.of(), applications.logged(Level.WARNING));
  }
}
