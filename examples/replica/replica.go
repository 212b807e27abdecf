// A replica that works only while it leads. It resigns if `lockmgr yield` asks for that, and campaigns again then and
// after a loss. Its argument is its address.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"lockmgr"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: replica ADDRESS")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1]); ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, address string) error {
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		if err := lead(ctx, client, address); err != nil && !errors.Is(err, lockmgr.ErrLost) {
			return err
		}
	}
	return nil
}

func lead(ctx context.Context, client *lockmgr.Client, address string) error {
	leadership, err := client.Campaign(ctx, "scheduler", address)
	if err != nil {
		return err
	}
	defer leadership.Resign(ctx) // Also after a loss, and after ctx has ended.

	// The term ends when the leadership is lost, the program is stopped, or the leader is asked to yield.
	term, cancel := context.WithCancel(leadership.Context())
	go func() {
		defer cancel()
		select {
		case <-term.Done():
		case <-ctx.Done():
		case <-leadership.YieldAsked():
		}
	}()

	fmt.Println("leads with token", leadership.Token())
	<-term.Done() // Do the leader's work here until the term ends, and send leadership.Token() with its writes.
	fmt.Println("has stopped leading")
	return nil
}
