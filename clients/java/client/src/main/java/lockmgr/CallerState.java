package lockmgr;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Map;
import java.util.stream.Stream;
import lockmgr.DatabaseWork.CommitCheck;

/**
 * The database work that Spring has bound to this thread. It uses reflection, so that the client
 * depends on neither Spring nor JPA. Only {@link #HAS_SPRING} may be read without spring-tx.
 */
final class CallerState {
  private static final Class<?> TRANSACTIONS =
      find("org.springframework.transaction.support.TransactionSynchronizationManager");
  private static final Class<?> SYNCHRONIZATION =
      find("org.springframework.transaction.support.TransactionSynchronization");
  private static final Class<?> TEST =
      find("org.springframework.test.context.transaction.TestTransaction");
  private static final Class<?> CONNECTION =
      find("org.springframework.jdbc.datasource.ConnectionHolder");
  private static final Class<?> ENTITY_MANAGER =
      find("org.springframework.orm.jpa.EntityManagerHolder");
  private static final Class<?> SESSION = find("org.hibernate.Session");

  static final boolean HAS_SPRING = TRANSACTIONS != null;

  private CallerState() {}

  static boolean hasTransactionOfTest() {
    return TEST != null && (boolean) call(TEST, null, "isActive");
  }

  /** A finished transaction counts until its callbacks have run. */
  static boolean hasWritingTransaction() {
    return (flag("isActualTransactionActive") || hasFinishedOne())
        && !flag("isCurrentTransactionReadOnly");
  }

  /** An EntityManager in a transaction does not count: it is joined or suspended with that. */
  static boolean hasEntityManagerOfRequest() {
    return holders(ENTITY_MANAGER).anyMatch(holder -> !isInTransaction(holder));
  }

  static boolean hasEntities() {
    return holders(ENTITY_MANAGER).anyMatch(CallerState::mayHaveEntities);
  }

  /** Adds the check to the synchronizations of the transaction, unless that has completed. */
  static void beforeCommit(CommitCheck check) {
    if (!flag("isSynchronizationActive")) {
      return;
    }
    InvocationHandler callbacks =
        (proxy, method, arguments) ->
            switch (method.getName()) {
              case "beforeCommit", "requireLock" -> {
                check.requireLock();
                yield null;
              }
              case "equals" -> proxy == arguments[0];
              case "hashCode", "toString" -> method.invoke(check);
              default -> InvocationHandler.invokeDefault(proxy, method, arguments);
            };
    Class<?>[] types = {SYNCHRONIZATION, CommitCheck.class};
    var synchronization =
        Proxy.newProxyInstance(CallerState.class.getClassLoader(), types, callbacks);
    try {
      TRANSACTIONS
          .getMethod("registerSynchronization", SYNCHRONIZATION)
          .invoke(null, synchronization);
    } catch (ReflectiveOperationException failure) {
      throw unreadable(failure);
    }
  }

  /** JPA cannot count entities, so only Hibernate can show that there are none. */
  private static boolean mayHaveEntities(Object holder) {
    try {
      // The getter throws if the holder has only a stateless session.
      var field = ENTITY_MANAGER.getDeclaredField("entityManager");
      field.setAccessible(true);
      Object manager = field.get(holder);
      if (manager == null) {
        return false;
      }
      Object session = call(field.getType(), manager, "getDelegate");
      if (SESSION == null || !SESSION.isInstance(session)) {
        return true;
      }
      var statistics = SESSION.getMethod("getStatistics");
      return (int) call(statistics.getReturnType(), statistics.invoke(session), "getEntityCount")
          > 0;
    } catch (ReflectiveOperationException failure) {
      throw unreadable(failure);
    }
  }

  /**
   * After a commit, a listener's first transactional call clears Spring's flags, although later
   * calls still join the transaction. Only its resources then show it.
   */
  private static boolean hasFinishedOne() {
    return !flag("isSynchronizationActive")
        && Stream.concat(holders(CONNECTION), holders(ENTITY_MANAGER))
            .anyMatch(CallerState::isInTransaction);
  }

  private static boolean isInTransaction(Object holder) {
    return (boolean) call(holder.getClass(), holder, "isSynchronizedWithTransaction");
  }

  private static Stream<?> holders(Class<?> type) {
    return type == null
        ? Stream.empty()
        : ((Map<?, ?>) call(TRANSACTIONS, null, "getResourceMap"))
            .values().stream().filter(type::isInstance);
  }

  private static boolean flag(String name) {
    return (boolean) call(TRANSACTIONS, null, name);
  }

  private static Object call(Class<?> type, Object target, String method) {
    try {
      return type.getMethod(method).invoke(target);
    } catch (ReflectiveOperationException failure) {
      throw unreadable(failure);
    }
  }

  private static IllegalStateException unreadable(ReflectiveOperationException failure) {
    return new IllegalStateException("cannot read Spring's database work on this thread", failure);
  }

  /** Returns null if the application lacks the class. */
  private static Class<?> find(String name) {
    try {
      return Class.forName(name, false, CallerState.class.getClassLoader());
    } catch (ClassNotFoundException absent) {
      return null;
    }
  }
}
