package lockmgr;

import static lockmgr.NodeTestBase.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.common.collect.Lists;
import io.grpc.Status;
import java.io.ByteArrayInputStream;
import java.io.File;
import java.io.IOException;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SubmissionPublisher;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import lockmgr.LockException.Code;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ServerMessage;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The results of the blocks that the shared scripts cannot express. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class BlockResultTest {
  private static final LockRequest REQUEST = LockRequest.of("a").recordResult(true);

  private record Row(Object cell) {}

  private FakeService service;
  private LockClient client;

  @BeforeEach
  void connect() throws IOException {
    service = new FakeService();
    client = NodeTestBase.patient(service.endpoint()).connect();
  }

  @AfterEach
  void stop() {
    service.holdsBack = message -> false;
    client.close();
    service.close();
  }

  private String resultOf(int number) throws InterruptedException {
    var release = service.await(ClientMessage::hasRelease, number).message().getRelease();
    var result = release.getResult();
    return !release.hasResult()
        ? "none"
        : result.getReturned() ? "returned" : result.getErrorType();
  }

  private void runAsync(Function<HeldLock, CompletionStage<Object>> function) {
    client.withLockAsync(REQUEST, function).exceptionally(failure -> null).join();
  }

  /** Ends the stage only after the function has returned it. */
  private void runStage(Consumer<CompletableFuture<Object>> end) throws InterruptedException {
    var stage = new CompletableFuture<Object>();
    var ended = client.withLockAsync(REQUEST, lock -> stage);
    NodeTestBase.until(() -> stage.getNumberOfDependents() > 0);
    end.accept(stage);
    ended.exceptionally(failure -> null).join();
  }

  @Test
  void theStageOfTheFunctionDecides() throws InterruptedException {
    runStage(stage -> stage.complete(1));
    runStage(stage -> stage.completeExceptionally(new IOException("secret")));
    runStage(stage -> stage.cancel(true));
    runAsync(lock -> CompletableFuture.supplyAsync(() -> List.of().iterator().next()));
    runAsync(lock -> {
      throw new StackOverflowError();
    });
    assertEquals("returned", resultOf(1));
    assertEquals("java.io.IOException", resultOf(2));
    assertEquals("java.util.concurrent.CancellationException", resultOf(3));
    assertEquals("java.util.NoSuchElementException", resultOf(4));
    assertEquals("java.lang.StackOverflowError", resultOf(5));
  }

  @Test
  void aValueIsASuccessUnlessItHasWorkThatHasFailedOrStillRuns()
      throws IOException, InterruptedException {
    var pending = new CompletableFuture<Object>();
    var failed = CompletableFuture.failedFuture(new IOException("secret"));
    var running = new ProcessBuilder("cat").start();
    var lazy = Lists.transform(List.of(1), row -> failed);
    List<Map.Entry<Object, String>> cases =
        List.of(
            Map.entry(List.of(1, CompletableFuture.completedStage(1)), "returned"),
            Map.entry(new ProcessBuilder("true").start().onExit().join(), "returned"),
            Map.entry(new ProcessBuilder("false").start().onExit().join(), "java.lang.Process"),
            Map.entry(List.of(pending, failed), "java.io.IOException"),
            Map.entry(pending.minimalCompletionStage(), "none"),
            Map.entry(Map.of("a", new Object[] {new FutureTask<>(() -> 1)}), "none"),
            Map.entry(CompletableFuture.completedFuture(pending), "none"),
            Map.entry(Thread.currentThread(), "none"),
            Map.entry(running, "none"),
            Map.entry(Optional.of(new Row(failed)), "java.io.IOException"),
            Map.entry(List.of(new Object(), new File("report")), "returned"),
            Map.entry(Collections.unmodifiableList(lazy), "returned"),
            Map.entry(lazy, "returned"));
    int releases = 0;
    try {
      for (var each : cases) {
        client.callWithLock(REQUEST, lock -> each.getKey());
        assertEquals(each.getValue(), resultOf(++releases), each.toString());
        runAsync(lock -> CompletableFuture.completedFuture(each.getKey()));
        assertEquals(each.getValue(), resultOf(++releases), each.toString());
      }
    } finally {
      running.destroy();
    }
  }

  @Test
  void aPublisherIsInvalidOrWithoutCoverHasNoResult() throws InterruptedException {
    Flow.Publisher<Object> publisher = subscriber -> {};
    List<Object> values =
        List.of(
            publisher,
            new SubmissionPublisher<>() {},
            List.of(1, Optional.of(new Row(publisher))),
            CompletableFuture.completedFuture(publisher));
    int releases = 0;
    for (var value : values) {
      var refusal = assertFails(Code.INVALID, () -> client.callWithLock("a", lock -> value));
      var advice = ".* has run, .*coverReturnedWork\\(false\\)";
      assertTrue(refusal.getMessage().matches(advice), refusal.getMessage());
      assertEquals("none", resultOf(++releases));
      assertFails(Code.INVALID, () -> client.callWithLock(REQUEST, lock -> value));
      assertEquals("lockmgr.LockException", resultOf(++releases));
      var future = client.withLockAsync(REQUEST, lock -> CompletableFuture.completedFuture(value));
      assertFails(Code.INVALID, () -> Futures.join(future));
      assertEquals("lockmgr.LockException", resultOf(++releases));
      var uncovered = REQUEST.coverReturnedWork(false).reentrant(false);
      assertSame(value, client.callWithLock(uncovered, lock -> value));
      assertEquals("none", resultOf(++releases));
    }
  }

  @Test
  void streamsAreReturnedUnread() throws InterruptedException {
    assertEquals(List.of(1), client.callWithLock(REQUEST, lock -> Stream.of(1)).toList());
    assertEquals(
        7, client.callWithLock(REQUEST, lock -> new ByteArrayInputStream(new byte[] {7})).read());
    assertEquals(List.of("returned", "returned"), List.of(resultOf(1), resultOf(2)));
  }

  @Test
  void aFunctionThatReleasesItsLockHasNoResult() throws InterruptedException {
    client.withLock(REQUEST, HeldLock::release);
    client.callWithLock(REQUEST, this::leaveToEntry).close();
    assertEquals(List.of("none", "none"), List.of(resultOf(1), resultOf(2)));
  }

  private HeldLock leaveToEntry(HeldLock outer) throws InterruptedException {
    var entry = client.acquire(LockRequest.of("a").within(outer));
    outer.release();
    return entry;
  }

  @Test
  void theOptionCanBeTurnedOffAgain() throws InterruptedException {
    assertFails(Code.INVALID, () -> client.acquireAsync(REQUEST));
    assertFails(Code.INVALID, () -> client.campaign(REQUEST));
    client.acquire(REQUEST.recordResult(false)).close();
    assertEquals("none", resultOf(1));
  }

  @Test
  void aLongNameOfAClassIsCut() throws InterruptedException {
    class AnExceptionWithANameThatIsSoLongThatItDoesNotFitIntoAResult extends Exception {
      private static final long serialVersionUID = 1;

      final class AndOneInsideItThatMakesTheWholeNameLongerThanTheLimit extends Exception {
        private static final long serialVersionUID = 1;
      }
    }
    var outer = new AnExceptionWithANameThatIsSoLongThatItDoesNotFitIntoAResult();
    Exception failure = outer.new AndOneInsideItThatMakesTheWholeNameLongerThanTheLimit();
    assertThrows(
        failure.getClass(),
        () ->
            client.withLock(
                REQUEST,
                lock -> {
                  throw failure;
                }));
    assertEquals(failure.getClass().getName().substring(0, 128), resultOf(1));
  }

  @Test
  void aQueryStaysBehindAForbiddenReleaseThatIsSentAgain() throws InterruptedException {
    service.holdsBack = ClientMessage::hasRelease;
    client.withLock(REQUEST.waitForRelease(false), lock -> {});
    var verify = ClientMessage.newBuilder();
    verify.getVerifyBuilder().setLock("a");
    var verified = ((Client) client).call(verify.build(), null, NodeTestBase.LONG, null);
    var forbidden = ServerMessage.newBuilder();
    forbidden
        .getErrorBuilder()
        .setCode(Status.Code.PERMISSION_DENIED.value())
        .setReason("forbidden");
    service.await(ClientMessage::hasRelease, 1).respond(forbidden);
    var again = service.await(ClientMessage::hasRelease, 2);
    assertEquals(List.of(), service.calls(ClientMessage::hasVerify));
    service.respond(again);
    verified.join();
  }
}
