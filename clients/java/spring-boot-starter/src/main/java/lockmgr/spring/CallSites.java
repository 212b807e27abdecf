package lockmgr.spring;

import static java.lang.classfile.ClassHierarchyResolver.ClassHierarchyInfo.ofClass;
import static java.lang.constant.ConstantDescs.CD_Object;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.classfile.Attributes;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassModel;
import java.lang.classfile.CodeBuilder;
import java.lang.classfile.CodeElement;
import java.lang.classfile.Instruction;
import java.lang.classfile.Label;
import java.lang.classfile.MethodModel;
import java.lang.classfile.MethodTransform;
import java.lang.classfile.Opcode;
import java.lang.classfile.TypeKind;
import java.lang.classfile.attribute.StackMapFrameInfo;
import java.lang.classfile.attribute.StackMapFrameInfo.ObjectVerificationTypeInfo;
import java.lang.classfile.attribute.StackMapFrameInfo.SimpleVerificationTypeInfo;
import java.lang.classfile.attribute.StackMapFrameInfo.VerificationTypeInfo;
import java.lang.classfile.instruction.FieldInstruction;
import java.lang.classfile.instruction.IncrementInstruction;
import java.lang.classfile.instruction.InvokeDynamicInstruction;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.classfile.instruction.LabelTarget;
import java.lang.classfile.instruction.LoadInstruction;
import java.lang.classfile.instruction.StoreInstruction;
import java.lang.constant.ClassDesc;
import java.lang.constant.DirectMethodHandleDesc;
import java.lang.constant.MethodTypeDesc;
import java.lang.reflect.AccessFlag;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.util.ClassUtils;

/**
 * Finds the calls of a method in the bytecode of a class, its supertypes and their inner classes,
 * and tells which operands are the caller's own parameters. Parameters and operands are numbered in
 * slots, as in the JVM: {@code this} is 0, and a {@code long} or {@code double} takes two.
 */
final class CallSites {
  static final int THIS = 0;
  static final int COMPUTED = -1;

  private static final String MARKER = "parameter/";

  /** It generates frames for any class version, and loads no class to merge two types. */
  private static final ClassFile FRAMES =
      ClassFile.of(
          ClassFile.StackMapsOption.GENERATE_STACK_MAPS,
          ClassFile.ClassHierarchyResolverOption.of(
              type -> ofClass(type.equals(CD_Object) ? null : CD_Object)));

  /** A method of the bean, or of an inner class, for which {@link #THIS} is the outer instance. */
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
   * @param origins for each operand, the caller's parameter that it is, or {@link #COMPUTED}
   */
  record Site(Caller caller, boolean isSuper, List<Integer> origins) {
    int originOf(int operand) {
      return operand < 0 || operand >= origins.size() ? COMPUTED : origins.get(operand);
    }
  }

  private final Set<ClassDesc> beanTypes;
  private final List<Caller> callers;

