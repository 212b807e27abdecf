package lockmgr.spring;

import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import lockmgr.DatabaseWork;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockException.Code;
import lockmgr.LockRequest;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.env.Environment;
import org.springframework.util.Assert;
import org.springframework.util.ReflectionUtils;

/** Runs the calls of one method as blocks of the client, always on the caller's thread. */
final class LockedMethod {
  static final System.Logger LOG = System.getLogger(WithLock.class.getName());

  private static final Set<Code> BUSY = Set.of(Code.LOCKED, Code.LOCK_DELAYED, Code.WAIT_TIMEOUT);

  final Method method;

  final WithLock options;

  private final BeanFactory beans;
  private final List<NameTemplate> templates;
  private final boolean isRetried;

  /** Set while a thread is inside {@link #retry}. */
  private final ThreadLocal<Attempts> attemptsOfThread = new ThreadLocal<>();

  // Each is null unless it is set.
  private final Integer limit;
  private final Duration waitAtMost;
  private final Duration holdAtLeast;
  private final Duration holdAtMost;
  private final Duration lockDelay;

  LockedMethod(
      Method method,
      WithLock options,
      boolean isRetried,
      Environment environment,
      BeanFactory beans) {
    this.isRetried = isRetried;
    this.method = method;
    this.options = options;
    this.beans = beans;
    templates =
        Arrays.stream(options.value())
            .map(environment::resolveRequiredPlaceholders)
            .map(template -> new NameTemplate(template, method))
            .toList();
    String total = environment.resolveRequiredPlaceholders(options.limit());
    Assert.isTrue(
        total.isEmpty() || total.matches("\\d{1,9}"),
        "the limit \"" + total + "\" is not a number of permits");
    limit = total.isEmpty() ? null : Integer.valueOf(total);
    holdAtLeast = durationOf(options.holdAtLeast(), environment);
    var wait = durationOf(options.waitAtMost(), environment);
    waitAtMost = wait == null ? defaultWait(environment) : wait;
    holdAtMost = durationOf(options.holdAtMost(), environment);
    lockDelay = durationOf(options.lockDelay(), environment);
    Assert.notEmpty(templates, "it needs a name");
    Assert.isTrue(limit == null || !options.shared(), "choose either shared or a limit");
    Assert.isTrue(limit != null || options.permits() == 1, "permits needs a limit");
    // The client checks the ranges.
    requestFor(List.of("any"));
  }

  static String describe(Method method) {
    return "@WithLock on " + method.getDeclaringClass().getName() + "." + method.getName();
  }

  private static Duration durationOf(String text, Environment environment) {
    String value = environment.resolveRequiredPlaceholders(text);
    return value.isEmpty() ? null : DurationStyle.detectAndParse(value);
  }

  /**
   * A call that waited out a minimum hold would repeat the job. The property does not come from its
   * bean, which a post-processor would create too early.
   */
  private Duration defaultWait(Environment environment) {
    return options.skipIfBusy() || hasMinimumHold()
        ? Duration.ZERO
        : Binder.get(environment).bind("lockmgr.wait-at-most", Duration.class).orElse(null);
  }

  boolean hasMinimumHold() {
    return holdAtLeast != null && !holdAtLeast.isZero();
  }

  /** Whether the declared types show that a name is derived from an entity. */
  boolean isNamedAfterEntity() {
    return templates.stream().anyMatch(NameTemplate::declaresEntity);
  }

  /**
   * Whether this method's locks include those of another one. Each list identifies the values of
   * its method's arguments, with equal numbers for the same value.
   */
  boolean covers(List<Integer> arguments, LockedMethod other, List<Integer> otherArguments) {
    boolean isExclusive = limit == null && !options.shared();
    boolean hasSameMode =
        options.shared() == other.options.shared()
            && Objects.equals(limit, other.limit)
            && options.permits() >= other.options.permits();
    return (isExclusive || hasSameMode)
        && namesOver(arguments).containsAll(other.namesOver(otherArguments));
  }

  private List<String> namesOver(List<Integer> arguments) {
    return templates.stream().map(template -> template.over(arguments)).toList();
  }

  private LockException invalid(String problem) {
    return new LockException(Code.INVALID, describe(method) + ": " + problem);
  }

  private LockRequest requestFor(List<String> names) {
    LockRequest request;
    if (limit == null) {
      request = options.shared() ? LockRequest.shared(names) : LockRequest.of(names);
    } else {
      request = LockRequest.semaphore(names.get(0), options.permits(), limit);
      for (var name : names.subList(1, names.size())) {
        request = request.andSemaphore(name, options.permits(), limit);
      }
    }
    request = waitAtMost == null ? request : request.waitAtMost(waitAtMost);
    request = holdAtLeast == null ? request : request.holdAtLeast(holdAtLeast);
    request = holdAtMost == null ? request : request.holdAtMost(holdAtMost);
    request = lockDelay == null ? request : request.lockDelay(lockDelay);
    request = options.reentrant() ? request.reentrant(true) : request;
    return request
        .priority(options.priority())
        .recordResult(options.recordResult())
        .protectsDatabase(options.protectsDatabase());
  }

