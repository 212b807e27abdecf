package lockmgr.spring;

import java.lang.classfile.CodeElement;
import java.lang.classfile.Instruction;
import java.lang.classfile.Label;
import java.lang.classfile.Opcode;
import java.lang.classfile.TypeKind;
import java.lang.classfile.attribute.CodeAttribute;
import java.lang.classfile.instruction.ArrayLoadInstruction;
import java.lang.classfile.instruction.ArrayStoreInstruction;
import java.lang.classfile.instruction.BranchInstruction;
import java.lang.classfile.instruction.ConstantInstruction;
import java.lang.classfile.instruction.ConvertInstruction;
import java.lang.classfile.instruction.DiscontinuedInstruction;
import java.lang.classfile.instruction.FieldInstruction;
import java.lang.classfile.instruction.IncrementInstruction;
import java.lang.classfile.instruction.InvokeDynamicInstruction;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.classfile.instruction.LabelTarget;
import java.lang.classfile.instruction.LoadInstruction;
import java.lang.classfile.instruction.LookupSwitchInstruction;
import java.lang.classfile.instruction.MonitorInstruction;
import java.lang.classfile.instruction.NewMultiArrayInstruction;
import java.lang.classfile.instruction.NewObjectInstruction;
import java.lang.classfile.instruction.NewPrimitiveArrayInstruction;
import java.lang.classfile.instruction.NewReferenceArrayInstruction;
import java.lang.classfile.instruction.NopInstruction;
import java.lang.classfile.instruction.OperatorInstruction;
import java.lang.classfile.instruction.ReturnInstruction;
import java.lang.classfile.instruction.StackInstruction;
import java.lang.classfile.instruction.StoreInstruction;
import java.lang.classfile.instruction.SwitchCase;
import java.lang.classfile.instruction.TableSwitchInstruction;
import java.lang.classfile.instruction.ThrowInstruction;
import java.lang.classfile.instruction.TypeCheckInstruction;
import java.lang.constant.ClassDesc;
import java.lang.constant.MethodTypeDesc;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * Tells which operands of a method's calls are its own parameters, on every path (JVMS §2.6, §6.5).
 * The JDK has no public data flow analysis. Parameters and operands are numbered in slots: {@code
 * this} is 0, and a {@code long} or {@code double} takes two.
 */
final class Origins {
  static final int THIS = 0;
  static final int COMPUTED = -1;

  /** These calls keep a value, and so the lock name that it gives. */
  private static final Pattern BOXING =
      Pattern.compile(
          "java/lang/(Long\\.(valueOf\\(J|longValue)|Integer\\.(valueOf\\(I|intValue)).*");

  private final List<CodeElement> code;
  private final Predicate<FieldInstruction> isThis;
  private final int locals;
  private final Map<Label, Integer> positions = new HashMap<>();

  /** Before each reachable element: the origins of the local variables, then of the stack. */
  private final Map<Integer, List<Integer>> frames = new HashMap<>();

  private final Deque<Integer> changed = new ArrayDeque<>();

  /**
   * @param tracksParameters false for an inner class, whose parameters are not the bean's
   * @param isThis whether a field holds the bean, as that of an inner class does
   */
  Origins(CodeAttribute method, boolean tracksParameters, Predicate<FieldInstruction> isThis) {
    this.isThis = isThis;
    code = method.elementList();
    locals = method.maxLocals();
    for (int index = 0; index < code.size(); index++) {
      if (code.get(index) instanceof LabelTarget target) {
        positions.put(target.label(), index);
      }
    }
    merge(0, IntStream.range(0, locals).mapToObj(it -> tracksParameters ? it : COMPUTED).toList());
    while (!changed.isEmpty()) {
      int index = changed.pop();
      var frame = new ArrayList<>(frames.get(index));
      for (var range : method.exceptionHandlers()) {
        if (positions.get(range.tryStart()) <= index && index < positions.get(range.tryEnd())) {
          var caught = new ArrayList<>(frame.subList(0, locals));
          caught.add(COMPUTED);
          merge(positions.get(range.handler()), caught);
        }
      }
      if (code.get(index) instanceof Instruction instruction) {
        execute(instruction, frame);
      }
      successorsOf(index).forEach(next -> merge(next, frame));
    }
  }

  /** Returns the operands of each reachable call that matches, in the order of the code. */
  Stream<Map.Entry<CodeElement, List<Integer>>> ofCalls(Predicate<CodeElement> matches) {
    return IntStream.range(0, code.size())
        .filter(index -> frames.containsKey(index) && matches.test(code.get(index)))
        .mapToObj(index ->
            Map.entry(code.get(index), top(frames.get(index), operandsOf(code.get(index)))));
  }

  /** Returns the slot of an instance method's parameter. */
  static int slotOf(MethodTypeDesc type, int index) {
    return 1 + slotsOf(type.parameterList().subList(0, index));
  }

  private void merge(int index, List<Integer> frame) {
    var known = frames.getOrDefault(index, frame);
    var merged =
        IntStream.range(0, frame.size())
            .mapToObj(slot -> known.get(slot).equals(frame.get(slot)) ? frame.get(slot) : COMPUTED)
            .toList();
    if (!merged.equals(frames.put(index, merged))) {
      changed.push(index);
    }
  }

  private Stream<Integer> successorsOf(int index) {
    return switch (code.get(index)) {
      case BranchInstruction jump when isGoto(jump) -> Stream.of(positions.get(jump.target()));
      case BranchInstruction branch -> Stream.of(positions.get(branch.target()), index + 1);
      case TableSwitchInstruction table -> targetsOf(table.cases(), table.defaultTarget());
      case LookupSwitchInstruction lookup -> targetsOf(lookup.cases(), lookup.defaultTarget());
      case ReturnInstruction _, ThrowInstruction _, DiscontinuedInstruction _ -> Stream.empty();
      default -> Stream.of(index + 1);
    };
  }

