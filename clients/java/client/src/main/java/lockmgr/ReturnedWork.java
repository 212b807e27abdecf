package lockmgr;

import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.regex.Pattern;

/**
 * Finds the futures, processes and threads in the value of a function that have failed or still run
 * (G7). Nothing waits for them. Also finds lazy work, which only a subscriber would start. Every
 * other value is a success.
 */
final class ReturnedWork {
  /** The classes of the JDK that wrap any other collection, and do not show which. */
  private static final Pattern VIEWS =
      Pattern.compile(
          "java\\.util\\.(Collections\\$(?!Empty|Singleton|Copies)|Abstract|ReverseOrder|Sequenced)");

  /** By name, because the client depends on none of these libraries. */
  private static final Set<String> LAZY_TYPES =
      Set.of(
          "java.util.concurrent.Flow$Publisher",
          "org.reactivestreams.Publisher",
          "io.reactivex.CompletableSource",
          "io.reactivex.MaybeSource",
          "io.reactivex.ObservableSource",
          "io.reactivex.SingleSource",
          "io.reactivex.rxjava3.core.CompletableSource",
          "io.reactivex.rxjava3.core.MaybeSource",
          "io.reactivex.rxjava3.core.ObservableSource",
          "io.reactivex.rxjava3.core.SingleSource",
          "io.smallrye.mutiny.Uni",
          "kotlin.sequences.Sequence",
          "kotlinx.coroutines.flow.Flow",
          "rx.Completable",
          "rx.Observable",
          "rx.Single");

  private static final ClassValue<Boolean> IS_LAZY =
      new ClassValue<>() {
        @Override
        protected Boolean computeValue(Class<?> type) {
          return LAZY_TYPES.contains(type.getName())
              || type.getSuperclass() != null && get(type.getSuperclass())
              || Arrays.stream(type.getInterfaces()).anyMatch(this::get);
        }
      };

  private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
  private final Deque<Object> left = new ArrayDeque<>();
  private boolean isRunning;
  private Class<?> failure;
  private Class<?> lazy;

  private ReturnedWork(Object value) {
    add(value);
    while (!left.isEmpty()) {
      try {
        search(left.remove());
      } catch (ReflectiveOperationException | RuntimeException unreadable) {
        // For example a record of a closed module. It shows no work.
      }
    }
  }

  /** Returns the value of a function, unless it has work that would begin after the release. */
  static <T> T requireNotLazy(LockRequest request, T value) {
    if (value == null || !request.options.coversReturnedWork) {
      return value;
    }
    var lazy = new ReturnedWork(value).lazy;
    if (lazy != null) {
      throw Checks.invalid(
          ("the function under the lock %s has run, and its effects remain, but it has returned a"
                  + " %s, whose work would run after the release. Finish that work in the function,"
                  + " or use withLockAsync with a stage that ends with it, such as mono.toFuture()."
                  + " If it does not need the lock, set LockRequest.coverReturnedWork(false)")
              .formatted(request, lazy.getName()));
    }
    return value;
  }

  /** Never throws, because the release must follow. */
  static void note(Object value, BlockResult result, boolean hasMadeGrant) {
    try {
      var work = new ReturnedWork(value);
      result.note(hasMadeGrant, work.failure, !work.isRunning && work.lazy == null);
    } catch (Error unfinished) {
      result.note(hasMadeGrant, null, false);
    }
  }

  private void add(Object value) {
    if (value != null && mayHaveWork(value) && seen.add(value)) {
      left.add(value);
    }
  }

  /** Keeps plain values out of the search, so a list of a million entities needs no memory. */
  private static boolean mayHaveWork(Object value) {
    return value instanceof CompletionStage
        || value instanceof Future
        || value instanceof Thread
        || value instanceof Process
        || value instanceof Object[]
        || value instanceof Optional
        || value instanceof Collection
        || value instanceof Map
        || value instanceof Record
        || IS_LAZY.get(value.getClass());
  }

  /** A collection of a library may be lazy, and reading it would run its work. */
  private static boolean canRead(Class<?> collection) {
    return collection.getClassLoader() == null && !VIEWS.matcher(collection.getName()).lookingAt();
  }

  private void search(Object value) throws ReflectiveOperationException {
    var type = value.getClass();
    if (value instanceof CompletionStage<?> stage) {
      searchFuture(stage.toCompletableFuture());
    } else if (value instanceof Future<?> future) {
      searchFuture(future);
    } else if (IS_LAZY.get(type)) {
      lazy = type;
    } else if (value instanceof Thread thread) {
      isRunning |= thread.isAlive();
    } else if (value instanceof Process process) {
      if (process.isAlive()) {
        isRunning = true;
      } else if (process.exitValue() != 0) {
        fail(Process.class);
      }
    } else if (value instanceof Object[] array) {
      Arrays.asList(array).forEach(this::add);
    } else if (value instanceof Optional<?> optional) {
      optional.ifPresent(this::add);
    } else if (value instanceof Collection<?> parts && canRead(type)) {
      parts.forEach(this::add);
    } else if (value instanceof Map<?, ?> map && canRead(type)) {
      map.keySet().forEach(this::add);
      map.values().forEach(this::add);
    } else if (value instanceof Record) {
      for (var component : type.getRecordComponents()) {
        var field = type.getDeclaredField(component.getName());
        field.setAccessible(true);
        add(field.get(value));
      }
    }
  }

  private void searchFuture(Future<?> future) {
    if (!future.isDone()) {
      isRunning = true;
      return;
    }
    try {
      add(future.get());
    } catch (ExecutionException failed) {
      fail((failed.getCause() == null ? failed : failed.getCause()).getClass());
    } catch (CancellationException cancelled) {
      fail(CancellationException.class);
    } catch (InterruptedException interrupt) {
      Thread.currentThread().interrupt();
      isRunning = true;
    }
  }

  private void fail(Class<?> type) {
    if (failure == null) {
      failure = type;
    }
  }
}
