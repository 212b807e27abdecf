-- Lets a table reject every write of a transaction that has not raised a fence. Run this file after creating
-- lock_fences. Then give each protected table a trigger:
--
--   CREATE TRIGGER require_fence BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON notes
--     EXECUTE FUNCTION require_fence();

-- The setting is first the offered token, and "on" once the row has that token. It is local, so it ends together with
-- the lock on the row, and no other client of a pooler sees it.
CREATE FUNCTION note_fence() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_WHEN = 'BEFORE' THEN
    PERFORM set_config('lockmgr.fenced', NEW.token::text, true);
  ELSIF current_setting('lockmgr.fenced', true) = NEW.token::text THEN
    PERFORM set_config('lockmgr.fenced', 'on', true);
  END IF;
  RETURN NEW;
END $$;

CREATE TRIGGER token_offered BEFORE INSERT ON lock_fences FOR EACH ROW EXECUTE FUNCTION note_fence();
CREATE TRIGGER token_stored AFTER INSERT OR UPDATE ON lock_fences FOR EACH ROW EXECUTE FUNCTION note_fence();

CREATE FUNCTION require_fence() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF current_setting('lockmgr.fenced', true) IS DISTINCT FROM 'on' THEN
    RAISE insufficient_privilege
      USING MESSAGE = format('lockmgr: a write to %I needs a fenced transaction', TG_TABLE_NAME);
  END IF;
  RETURN NULL;
END $$;
