// Package guards checks fencing tokens in PostgreSQL: a transaction with a stale token is rolled back. It uses the
// program's driver for database/sql, and shares its table with the guards of the other languages.
//
// Prefer CALL lockmgr_fence in your own transaction (docs/use/FENCING.md), which works with every library.
//
// The numbers in comments are rules of docs/internals/GUARDS.md.
package guards

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"lockmgr"
)

// PostgresFenceTable creates the table with the highest token of each resource. Run it once. Never delete its rows:
// without its row, a resource accepts any token.
const PostgresFenceTable = "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)"

const (
	idleLimit = 24 * 24 * time.Hour // PostgreSQL counts milliseconds in 31 bits.
	limitIdle = "SELECT set_config('idle_in_transaction_session_timeout', $1, true)"
	// The row stays locked until the transaction ends, so other holders wait here.
	raise = `INSERT INTO lock_fences AS fence (resource, token) VALUES ($1, $2)
		ON CONFLICT (resource) DO UPDATE SET token = GREATEST(fence.token, EXCLUDED.token) RETURNING token`
	// NULL outside a transaction, and before its first write.
	transactionID = "SELECT txid_current_if_assigned()::text"

	// F6: a COMMIT runs the query of an open cursor WITH HOLD. This one fails, because no setting has that name.
	noCommit     = "lockmgr: only the guard may commit a fenced transaction"
	forbidCommit = "DECLARE lockmgr_guard CURSOR WITH HOLD FOR SELECT current_setting('" + noCommit + "')"

	inFailedTransaction = "25P02" // The SQLSTATE of every statement after one has failed.
)

// A Fence names a protected resource and the fencing token of the caller.
type Fence struct {
	_ struct{} // Literals must name their fields, so that fields can be added.

	Resource string // Usually the name of the lock. A resource must always be protected by the same lock.
	Token    uint64
	// PostgreSQL ends a transaction that is idle for this long. Without a limit, a holder that is paused within its
	// transaction blocks the next one. Zero keeps the setting of the database.
	IdleMax time.Duration
}

// FencedPostgresTransaction runs change in a new transaction, unless a greater token has been used: then it returns
// [lockmgr.ErrStaleToken]. It protects what change reads and writes through its argument, and nothing that uses db.
//
// It rolls back if change fails or panics. It returns [lockmgr.ErrInvalid] if change commits or rolls back. Rows that
// change leaves open are closed. If the connection breaks or ctx ends during the commit, only the database knows
// whether the change was made.
func FencedPostgresTransaction(ctx context.Context, db *sql.DB, fence Fence, change func(*sql.Tx) error) error {
	// F3, F4: the connection belongs to t alone, and the driver begins on none that is in a transaction.
	t, err := begin(ctx, db)
	if err != nil {
		return err
	}
	defer t.close(ctx)
	if err = run(ctx, t, fence, change); err == nil {
		return nil
	}
	failure := t.rollback()
	isDone := errors.Is(failure, sql.ErrTxDone)
	// The end of ctx also ends the transaction.
	if strings.Contains(err.Error(), noCommit) || isDone && errors.Is(err, sql.ErrTxDone) && ctx.Err() == nil {
		err = ended(err)
	}
	// Programs compare err with their own errors and with those of their driver, so it stays as it is.
	if failure != nil && !isDone && ctx.Err() == nil {
		slog.Warn("lockmgr: the rollback of a fenced transaction failed, so its connection was closed", "error", failure)
	}
	return err
}

func run(ctx context.Context, t *transaction, fence Fence, change func(*sql.Tx) error) error {
	id, err := raiseFence(ctx, t.tx, fence)
	if err != nil {
		return err
	}
	if _, err := t.tx.ExecContext(ctx, forbidCommit); err != nil {
		return err
	}
	if err := t.addGate(ctx); err != nil {
		return err
	}
	if err := change(t.tx); err != nil {
		return err
	}
	rest, err := t.closeRows(ctx)
	if err != nil {
		return err
	}
	var failure interface{ SQLState() string }
	switch err := allowCommit(ctx, rest, id); {
	case err == nil:
		return t.commit()
	case errors.As(err, &failure) && failure.SQLState() == inFailedTransaction:
		// This rolls back. Programs compare the result with the error that their driver has for that.
		return cmp.Or(t.commit(), err)
	default:
		return err
	}
}

// allowCommit checks that tx is still in the transaction with this id, and closes the cursor of forbidCommit.
func allowCommit(ctx context.Context, tx querier, id string) error {
	var current sql.NullString
	err := tx.QueryRowContext(ctx, transactionID+" FROM pg_cursors WHERE name = 'lockmgr_guard'").Scan(&current)
	switch {
	case err == nil:
		_, err = tx.ExecContext(ctx, "CLOSE lockmgr_guard")
	case errors.Is(err, sql.ErrNoRows): // The cursor is also gone after CLOSE ALL.
		err = tx.QueryRowContext(ctx, transactionID).Scan(&current)
	}
	if err == nil && current.String != id {
		return ended(nil)
	}
	return err
}

// RaisePostgresFence records the token in a transaction of the caller. Call it before the first read, and roll back
// after an error. It returns [lockmgr.ErrStaleToken] if a greater token has been used.
func RaisePostgresFence(ctx context.Context, tx *sql.Tx, fence Fence) error {
	_, err := raiseFence(ctx, tx, fence)
	return err
}

// raiseFence returns the id of the transaction.
func raiseFence(ctx context.Context, tx *sql.Tx, fence Fence) (string, error) {
	if err := fence.check(); err != nil {
		return "", err
	}
	if fence.IdleMax > 0 {
		// Rounded up, because 0 would turn the limit off.
		idleMs := (fence.IdleMax + time.Millisecond - 1).Milliseconds()
		if _, err := tx.ExecContext(ctx, limitIdle, fmt.Sprint(idleMs)); err != nil {
			return "", err
		}
	}
	var latest uint64
	if err := tx.QueryRowContext(ctx, raise, fence.Resource, int64(fence.Token)).Scan(&latest); err != nil {
		return "", err
	}
	if latest != fence.Token {
		return "", newError(lockmgr.ErrStaleToken,
			"fencing token %d for %q is stale: the store has already accepted token %d", fence.Token, fence.Resource, latest)
	}
	var id sql.NullString
	if err := tx.QueryRowContext(ctx, transactionID).Scan(&id); err != nil {
		return "", err
	}
	if !id.Valid {
		return "", newError(lockmgr.ErrInvalid, "the fence must be raised inside a transaction, but a statement has ended it")
	}
	return id.String, nil
}

func (f Fence) check() error {
	switch {
	case f.Resource == "":
		return newError(lockmgr.ErrInvalid, "invalid Resource: it must not be empty")
	case f.Token == 0 || f.Token > math.MaxInt64:
		return newError(lockmgr.ErrInvalid, "invalid fencing token: %d (expected 1 to %d)", f.Token, int64(math.MaxInt64))
	case f.IdleMax < 0 || f.IdleMax > idleLimit:
		return newError(lockmgr.ErrInvalid, "invalid IdleMax: %v (expected 0 to 24 days)", f.IdleMax)
	}
	return nil
}

func ended(cause error) error {
	const message = "the change has ended the fenced transaction: it must not commit or roll back"
	return errors.Join(newError(lockmgr.ErrInvalid, message), cause)
}

func newError(code lockmgr.Code, format string, args ...any) error {
	return &lockmgr.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
