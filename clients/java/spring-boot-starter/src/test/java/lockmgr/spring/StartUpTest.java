package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import lockmgr.LockClient;
import lockmgr.LockException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.transaction.annotation.Transactional;
import reactor.core.publisher.Mono;

/** No test here has a node, and none makes a request. */
class StartUpTest {
  private static final String ENDPOINTS = "lockmgr.endpoints=127.0.0.1:1";

  @RegisterExtension final Applications applications = new Applications();

  @Test
  void theClientIsCreatedWithoutTheService() {
    var context = applications.start(List.of(ENDPOINTS, "lockmgr.owner=shop"));
    assertEquals("shop", context.getBean(LockClient.class).owner());
  }

  static class OwnClient {
    @Bean
    LockClient own() {
      return LockClient.builder("127.0.0.1:1").owner("own").create();
    }
  }

  @Test
  void theClientOfTheApplicationNeedsNoProperties() {
    var context = applications.start(List.of(), OwnClient.class);
    assertEquals("own", context.getBean(LockClient.class).owner());
  }

  @ParameterizedTest
  @CsvSource({
    "lockmgr.endpoints=, set lockmgr.endpoints or lockmgr.profile",
    "lockmgr.ttl=10ms, the ttl",
    "lockmgr.request-timeout=0s, the request timeout",
    "lockmgr.close-timeout=-1s, the close timeout",
    "lockmgr.profile=no-such-profile, no-such-profile",
    "lockmgr.ca-file=no-such-authority, no-such-authority",
    "lockmgr.token-file=no-such-token, no-such-token",
    "lockmgr.key-file=key.pem, set both lockmgr.cert-file and lockmgr.key-file"
  })
  void aWrongPropertyFails(String property, String message) {
    var all = property.contains("endpoints") ? List.of(property) : List.of(ENDPOINTS, property);
    String failure = failureOf(all);
    assertTrue(failure.contains(message), failure);
  }

  @Test
  void editorsGetADescriptionOfEachProperty() throws Exception {
    var folder = LockmgrProperties.class.getProtectionDomain().getCodeSource().getLocation();
    var file = Path.of(folder.toURI()).resolve("META-INF/spring-configuration-metadata.json");
    String metadata = Files.readString(file);
    assertTrue(metadata.contains("\"lockmgr.close-timeout\""), metadata);
    int count = LockmgrProperties.class.getRecordComponents().length;
    assertEquals(count, metadata.split("\"description\"").length - 1);
  }

  static class Private {
    @WithLock("a")
    private void run() {}
  }

  static class Static {
    @WithLock("a")
    static void run() {}
  }

  static class Final {
    @WithLock("a")
    final void run() {}
  }

  @Transactional
  static final class FinalClass {
    @WithLock("a")
    void run() {}
  }

  static class Suspending {
    @WithLock("a")
    void run(kotlin.coroutines.Continuation<?> rest) {}
  }

  static class Reactive {
    @WithLock("a")
    Mono<String> run() {
      return Mono.empty();
    }
  }

  static class ReactiveInside {
    @WithLock("a")
    CompletableFuture<List<? extends Mono<String>>> run() {
      return null;
    }
  }

  @Lazy
  static class Streaming {
    @WithLock("a")
    Stream<String> run() {
      return Stream.empty();
    }
  }

  static class SkipsResult {
    @WithLock(value = "a", skipIfBusy = true)
    CompletableFuture<Void> run() {
      return null;
    }
  }

  static class Misspelt {
    @WithLock("a/#{#oder.trim()}")
    void run(String order) {}
  }

  static class NoVariable {
    @WithLock("a/#{order.id}")
    void run(String order) {}
  }

  static class Unresolved {
    @WithLock("${missing}")
    void run() {}
  }

  static class NoDuration {
    @WithLock(value = "a", waitAtMost = "soon")
    void run() {}
  }

  static class OutOfRange {
    @WithLock(value = "a", priority = 10)
    void run() {}
  }

  static class LongDelay {
    @WithLock(value = "a", lockDelay = "2h")
    void run() {}
  }

  static class TwoModes {
    @WithLock(value = "a", shared = true, limit = "2")
    void run() {}
  }

