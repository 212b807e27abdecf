package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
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
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/** An application does not start if Spring would bypass a lock, or ignore an annotation. */
class StartupChecksTest {
  @RegisterExtension final Applications applications = new Applications();

  static class Seeds {
    @PostConstruct
    @WithLock("a")
    void run() {
      throw new AssertionError("it has run");
    }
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

  static class AfterCommit {
    @TransactionalEventListener
    @WithLock("a")
    void on(String event) {}
  }

  static class AsyncIsOff {
    @Async
    @TransactionalEventListener(phase = TransactionPhase.AFTER_ROLLBACK)
    @WithLock("a")
    void on(String event) {}
  }

  static Stream<Arguments> mistakes() {
    return Stream.of(
        arguments(AfterCommit.class, "AfterCommit.on: ", "Add @Async to it, and @EnableAsync"),
        arguments(AsyncIsOff.class, "AsyncIsOff.on: ", "@EnableAsync"),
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
  void theErrorNamesTheMethodAndTheRemedy(Class<?> bean, String method, String remedy) {
    String error = Applications.refusalOf(() -> start(bean));
    assertTrue(error.contains(method) && error.contains(remedy), error);
  }

  static class Innocent implements Contract {
    @PostConstruct
    void prepare() {}

    @Override
    @WithLock("overridden")
    public void run() {}

    @WithLock("a")
    public void destroy() {}

    @WithLock({"channel/#general", "#idle/#{#id}", "issue##{#id}", "#{'#'}id"})
    void post(long id) {}
  }

  @Test
  void lookalikesStart() {
    assertDoesNotThrow(() -> start(Innocent.class));
  }

  @EnableAsync
  static class RunningListeners {
    @Async
    @TransactionalEventListener
    @WithLock("a")
    void asynchronous(String event) {}

    @TransactionalEventListener
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    @WithLock("a")
    void separate(String event) {}

    @TransactionalEventListener
    @WithLock(value = "a", protectsDatabase = false)
    void forFile(String event) {}

    @TransactionalEventListener
    @WithLock(value = "a", reentrant = true)
    void reentrant(String event) {}

    @TransactionalEventListener(fallbackExecution = true)
    @WithLock("a")
    void alsoWithoutTransaction(String event) {}
  }

  @Test
  void anAfterCommitListenerThatCanGetItsLockStarts() {
    assertDoesNotThrow(() -> start(RunningListeners.class));
  }

  static class Cycle {
    @Autowired Cycle self;
  }

  static class Jms extends Cycle {
    @JmsListener(destination = "a")
    @JmsListener(destination = "b")
    @WithLock("a")
    void on() {}
  }

  static class Kafka extends Cycle {
    @KafkaListener(topics = "a")
    @WithLock("a")
    void on() {}
  }

  static class KafkaMethod extends Cycle {
    @KafkaHandler
    @WithLock("a")
    void on() {}
  }

  static class Rabbit extends Cycle {
    @RabbitListener(queues = "a")
    @WithLock("a")
    void on() {}
  }

  static class RabbitMethod extends Cycle {
    @RabbitHandler
    @WithLock("a")
    void on() {}
  }

  @ParameterizedTest
  @ValueSource(
      classes = {Jms.class, Kafka.class, KafkaMethod.class, Rabbit.class, RabbitMethod.class})
  void aMessageListenerInACircularDependencyIsRefused(Class<?> bean) {
    String error = Applications.refusalOf(() -> start(bean));
    assertTrue(error.matches(".*" + bean.getSimpleName() + "\\.on: .*@Lazy.*"), error);
  }

  static class OutsideCycle {
    @KafkaListener(topics = "a")
    @WithLock("a")
    void on() {}
  }

  static class HarmlessCycle extends Cycle {
    @KafkaListener(topics = "a")
    void unlocked() {}

    @EventListener
    @WithLock("a")
    void event(String event) {}
  }

  @ParameterizedTest
  @ValueSource(classes = {OutsideCycle.class, HarmlessCycle.class})
  void aListenerThatGetsItsLockStarts(Class<?> bean) {
    assertDoesNotThrow(() -> start(bean));
  }

  private void start(Class<?> bean) {
    applications.start(List.of("lockmgr.endpoints=127.0.0.1:1"), bean);
  }
}
