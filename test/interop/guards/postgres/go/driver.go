// The driver for Go's guard, as ../driver.ts describes it. It has its own module, so that the module of the client
// needs no database driver.
package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"lockmgr"
	"lockmgr/guards"
)

var databases sync.Map

type job struct {
	name      string
	commands  chan []string
	tx        *sql.Tx // Of the block, or of the command begin.
	isInBlock bool
	lastError error
}

// serve runs commands until one ends the block.
func (j *job) serve() error {
	for {
		switch command := <-j.commands; command[0] {
		case "leave":
			return nil
		case "throw":
			return cmp.Or(j.lastError, errors.New("thrown"))
		default:
			text, err := j.run(command[0], command[1], command[2:])
			if err == nil {
				j.respond("ok", text)
				continue
			}
			j.lastError = err
			j.respond(outcomeOf(err), err.Error())
		}
	}
}

func outcomeOf(err error) string {
	switch {
	case errors.Is(err, lockmgr.ErrStaleToken):
		return "STALE_TOKEN"
	case errors.Is(err, lockmgr.ErrInvalid):
		return "INVALID"
	}
	return "error"
}

func (j *job) respond(outcome, text string) {
	fmt.Printf("%s\t%s\t%s\n", j.name, outcome, strings.Join(strings.Fields(text), " "))
}

func (j *job) run(operation, name string, args []string) (text string, err error) {
	if operation == "open" {
		return "", open(name, args[0], args[1], args[2])
	}
	stored, _ := databases.Load(name)
	db, ctx := stored.(*sql.DB), context.Background()
	switch operation {
	case "close":
		if j.tx != nil {
			j.tx.Rollback()
			j.tx = nil
		}
		return "", db.Close()
	case "sql":
		return j.query(db, args[0])
	case "unread":
		rows, err := j.tx.Query(args[0])
		if err == nil && !rows.Next() {
			err = cmp.Or(rows.Err(), sql.ErrNoRows)
		}
		return "", err
	case "hurry":
		ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		_, err = j.tx.ExecContext(ctx, args[0])
		return "", err
	case "autocommit":
		return "", nil
	case "begin":
		j.tx, err = db.Begin()
		return "", err
	case "commit", "rollback":
		tx := j.tx
		if !j.isInBlock {
			j.tx = nil
		}
		if operation == "commit" {
			return "", tx.Commit()
		}
		return "", tx.Rollback()
	case "raise":
		return "", guards.RaisePostgresFence(ctx, j.tx, fenceOf(args))
	case "guard":
		return "", guards.FencedPostgresTransaction(ctx, db, fenceOf(args), func(tx *sql.Tx) error {
			j.tx, j.isInBlock, j.lastError = tx, true, nil
			defer func() { j.tx, j.isInBlock = nil, false }()
			j.respond("inside", "")
			return j.serve()
		})
	case "table":
		return guards.PostgresFenceTable, nil
	}
	return "", fmt.Errorf("unknown operation: %s", operation)
}

func (j *job) query(db *sql.DB, statement string) (text string, err error) {
	var target interface {
		Exec(string, ...any) (sql.Result, error)
		QueryRow(string, ...any) *sql.Row
	} = db
	if j.tx != nil {
		target = j.tx
	}
	switch verb, _, _ := strings.Cut(statement, " "); verb {
	case "SELECT", "SHOW", "FETCH":
		err = target.QueryRow(statement).Scan(&text)
	default:
		_, err = target.Exec(statement)
	}
	return text, err
}

func open(name, library, url, route string) error {
	if route == "pgbouncer" {
		url += "&default_query_exec_mode=exec"
	}
	if library == "lib/pq" {
		library, url = "postgres", url+"&sslmode=disable"
	}
	db, err := sql.Open(library, url)
	databases.Store(name, db)
	return err
}

func fenceOf(args []string) guards.Fence {
	token, tokenError := strconv.ParseUint(args[1], 10, 64)
	idle, idleError := time.ParseDuration(cmp.Or(args[2], "0") + "us")
	if err := errors.Join(tokenError, idleError); err != nil {
		panic(err)
	}
	return guards.Fence{Resource: args[0], Token: token, IdleMax: idle}
}

func main() {
	jobs := map[string]*job{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Split(input.Text(), "\t")
		name := words[0]
		if jobs[name] == nil {
			jobs[name] = &job{name: name, commands: make(chan []string, 1)}
			go jobs[name].serve()
		}
		jobs[name].commands <- words[1:]
	}
}
