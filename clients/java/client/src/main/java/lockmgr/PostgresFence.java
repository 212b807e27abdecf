package lockmgr;

import static lockmgr.Checks.invalid;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;

/**
 * Fencing for PostgreSQL: a transaction with a stale fencing token is rolled back. The guard uses
 * the JDBC driver of the program, and shares its table with the guards of the other languages.
 * Instances are immutable.
 *
 * <p>Prefer {@code CALL lockmgr_fence} in your own transaction (docs/use/FENCING.md), which works
 * with every library.
 */
public final class PostgresFence {
  // The numbers in comments are rules of docs/internals/GUARDS.md.

  /**
   * Creates the table with the highest token of each resource. Run it once. Never delete its rows:
   * without its row, a resource accepts any token.
   */
  public static final String TABLE =
      "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)";

  /**
   * What {@code lockmgr fence-sql} prints: one statement for a migration. It creates the table, the
   * procedure {@code lockmgr_fence} and the trigger function {@code require_fence}.
   */
  public static final String SQL = FenceSql.TEXT;

  /** The row stays locked until the transaction ends, so other holders wait here. */
  private static final String RAISE =
      "INSERT INTO lock_fences AS fence (resource, token) VALUES (?, ?) ON CONFLICT (resource)"
          + " DO UPDATE SET token = GREATEST(fence.token, EXCLUDED.token) RETURNING token";

  private static final String LIMIT_IDLE =
      "SELECT set_config('idle_in_transaction_session_timeout', ?, true)";
  private static final String TRANSACTION_ID = "SELECT txid_current()";
  private static final String NO_COMMIT = "lockmgr: only the guard may commit a fenced transaction";

  /** F6: a COMMIT runs the query of an open cursor WITH HOLD. This one fails: no such setting. */
  private static final String FORBID_COMMIT =
      "DECLARE lockmgr_guard CURSOR WITH HOLD FOR SELECT current_setting('" + NO_COMMIT + "')";

  /** The SQLSTATE of a call that is not allowed in a transaction. */
  private static final String ACTIVE_TRANSACTION = "25001";

  /** F4: two threads can both find auto-commit on. So a guard claims its connection here. */
  private static final Set<Connection> IN_USE =
      Collections.synchronizedSet(Collections.newSetFromMap(new IdentityHashMap<>()));

  /** PostgreSQL counts milliseconds in 31 bits. */
  private static final Duration IDLE_LIMIT = Duration.ofDays(24);

  private final String resource;
  private final long token;

  /** Zero keeps the setting of the database. */
  private final long idleMsMax;

  private PostgresFence(String resource, long token, long idleMsMax) {
    this.resource = resource;
    this.token = token;
    this.idleMsMax = idleMsMax;
  }

  /** The resource usually has the name of its lock, and must always be protected by that lock. */
  public static PostgresFence of(String resource, long token) {
    if (resource == null || resource.isEmpty()) {
      throw invalid("invalid resource: it must not be null or empty");
    }
    if (token < 1) {
      throw invalid("invalid fencing token: " + token + " (minimum 1)");
    }
    return new PostgresFence(resource, token, 0);
  }

  /**
   * Returns a fence whose transaction and connection PostgreSQL ends when they are idle for this
   * long. Without a limit, a holder that is paused within its transaction blocks the next one.
   */
  public PostgresFence idleMax(Duration time) {
    if (time == null || time.isNegative() || time.isZero() || time.compareTo(IDLE_LIMIT) > 0) {
      throw invalid("invalid idleMax: " + time + " (expected more than 0, at most 24 days)");
    }
    return new PostgresFence(resource, token, time.plusNanos(999_999).toMillis());
  }

  /**
   * Runs the change in a new transaction, and returns its result. This protects what it reads and
   * writes on the connection. An exception rolls back, and so does a failed statement that the
   * change has caught. If the rollback fails, or auto-commit cannot be restored, the guard closes
   * the connection.
   *
   * @throws LockException {@code STALE_TOKEN} if a greater token has been used. {@code INVALID} if
   *     the change commits or rolls back, or if the connection is in a transaction or has
   *     auto-commit off: the transaction then belongs to the caller, who uses {@link #raise}.
   */
  public <T, E extends Exception> T transaction(Connection connection, Change<T, E> change)
      throws SQLException, E {
    if (!IN_USE.add(connection)) {
      throw alreadyOpen("another guard is using it");
    }
    try {
      refuseTransaction(connection);
      return run(connection, change);
    } finally {
      IN_USE.remove(connection);
    }
  }

  private static void refuseTransaction(Connection connection) throws SQLException {
    if (!connection.getAutoCommit()) {
      throw alreadyOpen("auto-commit is off");
    }
    try {
      // This changes nothing and sends nothing, but JDBC forbids it in a transaction.
      connection.setReadOnly(connection.isReadOnly());
    } catch (SQLException error) {
      if (ACTIVE_TRANSACTION.equals(error.getSQLState())) {
        throw alreadyOpen("a statement has begun it");
      }
      throw error;
    }
  }

