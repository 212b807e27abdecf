package lockmgr;

import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Iterator;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;

/** How the work in the value of a function has ended so far (G7). Nothing waits for that work. */
final class ReturnedWork {
  /**
   * Limits of one search. A larger value is data, so that a function may return any number of rows.
   */
  private static final int DEPTH_MAX = 16;

  private static final int VALUES_MAX = 1_000_000;

  private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
  private int values;
  private boolean hasWork;
  private boolean isKnown = true;
  private Class<?> failure;

  private ReturnedWork() {}

  /** Never throws, because the release must follow. */
  static void note(Object value, BlockResult result, boolean hasMadeGrant) {
    try {
      var work = new ReturnedWork();
      work.search(value, 0);
      boolean hasMissedWork = work.hasWork && work.values >= VALUES_MAX;
      result.note(hasMadeGrant, work.failure, work.isKnown && !hasMissedWork);
    } catch (RuntimeException | Error unreadable) {
      result.note(hasMadeGrant, null, false);
    }
  }

  private void search(Object value, int depth) {
    values++;
    if (value instanceof CompletionStage<?> stage) {
      searchFuture(stage.toCompletableFuture(), depth);
    } else if (value instanceof Future<?> future) {
      searchFuture(future, depth);
    } else if (value instanceof Process process) {
      hasWork = true;
      if (process.isAlive()) {
        isKnown = false;
      } else if (process.exitValue() != 0) {
        fail(Process.class);
      }
    } else if (value instanceof Thread
        || value instanceof ProcessHandle
        || value instanceof BaseStream
        || value instanceof Iterator
        || value instanceof Flow.Publisher) {
      isKnown = false;
    } else if (value instanceof Collection<?> parts) {
      searchParts(value, parts, depth);
    } else if (value instanceof Map<?, ?> map) {
      searchParts(value, Arrays.asList(map.keySet(), map.values()), depth);
    } else if (value instanceof Object[] array) {
      searchParts(value, Arrays.asList(array), depth);
    } else if (value instanceof Optional<?> optional) {
      search(optional.orElse(null), depth);
    }
  }

  private void searchParts(Object container, Collection<?> parts, int depth) {
    if (depth < DEPTH_MAX && seen.add(container)) {
      for (var each = parts.iterator(); values < VALUES_MAX && each.hasNext(); ) {
        search(each.next(), depth + 1);
      }
    }
  }

  private void searchFuture(Future<?> future, int depth) {
    hasWork = true;
    if (!future.isDone()) {
      isKnown = false;
      return;
    }
    try {
      searchParts(future, Collections.singleton(future.get()), depth);
    } catch (ExecutionException failed) {
      fail((failed.getCause() == null ? failed : failed.getCause()).getClass());
    } catch (CancellationException cancelled) {
      fail(CancellationException.class);
    } catch (InterruptedException interrupt) {
      Thread.currentThread().interrupt();
      isKnown = false;
    }
  }

  private void fail(Class<?> type) {
    if (failure == null) {
      failure = type;
    }
  }
}
