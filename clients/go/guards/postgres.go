// Package guards has the migration for fencing in PostgreSQL. After it has run, begin each transaction with
// CALL lockmgr_fence($1, $2), which fails with SQLSTATE LM001 if the token is stale (docs/use/FENCING.md).
package guards

// PostgresFenceTable creates only the table with the highest token of each resource, which [PostgresFenceSQL] also
// does. Without its row, a resource accepts any token.
const PostgresFenceTable = "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)"
