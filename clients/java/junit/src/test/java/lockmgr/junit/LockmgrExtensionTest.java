package lockmgr.junit;

import static java.util.stream.Collectors.toSet;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockClientBuilder;
import lockmgr.LockInfo;
import lockmgr.LockRequest;
import lockmgr.LossReason;
import lockmgr.internal.RawCalls;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ForceReleaseRequest;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

@Tag("node")
@Timeout(300)
class LockmgrExtensionTest {
  private static final Duration LONG = Duration.ofMinutes(10);
  static final String SERVER =
      System.getenv().getOrDefault("LOCKMGR_SERVER", "../../../dist/src/cli/main.js");

  @RegisterExtension static final LockmgrExtension NODE = with("LOCKMGR_SERVER", SERVER);

  private final LockClient client = NODE.client();

  private static LockmgrExtension with(String variable, String value) {
    return new LockmgrExtension(Map.of(variable, value), LockmgrExtensionTest::bePatient);
  }

  static LockClientBuilder bePatient(LockClientBuilder builder) {
    return builder.ttl(LONG).connectTimeout(LONG).requestTimeout(LONG);
  }

  private CompletableFuture<HeldLock> queueFor(String name) throws InterruptedException {
    var queued = new CountDownLatch(1);
    var waiter = client.acquireAsync(LockRequest.of(name).onQueued(position -> queued.countDown()));
    queued.await();
    return waiter;
  }

  private void assertFree(String name) {
    assertEquals(new LockInfo(name, List.of(), List.of(), 0, 0), client.check(name));
  }

  @AfterEach
  void reset() throws InterruptedException {
    NODE.reset();
  }

  @Test
  void lockThatIsTakenAwayIsFreeDespiteDelayAndMinimumHold() throws InterruptedException {
    for (var name : List.of("a/b c%2F+ü:verify", "..")) {
      var lock =
          client.acquire(LockRequest.of(name).lockDelay(Duration.ofMinutes(1)).holdAtLeast(LONG));
      NODE.takeAway(name);
      assertFree(name);
      assertTrue(lock.awaitEnd(LONG));
      assertEquals(Optional.of(LossReason.FORCED), lock.lossReason());
    }
  }

  @Test
  void lockThatIsTakenAwayPassesToItsWaiter() throws Exception {
    client.acquire("a");
    var waiter = queueFor("a");
    NODE.takeAway("a");
    assertTrue(client.verify("a", waiter.get().token()).current());
  }

  @Test
  void freeLockCannotBeTakenAway() {
    var error = assertThrows(IllegalStateException.class, () -> NODE.takeAway("a"));
    assertEquals("cannot take away lock \"a\": it is not held", error.getMessage());
  }

  @Test
  void callsWaitWhileTheNodeIsCutOff() throws Exception {
    client.acquire("a");
    NODE.cutOff();
    var next = client.acquireAsync("a");
    NODE.takeAway("a");
    assertThrows(TimeoutException.class, () -> next.get(300, TimeUnit.MILLISECONDS));
    NODE.reconnect();
    assertTrue(next.get().isHeld());
  }

  @Test
  void ownClientLosesItsLockWhileCutOffAndWorksAfterReset() throws Exception {
    var builder = bePatient(LockClient.builder(NODE.endpoint()));
    try (var own = builder.ttl(Duration.ofSeconds(2)).connect()) {
      var lock = own.acquire("a");
      NODE.cutOff();
      assertTrue(lock.awaitEnd(LONG));
      assertTrue(lock.lossReason().isPresent());
      NODE.reset();
      assertTrue(own.acquire("a").token() > lock.token());
    }
  }

  @Test
  void resetLeavesNoLockWaiterDelayOrMinimumHold() throws Exception {
    var held = client.acquire(LockRequest.of("held").lockDelay(Duration.ofMinutes(1)));
    var waiter = queueFor("held");
    client.acquire(LockRequest.of("nightly").holdAtLeast(LONG)).close();
    client.acquire(LockRequest.of("delayed").lockDelay(Duration.ofMinutes(1)));
    var force = ForceReleaseRequest.newBuilder().setLock("delayed").setReason("an operator");
    var message = ClientMessage.newBuilder().setForceRelease(force).build();
    ((RawCalls) client).call(message, null, LONG, null).join();
    for (var name : List.of("nightly", "delayed")) {
      assertEquals(1, client.check(name).delays().size(), name);
    }
    NODE.cutOff();
    NODE.reset();
    List.of("held", "nightly", "delayed").forEach(this::assertFree);
    assertTrue(held.awaitEnd(LONG));
    assertThrows(ExecutionException.class, waiter::get);
  }

