package lockmgr.spring;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.expression.Expression;
import org.springframework.expression.ParserContext;
import org.springframework.expression.common.CompositeStringExpression;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;

/** Turns the arguments of a call into names. It parses only the template, and never an argument. */
final class NameTemplate {
  /** The limit of one request. */
  private static final int NAMES_MAX = 64;

  /** A variable, as the key of {@code @Cacheable} has it. */
  private static final Pattern VARIABLE = Pattern.compile("#([\\p{L}\\d_$]+)(\\.\\w+(\\(\\))?)*");

  private static final Pattern VARIABLE_NAME = Pattern.compile("(?<=#)[\\p{L}\\d_$]+");

  private final String template;
  private final List<Expression> parts;
  private final Method method;

  /** The position of the parameter that each variable stands for. */
  private final Map<String, Integer> variables = new HashMap<>();

  NameTemplate(String template, Method method) {
    this.template = template;
    this.method = method;
    Assert.hasLength(template, "a name is empty");
    var whole =
        new SpelExpressionParser().parseExpression(template, ParserContext.TEMPLATE_EXPRESSION);
    parts =
        whole instanceof CompositeStringExpression composite
            ? List.of(composite.getExpressions())
            : List.of(whole);
    String[] names = new DefaultParameterNameDiscoverer().getParameterNames(method);
    for (int index = 0; index < method.getParameterCount(); index++) {
      variables.putIfAbsent("p" + index, index);
      variables.putIfAbsent("a" + index, index);
      if (names != null) {
        variables.put(names[index], index);
      }
    }
    String remedy =
        names == null
            ? "compile with -parameters, or write #p0 for the first parameter"
            : "the parameters are " + Arrays.toString(names);
    for (var part : parts) {
      if (part instanceof SpelExpression expression) {
        var tree = expression.getAST();
        var first = tree instanceof CompoundExpression ? tree.getChild(0) : tree;
        Assert.isTrue(
            !(first instanceof PropertyOrFieldReference),
            "a parameter begins with #: write #{#" + part.getExpressionString() + "}");
        requireVariables(tree, remedy);
      }
    }
    parts.stream()
        .filter(part -> !(part instanceof SpelExpression))
        .flatMap(part -> VARIABLE.matcher(part.getExpressionString()).results())
        .filter(it -> variables.containsKey(it.group(1)))
        .findFirst()
        .ifPresent(it -> rejectText(template, it.group()));
  }

  private static void rejectText(String template, String expression) {
    throw new IllegalArgumentException(
        ("%2$s in the name \"%1$s\" is plain text, so calls with different arguments would share"
                + " one lock. Put the expression in braces, as in \"prefix/#{%2$s}\", or write a"
                + " literal # as #{'#'}.")
            .formatted(template, expression));
  }

  private void requireVariables(SpelNode node, String remedy) {
    if (node instanceof VariableReference) {
      String name = node.toStringAST().substring(1);
      Assert.isTrue(
          variables.containsKey(name) || name.equals("this"),
          "unknown variable #" + name + ": " + remedy);
    }
    for (int index = 0; index < node.getChildCount(); index++) {
      requireVariables(node.getChild(index), remedy);
    }
  }

  /** Replaces each variable by its argument's number, so that two methods' templates compare. */
  String over(List<Integer> arguments) {
    return VARIABLE_NAME
        .matcher(template)
        .replaceAll(name -> {
          var index = variables.get(name.group());
          return index == null ? "$0" : "<" + arguments.get(index) + ">";
        });
  }

  /** Follows each path such as {@code #event.order.id} through the declared types. */
  boolean declaresEntity() {
    return parts.stream()
        .anyMatch(part -> part instanceof SpelExpression it && declaresEntity(it.getAST()));
  }

  private boolean declaresEntity(SpelNode node) {
    var children = IntStream.range(0, node.getChildCount()).mapToObj(node::getChild).toList();
    var path = node instanceof CompoundExpression ? children : List.of(node);
    var index =
        path.getFirst() instanceof VariableReference variable
            ? variables.get(variable.toStringAST().substring(1))
            : null;
    var type = index == null ? Object.class : method.getParameterTypes()[index];
    for (int step = 1; step < path.size() && !Entities.isEntity(type); step++) {
      type = typeOf(type, path.get(step));
    }
    return Entities.isEntity(type) || children.stream().anyMatch(this::declaresEntity);
  }

  /** Returns Object for anything but a field or a getter. */
  private static Class<?> typeOf(Class<?> owner, SpelNode step) {
    String name =
        switch (step) {
          case PropertyOrFieldReference property -> property.getName();
          case MethodReference call -> call.getName();
          default -> "";
        };
    var field = ReflectionUtils.findField(owner, name);
    return Stream.of(name, "get" + StringUtils.capitalize(name))
        .map(getter -> ReflectionUtils.findMethod(owner, getter))
        .filter(Objects::nonNull)
        .<Class<?>>map(Method::getReturnType)
        .findFirst()
        .orElse(field == null ? Object.class : field.getType());
  }

  List<String> namesFor(Object[] arguments, NameContext context) {
    variables.forEach((name, index) -> context.setVariable(name, arguments[index]));
    var names = List.of("");
    for (var part : parts) {
      var texts = limited(elementsOf(part.getValue(context)).map(value -> textOf(part, value)));
      names = limited(names.stream().flatMap(start -> texts.stream().map(start::concat)));
    }
    return names;
  }

  /** Stops early, because the product of two large collections does not fit into memory. */
  private static List<String> limited(Stream<String> texts) {
    var some = texts.distinct().limit(NAMES_MAX + 1).toList();
    Assert.isTrue(
        some.size() <= NAMES_MAX, "the arguments give too many names (maximum " + NAMES_MAX + ")");
    return some;
  }

  private static Stream<?> elementsOf(Object value) {
    if (ObjectUtils.isEmpty(value)) {
      return Stream.of("");
    }
    if (value instanceof Object[] array) {
      return Arrays.stream(array);
    }
    return value instanceof Collection<?> elements ? elements.stream() : Stream.of(value);
  }

  private static String textOf(Expression part, Object element) {
    Object value = ObjectUtils.unwrapOptional(element);
    String text = value == null ? "" : value.toString();
    Assert.hasLength(text, () -> "#{" + part.getExpressionString() + "} is null or empty");
    // The text of Object.toString differs between replicas, so they would not exclude each other.
    Assert.isTrue(
        ClassUtils.getMethod(value.getClass(), "toString").getDeclaringClass() != Object.class,
        () ->
            "#{%s} is a %s, which has no toString: name its id"
                .formatted(part.getExpressionString(), value.getClass().getSimpleName()));
    return text;
  }
}