  private <T, E extends Exception> T run(Connection connection, Change<T, E> change)
      throws SQLException, E {
    connection.setAutoCommit(false);
    T result;
    String transactionId;
    try {
      raise(connection);
      transactionId = query(connection, TRANSACTION_ID);
      execute(connection, FORBID_COMMIT);
      result = change.apply();
      allowCommit(connection, transactionId);
      connection.commit();
    } catch (Throwable error) {
      rollBack(connection, error);
      if (String.valueOf(error.getMessage()).contains(NO_COMMIT)) {
        throw ended(error);
      }
      throw error;
    }
    confirmCommit(connection, transactionId);
    return result;
  }

  private static void rollBack(Connection connection, Throwable error) {
    try {
      // The change may have turned auto-commit on, with which JDBC refuses a rollback.
      connection.setAutoCommit(false);
      connection.rollback();
      // Only after the rollback has succeeded, because this commits an open transaction.
      connection.setAutoCommit(true);
    } catch (SQLException | RuntimeException failure) {
      suppress(error, failure);
      discard(connection, error);
    }
  }

  /** F7: after a rollback by another thread, a commit succeeds too. */
  private static void confirmCommit(Connection connection, String transactionId) {
    try {
      connection.setAutoCommit(true);
    } catch (SQLException | RuntimeException cause) {
      var error = unconfirmed(cause);
      discard(connection, error);
      throw error;
    }
    try {
      if ("aborted".equals(query(connection, "SELECT txid_status(?::bigint)", transactionId))) {
        throw ended(null);
      }
    } catch (SQLException cause) {
      throw unconfirmed(cause);
    }
  }

  /** F8: {@code close} alone would give the connection back to its pool as it is. */
  private static void discard(Connection connection, Throwable error) {
    try (connection) {
      connection.abort(Runnable::run);
    } catch (SQLException | RuntimeException failure) {
      suppress(error, failure);
    }
  }

  /** A broken connection may throw the same exception again, which cannot suppress itself. */
  private static void suppress(Throwable error, Exception failure) {
    if (!failure.equals(error)) {
      error.addSuppressed(failure);
    }
  }

  /** After a failed statement these queries fail, whereas a commit may roll back without error. */
  private static void allowCommit(Connection connection, String transactionId) throws SQLException {
    var withCursor = "SELECT max(txid_current()) FROM pg_cursors WHERE name = 'lockmgr_guard'";
    if (transactionId.equals(query(connection, withCursor))) {
      execute(connection, "CLOSE lockmgr_guard");
      return;
    }
    // The cursor is also gone after CLOSE ALL.
    if (!transactionId.equals(query(connection, TRANSACTION_ID))) {
      throw ended(null);
    }
  }

  /**
   * Records the token in a transaction of the caller. Call it before the first read. With
   * auto-commit off, the call itself can begin that transaction, and the caller must end it.
   *
   * @throws LockException {@code STALE_TOKEN} if a greater token has been used: roll back then.
   *     {@code INVALID} with auto-commit, because a pause could separate the check from the write.
   */
  public void raise(Connection connection) throws SQLException {
    if (connection.getAutoCommit()) {
      throw invalid("the fence must be raised inside a transaction, but auto-commit is on");
    }
    if (idleMsMax > 0) {
      query(connection, LIMIT_IDLE, Long.toString(idleMsMax));
    }
    var latest = query(connection, RAISE, resource, token);
    if (Long.parseLong(latest) != token) {
      throw new LockException(
          LockException.Code.STALE_TOKEN,
          "fencing token %s for %s is stale: the store has already accepted token %s"
              .formatted(token, Checks.quote(resource), latest));
    }
  }

  private static LockException alreadyOpen(String why) {
    return invalid("the connection is already in a transaction (" + why + "): use raise");
  }

  private static LockException unconfirmed(Exception cause) {
    var message = "the commit was sent, but could not be confirmed: check the data";
    return new LockException(LockException.Code.UNKNOWN_OUTCOME, message, cause);
  }

  private static LockException ended(Throwable cause) {
    return new LockException(
        LockException.Code.INVALID,
        "the change has ended the fenced transaction: it must not commit or roll back",
        cause);
  }

  private static void execute(Connection connection, String sql) throws SQLException {
    try (var statement = connection.prepareStatement(sql)) {
      statement.execute();
    }
  }

  private static String query(Connection connection, String sql, Object... values)
      throws SQLException {
    try (var statement = connection.prepareStatement(sql)) {
      for (int index = 0; index < values.length; index++) {
        statement.setObject(index + 1, values[index]);
      }
      try (var rows = statement.executeQuery()) {
        rows.next();
        return rows.getString(1);
      }
    }
  }

  /**
   * The reads and writes of a fenced transaction.
   *
   * @param <T> the result
   * @param <E> a further checked exception
   */
  @FunctionalInterface
  public interface Change<T, E extends Exception> {
    /** Does the work. It must not commit, roll back, or turn auto-commit on. */
    T apply() throws SQLException, E;
  }
}
