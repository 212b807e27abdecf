package lockmgr;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.file.Path;
import java.time.temporal.TemporalAccessor;
import java.time.temporal.TemporalAmount;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Date;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * How the work in the value of a function has ended so far (G7). Nothing waits for that work.
 *
 * <p>Only plain data and work that has ended well are a success. Any other object may be work that
 * has yet to run, such as a {@code Mono}, and nothing tells that from an entity.
 */
final class ReturnedWork {
  /** The classes of the JDK that wrap any other collection, and do not show which. */
  private static final Pattern VIEWS =
      Pattern.compile(
          "java\\.util\\.(Collections\\$(?!Empty|Singleton|Copies)|Abstract|ReverseOrder|Sequenced)");

  private final Map<Class<?>, Boolean> readable = new HashMap<>();
  private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
  private final Set<Class<?>> plainRecords = new HashSet<>();
  private final Deque<Object> left = new ArrayDeque<>();
  private boolean isRunning;
  private Class<?> opaque;
  private Class<?> failure;

  private ReturnedWork() {}

  /**
   * Never throws, because the release must follow.
   *
   * @return the type of a part that is neither data nor known work, if that leaves the result
   *     unknown, or else null
   */
  static Class<?> note(Object value, BlockResult result, boolean hasMadeGrant) {
    try {
      var work = new ReturnedWork();
      work.add(value);
      while (!work.left.isEmpty()) {
        work.search(work.left.remove());
      }
      result.note(hasMadeGrant, work.failure, !work.isRunning && work.opaque == null);
      return work.failure == null ? work.opaque : null;
    } catch (ReflectiveOperationException | RuntimeException | Error unreadable) {
      result.note(hasMadeGrant, null, false);
      return value == null ? null : value.getClass();
    }
  }

  private void add(Object value) {
    if (value != null && !isScalar(value) && seen.add(value)) {
      left.add(value);
    }
  }

  private static boolean isScalar(Object value) {
    var type = value.getClass();
    if (!isOfJdk(type)) {
      // A function of Kotlin that returns nothing returns Unit.
      return value instanceof Enum || "kotlin.Unit".equals(type.getName());
    }
    return value instanceof String
        || value instanceof Number
        || value instanceof Boolean
        || value instanceof Character
        || value instanceof Enum
        || value instanceof UUID
        || value instanceof Path
        || value instanceof Date
        || value instanceof TemporalAccessor
        || value instanceof TemporalAmount
        || (type.isArray() && type.getComponentType().isPrimitive());
  }

  private static boolean isOfJdk(Class<?> type) {
    return type.getClassLoader() == null || "java.sql".equals(type.getModule().getName());
  }

  /** A collection of a library may be lazy, and reading it would run its work. */
  private boolean canRead(Class<?> collection) {
    return readable.computeIfAbsent(
        collection, type -> isOfJdk(type) && !VIEWS.matcher(type.getName()).lookingAt());
  }

  private void search(Object value) throws ReflectiveOperationException {
    var type = value.getClass();
    if (value instanceof CompletionStage<?> stage) {
      searchFuture(stage.toCompletableFuture());
    } else if (value instanceof Future<?> future) {
      searchFuture(future);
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
    } else if (plainRecords.contains(type) || isPlainRecord(type)) {
      plainRecords.add(type);
      for (var component : type.getRecordComponents()) {
        var field = type.getDeclaredField(component.getName());
        field.setAccessible(true);
        add(field.get(value));
      }
    } else if (opaque == null) {
      opaque = type;
    }
  }

  /** Whether it is a record whose methods only read, compare or print it. */
  private static boolean isPlainRecord(Class<?> type) {
    if (!type.isRecord()) {
      return false;
    }
    var plain = new HashSet<>(Set.of("equals", "hashCode", "toString", "compareTo"));
    Arrays.stream(type.getRecordComponents()).forEach(component -> plain.add(component.getName()));
    return Stream.concat(Arrays.stream(type.getMethods()), Arrays.stream(type.getDeclaredMethods()))
        .filter(method -> method.getDeclaringClass() != Object.class)
        .filter(method -> (method.getModifiers() & (Modifier.STATIC | Modifier.PRIVATE)) == 0)
        .map(Method::getName)
        .allMatch(plain::contains);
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
