// Locks the note that its argument names, reads a line, and stores it in PostgreSQL behind a fence.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"lockmgr"
)

const store = "INSERT INTO notes VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body"

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: note NAME")
	}
	var rejection *pgconn.PgError
	switch err := edit(context.Background(), os.Args[1]); {
	case err == nil:
		fmt.Println("stored")
	case errors.As(err, &rejection) && rejection.Code == "LM001":
		fmt.Println("rejected: a later holder has written")
	default:
		log.Fatal(err)
	}
}

func edit(ctx context.Context, name string) error {
	db, err := pgx.Connect(ctx, "")
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	return client.WithLock(ctx, name, func(held context.Context) error {
		// With held, a loss that the client has noticed would cancel the write before the fence rejects it.
		return write(ctx, db, name, lockmgr.Token(held))
	})
}

func write(ctx context.Context, db *pgx.Conn, name string, token uint64) error {
	fmt.Printf("holds token %d; type the note\n", token)
	input := bufio.NewScanner(os.Stdin)
	if !input.Scan() {
		return cmp.Or(input.Err(), io.EOF)
	}
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SET LOCAL idle_in_transaction_session_timeout = '10s'"); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, "CALL lockmgr_fence($1, $2)", name, token); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, store, name, input.Text())
		return err
	})
}
