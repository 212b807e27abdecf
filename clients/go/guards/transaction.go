package guards

// The guard must send statements between the block and the commit. A driver accepts none while rows are open, and
// database/sql closes the rows of a block only within Commit or Rollback. So the guard calls Commit, holds back the
// driver's part of it, and finishes the transaction on the connection. That needs one private field of sql.Tx.

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
)

type querier interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// A transaction is a sql.Tx that can outlast its rows.
type transaction struct {
	conn *sql.Conn
	tx   *sql.Tx
	gate *commitGate // Nil if sql.Tx lacks the field. A block must then close its rows.
	rest driver.Tx   // The driver's transaction, from closeRows until its end.

	release func() error // Returns conn to the pool once, when tx has ended.
}

// A commitGate stands between a sql.Tx and the transaction of its driver.
type commitGate struct {
	driver.Tx
	holdsNext atomic.Bool
	release   func() error // A block that ends its transaction may need the connection for the pool's next statement.
}

func (g *commitGate) Commit() error {
	if g.holdsNext.Swap(false) {
		return nil
	}
	err := g.Tx.Commit()
	// database/sql closes a bad connection, which must not return to the pool first.
	if !errors.Is(err, driver.ErrBadConn) {
		go g.release()
	}
	return err
}

func (g *commitGate) Rollback() error {
	err := g.Tx.Rollback()
	if err == nil {
		go g.release()
	}
	return err
}

// begin skips the broken connections of the pool, as db.BeginTx does. Each failure removes one.
func begin(ctx context.Context, db *sql.DB) (*transaction, error) {
	for retries := db.Stats().OpenConnections + 2; ; retries-- {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		tx, err := conn.BeginTx(ctx, nil)
		if err == nil {
			return &transaction{conn: conn, tx: tx, release: sync.OnceValue(conn.Close)}, nil
		}
		conn.Close()
		if retries == 0 || !errors.Is(err, driver.ErrBadConn) {
			return nil, err
		}
	}
}

// addGate changes the field within a Scan, because the rollback at the end of ctx waits for that.
func (t *transaction) addGate(ctx context.Context) error {
	return t.tx.QueryRowContext(ctx, "SELECT 1").Scan(scanner(func() {
		field := reflect.ValueOf(t.tx).Elem().FieldByName("txi")
		if field.IsValid() && field.Type() == reflect.TypeFor[driver.Tx]() {
			driverTx := (*driver.Tx)(field.Addr().UnsafePointer())
			t.gate = &commitGate{Tx: *driverTx, release: t.release}
			*driverTx = t.gate
		}
	}))
}

type scanner func()

func (s scanner) Scan(any) error {
	s()
	return nil
}

// closeRows ends the use of tx, and returns where the last statements of the transaction go.
func (t *transaction) closeRows(ctx context.Context) (querier, error) {
	if t.gate == nil {
		return t.tx, nil
	}
	t.gate.holdsNext.Store(true)
	err := t.tx.Commit()
	if t.gate.holdsNext.Swap(false) {
		// The block or the end of ctx has ended tx.
		return nil, cmp.Or(ctx.Err(), err)
	}
	t.rest = t.gate.Tx
	return t.conn, nil
}

func (t *transaction) commit() error {
	return t.end(driver.Tx.Commit)
}

// rollback closes the connection if it fails (F8). It returns sql.ErrTxDone if the transaction has ended.
func (t *transaction) rollback() error {
	err := t.end(driver.Tx.Rollback)
	if err != nil && !errors.Is(err, sql.ErrTxDone) {
		t.conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	return err
}

func (t *transaction) end(how func(driver.Tx) error) error {
	rest := t.rest
	if rest == nil {
		return how(t.tx)
	}
	t.rest = nil
	return t.conn.Raw(func(any) error { return how(rest) })
}

// close returns the connection to the pool, also after a panic.
func (t *transaction) close(ctx context.Context) {
	t.rollback()
	if ctx.Err() == nil {
		t.release()
		return
	}
	// database/sql rolls back in the background, after a statement that may still run. Close waits for that.
	go t.release()
}
