package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.AbstractAdvisingBeanPostProcessor;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.NameMatchMethodPointcutAdvisor;
import org.springframework.context.annotation.Bean;
import org.springframework.core.convert.converter.Converter;

/** The calls of an inherited default method take their locks. */
@Tag("node")
@Timeout(value = 150, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DefaultMethodsTest {
  @RegisterExtension final Applications applications = new Applications();

  interface Batches extends Function<String, String> {
    default String all(String... series) {
      return String.join(",", List.of(series).stream().map(this).toList());
    }
  }

  static class Names implements Batches {
    @Override
    @WithLock("${key}/#{#series}")
    public String apply(String series) {
      return CurrentLock.get().names().getFirst();
    }
  }

  static class OfInterfaces {
    @Bean
    Batches names() {
      return (Batches) new ProxyFactory(new Names()).getProxy();
    }
  }

  static class OfClass {
    @Bean
    Batches names() {
      var factory = new ProxyFactory(new Names());
      factory.setProxyTargetClass(true);
      return (Batches) factory.getProxy();
    }
  }

  @ParameterizedTest
  @ValueSource(classes = {Names.class, OfInterfaces.class, OfClass.class})
  void everyKindOfProxyRunsADefaultMethodOnItself(Class<?> bean) {
    var names = applications.startWithNode(List.of(), bean).getBean(Batches.class);
    assertEquals(applications.key + "/a!", names.andThen(name -> name + "!").apply("a"));
    assertEquals("%1$s/a,%1$s/b".formatted(applications.key), names.all("a", "b"));
  }

  static class Converts implements Converter<String, String> {
    @Override
    @WithLock("${key}")
    public String convert(String text) {
      return CurrentLock.get().names().getFirst();
    }
  }

  @Test
  void aCombinatorOfSpringStartsAndTakesTheLock() {
    var converts = applications.startWithNode(List.of(), Converts.class).getBean(Converts.class);
    assertEquals(applications.key + "!", converts.andThen(name -> name + "!").convert("a"));
  }

  /** Appends its advice, as method validation does. */
  @SuppressWarnings("serial")
  static class Validates extends AbstractAdvisingBeanPostProcessor {
    final List<String> calls = new CopyOnWriteArrayList<>();

    Validates() {
      MethodInterceptor note =
          call -> {
            calls.add(call.getMethod().getName());
            return call.proceed();
          };
      var named = new NameMatchMethodPointcutAdvisor(note);
      named.setMappedName("all");
      named.setClassFilter(Names.class::isAssignableFrom);
      advisor = named;
    }
  }

  @Test
  void otherAdviceStillAppliesToTheDefaultMethod() {
    var context = applications.startWithNode(List.of(), Validates.class, Names.class);
    assertEquals(applications.key + "/a", context.getBean(Batches.class).all("a"));
    assertEquals(List.of("all"), context.getBean(Validates.class).calls);
  }
}
