import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.Callable;
import lockmgr.LockException;
import lockmgr.PostgresFence;

/** The rules of the Java guard, with a real PostgreSQL. Each has its own note and connections. */
public record PostgresRules(String name, Connection db, Connection other) {
  interface Rule {
    void check(PostgresRules rules) throws SQLException;
  }

  public static void main(String[] args) {
    equal(PostgresFence.TABLE, System.getenv("FENCE_TABLE"));
    run("rejects only a smaller token", PostgresRules::tokens);
    run("rolls back after an error", PostgresRules::error);
    run("reports a swallowed failure", PostgresRules::swallowed);
    run("accepts a failure behind a savepoint", PostgresRules::savepoint);
    run("commits no writes after a rollback in the change", PostgresRules::ended);
    run("leaves an open transaction to its owner", PostgresRules::open);
    run("lets the next holder in at the idle limit", PostgresRules::idle);
    run("rounds the idle limit up, and ends it with the transaction", PostgresRules::inTime);
    run("rejects bad arguments, and a fence without a transaction", PostgresRules::invalid);
  }

  void tokens() throws SQLException {
    equal(fence(9).transaction(db, () -> write("first")), "first");
    fence(Long.MAX_VALUE).transaction(db, () -> write("greater"));
    fence(Long.MAX_VALUE).transaction(db, () -> write("equal"));
    fails("STALE_TOKEN", () -> fence(Long.MAX_VALUE - 1).transaction(db, () -> write("smaller")));
    committed("equal");
  }

  void error() throws SQLException {
    changeFails(
        "StackOverflowError",
        () -> {
          throw new StackOverflowError(write("half"));
        });
  }

  void swallowed() throws SQLException {
    changeFails("aborted", () -> write("half") + fails("by zero", () -> query(db, "SELECT 1 / 0")));
  }

  void savepoint() throws SQLException {
    PostgresFence.Change<String, SQLException> change =
        () -> {
          var attempt = db.setSavepoint();
          fails("by zero", () -> query(db, "SELECT 1 / 0"));
          db.rollback(attempt);
          return write("kept");
        };
    fence(1).transaction(db, change);
    committed("kept");
  }

  void ended() throws SQLException {
    changeFails(
        "has ended",
        () -> {
          db.rollback();
          return write("without a fence");
        });
  }

  void open() throws SQLException {
    db.setAutoCommit(false);
    fence(2).raise(db);
    write("own");
    fails("already in a transaction", () -> fence(2).transaction(db, () -> write("nested")));
    db.setAutoCommit(true);
    fails("STALE_TOKEN", () -> fence(1).transaction(db, () -> write("smaller")));
    committed("own");
  }

  void idle() {
    var paused = fence(1).idleMax(Duration.ofMillis(200));
    fails("SQLException", () -> paused.transaction(db, () -> fence(2).transaction(other, () -> 0)));
  }

  void inTime() throws SQLException {
    var show = "SHOW idle_in_transaction_session_timeout";
    var fence = fence(1).idleMax(Duration.ofMinutes(10).minusNanos(900_000));
    equal(fence.transaction(db, () -> query(db, show)), "10min");
    equal(query(db, show), "0");
  }

  void invalid() {
    fails("INVALID", () -> fence(0));
    fails("INVALID", () -> PostgresFence.of("", 1));
    fails("INVALID", () -> fence(1).idleMax(Duration.ZERO));
    fails("INVALID", () -> fence(1).idleMax(Duration.ofDays(25)));
    fails(
        "inside a transaction",
        () -> {
          fence(1).raise(db);
          return null;
        });
  }

  static void run(String name, Rule rule) {
    try (var db = DriverManager.getConnection(System.getenv("JDBC_URL"));
        var other = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
      rule.check(new PostgresRules(name, db, other));
      System.out.println("ok java: the guard " + name);
    } catch (Exception | AssertionError error) {
      System.out.println("FAIL java: the guard " + name + ": " + error);
    }
  }

  PostgresFence fence(long token) {
    return PostgresFence.of(name, token);
  }

  String write(String body) throws SQLException {
    var insert = "INSERT INTO notes VALUES ('%s', '%s') ON CONFLICT (name)".formatted(name, body);
    return query(db, insert + " DO UPDATE SET body = EXCLUDED.body RETURNING body");
  }

  void changeFails(String words, Callable<?> change) throws SQLException {
    fails(words, () -> fence(1).transaction(db, change::call));
    committed(null);
  }

  void committed(String body) throws SQLException {
    equal(db.getAutoCommit(), true);
    equal(query(other, "SELECT body FROM notes WHERE name = '" + name + "'"), body);
  }

  static String query(Connection connection, String sql) throws SQLException {
    try (var statement = connection.createStatement();
        var rows = statement.executeQuery(sql)) {
      return rows.next() ? rows.getString(1) : null;
    }
  }

  static String fails(String words, Callable<?> call) {
    var outcome = "a success";
    try {
      call.call();
    } catch (LockException error) {
      outcome = error.code() + " " + error;
    } catch (Exception | StackOverflowError error) {
      outcome = error.toString();
    }
    if (!outcome.contains(words)) {
      throw new AssertionError("expected " + words + ", got " + outcome);
    }
    return outcome;
  }

  static void equal(Object actual, Object expected) {
    if (!Objects.equals(actual, expected)) {
      throw new AssertionError("expected " + expected + ", got " + actual);
    }
  }
}
