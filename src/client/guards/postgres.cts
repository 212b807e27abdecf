// The SQL for fencing in PostgreSQL. Programs send `CALL lockmgr_fence` through their own database library.

export { postgresFenceSql } from "./fence-sql.generated.cts";

/**
 * Creates only the table with the highest token of each resource, which `postgresFenceSql` also does. Without its row,
 * a resource accepts any token.
 */
export const postgresFenceTable =
  "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)";
