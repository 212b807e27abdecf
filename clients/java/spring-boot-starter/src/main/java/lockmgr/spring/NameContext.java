package lockmgr.spring;

import java.util.Collection;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.context.expression.BeanFactoryResolver;
import org.springframework.expression.AccessException;
import org.springframework.expression.EvaluationContext;
import org.springframework.expression.MethodExecutor;
import org.springframework.expression.MethodResolver;
import org.springframework.expression.PropertyAccessor;
import org.springframework.expression.TypedValue;
import org.springframework.expression.spel.support.ReflectiveMethodResolver;
import org.springframework.expression.spel.support.ReflectivePropertyAccessor;
import org.springframework.expression.spel.support.StandardEvaluationContext;
import org.springframework.util.ObjectUtils;

/** Evaluates the names of one call, and notes whether their expressions pass a stored entity. */
final class NameContext extends StandardEvaluationContext {
  /** The type of the first such entity, or null. */
  Class<?> entity;

  NameContext(BeanFactory beans) {
    setBeanResolver(new BeanFactoryResolver(beans));
    setPropertyAccessors(List.of(new Properties(new ReflectivePropertyAccessor())));
    setMethodResolvers(List.of(noting(new ReflectiveMethodResolver())));
  }

  @Override
  public Object lookupVariable(String name) {
    Object value = super.lookupVariable(name);
    note(value);
    return value;
  }

  private void note(Object wrapped) {
    if (entity != null) {
      return;
    }
    switch (ObjectUtils.unwrapOptional(wrapped)) {
      case null -> {}
      case Collection<?> elements -> elements.forEach(this::noteElement);
      case Object[] elements -> Stream.of(elements).forEach(this::noteElement);
      case Object value -> noteElement(value);
    }
  }

  private void noteElement(Object value) {
    if (entity == null && value != null && Entities.isStored(value)) {
      entity = value.getClass();
    }
  }

  /** SpEL may keep an executor for later calls, so the context must be an argument. */
  private static TypedValue noted(EvaluationContext context, Object target, TypedValue result) {
    ((NameContext) context).note(target);
    ((NameContext) context).note(result.getValue());
    return result;
  }

  private static MethodResolver noting(MethodResolver methods) {
    return (context, target, name, types) -> {
      MethodExecutor method = methods.resolve(context, target, name, types);
      return method == null
          ? null
          : (call, object, arguments) ->
              noted(call, object, method.execute(call, object, arguments));
    };
  }

  /** No subclass of Spring's accessor, which SpEL would replace with an optimized one. */
  private record Properties(PropertyAccessor usual) implements PropertyAccessor {
    @Override
    public Class<?>[] getSpecificTargetClasses() {
      return null;
    }

    @Override
    public boolean canRead(EvaluationContext context, Object target, String name)
        throws AccessException {
      return usual.canRead(context, target, name);
    }

    @Override
    public TypedValue read(EvaluationContext context, Object target, String name)
        throws AccessException {
      return noted(context, target, usual.read(context, target, name));
    }

    @Override
    public boolean canWrite(EvaluationContext context, Object target, String name) {
      return false;
    }

    @Override
    public void write(EvaluationContext context, Object target, String name, Object value)
        throws AccessException {
      throw new AccessException("a name cannot assign " + name);
    }
  }
}
