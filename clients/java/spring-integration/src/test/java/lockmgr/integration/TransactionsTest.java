package lockmgr.integration;

import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.support.TransactionSynchronizationManager.registerSynchronization;

import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import lockmgr.DatabaseWork;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.springframework.integration.transaction.PseudoTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionTemplate;

@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class TransactionsTest {
  private final LockClient client =
      LockClient.builder(System.getenv("LOCKMGR_TEST_ENDPOINT"))
          .ttl(ofMinutes(5))
          .connectTimeout(ofMinutes(2))
          .requestTimeout(ofMinutes(2))
          .connect();
  private final String key = UUID.randomUUID().toString();
  private final LockmgrLockRegistry registry = new LockmgrLockRegistry(client, "shop/");
  private final FencedLock lock = registry.obtain(key);
  private final TransactionTemplate template =
      new TransactionTemplate(new PseudoTransactionManager());

  @AfterEach
  void close() {
    client.close();
  }

  @Test
  void everyRequestInsideATransactionIsRefusedBeforeItIsSent() {
    List<Executable> requests =
        List.of(
            lock::lock,
            lock::lockInterruptibly,
            lock::tryLock,
            () -> lock.tryLock(1, TimeUnit.SECONDS),
            () -> registry.executeLocked(key, () -> 1));
    requests.forEach(request -> transact(() -> assertRefused(request)));
    assertEquals(List.of(), client.check("shop/" + key).holders());
  }

  @Test
  void aFinishedTransactionCounts() {
    assertRefused(() -> transact(afterCommit(lock::lock)));
  }

  @Test
  void aLockAroundTheTransactionCanBeEnteredButCoversNoOtherKey() {
    lock.lock();
    transact(lock::lock, lock::unlock, () -> assertRefused(registry.obtain(key + "/2")::lock));
    lock.throwIfLost();
    lock.unlock();
  }

  @Test
  void aTransactionDoesNotCommitAfterTheLastUnlock() {
    lock.lock();
    var failure = assertThrows(LockException.class, () -> transact(lock::unlock));
    var advice = ".*released before the commit.*around the.*setProtectsDatabase.*";
    assertTrue(failure.getMessage().matches(advice), failure::getMessage);
    assertEquals(List.of(), client.check("shop/" + key).holders());
    lock.lock();
    transact(afterCommit(lock::unlock));
  }

  /** The starter rolls back a transaction if one of these locks is lost. */
  @Test
  void theTransactionsOfAThreadNeedItsLockUntilTheLastUnlock() {
    lock.lock();
    lock.lock();
    lock.unlock();
    var tokens = DatabaseWork.locksOfThread().stream().map(HeldLock::token).toList();
    assertEquals(List.of(lock.token()), tokens);
    lock.unlock();
    assertEquals(List.of(), DatabaseWork.locksOfThread());
    registry.setProtectsDatabase(false);
    lock.lock();
    assertEquals(List.of(), DatabaseWork.locksOfThread());
    lock.unlock();
  }

  @Test
  void aReadOnlyTransactionIsAccepted() {
    template.setReadOnly(true);
    assertLocksInside();
  }

  @Test
  void aScopeWithoutATransactionIsAccepted() {
    template.setPropagationBehavior(PROPAGATION_NOT_SUPPORTED);
    assertLocksInside();
  }

  @Test
  void aRegistryForSomethingElseIsAccepted() {
    registry.setProtectsDatabase(false);
    assertLocksInside();
  }

  private void assertLocksInside() {
    transact(() -> assertTrue(lock.tryLock()), lock::unlock);
  }

  private void assertRefused(Executable request) {
    var failure = assertThrows(LockException.class, request);
    assertEquals(LockException.Code.INVALID, failure.code());
    var advice = ".*" + key + ".*inside a transaction.*around the.*setProtectsDatabase.*";
    assertTrue(failure.getMessage().matches(advice), failure::getMessage);
  }

  private void transact(Runnable... steps) {
    template.executeWithoutResult(status -> List.of(steps).forEach(Runnable::run));
  }

  private static Runnable afterCommit(Runnable step) {
    return () ->
        registerSynchronization(
            new TransactionSynchronization() {
              @Override
              public void afterCommit() {
                step.run();
              }
            });
  }
}
