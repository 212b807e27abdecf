CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL);
CREATE TABLE IF NOT EXISTS notes (name text PRIMARY KEY, body text NOT NULL);
