package lockmgr;

import static lockmgr.NodeTestBase.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import lockmgr.LockException.Code;
import lockmgr.internal.RawCalls;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Types.Ending;
import lockmgr.v1.Types.EventKind;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What follows a release that the program has not waited for, while its response is held back. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class UnawaitedReleaseTest {
  private static final Predicate<ClientMessage> ACQUIRE = ClientMessage::hasAcquire;
  private static final Predicate<ClientMessage> RELEASE = ClientMessage::hasRelease;
  private static final LockRequest REQUEST = LockRequest.of("a").waitForRelease(false);

  private FakeService service;
  private LockClient client;

  @BeforeEach
  void connect() throws IOException {
    service = new FakeService();
    service.holdsBack = RELEASE;
    client = NodeTestBase.patient(service.endpoint()).connect();
  }

  @AfterEach
  void stop() {
    service.holdsBack = message -> false;
    service.calls(RELEASE).forEach(service::respond);
    client.close();
    service.close();
  }

  @Test
  void renewalOfAnAdapterDoesNotWait() throws Exception {
    client.withLock(REQUEST, lock -> {});
    var renew = ClientMessage.newBuilder();
    renew.getRenewBuilder().setLeaseId(FakeService.LEASE + 1);
    ((RawCalls) client).call(renew.build(), null, NodeTestBase.LONG, null);
    client.acquire("b");
    service.await(ACQUIRE, 2);
    assertEquals(1, service.calls(it -> it.getRenew().equals(renew.getRenew())).size());
  }

  @ParameterizedTest
  @CsvSource({"ENDING_FORCED, FORCED", "ENDING_EXPIRED, EXPIRED"})
  void lateLossReachesTheListenersOfAnAsyncScope(Ending how, LossReason reason) throws Exception {
    var lock = client.withLockAsync(REQUEST, CompletableFuture::completedFuture).get();
    var told = new CompletableFuture<LossReason>();
    lock.onLost(told::complete);
    assertEquals(Optional.empty(), lock.lossReason());
    var released = ServerMessage.newBuilder();
    released.getReleasedBuilder().setHow(how);
    service.await(RELEASE, 1).respond(released);
    assertEquals(reason, told.get());
    assertEquals(Optional.of(reason), lock.lossReason());
  }

  @Test
  void expiryOfTheLeaseBeforeTheResponseIsALateLoss() throws Exception {
    var told = new CompletableFuture<LossReason>();
    client.withLock(REQUEST, lock -> lock.onLost(told::complete));
    var events = ServerMessage.newBuilder();
    var event = events.getEventsBuilder().addEventsBuilder();
    event.setKind(EventKind.EVENT_KIND_EXPIRED).setLeaseId(FakeService.LEASE);
    service.await(ClientMessage::hasHello, 1).respond(events);
    assertEquals(LossReason.EXPIRED, told.get());
  }

  @Test
  void lossBeforeTheEndOfTheScopeIsStillThrown() {
    assertFails(
        Code.LOST,
        () -> client.withLock(REQUEST, lock -> ((Entry) lock).grant.lose(GrantState.Loss.FORCED)));
  }

  @Test
  void methodsWithoutAScopeRejectTheOption() {
    assertFails(Code.INVALID, () -> client.acquire(REQUEST));
    assertFails(Code.INVALID, () -> client.tryAcquireAsync(REQUEST));
  }
}
