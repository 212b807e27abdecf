package lockmgr.spring;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.classfile.Attributes;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassModel;
import java.lang.classfile.CodeElement;
import java.lang.classfile.MethodModel;
import java.lang.classfile.Opcode;
import java.lang.classfile.instruction.FieldInstruction;
import java.lang.classfile.instruction.InvokeDynamicInstruction;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.constant.ClassDesc;
import java.lang.constant.DirectMethodHandleDesc;
import java.lang.reflect.AccessFlag;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Finds the calls of a method in the bytecode of a class, its supertypes and inner classes. */
final class CallSites {
  /** A method of the bean, or of an inner class, for which the bean is the outer instance. */
  record Caller(MethodModel method, boolean isInner) {
    String signature() {
      return method.methodName().stringValue() + method.methodType().stringValue();
    }

    ClassDesc owner() {
      return method.parent().orElseThrow().thisClass().asSymbol();
    }
  }

  /**
   * A call, a method reference, or the creation of a lambda, whose operands are what it captures.
   *
   * @param origins the {@link Origins} of its operands
   */
  record Site(Caller caller, CodeElement call, List<Integer> origins) {
    int originOf(int operand) {
      return operand < 0 || operand >= origins.size() ? Origins.COMPUTED : origins.get(operand);
    }

    boolean isSuper() {
      return isSuperCall(call);
    }

    boolean isLambda() {
      return call instanceof InvokeDynamicInstruction;
    }
  }

  private final Set<ClassDesc> beanTypes;
  private final List<Caller> callers;

  CallSites(Class<?> type, boolean hasLockedDefault) {
    var classes = Stream.<Class<?>>iterate(type, it -> it != null, Class::getSuperclass).toList();
    var models =
        Stream.concat(classes.stream(), classes.stream().flatMap(CallSites::interfacesOf))
            .distinct()
            .flatMap(it -> read(type, it.getName().replace('.', '/')).stream())
            .toList();
    beanTypes = models.stream().map(it -> it.thisClass().asSymbol()).collect(Collectors.toSet());
    callers =
        Stream.concat(
                withoutReplaced(models.stream().flatMap(it -> callersIn(it, false)).toList()),
                models.stream()
                    // An inner class of a default method has the proxy as its outer instance.
                    .filter(model -> hasLockedDefault || !model.flags().has(AccessFlag.INTERFACE))
                    .flatMap(model -> innerClassesOf(type, model))
                    .flatMap(model -> callersIn(model, true)))
            .toList();
  }

  private static Stream<Class<?>> interfacesOf(Class<?> type) {
    return Stream.of(type.getInterfaces())
        .flatMap(it -> Stream.concat(Stream.of(it), interfacesOf(it)));
  }

  /**
   * An overridden method runs only if it is called through {@code super}. Subclasses come first.
   */
  private static Stream<Caller> withoutReplaced(List<Caller> methods) {
    var superCalls =
        methods.stream()
            .flatMap(it -> codeOf(it.method))
            .filter(CallSites::isSuperCall)
            .map(CallSites::targetOf)
            .collect(Collectors.toSet());
    var seen = new HashSet<String>();
    return methods.stream()
        .filter(it ->
            seen.add(it.signature())
                || it.method.flags().has(AccessFlag.PRIVATE)
                || superCalls.contains(it.signature()));
  }

  /** A class that was generated at run time has no file. */
  private static Optional<ClassModel> read(Class<?> loadedWith, String name) {
    try (var file = loadedWith.getResourceAsStream("/" + name + ".class")) {
      return file == null
          ? Optional.empty()
          : Optional.of(ClassFile.of().parse(file.readAllBytes()));
    } catch (IOException failure) {
      throw new UncheckedIOException("cannot read the class " + name, failure);
    }
  }

  private static Stream<ClassModel> innerClassesOf(Class<?> loadedWith, ClassModel outer) {
    return outer.findAttribute(Attributes.innerClasses()).stream()
        .flatMap(attribute -> attribute.classes().stream())
        .map(inner -> inner.innerClass().asInternalName())
        .filter(name -> name.startsWith(outer.thisClass().asInternalName() + "$"))
        .flatMap(name -> read(loadedWith, name).stream())
        .flatMap(inner -> Stream.concat(Stream.of(inner), innerClassesOf(loadedWith, inner)));
  }

  private static Stream<Caller> callersIn(ClassModel model, boolean isInner) {
    return model.methods().stream().map(method -> new Caller(method, isInner));
  }

  private static Stream<CodeElement> codeOf(MethodModel method) {
    return method.code().stream().flatMap(code -> code.elementStream());
  }

  /** The signature is the method's name and descriptor. Its class does not matter. */
  List<Site> of(String signature) {
    return callers.stream()
        .filter(caller -> codeOf(caller.method).anyMatch(it -> calls(it, signature)))
        .flatMap(caller -> sitesIn(caller, signature))
        .toList();
  }

  private static boolean calls(CodeElement element, String signature) {
    return signature.equals(targetOf(element));
  }

  /** Returns the signature that a call or a lambda names, and an empty one for anything else. */
  private static String targetOf(CodeElement element) {
    return switch (element) {
      case InvokeInstruction call -> call.name().stringValue() + call.type().stringValue();
      case InvokeDynamicInstruction call
          when call.bootstrapMethod().owner().displayName().equals("LambdaMetafactory")
              && call.bootstrapArgs().get(1) instanceof DirectMethodHandleDesc target ->
          target.methodName() + target.lookupDescriptor();
      default -> "";
    };
  }

  private static boolean isSuperCall(CodeElement element) {
    return element instanceof InvokeInstruction call && call.opcode() == Opcode.INVOKESPECIAL;
  }

  private Stream<Site> sitesIn(Caller caller, String signature) {
    var code = caller.method.findAttribute(Attributes.code()).orElseThrow();
    return new Origins(code, !caller.isInner, field -> caller.isInner && isOuterInstance(field))
        .ofCalls(element -> calls(element, signature))
        .map(call -> new Site(caller, call.getKey(), call.getValue()));
  }

  private boolean isOuterInstance(FieldInstruction field) {
    return field.name().stringValue().startsWith("this$") && beanTypes.contains(field.typeSymbol());
  }
}
