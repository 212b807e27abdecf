package lockmgr;

import static lockmgr.Checks.invalid;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;

/**
 * Fencing for PostgreSQL: a transaction with a stale fencing token is rolled back. The guard uses
 * the JDBC driver of the program, and shares its table with the guards of the other languages.
 * Instances are immutable.
 */
public final class PostgresFence {
  /**
   * Creates the table with the highest token of each resource. Run it once. Never delete its rows:
   * without its row, a resource accepts any token.
   */
  public static final String TABLE =
      "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)";

  /** The row stays locked until the transaction ends, so other holders wait here. */
  private static final String RAISE =
      "INSERT INTO lock_fences AS fence (resource, token) VALUES (?, ?) ON CONFLICT (resource)"
          + " DO UPDATE SET token = GREATEST(fence.token, EXCLUDED.token) RETURNING token";

  private static final String LIMIT_IDLE =
      "SELECT set_config('idle_in_transaction_session_timeout', ?, true)";
  private static final String TRANSACTION_ID = "SELECT txid_current()";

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
   * change has caught.
   *
   * @throws LockException {@code STALE_TOKEN} if a greater token has been used. {@code INVALID} if
   *     auto-commit is off: the transaction then belongs to the caller, who uses {@link #raise}.
   */
  public <T, E extends Exception> T transaction(Connection connection, Change<T, E> change)
      throws SQLException, E {
    if (!connection.getAutoCommit()) {
      throw invalid("the connection is already in a transaction (auto-commit is off): use raise");
    }
    connection.setAutoCommit(false);
    T result;
    try {
      raise(connection);
      var transactionId = query(connection, TRANSACTION_ID);
      result = change.apply();
      // After a failed statement this query fails, whereas a commit may roll back without an error.
      if (!query(connection, TRANSACTION_ID).equals(transactionId)) {
        throw invalid(
            "the change has ended the fenced transaction: it must not commit or roll back");
      }
      connection.commit();
    } catch (Throwable error) {
      try {
        connection.rollback();
        // Only after the rollback has succeeded, because this commits an open transaction.
        connection.setAutoCommit(true);
      } catch (SQLException broken) {
        error.addSuppressed(broken);
      }
      throw error;
    }
    connection.setAutoCommit(true);
    return result;
  }

  /**
   * Records the token in a transaction of the caller. Call it before the first read.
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
