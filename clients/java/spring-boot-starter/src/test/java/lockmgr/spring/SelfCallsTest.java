package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.annotation.PostConstruct;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Lazy;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** A bean may call its own locked method only while it holds that method's lock. */
class SelfCallsTest {
  @RegisterExtension final Applications applications = new Applications();

  static class Orders {
    @WithLock("order/#{#id}")
    public void add(long id, int count) {}
  }

  static class Direct extends Orders {
    public void caller(long id, boolean isPair) {
      add(id, isPair ? 2 : 1);
    }
  }

  static class ThroughPrivate extends Orders {
    public void caller(long id) {
      step(id, 3);
    }

    private void step(long id, int depth) {
      if (depth > 0) {
        step(id, depth - 1);
      }
      add(id, 1);
    }
  }

  static class ThroughStatic extends Orders {
    public void caller(long id) {
      step(id, this);
    }

    static void step(long id, Orders orders) {
      orders.add(id, 1);
    }
  }

  static class ThroughFinal extends Orders {
    public void caller() {
      step();
    }

    public final void step() {
      add(7, 1);
    }
  }

  static class InLambda extends Orders {
    public void caller(List<Long> ids) {
      ids.forEach(id -> add(id, 1));
    }
  }

  static class InInnerClass extends Orders {
    abstract static class Work {
      abstract void caller();
    }

    public Work work() {
      return new Work() {
        @Override
        void caller() {
          add(7, 1);
        }
      };
    }
  }

  static class ByReference {
    public LongConsumer caller() {
      return this::add;
    }

    @WithLock("order/#{#id}")
    public void add(long id) {}
  }

  static class InCallback extends Orders {
    @PostConstruct
    private void caller() {
      add(7, 1);
    }
  }

  abstract static class Template<T> {
    public void caller(T item) {
      add(item);
    }

    protected abstract void add(T item);
  }

  static class InGenericBase extends Template<String> {
    @Override
    @WithLock("order/#{#id}")
    protected void add(String id) {}
  }

  interface Defaults {
    default void caller() {
      add(7, 1);
    }

    void add(long id, int count);
  }

  static class InDefaultMethod extends Orders implements Defaults {}

  static class ThroughDefault extends InDefaultMethod {
    public void caller(long id) {
      caller();
    }
  }

  static class Composes implements UnaryOperator<String> {
    @Override
    @WithLock("order/#{#id}")
    public String apply(String id) {
      return id;
    }

    public int caller() {
      return andThen(String::length).apply("7");
    }
  }

  @Test
  void aBeanThatComposesItselfIsRefused() {
    String error = Applications.refusalOf(() -> start(Composes.class));
    assertTrue(error.contains("Composes.caller calls it"), error);
  }

  interface LockedDefault extends Defaults {
    @Override
    @WithLock("other")
    default void caller() {
      add(7, 1);
    }
  }

  static class InLockedDefault extends Orders implements LockedDefault {}

  static class ThroughSuper extends Direct {
    @Override
    public void caller(long id, boolean isPair) {
      super.caller(id, true);
    }
  }

  static class OtherLock extends Orders {
    @WithLock("customer/#{#id}")
    public void caller(long id) {
      add(id, 1);
    }
  }

  static class OtherArgument extends Orders {
    @WithLock("order/#{#id}")
    public void caller(long id, long other) {
      add(other, 1);
    }
  }

  static class ChangedArgument extends Orders {
    @WithLock("order/#{#id}")
    public void caller(long id) {
      id++;
      add(id, 1);
    }
  }

  static class EitherArgument extends Orders {
    @WithLock("order/#{#id}")
    public void caller(long id, long other) {
      add(other > 0 ? other : id, 1);
    }
  }

  static class SameLockInLambda extends Orders {
    @WithLock("order/#{#id}")
    public void caller(long id, Executor executor) {
      executor.execute(() -> add(id, 1));
    }
  }

  static class AfterFailure extends Orders {
    public void caller(String text) {
      var orders = this;
      try {
        Long.parseLong(text);
      } catch (NumberFormatException failure) {
        orders.add(
            7,
            switch (text) {
              case "pair" -> 2;
              default -> text.length();
            });
      }
    }
  }

  static class WeakerMode extends Orders {
    @WithLock(value = "order/#{#id}", shared = true)
    public void caller(long id) {
      add(id, 1);
    }
  }

  @ParameterizedTest
  @ValueSource(
      classes = {
        Direct.class,
        ThroughPrivate.class,
        ThroughStatic.class,
        ThroughFinal.class,
        InLambda.class,
        InInnerClass.class,
        ByReference.class,
        InCallback.class,
        InGenericBase.class,
        ThroughDefault.class,
        InLockedDefault.class,
        ThroughSuper.class,
        OtherLock.class,
        OtherArgument.class,
        ChangedArgument.class,
        EitherArgument.class,
        SameLockInLambda.class,
        AfterFailure.class,
        WeakerMode.class
      })
  void aCallWithoutTheLockIsRefused(Class<?> bean) {
    String error = Applications.refusalOf(() -> start(bean));
    assertTrue(error.matches(".*\\.add: \\S+\\.caller calls it within .*another bean.*"), error);
  }