  CallSites(Class<?> type) {
    var classes = Stream.<Class<?>>iterate(type, it -> it != null, Class::getSuperclass);
    var types = Stream.concat(classes, Stream.of(ClassUtils.getAllInterfacesForClass(type)));
    // The JDK's methods, such as Consumer.andThen, belong to beans that never use them.
    var models =
        types
            .filter(it -> !it.getName().startsWith("java."))
            .flatMap(it -> read(type, it.getName().replace('.', '/')).stream())
            .toList();
    beanTypes = models.stream().map(it -> it.thisClass().asSymbol()).collect(Collectors.toSet());
    callers =
        Stream.concat(
                withoutReplaced(models.stream().flatMap(it -> callersIn(it, false)).toList()),
                models.stream()
                    .flatMap(model -> innerClassesOf(type, model))
                    .flatMap(model -> callersIn(model, true)))
            .toList();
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
      return file == null ? Optional.empty() : Optional.of(FRAMES.parse(file.readAllBytes()));
    } catch (IOException failure) {
      throw new UncheckedIOException("cannot read the class " + name, failure);
    }
  }

  private static Stream<ClassModel> innerClassesOf(Class<?> loadedWith, ClassModel outer) {
    return outer.findAttribute(Attributes.innerClasses()).stream()
        .flatMap(attribute -> attribute.classes().stream())
        .map(inner -> inner.innerClass().asInternalName())
        .filter(name -> name.startsWith(outer.thisClass().asInternalName() + "$"))
        .flatMap(name -> read(loadedWith, name).stream());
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
        .flatMap(caller -> sitesIn(caller, signature).stream())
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

  /**
   * The JDK has no public data flow analysis, except for the one that generates stack map frames.
   * So this builds a copy of the method in which each parameter has its own marker type, and each
   * call follows a jump. The frame of that jump then lists the operands. The copy never runs.
   */
  private List<Site> sitesIn(Caller caller, String signature) {
    var marking =
        MethodTransform.transformingCode((code, element) -> {
          if (calls(element, signature)) {
            var next = code.newLabel();
            code.goto_(next).labelBinding(next);
          }
          mark(caller, code, element);
        });
    byte[] bytes = FRAMES.build(caller.owner(), it -> it.transformMethod(caller.method, marking));
    var copy = FRAMES.parse(bytes).methods().getFirst().code().orElseThrow();
    var frames =
        copy.findAttribute(Attributes.stackMapTable()).orElseThrow().entries().stream()
            .collect(Collectors.toMap(StackMapFrameInfo::target, StackMapFrameInfo::stack));
    var sites = new ArrayList<Site>();
    Label latest = null;
    for (var element : copy) {
      if (element instanceof LabelTarget target) {
        latest = target.label();
      } else if (calls(element, signature)) {
        var stack = frames.get(latest).stream().flatMap(CallSites::originsOf).toList();
        var operands = stack.subList(stack.size() - operandsOf(element), stack.size());
        sites.add(new Site(caller, isSuperCall(element), operands));
      }
    }
    return sites;
  }

  private void mark(Caller caller, CodeBuilder code, CodeElement element) {
    if (caller.isInner) {
      code.with(element);
      if (element instanceof FieldInstruction field
          && field.opcode() == Opcode.GETFIELD
          && field.name().stringValue().startsWith("this$")
          && beanTypes.contains(field.typeSymbol())) {
        code.checkcast(markerOf(THIS));
      }
    } else if (element instanceof LoadInstruction load && isNeverAssigned(caller, load.slot())) {
      for (int half = 0; half < load.typeKind().slotSize(); half++) {
        code.aconst_null().checkcast(markerOf(load.slot()));
      }
    } else if (!(element instanceof Instruction cast && cast.opcode() == Opcode.CHECKCAST)) {
      code.with(element);
    }
  }

  /** Only a parameter can be read without an assignment. */
  private static boolean isNeverAssigned(Caller caller, int slot) {
    return codeOf(caller.method)
        .noneMatch(it ->
            it instanceof StoreInstruction store && store.slot() == slot
                || it instanceof IncrementInstruction increment && increment.slot() == slot);
  }

  private static ClassDesc markerOf(int slot) {
    return ClassDesc.ofInternalName(MARKER + slot);
  }

  private static Stream<Integer> originsOf(VerificationTypeInfo operand) {
    return switch (operand) {
      case SimpleVerificationTypeInfo.LONG, SimpleVerificationTypeInfo.DOUBLE ->
          Stream.of(COMPUTED, COMPUTED);
      case ObjectVerificationTypeInfo object
          when object.className().asInternalName().startsWith(MARKER) ->
          Stream.of(
              Integer.valueOf(object.className().asInternalName().substring(MARKER.length())));
      default -> Stream.of(COMPUTED);
    };
  }

  private static int operandsOf(CodeElement element) {
    return element instanceof InvokeInstruction call
        ? slotsOf(call.typeSymbol()) + (call.opcode() == Opcode.INVOKESTATIC ? 0 : 1)
        : slotsOf(((InvokeDynamicInstruction) element).typeSymbol());
  }

  private static int slotsOf(MethodTypeDesc type) {
    return type.parameterList().stream().mapToInt(it -> TypeKind.from(it).slotSize()).sum();
  }

  /** Returns the slot of an instance method's parameter. */
  static int slotOf(Class<?>[] parameters, int index) {
    return 1
        + Stream.of(parameters).limit(index).mapToInt(it -> TypeKind.from(it).slotSize()).sum();
  }
}
