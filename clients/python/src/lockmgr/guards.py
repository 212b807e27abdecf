"""The migration for fencing in PostgreSQL.

After it has run, begin each transaction with `CALL lockmgr_fence(resource, token)`, which fails with SQLSTATE LM001 if
the token is stale (docs/use/FENCING.md).
"""

from ._fence_sql import POSTGRES_FENCE_SQL

__all__ = ["POSTGRES_FENCE_SQL", "POSTGRES_FENCE_TABLE"]

POSTGRES_FENCE_TABLE = "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)"
"""Creates only the table with the highest token of each resource. Without its row, a resource accepts any token."""