  @Test
  void runningNodeWithoutDevIsUsedButNotReset() throws Exception {
    // With ?grpc, the HTTP port is not used.
    String endpoint = System.getenv("LOCKMGR_TEST_ENDPOINT");
    var running = with("LOCKMGR_TEST_NODE", "http://" + endpoint + "?grpc=" + endpoint);
    String name = "java/" + UUID.randomUUID();
    try {
      running.enter("test", true);
      var lock = running.client().acquire(name);
      var error = assertThrows(IllegalStateException.class, running::reset);
      assertTrue(error.getMessage().endsWith("was not started with --dev"), error.getMessage());
      assertTrue(running.client().verify(name, lock.token()).current());
      running.takeAway(name);
      assertTrue(lock.awaitEnd(LONG));
    } finally {
      running.leave("test");
    }
  }

  @Test
  void runningDevNodeIsFoundByItsUrlAndKeepsRunning() throws Exception {
    var server = new ProcessBuilder(SERVER, "serve", "--dev").start();
    try {
      String url = server.inputReader().readLine().replaceAll(".*\"(http://[^\"]+).*", "$1");
      var running = with("LOCKMGR_TEST_NODE", url);
      running.enter("test", true);
      var lock = running.client().acquire("a");
      running.reset();
      assertTrue(lock.awaitEnd(LONG));
      running.client().acquire(LockRequest.of("b").holdAtLeast(LONG)).close();
      running.leave("test");
      running.enter("next", true);
      assertEquals(1, running.client().check("b").delays().size(), "only reset clears this node");
      running.leave("next");
      assertTrue(server.isAlive());
    } finally {
      server.toHandle().destroy();
      server.waitFor();
    }
  }

  @Test
  void clientAtTheDirectEndpointTakesOverDuringTheCut() throws Exception {
    var builder = bePatient(LockClient.builder(NODE.endpoint())).ttl(Duration.ofSeconds(2));
    try (var first = builder.connect();
        var second = bePatient(LockClient.builder(NODE.directEndpoint())).connect()) {
      var lock = first.acquire("a");
      NODE.cutOff();
      assertTrue(second.acquire("a").token() > lock.token());
      assertFalse(lock.isHeld());
      NODE.reconnect();
    }
  }

  @Test
  void nextClassHasTheSameEndpointsWithoutWhatWasLeftBehind() throws Exception {
    var first = with("LOCKMGR_SERVER", SERVER);
    var second = with("LOCKMGR_SERVER", SERVER);
    first.enter("class", true);
    var endpoints = List.of(first.endpoint(), first.directEndpoint());
    try (var application = bePatient(LockClient.builder(first.endpoint())).connect()) {
      var held = application.acquire(LockRequest.of("held").lockDelay(LONG));
      var queued = new CountDownLatch(1);
      var waiter =
          application.acquireAsync(LockRequest.of("held").onQueued(at -> queued.countDown()));
      queued.await();
      // They fill more than one page of the list of locks.
      for (int batch = 0; batch < 3; batch++) {
        var request = LockRequest.of("nightly/" + batch);
        for (int job = 0; job < 60; job++) {
          request = request.and("nightly/" + batch + "/" + job);
        }
        application.acquire(request.holdAtLeast(LONG)).close();
      }
      first.leave("class");
      second.enter("class", true);
      assertEquals(endpoints, List.of(second.endpoint(), second.directEndpoint()));
      var next = application.tryAcquire(LockRequest.of("held", "nightly/2/9").task("next"));
      assertTrue(next.orElseThrow().token() > held.token());
      assertThrows(ExecutionException.class, waiter::get);
    } finally {
      second.leave("class");
    }
  }

  @Test
  void extensionsThatAreInUseAtOnceHaveANodeEach() throws Exception {
    var lock = client.acquire("a");
    var other = with("LOCKMGR_SERVER", SERVER);
    other.enter("test", true);
    assertNotEquals(NODE.endpoint(), other.endpoint());
    assertTrue(other.client().tryAcquire("a").isPresent());
    other.cutOff();
    assertTrue(client.verify("a", lock.token()).current());
    other.leave("test");
  }

  @Test
  void blockThatATestLeavesRunningDoesNotDelayItsEnd() throws Exception {
    var other =
        new LockmgrExtension(
            Map.of("LOCKMGR_SERVER", SERVER), builder -> bePatient(builder).closeTimeout(LONG));
    other.enter("test", true);
    var held = new CompletableFuture<HeldLock>();
    other
        .client()
        .withLockAsync(
            LockRequest.of("a"),
            lock -> {
              held.complete(lock);
              return new CompletableFuture<>();
            });
    var lock = held.get();
    other.leave("test");
    assertEquals(Optional.of(LossReason.CLOSED), lock.lossReason());
  }

  @Test
  void ownNodeRunsFromTheFirstUserToTheLast() throws Exception {
    var before = ProcessHandle.current().children().collect(toSet());
    var own = with("LOCKMGR_SERVER", SERVER).withOwnNode();
    own.enter("class", true);
    own.enter("test", true);
    own.leave("test");
    var started = ProcessHandle.current().children().filter(c -> !before.contains(c)).toList();
    assertEquals(1, started.size());
    own.cutOff();
    own.leave("class");
    assertFalse(started.get(0).isAlive());
    assertThrows(IllegalStateException.class, own::client);
  }
}
