-- Fencing for lockmgr in PostgreSQL 11 or later: the table lock_fences, the procedure
-- lockmgr_fence, and the trigger function require_fence. This is one statement. It keeps
-- all fences, so it can run again at any time. Two comments tell goose not to split it. The
-- final semicolon follows them, because JDBC takes a trailing comment for a second statement.
-- +goose StatementBegin
DO $$
BEGIN
  -- Migrations that run at the same time take turns.
  PERFORM pg_advisory_xact_lock(hashtext('lockmgr_fence'));

  -- A new table must not hide one that is further back in the search path.
  IF to_regclass('lock_fences') IS NULL THEN
    CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL);
  END IF;

  -- With SECURITY DEFINER or a SET clause, it could not notice a missing transaction.
  CREATE OR REPLACE PROCEDURE lockmgr_fence(resource text, token bigint)
  LANGUAGE plpgsql AS $body$
  #variable_conflict use_column
  DECLARE
    latest bigint;
    refusal text;
  BEGIN
    IF coalesce(resource = '' OR token < 1, true) THEN
      RAISE SQLSTATE 'LM002' USING MESSAGE = concat(
        'lockmgr_fence needs a resource and a token of at least 1, but got ',
        quote_nullable(resource), ' and ', coalesce(text(token), 'NULL'));
    END IF;

    -- The next two blocks reject a call in autocommit mode, where the row lock below would
    -- be released before the caller writes. PostgreSQL has no function that reports this
    -- mode, so the procedure compares two error messages.
    --
    -- Neither COMMIT nor ROLLBACK ever takes effect. A block with an EXCEPTION clause is a
    -- subtransaction, in which both always fail, and the block catches the error.
    --   * In a transaction of the caller, both fail with "invalid transaction termination".
    --   * In autocommit mode, they fail with "cannot commit while a subtransaction is active"
    --     and "cannot roll back while a subtransaction is active".
    -- All three have the same SQLSTATE, and their text depends on lc_messages. So the test
    -- is only whether the two messages differ. These blocks write nothing.
    BEGIN
      COMMIT;
    EXCEPTION WHEN invalid_transaction_termination THEN
      refusal = SQLERRM;
    END;
    BEGIN
      ROLLBACK;
    EXCEPTION WHEN invalid_transaction_termination THEN
      IF SQLERRM <> refusal THEN
        RAISE SQLSTATE 'LM002' USING MESSAGE =
          'lockmgr_fence must be called in the transaction that writes';
      END IF;
    END;

    -- The row stays locked until the transaction ends, so other holders wait here.
    INSERT INTO lock_fences AS fence (resource, token)
      VALUES (lockmgr_fence.resource, lockmgr_fence.token)
      ON CONFLICT (resource) DO UPDATE SET token = greatest(fence.token, excluded.token)
      RETURNING fence.token INTO latest;
    IF latest <> token THEN
      RAISE SQLSTATE 'LM001' USING MESSAGE = concat(
        'fencing token ', token, ' for ', to_json(resource),
        ' is stale: the store has already accepted token ', latest);
    END IF;
  END $body$;

  -- The setting is first the offered token, and "on" once the row has that token. It is
  -- local, so it ends with the lock on the row, and no other client of a pooler sees it.
  CREATE OR REPLACE FUNCTION note_fence() RETURNS trigger LANGUAGE plpgsql AS $body$
  BEGIN
    IF TG_WHEN = 'BEFORE' THEN
      PERFORM set_config('lockmgr.fenced', text(NEW.token), true);
    ELSIF current_setting('lockmgr.fenced', true) = text(NEW.token) THEN
      PERFORM set_config('lockmgr.fenced', 'on', true);
    END IF;
    RETURN NEW;
  END $body$;

  -- Creating a trigger waits for all fenced transactions, so it happens only once.
  IF NOT EXISTS (
    SELECT FROM pg_trigger
    WHERE tgrelid = to_regclass('lock_fences') AND tgname = 'token_offered'
  ) THEN
    CREATE TRIGGER token_offered BEFORE INSERT ON lock_fences
      FOR EACH ROW EXECUTE FUNCTION note_fence();
  END IF;
  IF NOT EXISTS (
    SELECT FROM pg_trigger
    WHERE tgrelid = to_regclass('lock_fences') AND tgname = 'token_stored'
  ) THEN
    CREATE TRIGGER token_stored AFTER INSERT OR UPDATE ON lock_fences
      FOR EACH ROW EXECUTE FUNCTION note_fence();
  END IF;

  -- With this trigger, a table rejects the writes of transactions without a fence:
  --   CREATE TRIGGER require_fence BEFORE INSERT OR UPDATE OR DELETE ON reports
  --     EXECUTE FUNCTION require_fence()
  CREATE OR REPLACE FUNCTION require_fence() RETURNS trigger LANGUAGE plpgsql AS $body$
  BEGIN
    IF current_setting('lockmgr.fenced', true) IS DISTINCT FROM 'on' THEN
      -- Without both triggers of lock_fences, even a valid holder gets here.
      IF to_regclass('lock_fences') IS NOT NULL AND (
        SELECT count(*) FROM pg_trigger
        WHERE tgrelid = to_regclass('lock_fences') AND tgname IN ('token_offered', 'token_stored')
      ) < 2 THEN
        RAISE insufficient_privilege USING MESSAGE = concat(
          'lockmgr: cannot check a write to ', quote_ident(TG_TABLE_NAME),
          ', because lock_fences lacks its triggers. If that table was recreated, its fences',
          ' are lost too. Reject all earlier tokens and run lockmgr fence-sql again, as',
          ' described under "If lock_fences was dropped" in FENCING.md of lockmgr.');
      END IF;
      RAISE insufficient_privilege USING MESSAGE = concat(
        'lockmgr: a write to ', quote_ident(TG_TABLE_NAME), ' needs a fenced transaction');
    END IF;
    RETURN NULL;
  END $body$;
END $$
-- +goose StatementEnd
;
