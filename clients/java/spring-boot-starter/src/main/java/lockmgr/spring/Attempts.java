package lockmgr.spring;

import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.stream.Stream;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockRequest;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.util.ReflectionUtils;

/**
 * What the attempts of one call share, if a retry annotation repeats a method with {@code
 * skipIfBusy}. A skip looks like a success to the retry, so it must not follow a failed attempt.
 * And a minimum hold would lock the second attempt out, so the attempts then share one grant.
 *
 * <p>The first attempt requests that grant, so the retry also covers an outage of the service.
 */
final class Attempts implements AutoCloseable {
  private static final Set<String> RETRY_ANNOTATIONS =
      Set.of(
          "org.springframework.retry.annotation.Retryable",
          "org.springframework.resilience.annotation.Retryable",
          "io.github.resilience4j.retry.annotation.Retry");

  private CompletableFuture<Void> ended = new CompletableFuture<>();
  private CompletableFuture<Void> released = CompletableFuture.completedFuture(null);
  private HeldLock lock;

  /** Why the latest attempt that ran has failed, or null. It is the result of the run. */
  Throwable failure;

  static boolean areDeclared(Class<?> type, Method method) {
    return Stream.<AnnotatedElement>of(method, type)
        .map(element -> MergedAnnotations.from(element, SearchStrategy.TYPE_HIERARCHY))
        .anyMatch(annotations -> RETRY_ANNOTATIONS.stream().anyMatch(annotations::isPresent));
  }

  /** Returns a request that enters the shared grant, after waiting for it if necessary. */
  LockRequest enter(LockClient client, LockRequest request) throws InterruptedException {
    if (lock == null) {
      var granted = new CompletableFuture<HeldLock>();
      var end = new CompletableFuture<Void>();
      var block =
          client.withLockAsync(
              request,
              held -> {
                granted.complete(held);
                return end;
              });
      if (block == null) {
        return request; // The client is a mock, which the caller reports.
      }
      try {
        CompletableFuture.anyOf(granted, block).get();
      } catch (ExecutionException refusal) {
        ReflectionUtils.rethrowRuntimeException(refusal.getCause());
      } catch (InterruptedException interrupt) {
        block.cancel(false);
        end.completeExceptionally(interrupt);
        throw interrupt;
      }
      ended = end;
      released = block;
      lock = granted.join();
    }
    lock.throwIfLost();
    return request.within(lock).reentrant(true);
  }

  /** Waits for the release. Each attempt has already reported its own failure or loss. */
  @Override
  public void close() {
    if (failure == null) {
      ended.complete(null);
    } else {
      ended.completeExceptionally(failure);
    }
    released.exceptionally(reported -> null).join();
  }
}
