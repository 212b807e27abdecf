package lockmgr.integration;

import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.support.TransactionSynchronizationManager.getSynchronizations;
import static org.springframework.transaction.support.TransactionSynchronizationManager.registerSynchronization;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.logging.Logger;
import lockmgr.LockClient;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.integration.transaction.PseudoTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionTemplate;

@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class TransactionCheckTest {
  private final LockClient client =
      LockClient.builder(System.getenv("LOCKMGR_TEST_ENDPOINT"))
          .ttl(ofMinutes(5))
          .connectTimeout(ofMinutes(2))
          .requestTimeout(ofMinutes(2))
          .connect();
  private final String key = UUID.randomUUID().toString();
  private final FencedLock lock = new LockmgrLockRegistry(client, "shop/").obtain(key);
  private final Logger logger = Logger.getLogger(LockmgrLockRegistry.class.getName());
  private final List<String> warnings = new ArrayList<>();
  private final TransactionTemplate template =
      new TransactionTemplate(new PseudoTransactionManager());

  @BeforeEach
  void collectWarnings() {
    logger.setFilter(record -> !warnings.add(record.getMessage()));
  }

  @AfterEach
  void close() {
    logger.setFilter(null);
    client.close();
  }

  @Test
  void aReleaseBeforeTheEndIsReportedOnceAndNotDelayed() {
    template.setName("Shop.add");
    for (int round = 0; round < 2; round++) {
      transact(
          lock::lock,
          lock::unlock,
          lock::lock,
          lock::unlock,
          () -> assertEquals(List.of(), client.check("shop/" + key).holders()),
          () -> assertTrue(getSynchronizations().size() <= 1));
      assertEquals(1, warnings.size());
    }
    String expected = "\"shop/" + key + "\" was taken inside the transaction Shop.add and";
    assertTrue(warnings.get(0).contains(expected), warnings::toString);
  }

  @Test
  void theEndOfAnInnerTransactionIsNotThatOfTheOuterOne() {
    transact(lock::tryLock, this::transact, lock::unlock);
    assertEquals(1, warnings.size());
  }

  @Test
  void aLockThatOutlastsItsTransactionIsNotReported() {
    Map<String, List<Runnable>> orders =
        Map.of(
            "around", List.of(lock::lock, this::transact, lock::unlock),
            "entered again inside",
                List.of(lock::lock, () -> transact(lock::lock, lock::unlock), lock::unlock),
            "released afterwards", List.of(() -> transact(lock::lock), lock::unlock),
            "released in the next one",
                List.of(() -> transact(lock::lock), () -> transact(lock::unlock)),
            "released after the commit",
                List.of(() -> transact(afterCommit(lock::unlock), lock::lock)),
            "taken after the commit",
                List.of(() -> transact(afterCommit(lock::lock), afterCommit(lock::unlock))));
    orders.forEach(
        (name, steps) -> {
          steps.forEach(Runnable::run);
          assertFalse(lock.isHeldByCurrentThread(), name);
          assertEquals(List.of(), warnings, name);
        });
  }

  @Test
  void aScopeWithoutATransactionIsNotReported() {
    template.setPropagationBehavior(PROPAGATION_NOT_SUPPORTED);
    transact(lock::lock, lock::unlock);
    assertEquals(List.of(), warnings);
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
