// What concerns only Go's guard. ../scripts.ts has the rules of all languages.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"log"
	"math"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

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

// withEachDriver passes a pool of one connection, so that a guard hangs if it needs a second or has not returned it.
func withEachDriver(t *testing.T, test func(*testing.T, *sql.DB)) {
	for _, name := range []string{"pgx", "postgres"} {
		t.Run(name, func(t *testing.T) {
			db, err := sql.Open(name, "sslmode=disable")
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			db.SetMaxOpenConns(1)
			test(t, db)
		})
	}
}

func TestAPreparedStatementOfThePoolCommitsWithoutAScan(t *testing.T) {
	withEachDriver(t, func(t *testing.T, db *sql.DB) {
		insert, err := db.Prepare("INSERT INTO writes (scene) VALUES ($1) RETURNING id")
		if err != nil {
			t.Fatal(err)
		}
		err = guards.FencedPostgresTransaction(t.Context(), db, valid, func(tx *sql.Tx) error {
			return tx.Stmt(insert).QueryRow(t.Name()).Err()
		})
		var count int
		err = errors.Join(err, db.QueryRow("SELECT count(*) FROM writes WHERE scene = $1", t.Name()).Scan(&count))
		if err != nil || count != 1 {
			t.Errorf("got %v and %d rows; expected 1 row", err, count)
		}
	})
}

func TestAnErrorInUnreadRowsFailsTheGuard(t *testing.T) {
	expect(t.Context(), t, pgx.ErrTxCommitRollback, valid, func(tx *sql.Tx) error {
		_, err := tx.Query("SELECT 1 / (3 - n) FROM generate_series(1, 3) AS n")
		return err
	})
}

// pgx notices a broken connection only after it has been idle for a second.
func TestAConnectionThatHasBrokenInThePoolIsSkipped(t *testing.T) {
	db, err := sql.Open("postgres", "sslmode=disable application_name=broken")
	other, otherError := sql.Open("pgx", "")
	if err := errors.Join(err, otherError, db.Ping()); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	defer other.Close()
	_, err = other.Exec("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'broken'")
	err = errors.Join(err, guards.FencedPostgresTransaction(t.Context(), db, valid, func(*sql.Tx) error { return nil }))
	if err != nil {
		t.Error(err)
	}
}

func TestAChangeThatHasRolledBackCanUseThePool(t *testing.T) {
	withEachDriver(t, func(t *testing.T, db *sql.DB) {
		failure := errors.New("a failure")
		err := guards.FencedPostgresTransaction(t.Context(), db, valid, func(tx *sql.Tx) error {
			return cmp.Or(tx.Rollback(), db.Ping(), failure)
		})
		if err != failure {
			t.Error(err)
		}
	})
}

func TestAFailedRollbackIsLoggedAndLeavesTheErrorOfTheChange(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	db, err := sql.Open("postgres", "sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	failure := errors.New("a failure")
	err = guards.FencedPostgresTransaction(t.Context(), db, valid, func(tx *sql.Tx) error {
		tx.Exec("ROLLBACK") // lib/pq refuses a second one.
		return failure
	})
	open := db.Stats().OpenConnections
	if err != failure || !strings.Contains(logged.String(), "rollback of a fenced transaction failed") || open != 0 {
		t.Errorf("got %v, %d connections and the log %q", err, open, &logged)
	}
}

// A driver for tests, such as go-txdb, keeps one transaction open, and makes savepoints of the program's.
type sandbox struct{ *stdlib.Conn }

func (s sandbox) Connect(context.Context) (driver.Conn, error) { return s, s.send("BEGIN") }
func (s sandbox) Driver() driver.Driver                        { return nil }
func (s sandbox) ResetSession(context.Context) error           { return nil }
func (s sandbox) IsValid() bool                                { return true }
func (s sandbox) Commit() error                                { return s.send("RELEASE nested") }
func (s sandbox) Rollback() error                              { return s.send("ROLLBACK TO nested") }

func (s sandbox) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	return s, s.send("SAVEPOINT nested")
}

func (s sandbox) send(statement string) error {
	_, err := s.ExecContext(context.Background(), statement, nil)
	return err
}

func TestADriverMayKeepATransactionOfItsOwnOpen(t *testing.T) {
	conn, err := stdlib.GetDefaultDriver().Open("")
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(sandbox{conn.(*stdlib.Conn)})
	defer db.Close()
	for _, wanted := range []error{nil, errors.New("a failure"), nil} {
		if err := guards.FencedPostgresTransaction(t.Context(), db, valid, func(*sql.Tx) error { return wanted }); err != wanted {
			t.Errorf("got %v; expected %v", err, wanted)
		}
	}
}

// Each would wait for a session of PgBouncer.
func TestAPlainDriverGetsNoStatementAfterTheCommit(t *testing.T) {
	withEachDriver(t, func(t *testing.T, db *sql.DB) {
		var pid int
		var last string
		err := guards.FencedPostgresTransaction(t.Context(), db, valid, func(tx *sql.Tx) error {
			return tx.QueryRow("SELECT pg_backend_pid()").Scan(&pid)
		})
		other, otherError := sql.Open("pgx", "")
		if err := errors.Join(err, otherError); err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		err = other.QueryRow("SELECT lower(query) FROM pg_stat_activity WHERE pid = $1", pid).Scan(&last)
		if err != nil || last != "commit" {
			t.Errorf("got %v and the statement %q", err, last)
		}
	})
}

func TestAConnectionInAFailedTransactionLeavesThePool(t *testing.T) {
	withEachDriver(t, func(t *testing.T, db *sql.DB) {
		db.Exec("BEGIN; SELECT 1 / 0")
		nothing := func(*sql.Tx) error { return nil }
		guards.FencedPostgresTransaction(t.Context(), db, valid, nothing)
		if err := guards.FencedPostgresTransaction(t.Context(), db, valid, nothing); err != nil {
			t.Error(err)
		}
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
