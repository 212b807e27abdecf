package lockmgr.shedlock;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.function.Predicate;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.internal.RawCalls;
import lockmgr.v1.Lock.ClientMessage;

/** A provider whose calls a test can read and answer, with a clock that only the test moves. */
final class Tap {
  final LockmgrLockProvider provider;

  /** Returns null for a message that goes to the service. */
  volatile Function<ClientMessage, CompletableFuture<RawCalls.Response>> answer = message -> null;

  /** A broken clock throws, and notes the threads that have read it. */
  volatile boolean isClockBroken;

  final Set<Thread> failedThreads = ConcurrentHashMap.newKeySet();
  private final LockClient client;
  private final AtomicLong now = new AtomicLong();
  private final List<ClientMessage> messages = new CopyOnWriteArrayList<>();

  Tap(LockClient client) {
    this.client = client;
    var types = new Class<?>[] {LockClient.class, RawCalls.class};
    var tapped =
        Proxy.newProxyInstance(
            getClass().getClassLoader(),
            types,
            (proxy, method, arguments) -> invoke(method, arguments));
    provider = new LockmgrLockProvider((LockClient) tapped);
  }

  static CompletableFuture<RawCalls.Response> failure(LockException.Code code) {
    return CompletableFuture.failedFuture(new LockException(code, "made by the test"));
  }

  void pass(Duration span) {
    now.addAndGet(span.toNanos());
  }

  List<ClientMessage> sent(Predicate<ClientMessage> kind) {
    return messages.stream().filter(kind).toList();
  }

  private Object invoke(Method method, Object[] arguments) throws ReflectiveOperationException {
    if (method.getName().equals("nanoTime")) {
      if (isClockBroken) {
        failedThreads.add(Thread.currentThread());
        throw new OutOfMemoryError("made by the test");
      }
      return now.get();
    }
    if (arguments != null && arguments[0] instanceof ClientMessage message) {
      messages.add(message);
      var own = answer.apply(message);
      if (own != null) {
        return own;
      }
    }
    return method.invoke(client, arguments);
  }
}