  private Stream<Integer> targetsOf(List<SwitchCase> cases, Label otherwise) {
    return Stream.concat(cases.stream().map(SwitchCase::target), Stream.of(otherwise))
        .map(positions::get);
  }

  private static boolean isGoto(BranchInstruction branch) {
    return branch.opcode() == Opcode.GOTO || branch.opcode() == Opcode.GOTO_W;
  }

  private void execute(Instruction instruction, List<Integer> frame) {
    switch (instruction) {
      case LoadInstruction it ->
          frame.addAll(List.copyOf(frame.subList(it.slot(), it.slot() + it.typeKind().slotSize())));
      case StoreInstruction it -> {
        for (int half = it.typeKind().slotSize() - 1; half >= 0; half--) {
          frame.set(it.slot() + half, frame.removeLast());
        }
      }
      case IncrementInstruction it -> frame.set(it.slot(), COMPUTED);
      case StackInstruction it -> shuffle(it.opcode(), frame);
      case FieldInstruction it -> access(it, frame);
      case InvokeInstruction it -> invoke(it, frame);
      case InvokeDynamicInstruction it ->
          replace(frame, operandsOf(it), slotsOf(List.of(it.typeSymbol().returnType())));
      case OperatorInstruction it -> calculate(it, frame);
      case ConvertInstruction it ->
          replace(frame, it.fromType().slotSize(), it.toType().slotSize());
      case ConstantInstruction it -> replace(frame, 0, it.typeKind().slotSize());
      case ArrayLoadInstruction it -> replace(frame, 2, it.typeKind().slotSize());
      case ArrayStoreInstruction it -> replace(frame, 2 + it.typeKind().slotSize(), 0);
      case NewObjectInstruction _ -> replace(frame, 0, 1);
      case NewPrimitiveArrayInstruction _, NewReferenceArrayInstruction _ -> replace(frame, 1, 1);
      case NewMultiArrayInstruction it -> replace(frame, it.dimensions(), 1);
      case TypeCheckInstruction it when it.opcode() == Opcode.INSTANCEOF -> replace(frame, 1, 1);
      case BranchInstruction it when !isGoto(it) ->
          replace(frame, it.opcode().name().contains("CMP") ? 2 : 1, 0);
      case TableSwitchInstruction _, LookupSwitchInstruction _, MonitorInstruction _ ->
          replace(frame, 1, 0);
      case TypeCheckInstruction _,
          BranchInstruction _,
          NopInstruction _,
          ReturnInstruction _,
          ThrowInstruction _,
          DiscontinuedInstruction _ -> {}
    }
  }

  private static void shuffle(Opcode opcode, List<Integer> frame) {
    switch (opcode) {
      case POP -> replace(frame, 1, 0);
      case POP2 -> replace(frame, 2, 0);
      case DUP -> frame.add(frame.getLast());
      case DUP_X1 -> frame.add(frame.size() - 2, frame.getLast());
      case DUP_X2 -> frame.add(frame.size() - 3, frame.getLast());
      case DUP2 -> frame.addAll(top(frame, 2));
      case DUP2_X1 -> frame.addAll(frame.size() - 3, top(frame, 2));
      case DUP2_X2 -> frame.addAll(frame.size() - 4, top(frame, 2));
      default -> Collections.swap(frame, frame.size() - 1, frame.size() - 2);
    }
  }

  private void access(FieldInstruction field, List<Integer> frame) {
    int size = slotsOf(List.of(field.typeSymbol()));
    switch (field.opcode()) {
      case GETSTATIC -> replace(frame, 0, size);
      case PUTSTATIC -> replace(frame, size, 0);
      case PUTFIELD -> replace(frame, 1 + size, 0);
      default -> {
        replace(frame, 1, size);
        if (isThis.test(field)) {
          frame.set(frame.size() - 1, THIS);
        }
      }
    }
  }

  private static void invoke(InvokeInstruction call, List<Integer> frame) {
    var operands = top(frame, operandsOf(call));
    int size = slotsOf(List.of(call.typeSymbol().returnType()));
    replace(frame, operands.size(), size);
    if (BOXING.matcher(call.owner().asInternalName() + "." + call.name() + call.type()).matches()) {
      frame.set(frame.size() - size, operands.getFirst());
    }
  }

  private static void calculate(OperatorInstruction operator, List<Integer> frame) {
    int size = operator.typeKind().slotSize();
    switch (operator.opcode()) {
      case ARRAYLENGTH, INEG, LNEG, FNEG, DNEG -> replace(frame, size, size);
      case LCMP, FCMPL, FCMPG, DCMPL, DCMPG -> replace(frame, 2 * size, 1);
      case LSHL, LSHR, LUSHR -> replace(frame, size + 1, size);
      default -> replace(frame, 2 * size, size);
    }
  }

  private static void replace(List<Integer> frame, int taken, int computed) {
    frame.subList(frame.size() - taken, frame.size()).clear();
    frame.addAll(Collections.nCopies(computed, COMPUTED));
  }

  private static List<Integer> top(List<Integer> frame, int slots) {
    return List.copyOf(frame.subList(frame.size() - slots, frame.size()));
  }

  private static int operandsOf(CodeElement call) {
    return call instanceof InvokeInstruction it
        ? slotsOf(it.typeSymbol().parameterList()) + (it.opcode() == Opcode.INVOKESTATIC ? 0 : 1)
        : slotsOf(((InvokeDynamicInstruction) call).typeSymbol().parameterList());
  }

  private static int slotsOf(List<ClassDesc> types) {
    return types.stream().mapToInt(type -> TypeKind.from(type).slotSize()).sum();
  }
}
