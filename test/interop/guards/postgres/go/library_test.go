// What concerns only Go's guard. ../scripts.ts has the rules of all languages.
package main

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"testing"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"

	"lockmgr"
	"lockmgr/guards"
)

// expect checks the error or the panic of a guard, and that no transaction has stayed open.
func expect(ctx context.Context, t *testing.T, wanted error, fence guards.Fence, change func(*sql.Tx) error) {
	db, err := sql.Open("pgx", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	defer func() {
		if thrown, ok := recover().(error); ok {
			err = thrown
		}
		// After a cancellation, database/sql rolls back in the background.
		if inUse := db.Stats().InUse; !errors.Is(err, wanted) || inUse != 0 && ctx.Err() == nil {
			t.Errorf("got %v and %d transactions; expected %v", err, inUse, wanted)
		}
	}()
	err = guards.FencedPostgresTransaction(ctx, db, fence, change)
}

var valid = guards.Fence{Resource: "go", Token: 1}

func TestAPanicRollsBack(t *testing.T) {
	failure := errors.New("a failure")
	expect(t.Context(), t, failure, valid, func(*sql.Tx) error { panic(failure) })
}

func TestASwallowedFailureGivesTheErrorOfTheDriver(t *testing.T) {
	expect(t.Context(), t, pgx.ErrTxCommitRollback, valid, func(tx *sql.Tx) error {
		tx.Exec("SELECT 1 / 0")
		return nil
	})
}

func TestACancelledContextIsNoMistakeOfTheChange(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	expect(ctx, t, context.Canceled, valid, func(*sql.Tx) error {
		cancel()
		return nil
	})
}

func TestBadArgumentsAreInvalid(t *testing.T) {
	for _, fence := range []guards.Fence{
		{Token: 1},
		{Resource: "bad", Token: math.MaxInt64 + 1},
		{Resource: "bad", Token: 1, IdleMax: -1},
		{Resource: "bad", Token: 1, IdleMax: math.MaxInt64},
	} {
		expect(t.Context(), t, lockmgr.ErrInvalid, fence, func(*sql.Tx) error { return nil })
	}
}
