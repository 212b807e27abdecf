import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.Callable;
import lockmgr.PostgresFence;

/** What concerns only Java's guard. ../scripts.ts has the rules of all languages. */
public final class LibraryRules {
  private static final PostgresFence FENCE = PostgresFence.of("java", 1);

  private LibraryRules() {}

  public static void main(String[] args) throws SQLException {
    try (var db = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
      var greater = PostgresFence.of("java", 2);
      check(
          "passes an Error on",
          "StackOverflowError",
          () ->
              greater.transaction(
                  db,
                  () -> {
                    throw new StackOverflowError();
                  }));
      check(
          "fails if the change turns auto-commit on",
          "has ended",
          () -> greater.transaction(db, () -> turnAutoCommitOn(db)));
      check(
          "keeps the connection if the change turns auto-commit on after a rollback",
          "has ended",
          () ->
              greater.transaction(
                  db,
                  () -> {
                    db.rollback();
                    return turnAutoCommitOn(db);
                  }));
      check(
          "has rolled all back, and returns the result of the change",
          "the result",
          () -> FENCE.transaction(db, () -> "the result"));
      db.setReadOnly(true);
      check("keeps a connection read-only", "read-only", () -> FENCE.transaction(db, () -> ""));
    }
    try (var db = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
      check(
          "reports that it cannot restore auto-commit",
          "could not be confirmed",
          () -> FENCE.transaction(refusingAutoCommit(db), () -> ""));
      check("has closed that connection", "true", db::isClosed);
    }
    check("rejects an empty resource", "invalid resource", () -> PostgresFence.of("", 1));
    check("rejects an idle limit of 0", "invalid idleMax", () -> FENCE.idleMax(Duration.ZERO));
    check("rejects a long idle limit", "invalid idleMax", () -> FENCE.idleMax(Duration.ofDays(25)));
  }

  private static String turnAutoCommitOn(Connection db) throws SQLException {
    db.setAutoCommit(true);
    return "committed";
  }

  private static Connection refusingAutoCommit(Connection db) {
    InvocationHandler refusing =
        (proxy, method, args) -> {
          if (method.getName().equals("setAutoCommit") && args[0].equals(true)) {
            throw new SQLException("refused");
          }
          return method.invoke(db, args);
        };
    var loader = LibraryRules.class.getClassLoader();
    return (Connection) Proxy.newProxyInstance(loader, new Class<?>[] {Connection.class}, refusing);
  }

  /** The result or the exception of the call must contain the words. */
  private static void check(String rule, String words, Callable<?> call) {
    String outcome;
    try {
      outcome = String.valueOf(call.call());
    } catch (Exception | StackOverflowError error) {
      outcome = error.toString();
    }
    var name = "java: the guard " + rule;
    System.out.println(outcome.contains(words) ? "ok " + name : "FAIL " + name + ": " + outcome);
  }
}
