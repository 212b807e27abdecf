package main

// A wrapper of pgx for the command omit. The guard checks more behind a wrapper.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"

	"github.com/jackc/pgx/v5/stdlib"
)

// omitted has the verbs that are left out next, and what happens to the status then.
var omitted sync.Map

func init() {
	sql.Register("wrapped pgx", proxyDriver{})
}

type proxyDriver struct{}

func (proxyDriver) Open(url string) (driver.Conn, error) {
	conn, err := stdlib.GetDefaultDriver().Open(url)
	if err != nil {
		return nil, err
	}
	return &proxy{Conn: conn.(*stdlib.Conn)}, nil
}

type proxy struct {
	*stdlib.Conn
	tx          driver.Tx
	hidesStatus bool
}

func (p *proxy) BeginTx(ctx context.Context, options driver.TxOptions) (_ driver.Tx, err error) {
	p.tx, err = p.Conn.BeginTx(ctx, options)
	return p, err
}

func (p *proxy) Commit() error   { return p.end("commit", p.tx.Commit) }
func (p *proxy) Rollback() error { return p.end("rollback", p.tx.Rollback) }

func (p *proxy) end(verb string, send func() error) error {
	status, isOmitted := omitted.LoadAndDelete(verb)
	if !isOmitted {
		return send()
	}
	p.hidesStatus = status == "hidden"
	return nil
}

func (p *proxy) ExecContext(ctx context.Context, text string, values []driver.NamedValue) (driver.Result, error) {
	if p.hidesStatus {
		p.hidesStatus = false
		return nil, errors.New("hidden")
	}
	return p.Conn.ExecContext(ctx, text, values)
}
