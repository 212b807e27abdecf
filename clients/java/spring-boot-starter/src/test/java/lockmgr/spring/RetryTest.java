package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockException.Code;
import lockmgr.LockRequest;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.retry.RetryCallback;
import org.springframework.retry.RetryContext;
import org.springframework.retry.RetryListener;
import org.springframework.retry.annotation.Backoff;
import org.springframework.retry.annotation.EnableRetry;
import org.springframework.retry.annotation.Retryable;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class RetryTest {
  @RegisterExtension final Applications applications = new Applications();

  private final RuntimeException failure = new IllegalStateException("the job has failed");
  private final List<Long> tokens = new CopyOnWriteArrayList<>();
  private Jobs jobs;
  private Pauses pauses;
  private LockClient client;

  @EnableRetry
  @EnableAsync
  static class Features {}

  /** Runs between the attempts. */
  static class Pauses implements RetryListener {
    Consumer<Throwable> afterFailure = failure -> {};

    @Override
    public <T, E extends Throwable> void onError(
        RetryContext context, RetryCallback<T, E> callback, Throwable failure) {
      afterFailure.accept(failure);
    }
  }

  @Retryable(backoff = @Backoff(1))
  static class Jobs {
    @WithLock(value = "${key}", skipIfBusy = true, holdAtLeast = "10m", recordResult = true)
    public void nightly(Runnable work) {
      work.run();
    }

    @Async
    @WithLock(value = "${key}", skipIfBusy = true, holdAtLeast = "10m")
    public void inBackground(Runnable work) {
      work.run();
    }

    @WithLock(value = "${key}", skipIfBusy = true)
    public void frequent(Runnable work) {
      work.run();
    }
  }

  @BeforeEach
  void start() {
    var context = applications.startWithNode(List.of(), Features.class, Pauses.class, Jobs.class);
    jobs = context.getBean(Jobs.class);
    pauses = context.getBean(Pauses.class);
    client = context.getBean(LockClient.class);
  }

  private void failUntil(int attempt) {
    tokens.add(CurrentLock.get().token());
    if (tokens.size() < attempt) {
      throw failure;
    }
  }

  @Test
  void allAttemptsRunUnderOneGrantAndTheLastFailureIsThrown() {
    assertSame(
        failure, assertThrows(RuntimeException.class, () -> jobs.nightly(() -> failUntil(9))));
    assertEquals(3, tokens.size());
    assertEquals(1, Set.copyOf(tokens).size());
    assertEquals(List.of(), client.check(applications.key).holders());
  }

  @Test
  void theNextCallIsStillSkipped() {
    jobs.nightly(() -> failUntil(2));
    jobs.nightly(() -> failUntil(0));
    assertEquals(2, tokens.size());
  }

  @Test
  void theAttemptsOfAnAsyncMethodRun() {
    var done = new CompletableFuture<>();
    jobs.inBackground(
        () -> {
          failUntil(3);
          done.complete(null);
        });
    done.join();
    assertEquals(1, Set.copyOf(tokens).size());
  }

  @Test
  void noAttemptRunsAfterTheSharedGrantIsLost() {
    Runnable work =
        () -> {
          tokens.add(CurrentLock.get().token());
          applications.lose(client, CurrentLock.get());
        };
    var lost = assertThrows(LockException.class, () -> jobs.nightly(work));
    assertEquals(Code.LOST, lost.code());
    assertEquals(1, tokens.size());
  }

  @Test
  void aFailedRequestIsRetriedToo() {
    var seen = new ArrayList<Code>();
    pauses.afterFailure = thrown -> seen.add(((LockException) thrown).code());
    client.close();
    assertThrows(LockException.class, () -> jobs.nightly(() -> failUntil(0)));
    assertEquals(List.of(Code.CLOSED, Code.CLOSED, Code.CLOSED), seen);
  }

  @Test
  void withoutAMinimumHoldEachAttemptHasItsOwnGrant() {
    jobs.frequent(() -> failUntil(3));
    assertEquals(3, Set.copyOf(tokens).size());
  }

  @Test
  void aBusyLockHidesNoFailedAttempt() {
    var other = LockRequest.of(applications.key);
    pauses.afterFailure = thrown -> client.tryAcquireAsync(other).join();
    assertSame(
        failure, assertThrows(RuntimeException.class, () -> jobs.frequent(() -> failUntil(9))));
    assertEquals(1, tokens.size());
  }
}
