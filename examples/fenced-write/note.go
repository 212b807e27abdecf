// Locks the note that its argument names, reads a line, and stores it in PostgreSQL behind a fence.
package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"lockmgr"
	"lockmgr/guards"
)

const store = "INSERT INTO notes VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body"

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: note NAME")
	}
	switch err := edit(context.Background(), os.Args[1]); {
	case err == nil:
		fmt.Println("stored")
	case errors.Is(err, lockmgr.ErrStaleToken):
		fmt.Println("rejected: a later holder has written")
	default:
		log.Fatal(err)
	}
}

func edit(ctx context.Context, name string) error {
	db, err := sql.Open("pgx", "")
	if err != nil {
		return err
	}
	defer db.Close()
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	lock, err := client.Acquire(ctx, name)
	if err != nil {
		return err
	}
	defer lock.Release()

	fmt.Printf("holds token %d; type the note\n", lock.Token())
	input := bufio.NewScanner(os.Stdin)
	if !input.Scan() {
		return cmp.Or(input.Err(), io.EOF)
	}
	fence := guards.Fence{Resource: name, Token: lock.Token(), IdleMax: time.Minute}
	// With lock.Context(), a loss that the client has noticed would cancel the write before the fence rejects it.
	return guards.FencedPostgresTransaction(ctx, db, fence, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, store, name, input.Text())
		return err
	})
}
