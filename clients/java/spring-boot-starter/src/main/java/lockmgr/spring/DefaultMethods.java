package lockmgr.spring;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;

/**
 * Runs an inherited default method, such as {@code andThen}, on the proxy instead of the bean, so
 * that its calls take their locks. It must be the last advice, because it does not proceed.
 */
final class DefaultMethods implements MethodInterceptor {
  private final Object proxy;
  private final LockedMethods methods;

  DefaultMethods(Object proxy, LockedMethods methods) {
    this.proxy = proxy;
    this.methods = methods;
  }

  @Override
  public Object invoke(MethodInvocation call) throws Throwable {
    var method = methods.findDefault(call.getMethod());
    return method == null ? call.proceed() : runOnProxy(method, call.getArguments());
  }

  private Object runOnProxy(Method method, Object[] arguments) throws Throwable {
    var contract = method.getDeclaringClass();
    boolean isOfJdk = Proxy.isProxyClass(proxy.getClass());
    if (isOfJdk && Modifier.isPublic(contract.getModifiers())) {
      return InvocationHandler.invokeDefault(proxy, method, arguments);
    }
    // The JDK's interfaces allow no private lookup, but a subclass may call them through super.
    var caller = isOfJdk ? contract : proxy.getClass();
    var type = MethodType.methodType(method.getReturnType(), method.getParameterTypes());
    return MethodHandles.privateLookupIn(caller, MethodHandles.lookup())
        .findSpecial(isOfJdk ? contract : caller.getSuperclass(), method.getName(), type, caller)
        .asFixedArity()
        .bindTo(proxy)
        .invokeWithArguments(arguments);
  }
}
