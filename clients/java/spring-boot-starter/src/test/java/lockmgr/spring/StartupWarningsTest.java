package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.logging.Level;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.amqp.rabbit.annotation.RabbitHandler;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.event.EventListener;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.kafka.annotation.KafkaHandler;
import org.springframework.kafka.annotation.KafkaListener;

/** Every application here starts. */
class StartupWarningsTest {
  @RegisterExtension final Applications applications = new Applications();

  static class Seeds {
    @PostConstruct
    @WithLock("a")
    void run() {}
  }

  @Lazy
  static class Sweeps {
    @PreDestroy
    @WithLock("a")
    void run() {}
  }

  static class Initializing implements InitializingBean {
    @Override
    @WithLock("a")
    public void afterPropertiesSet() {}
  }

  static class Plain {
    @WithLock("a")
    void run() {}
  }

  static class InitMethod {
    @Bean(initMethod = "run")
    Plain plain() {
      return new Plain();
    }
  }

  static class CacheKey {
    @WithLock("#order.id")
    void run(Object order) {}
  }

  static class Concatenation {
    @WithLock("'order:' + #p0")
    void run(long id) {}
  }

  @Retention(RetentionPolicy.RUNTIME)
  @WithLock("composed")
  @interface Composed {}

  @Composed
  static class OnClass {}

  static class TwoAnnotations {
    @Composed
    @WithLock("a")
    void run() {}
  }

  interface Contract {
    @WithLock("a")
    void run();
  }

  static class FinalBase {
    public final void run() {}
  }

  static class InheritsFinal extends FinalBase implements Contract {}

  static Stream<Arguments> mistakes() {
    return Stream.of(
        arguments(Seeds.class, "Seeds.run: ", "ApplicationRunner"),
        arguments(Sweeps.class, "Sweeps.run: ", "without its lock"),
        arguments(Initializing.class, "Initializing.afterPropertiesSet: ", "ApplicationRunner"),
        arguments(InitMethod.class, "Plain.run: ", "ApplicationRunner"),
        arguments(CacheKey.class, "CacheKey.run: ", "#{#order.id}"),
        arguments(Concatenation.class, "Concatenation.run: ", "#{#p0}"),
        arguments(OnClass.class, "OnClass", "annotate its methods"),
        arguments(TwoAnnotations.class, "TwoAnnotations.run: ", "List all names"),
        arguments(InheritsFinal.class, "FinalBase.run: ", "remove final"));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void aWarningNamesTheMethodAndTheRemedy(Class<?> bean, String method, String remedy) {
    var warnings = warningsOf(bean);
    assertEquals(1, warnings.size(), warnings::toString);
    assertTrue(warnings.get(0).contains(method), warnings::toString);
    assertTrue(warnings.get(0).contains(remedy), warnings::toString);
  }

  static class Innocent implements Contract {
    @PostConstruct
    void prepare() {}

    @Override
    @WithLock("overridden")
    public void run() {}

    @WithLock("a")
    public void destroy() {}

    @WithLock({"channel/#general", "#idle/#{#id}", "issue##{#id}"})
    void post(long id) {}
  }

  @Test
  void lookalikesGetNoWarning() {
    assertEquals(List.of(), warningsOf(Innocent.class));
  }

  static class Listeners {
    @JmsListener(destination = "a")
    @JmsListener(destination = "b")
    @WithLock("a")
    void jms() {}

    @KafkaListener(topics = "a")
    @WithLock("a")
    void kafka() {}

    @KafkaHandler
    @WithLock("a")
    void kafkaHandler() {}

    @RabbitListener(queues = "a")
    @WithLock("a")
    void rabbit() {}

    @RabbitHandler
    @WithLock("a")
    void rabbitHandler() {}

    @KafkaListener(topics = "a")
    void unlocked() {}

    @EventListener
    @WithLock("a")
    void event(String event) {}
  }

  static class ListenersInCycle extends Listeners {
    @Autowired ListenersInCycle self;
  }

  @Test
  void aMessageListenerGetsAWarningOnlyInACircularDependency() {
    assertEquals(List.of(), warningsOf(Listeners.class));
    assertEquals(
        List.of("jms", "kafka", "kafkaHandler", "rabbit", "rabbitHandler"),
        warningsOf(ListenersInCycle.class).stream()
            .map(warning -> warning.replaceAll(".*Listeners\\.(\\w+): .*@Lazy.*", "$1"))
            .sorted()
            .toList());
  }

  private List<String> warningsOf(Class<?> bean) {
    applications.start(List.of("lockmgr.endpoints=127.0.0.1:1"), bean);
    return applications.logged(Level.WARNING);
  }
}
