// The rules of the Go guard, with a real PostgreSQL. They run in the module of examples/fenced-write, so that the
// module of the client needs no driver.
package guards_test

import (
	"database/sql"
	"errors"
	"math"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"

	"lockmgr"
	"lockmgr/guards"
)

// A note is the row that one test writes.
type note struct {
	*testing.T
	db      *sql.DB
	idleMax time.Duration
}

func open(t *testing.T) note {
	db, err := sql.Open("pgx", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return note{T: t, db: db}
}

func (n note) write(token uint64, body string, then func(*sql.Tx) error) error {
	fence := guards.Fence{Resource: n.Name(), Token: token, IdleMax: n.idleMax}
	return guards.FencedPostgresTransaction(n.Context(), n.db, fence, func(tx *sql.Tx) error {
		_, err := tx.Exec("INSERT INTO notes VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET body = $2", n.Name(), body)
		return errors.Join(err, then(tx))
	})
}

// expect checks the error of a call, the committed body, and that no transaction has stayed open.
func (n note) expect(err, wanted error, wantedBody string) {
	n.Helper()
	var body sql.NullString
	if err := n.db.QueryRow("SELECT max(body) FROM notes WHERE name = $1", n.Name()).Scan(&body); err != nil {
		n.Fatal(err)
	}
	if inUse := n.db.Stats().InUse; !errors.Is(err, wanted) || body.String != wantedBody || inUse != 0 {
		n.Fatalf("got %v, %q and %d transactions; expected %v and %q", err, body.String, inUse, wanted, wantedBody)
	}
}

func succeed(*sql.Tx) error { return nil }

func TestTheTableIsThatOfTheOtherLanguages(t *testing.T) {
	if guards.PostgresFenceTable != os.Getenv("FENCE_TABLE") {
		t.Fatal(guards.PostgresFenceTable)
	}
}

func TestOnlyASmallerTokenIsRejected(t *testing.T) {
	n := open(t)
	n.expect(n.write(9, "first", succeed), nil, "first")
	n.expect(n.write(math.MaxInt64, "greater", succeed), nil, "greater")
	n.expect(n.write(math.MaxInt64, "equal", succeed), nil, "equal")
	n.expect(n.write(math.MaxInt64-1, "smaller", succeed), lockmgr.ErrStaleToken, "equal")
}

func TestAnErrorOrAPanicRollsBack(t *testing.T) {
	n, failure := open(t), errors.New("a failure")
	n.expect(n.write(2, "half", func(*sql.Tx) error { return failure }), failure, "")
	defer func() { n.expect(recover().(error), failure, "") }()
	n.write(1, "half", func(*sql.Tx) error { panic(failure) })
}

func TestASwallowedFailureIsReported(t *testing.T) {
	n := open(t)
	n.expect(n.write(1, "half", func(tx *sql.Tx) error {
		tx.Exec("SELECT 1 / 0")
		return nil
	}), pgx.ErrTxCommitRollback, "")
}

func TestTheIdleLimitLetsTheNextHolderIn(t *testing.T) {
	paused, next := open(t), open(t)
	paused.idleMax = 200 * time.Millisecond
	if paused.write(1, "paused", func(*sql.Tx) error { return next.write(2, "next", succeed) }) == nil {
		t.Fatal("the idle transaction has committed")
	}
}

func TestTheIdleLimitIsRoundedUpAndEndsWithTheTransaction(t *testing.T) {
	const show = "SHOW idle_in_transaction_session_timeout"
	var inside, after string
	n := open(t)
	n.idleMax = 10*time.Minute - 900*time.Microsecond
	n.expect(n.write(1, "in time", func(tx *sql.Tx) error { return tx.QueryRow(show).Scan(&inside) }), nil, "in time")
	if err := n.db.QueryRow(show).Scan(&after); inside != "10min" || after != "0" {
		t.Fatal(inside, after, err)
	}
}

func TestBadArgumentsAreInvalid(t *testing.T) {
	n := open(t)
	for _, fence := range []guards.Fence{
		{Token: 1},
		{Resource: "bad"},
		{Resource: "bad", Token: math.MaxInt64 + 1},
		{Resource: "bad", Token: 1, IdleMax: -1},
		{Resource: "bad", Token: 1, IdleMax: math.MaxInt64},
	} {
		n.expect(guards.FencedPostgresTransaction(t.Context(), n.db, fence, succeed), lockmgr.ErrInvalid, "")
	}
}