  static Stream<Arguments> mistakes() {
    return Stream.of(
        arguments(Private.class, "private or static"),
        arguments(Static.class, "private or static"),
        arguments(Final.class, "remove final"),
        arguments(FinalClass.class, "kotlin-spring"),
        arguments(Suspending.class, "suspending"),
        arguments(Reactive.class, "work of a Mono"),
        arguments(ReactiveInside.class, "work of a Mono"),
        arguments(Streaming.class, "work of a Stream"),
        arguments(SkipsResult.class, "needs a void method"),
        arguments(Misspelt.class, "#oder: the parameters are [order]"),
        arguments(NoVariable.class, "write #{#order.id}"),
        arguments(Unresolved.class, "missing"),
        arguments(NoDuration.class, "soon"),
        arguments(OutOfRange.class, "the priority"),
        arguments(LongDelay.class, "the lock-delay"),
        arguments(TwoModes.class, "either shared or a limit"));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void aMistakeNamesTheMethodAndTheRemedy(Class<?> bean, String remedy) {
    String failure = failureOf(List.of(ENDPOINTS), bean, WithLockTest.Features.class);
    assertTrue(failure.contains("@WithLock on " + bean.getName() + ".run: "), failure);
    assertTrue(failure.contains(remedy), failure);
  }

  @Test
  void aClassWithoutParameterNamesCanUsePositions() throws Exception {
    var method = String.class.getMethod("concat", String.class);
    var failure = assertThrows(RuntimeException.class, () -> new NameTemplate("#{#str}", method));
    assertTrue(failure.getMessage().contains("compile with -parameters"), failure::getMessage);
    var template = new NameTemplate("a/#{#p0}", method);
    var context = new NameContext(applications.start(List.of(ENDPOINTS)));
    assertEquals(List.of("a/7"), template.namesFor(new Object[] {"7"}, context));
  }

  @Test
  void anEmptyPropertyIsUnset() {
    var names =
        Stream.of(LockmgrProperties.class.getRecordComponents())
            .map(component -> component.getName().replaceAll("[A-Z]", "-$0").toLowerCase())
            .filter(name -> !List.of("endpoints", "metadata").contains(name));
    var empty = names.map(name -> "lockmgr." + name + "=${unset:}");
    var context = applications.start(Stream.concat(Stream.of(ENDPOINTS), empty).toList());
    assertTrue(context.getBean(LockClient.class).owner().contains("/"));
    String failure = failureOf(List.of("lockmgr.endpoints=${unset:}", "lockmgr.profile=${unset:}"));
    assertTrue(failure.contains("set lockmgr.endpoints or lockmgr.profile"), failure);
  }

  static class Stock {
    @WithLock("stock/#{#shops}/#{#items}")
    void move(List<Integer> shops, List<Integer> items) {}
  }

  @Test
  void tooManyNamesAreInvalidBeforeTheyAreBuilt() throws Exception {
    var context = applications.start(List.of(ENDPOINTS), Stock.class);
    var many = IntStream.range(0, 100_000).boxed().toList();
    var failure =
        assertThrows(LockException.class, () -> context.getBean(Stock.class).move(many, many));
    assertEquals(LockException.Code.INVALID, failure.code());
    assertTrue(failure.getMessage().contains("(maximum 64)"), failure::getMessage);

    var method = Stock.class.getDeclaredMethod("move", List.class, List.class);
    var repeated = many.stream().map(id -> id % 8).toList();
    var template = new NameTemplate("#{#shops}/#{#items}", method);
    assertEquals(
        64, template.namesFor(new Object[] {repeated, repeated}, new NameContext(context)).size());
  }

  static class MockedClient {
    @Bean
    LockClient mock() {
      var types = new Class<?>[] {LockClient.class};
      InvocationHandler none =
          (self, method, all) -> method.getName().equals("hashCode") ? 0 : null;
      return (LockClient) Proxy.newProxyInstance(getClass().getClassLoader(), types, none);
    }
  }

  @Test
  void aMockedClientFailsTheCallAndNamesTheWaysToTest() {
    var context = applications.start(List.of(), MockedClient.class, Stock.class);
    var stock = context.getBean(Stock.class);
    var failure =
        assertThrows(IllegalStateException.class, () -> stock.move(List.of(1), List.of(2)));
    assertTrue(failure.getMessage().contains("lockmgr-junit"), failure::getMessage);
  }

  private String failureOf(List<String> properties, Class<?>... beans) {
    return assertThrows(RuntimeException.class, () -> applications.start(properties, beans))
        .getMessage();
  }
}
