package lockmgr.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import org.springframework.util.Assert;

/** Rejects a method whose work would run without the lock. */
final class Protectable {
  /** Work in these types runs after the method has returned. */
  private static final Set<String> LAZY_TYPES =
      Set.of(
          "java.util.concurrent.Callable",
          "java.util.concurrent.Flow$Publisher",
          "java.util.stream.BaseStream",
          "org.reactivestreams.Publisher",
          "io.reactivex.rxjava3.core.CompletableSource",
          "io.reactivex.rxjava3.core.MaybeSource",
          "io.reactivex.rxjava3.core.ObservableSource",
          "io.reactivex.rxjava3.core.SingleSource",
          "io.smallrye.mutiny.Uni",
          "kotlin.sequences.Sequence",
          "kotlinx.coroutines.Job",
          "kotlinx.coroutines.flow.Flow",
          "org.springframework.web.context.request.async.DeferredResult",
          "org.springframework.web.context.request.async.WebAsyncTask",
          "org.springframework.web.servlet.mvc.method.annotation.ResponseBodyEmitter",
          "org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody");

  private Protectable() {}

  static void require(Class<?> type, Method method, WithLock options) {
    int modifiers = method.getModifiers();
    Assert.isTrue(
        !Modifier.isPrivate(modifiers) && !Modifier.isStatic(modifiers),
        "a private or static method cannot be intercepted: make it a public instance method");
    Assert.isTrue(
        Arrays.stream(method.getParameterTypes())
            .noneMatch(parameter -> parameter.getName().equals("kotlin.coroutines.Continuation")),
        "a suspending function outlasts its call: use LockClient.withLockAsync in it");
    boolean isFinalClass = Modifier.isFinal(type.getModifiers()) && !Proxy.isProxyClass(type);
    Assert.isTrue(
        !Modifier.isFinal(modifiers) && !isFinalClass,
        "a final method or class cannot be intercepted: remove final, or in Kotlin add open or"
            + " the plugin kotlin-spring");
    var result = method.getReturnType();
    boolean isOtherStage =
        CompletionStage.class.isAssignableFrom(result)
            && !result.isAssignableFrom(CompletableFuture.class);
    Assert.isTrue(
        !isLazy(result) && !isOtherStage,
        "the work of a "
            + result.getSimpleName()
            + " would run after the release: finish it in the method, or return a"
            + " CompletableFuture");
    Assert.isTrue(
        !options.skipIfBusy() || result == void.class,
        "skipIfBusy needs a void method: use waitAtMost = \"0s\", and catch the LockException");
  }

  private static boolean isLazy(Class<?> type) {
    return type != null
        && (LAZY_TYPES.contains(type.getName())
            || isLazy(type.getSuperclass())
            || Arrays.stream(type.getInterfaces()).anyMatch(Protectable::isLazy));
  }
}
