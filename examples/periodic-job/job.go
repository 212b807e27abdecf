// Runs a job once per period, until it succeeds. Start it on every host. The argument is the hold in seconds.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"lockmgr"
)

func oncePerPeriod(ctx context.Context, client *lockmgr.Client, name string, hold time.Duration,
	job func(context.Context) error) error {
	// A hold that is rejected only after the work would let every host run the job.
	if hold < time.Second || hold > 24*time.Hour {
		return fmt.Errorf("the hold must be from 1 second to 24 hours, not %v", hold)
	}
	// Unlike a request for a lock, a campaign raises no alert while it waits.
	leadership, err := client.Campaign(ctx, name+"/turn", "", lockmgr.Wait(6*time.Hour))
	if err != nil {
		return err
	}
	defer leadership.Resign(ctx)
	done, err := client.Check(ctx, name+"/done")
	if err != nil {
		return err
	}
	if len(done.Holders) > 0 || len(done.Delays) > 0 {
		fmt.Println("skipped")
		return nil
	}
	term := leadership.Context() // It ends when the leadership is lost.
	// Closing the client would release a bare leadership immediately. It waits for this block.
	if err := client.WithLock(term, name+"/turn", job, lockmgr.Reentrant(true)); err != nil {
		return err
	}
	// The minimum hold outlasts this block, and makes the other hosts skip the job.
	err = client.WithLock(term, name+"/done", func(context.Context) error { return nil },
		lockmgr.HoldAtLeast(hold), lockmgr.RecordResult())
	if err == nil {
		fmt.Println("done")
	}
	return err
}

// Do the real work here. Send the token with its writes, and stop when ctx ends.
func bill(ctx context.Context) error {
	fmt.Println("running")
	var line string
	if _, err := fmt.Scanln(&line); err != nil || line != "ok" {
		return fmt.Errorf("billing failed with token %d", lockmgr.Token(ctx))
	}
	return nil
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) (err error) {
	seconds := 12 * 3600
	if len(os.Args) > 1 {
		if seconds, err = strconv.Atoi(os.Args[1]); err != nil {
			return err
		}
	}
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	return oncePerPeriod(ctx, client, "billing", time.Duration(seconds)*time.Second, bill)
}
