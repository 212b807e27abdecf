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
 * (G7). Nothing waits for them. Every other value is a success.
 */
final class ReturnedWork {
  /** The classes of the JDK that wrap any other collection, and do not show which. */
  private static final Pattern VIEWS =
      Pattern.compile(
          "java\\.util\\.(Collections\\$(?!Empty|Singleton|Copies)|Abstract|ReverseOrder|Sequenced)");

  private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
  private final Deque<Object> left = new ArrayDeque<>();
  private boolean isRunning;
  private Class<?> failure;

  private ReturnedWork() {}

  /** Never throws, because the release must follow. */
  static void note(Object value, BlockResult result, boolean hasMadeGrant) {
    try {
      var work = new ReturnedWork();
      work.add(value);
      while (!work.left.isEmpty()) {
        try {
          work.search(work.left.remove());
        } catch (ReflectiveOperationException | RuntimeException unreadable) {
          // For example a record of a closed module. It shows no work.
        }
      }
      result.note(hasMadeGrant, work.failure, !work.isRunning);
    } catch (Error unfinished) {
      result.note(hasMadeGrant, null, false);
    }
  }

  private void add(Object value) {
    if (value != null && !(value instanceof String || value instanceof Number) && seen.add(value)) {
      left.add(value);
    }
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