  private LockRequest requestFor(Object[] arguments, NameContext context) {
    try {
      return requestFor(
          templates.stream()
              .flatMap(it -> it.namesFor(arguments, context).stream())
              .distinct()
              .toList());
    } catch (RuntimeException problem) {
      throw new LockException(
          Code.INVALID, describe(method) + ": " + problem.getMessage(), problem);
    }
  }

  boolean countsAttempts() {
    return isRetried && options.skipIfBusy();
  }

  /** Proceeds to the retry, which calls {@link #invoke} for each attempt. */
  Object retry(MethodInvocation invocation) throws Throwable {
    var outer = attemptsOfThread.get();
    try (var attempts = new Attempts()) {
      attemptsOfThread.set(attempts);
      return invocation.proceed();
    } finally {
      if (outer == null) {
        attemptsOfThread.remove();
      } else {
        attemptsOfThread.set(outer);
      }
    }
  }

  Object invoke(LockClient client, Transactions transactions, MethodInvocation invocation)
      throws Throwable {
    var context = new NameContext(beans);
    var request = requestFor(invocation.getArguments(), context);
    request =
        DatabaseWork.checkMethod(
            client,
            request,
            describe(method),
            () -> transactions.wouldJoinCaller(invocation),
            context.entity);
    var call = new Call(client, request, invocation);
    var attempts = countsAttempts() ? attemptsOfThread.get() : null;
    try {
      return attempts == null ? call.run(call.request) : attempt(call, attempts);
    } catch (LockException failure) {
      if (!options.skipIfBusy() || call.hasBegun || !BUSY.contains(failure.code())) {
        throw failure;
      }
      if (attempts != null && attempts.failure != null) {
        throw attempts.failure;
      }
      LOG.log(Level.DEBUG, () -> describe(method) + " is skipped: " + failure.getMessage());
      return null;
    } catch (InterruptedException interrupt) {
      if (call.hasBegun || ReflectionUtils.declaresException(method, InterruptedException.class)) {
        throw interrupt;
      }
      Thread.currentThread().interrupt();
      throw new LockException(
          Code.ABORTED, "interrupted while waiting for " + call.request, interrupt);
    } finally {
      call.returned.complete(null);
    }
  }

  /** Throws if the value stands for work that would run after the release. */
  private <T> T requireFinished(T value) {
    String hasRun = ". The method has run, and its effects remain.";
    if (value != null && Protectable.isReactive(value.getClass())) {
      throw invalid(Protectable.lateWorkOf(value.getClass()) + hasRun);
    }
    if (value instanceof Future<?> future && !future.isDone()) {
      future.cancel(true);
      throw invalid(
          "it has returned an unfinished Future, whose work would run without the lock, so that is"
              + " cancelled: finish it in the method, or return a CompletableFuture"
              + hasRun);
    }
    return value;
  }

  private Object attempt(Call call, Attempts attempts) throws Exception {
    var request =
        holdAtLeast == null ? call.request : attempts.enter(call.client, call.request, holdAtLeast);
    try {
      Object value = call.run(request);
      attempts.failure = null;
      return value;
    } catch (Throwable failure) {
      if (call.hasBegun) {
        attempts.fail(failure);
      }
      throw failure;
    }
  }

  private final class Call implements LockClient.Call<Object, Exception> {
    final LockClient client;
    final LockRequest request;
    final MethodInvocation invocation;
    final CompletableFuture<Void> returned = new CompletableFuture<>();
    boolean hasBegun;

    /** What the caller gets in place of the method's stage, or null. */
    CompletableFuture<?> future;

    Call(LockClient client, LockRequest request, MethodInvocation invocation) {
      this.client = client;
      this.request = request;
      this.invocation = invocation;
    }

    Object run(LockRequest actual) throws Exception {
      Object value = client.callWithLock(actual, this);
      Assert.state(
          hasBegun,
          () ->
              describe(method)
                  + ": the LockClient has not run the method, so it is probably a mock. Test with"
                  + " a real node from lockmgr-junit, or without locks: exclude"
                  + " LockmgrAutoConfiguration, or create the bean with new. Without locks, use"
                  + " mockStatic(CurrentLock.class) if the method reads its token.");
      return future == null ? value : future;
    }

    @Override
    public Object call(HeldLock lock) throws Exception {
      hasBegun = true;
      Object value;
      CurrentLock.enter(lock);
      try {
        value = invocation.proceed();
      } catch (Throwable failure) {
        throw LockedMethod.<Exception>unchanged(failure);
      } finally {
        CurrentLock.leave();
      }
      if (value instanceof CompletionStage<?> stage
          && method.getReturnType().isAssignableFrom(CompletableFuture.class)) {
        // An inner block keeps the lock. It ends after this one, so its failure is the result of
        // the run. The caller gets a copy, whose cancellation cannot end that block.
        var inner = request.within(lock).reentrant(true);
        var work =
            returned.thenCompose(none -> stage).thenApply(LockedMethod.this::requireFinished);
        future = client.withLockAsync(inner, held -> work).copy();
        return null;
      }
      return requireFinished(value);
    }
  }

  @SuppressWarnings("unchecked")
  private static <E extends Throwable> E unchanged(Throwable failure) throws E {
    throw (E) failure;
  }
}