  static class InField extends Orders {
    final Runnable work = () -> add(7, 1);
  }

  @Test
  void aCallFromAFieldNamesTheConstructor() {
    String error = Applications.refusalOf(() -> start(InField.class));
    assertTrue(error.contains("InField.<init> calls it"), error);
  }

  static class Boxed extends Orders {
    @WithLock("order/#{#id}")
    public void add(Long id) {
      add(id, 1);
    }

    @WithLock("order/#{#id}")
    public void addFirst(long id) {
      add(id);
    }
  }

  static class Delegating extends Orders {
    private final Orders store = new Orders();

    Delegating() {
      store.add(7, 1);
    }

    @Override
    public void add(long id, int count) {
      store.add(id, count > 0 ? count : 1);
    }
  }

  static class Overload extends Orders {
    @WithLock("order/#{#order}")
    public void add(double price, long order, int[] counts) {
      add(order, price > 0 ? counts[0] : 1);
    }
  }

  static class SameLockThroughPrivate extends Orders {
    @WithLock({"stock", "order/#{#p0}"})
    public void addAll(long id, List<Integer> counts) {
      for (int count : counts) {
        step(count, id);
      }
    }

    private void step(int count, long id) {
      add(id, count);
    }
  }

  static class Recursive {
    @WithLock(value = "tree", limit = "2")
    public void visit(int depth) {
      if (depth > 0) {
        visit(depth - 1);
      }
    }
  }

  static class Overriding extends Orders {
    @Override
    public void add(long id, int count) {
      super.add(id, count + 1);
    }
  }

  static class ReplacesCaller extends Orders implements Defaults {
    @Override
    public void caller() {}
  }

  static class ThroughProxy extends Orders {
    @Autowired @Lazy ThroughProxy self;

    public void caller(long id, Orders other) {
      self.add(id, 1);
      other.add(id, 1);
      List.of(1, 2).forEach(count -> self.add(id, count));
    }
  }

  /** The proxy runs a final method on itself, as with Spring's QuartzJobBean. */
  static class FinalTemplate extends Orders {
    public final void execute() {
      add(7, 1);
    }
  }

  static class Generic implements Consumer<String> {
    @Override
    @WithLock("order/#{#id}")
    public void accept(String id) {}

    @WithLock("order/#{#id}")
    public void repeat(String id) {
      ((Consumer<String>) this).accept(id);
    }
  }

  static class Namesake extends Orders {
    class Totals {
      void add(long id, int count) {}

      void caller() {
        add(7, 1);
      }
    }
  }

  @ParameterizedTest
  @ValueSource(
      classes = {
        Overload.class,
        SameLockThroughPrivate.class,
        Boxed.class,
        Delegating.class,
        Recursive.class,
        Overriding.class,
        ReplacesCaller.class,
        InDefaultMethod.class,
        ThroughProxy.class,
        FinalTemplate.class,
        Generic.class,
        Namesake.class
      })
  void aCallThatHasOrGetsTheLockStarts(Class<?> bean) {
    assertDoesNotThrow(() -> start(bean));
  }

  static class Report {
    @WithLock("report")
    @Transactional
    public void report() {}

    @Transactional
    public void save() {}

    @Transactional(propagation = Propagation.SUPPORTS)
    public void format() {}
  }

  static class ByHand extends Report {
    @WithLock("report")
    public void caller() {
      report();
    }
  }

  static class ReadOnlyByHand extends Report {
    @WithLock("report")
    @Transactional(readOnly = true)
    public void caller() {
      report();
    }
  }

  static class SavesItself extends Report {
    @WithLock("other")
    public void caller() {
      step();
    }

    public void step() {
      save();
    }
  }

  @ParameterizedTest
  @ValueSource(classes = {ByHand.class, ReadOnlyByHand.class, SavesItself.class})
  void aLockedMethodThatWouldSkipATransactionIsRefused(Class<?> bean) {
    String error = Applications.refusalOf(() -> start(bean));
    var advice = ".*\\.caller: .* method (report|save) .*Give caller the same @Transactional.";
    assertTrue(error.matches(advice), error);
  }

  static class TransactionalByHand extends Report {
    @WithLock("report")
    @Transactional
    public void caller() {
      report();
      save();
    }
  }

  static class WithTemplate extends Report {
    @WithLock("report")
    public void caller(TransactionTemplate template) {
      template.executeWithoutResult(status -> save());
      format();
    }

    public void unlocked() {
      save();
    }
  }

  @ParameterizedTest
  @ValueSource(classes = {TransactionalByHand.class, WithTemplate.class})
  void aLockedMethodThatHasTheTransactionStarts(Class<?> bean) {
    assertDoesNotThrow(() -> start(bean));
  }

  private void start(Class<?> bean) {
    applications.start(List.of("lockmgr.endpoints=127.0.0.1:1"), bean);
  }
}
