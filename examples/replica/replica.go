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
	"time"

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

	fmt.Println("leads with token", leadership.Token())
	defer fmt.Println("has stopped leading")
	// Check the leadership's own context. One that is derived from it ends late after a pause.
	for leadership.Context().Err() == nil && ctx.Err() == nil {
		select {
		case <-leadership.YieldAsked():
			return nil
		default:
			// Do one short step of the leader's work here, and send leadership.Token() with its writes.
			time.Sleep(200 * time.Millisecond)
		}
	}
	return nil
}
