package lockmgr.spring;

import static lockmgr.spring.Origins.COMPUTED;
import static lockmgr.spring.Origins.THIS;

import java.lang.constant.MethodTypeDesc;
import java.lang.reflect.AccessFlag;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.IntStream;
import lockmgr.spring.CallSites.Caller;
import lockmgr.spring.CallSites.Site;
import org.springframework.asm.Type;
import org.springframework.core.MethodIntrospector;
import org.springframework.util.ReflectionUtils.MethodFilter;

/**
 * Rejects a bean that calls its own locked method without holding that method's lock, because such
 * a call bypasses the proxy. It follows calls back through private methods and lambdas. It also
 * rejects a locked method that would skip the transaction of another method in this way.
 */
final class SelfCalls {
  /**
   * A method that leads to the locked one.
   *
   * @param receiver the slot in which it has the object whose locked method is called
   * @param arguments the slot in which it has each argument of the locked method
   * @param isDeferred whether the call is in a lambda, which may run after the caller's release
   */
  private record Step(String signature, int receiver, List<Integer> arguments, boolean isDeferred) {
    static Step of(Method method) {
      var type = MethodTypeDesc.ofDescriptor(Type.getMethodDescriptor(method));
      var slots =
          IntStream.range(0, type.parameterCount()).mapToObj(it -> Origins.slotOf(type, it));
      return new Step(method.getName() + type.descriptorString(), THIS, slots.toList(), false);
    }

    Step toCaller(Site site) {
      return new Step(
          site.caller().signature(),
          site.originOf(receiver),
          arguments.stream().map(site::originOf).toList(),
          isDeferred || site.isLambda());
    }
  }

  private final Class<?> type;
  private final CallSites sites;
  private final Map<String, LockedMethod> bySignature = new HashMap<>();
  private final Set<String> defaults = new HashSet<>();

  private SelfCalls(Class<?> type, boolean hasLockedDefault) {
    this.type = type;
    sites = new CallSites(type, hasLockedDefault);
  }

  /** The proxy runs the default methods on itself. */
  static void check(
      Class<?> type, Map<Method, LockedMethod> byImplementation, Set<Method> defaults) {
    var calls = new SelfCalls(type, byImplementation.keySet().stream().anyMatch(Method::isDefault));
    defaults.forEach(method -> calls.defaults.add(Step.of(method).signature));
    byImplementation.forEach(
        (method, locked) -> calls.bySignature.put(Step.of(method).signature, locked));
    byImplementation.forEach(
        (method, locked) -> calls.checkCallers(locked, Step.of(method), new HashSet<>()));
    MethodFilter isTransactional =
        method ->
            (method.getModifiers() & (Modifier.PRIVATE | Modifier.STATIC | Modifier.FINAL)) == 0
                && Transactions.accessOf(type, method) != Transactions.Access.NONE;
    for (var method : MethodIntrospector.selectMethods(type, isTransactional)) {
      calls.checkTransaction(method, Step.of(method), new HashSet<>());
    }
  }

  /** A call in a lambda passes, because a {@code TransactionTemplate} may run that. */
  private void checkTransaction(Method called, Step step, Set<Step> visited) {
    if (!visited.add(step)) {
      return;
    }
    for (var site : sites.of(step.signature)) {
      var next = step.toCaller(site);
      if (next.receiver == COMPUTED || next.isDeferred || site.caller().isInner()) {
        continue;
      }
      var outer = next.receiver == THIS ? bySignature.get(next.signature) : null;
      if (outer == null) {
        checkTransaction(called, next, visited);
      } else if (Transactions.accessOf(type, outer.method)
              .compareTo(Transactions.accessOf(type, called))
          < 0) {
        throw new IllegalStateException(
            ("%s: it calls the transactional method %s within the same bean, which bypasses"
                    + " Spring's proxy, so that would run without its transaction. Give %s the same"
                    + " @Transactional.")
                .formatted(
                    LockedMethod.describe(outer.method), called.getName(), outer.method.getName()));
      }
    }
  }

  private void checkCallers(LockedMethod locked, Step step, Set<Step> visited) {
    if (!visited.add(step)) {
      return;
    }
    for (var site : sites.of(step.signature)) {
      var next = step.toCaller(site);
      var caller = site.caller();
      var outer = caller.isInner() ? null : bySignature.get(next.signature);
      // An override that calls its original is part of the call that took the lock.
      boolean isOverride = site.isSuper() && (outer == locked || next.equals(step));
      if (next.receiver == COMPUTED || isOverride) {
        continue;
      }
      if (next.receiver != THIS || isReachedOnlyThroughCallers(caller)) {
        checkCallers(locked, next, visited);
      } else if (outer == null
          || next.isDeferred
          || !outer.covers(Step.of(outer.method).arguments, locked, next.arguments)) {
        throw new IllegalStateException(
            ("%s: %s.%s calls it within the same bean, which bypasses Spring's proxy, so it would"
                    + " run without its lock. Move it to another bean. If the caller already holds"
                    + " the lock, move the shared work to a method without @WithLock.")
                .formatted(
                    LockedMethod.describe(locked.method),
                    caller.owner().displayName(),
                    caller.method().methodName()));
      }
    }
  }

  /**
   * Whether the method gets the unproxied bean only from another method of the bean. The proxy runs
   * a final or default method on itself, and resolves a bridge. A private method without callers is
   * a callback, such as {@code @PostConstruct}.
   */
  private boolean isReachedOnlyThroughCallers(Caller caller) {
    var flags = caller.method().flags();
    if (caller.isInner()) {
      return false;
    }
    return flags.has(AccessFlag.PRIVATE) && !flags.has(AccessFlag.STATIC)
        ? !sites.of(caller.signature()).isEmpty()
        : flags.has(AccessFlag.STATIC)
            || flags.has(AccessFlag.FINAL)
            || flags.has(AccessFlag.BRIDGE)
            || defaults.contains(caller.signature());
  }
}
