package lockmgr;

/**
 * The migration for fencing in PostgreSQL. After it has run, begin each transaction with {@code
 * CALL lockmgr_fence(?, ?)}, which fails with SQLSTATE {@code LM001} if the token is stale
 * (docs/use/FENCING.md).
 */
public final class PostgresFence {
  /**
   * What {@code lockmgr fence-sql} prints: one statement for a migration. It creates the table, the
   * procedure {@code lockmgr_fence} and the trigger function {@code require_fence}.
   */
  public static final String SQL = FenceSql.TEXT;

  /**
   * Creates only the table with the highest token of each resource. Without its row, a resource
   * accepts any token.
   */
  public static final String TABLE =
      "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)";

  private PostgresFence() {}
}
