package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.annotation.AliasFor;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;

/** Each bean gets its annotation in another way, and is called through each kind of proxy. */
@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
public class InheritanceTest {
  private static final String NAME = "${key}/#{#id}";

  @RegisterExtension final Applications applications = new Applications();

  private static List<String> held() {
    return CurrentLock.get().names();
  }

  /** What the test calls. */
  @Transactional
  public interface Api<T> {
    List<String> run(T id);
  }

  abstract static class HiddenBase implements Api<Object> {
    @Override
    @WithLock(NAME)
    public List<String> run(Object id) {
      return held();
    }
  }

  /** Gets a bridge method, because its base class is not public. */
  public static class OfHiddenBase extends HiddenBase {}

  /** Gets no further bridge method. */
  public static class OfTwoBases extends OfHiddenBase {}

  /** Has no annotation of its own. */
  public static class Overriding extends HiddenBase {
    @Override
    public List<String> run(Object id) {
      return held();
    }
  }

  abstract static class GenericBase<T extends CharSequence> implements Api<T> {
    @Override
    @WithLock(NAME)
    public List<String> run(T id) {
      return held();
    }
  }

  /** Gets bridge methods for visibility and for erasure. */
  public static class OfGenericBase extends GenericBase<String> {}

  /** Narrows the parameter. */
  public static class OverridingGeneric extends GenericBase<String> {
    @Override
    public List<String> run(String id) {
      return held();
    }
  }

  /** Has the annotation, and no code. */
  public interface Annotated<T> extends Api<T> {
    @Override
    @WithLock(NAME)
    List<String> run(T id);
  }

  static class OfInterface implements Annotated<String> {
    @Override
    public List<String> run(String id) {
      return held();
    }
  }

  static class Unrelated {
    public List<String> run(String id) {
      return held();
    }
  }

  static class OfInterfaceAndBase extends Unrelated implements Annotated<String> {}

  static class UnrelatedWithoutBridge {
    public List<String> run(Object other) {
      return held();
    }
  }

  static class OfInterfaceAndPlainBase extends UnrelatedWithoutBridge
      implements Annotated<Object> {}

  /** Has the annotation and the code. */
  public interface WithDefault extends Api<String> {
    @Override
    @WithLock(NAME)
    default List<String> run(String id) {
      return held();
    }
  }

  static class OfDefaultMethod implements WithDefault {}

  @Retention(RetentionPolicy.RUNTIME)
  @WithLock("replaced")
  @interface Composed {
    @AliasFor(annotation = WithLock.class, attribute = "value")
    String[] names();
  }

  static class OfMetaAnnotation implements Api<String> {
    @Override
    @Composed(names = NAME)
    public List<String> run(String id) {
      return held();
    }
  }

  @EnableTransactionManagement
  static class Transactions {}

  static Stream<Arguments> beans() {
    return Stream.of(
            OfHiddenBase.class,
            OfTwoBases.class,
            Overriding.class,
            OfGenericBase.class,
            OverridingGeneric.class,
            OfInterface.class,
            OfInterfaceAndBase.class,
            OfInterfaceAndPlainBase.class,
            OfDefaultMethod.class,
            OfMetaAnnotation.class)
        .flatMap(bean -> Stream.of("own", "CGLIB", "JDK").map(it -> Arguments.of(bean, it)));
  }

  @ParameterizedTest
  @MethodSource("beans")
  @SuppressWarnings("unchecked")
  void theMethodTakesItsLock(Class<?> type, String proxy) {
    var properties = List.of("spring.aop.proxy-target-class=" + !proxy.equals("JDK"));
    var context =
        proxy.equals("own")
            ? applications.startWithNode(properties, type)
            : applications.startWithNode(
                properties, type, Transactions.class, WithLockTest.NoDatabase.class);
    Api<String> bean = context.getBean(Api.class);
    assertEquals(proxy.equals("JDK"), AopUtils.isJdkDynamicProxy(bean));
    assertEquals(List.of(applications.key + "/7"), bean.run("7"));
  }
}
