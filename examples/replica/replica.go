// A replica that works only while it leads. Its argument is its address.
package main

import (
	"cmp"
	"context"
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
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = client.RunAsLeader(ctx, "scheduler", os.Args[1], func(ctx context.Context) error {
		fmt.Println("leads with token", lockmgr.Token(ctx))
		for ctx.Err() == nil {
			// Do one short step of the leader's work here, and send the token with its writes.
			time.Sleep(200 * time.Millisecond)
		}
		fmt.Println("has stopped leading")
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}
