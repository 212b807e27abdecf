// Many clients in one process, for large.nightly.test.ts. Each holds a lock of its own, waits once in a queue, and
// acquires and releases a third lock every two seconds. The program prints each grant from a queue. SIGTERM closes all
// clients, and the first error ends the program. Arguments: the endpoints, a name, the numbers of clients and queues.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"lockmgr"
)

// How many clients connect at the same time.
const joiningMax = 16

func main() {
	endpoints, name := os.Args[1], os.Args[2]
	count, queues := must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4]))
	ctx := context.Background()
	closing, _ := signal.NotifyContext(ctx, syscall.SIGTERM)
	check := func(call string, err error) {
		isClosed := closing.Err() != nil && (errors.Is(err, lockmgr.ErrClosed) || errors.Is(err, lockmgr.ErrLost))
		if err != nil && !isClosed {
			log.Fatal(call, ": ", err)
		}
	}
	config := lockmgr.Config{TTL: 5 * time.Minute, ConnectTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}
	turns := make(chan struct{}, joiningMax)
	var tasks sync.WaitGroup
	for number := range count {
		turns <- struct{}{}
		tasks.Go(func() {
			id, queue := fmt.Sprint(name, "/", number), fmt.Sprint("queue/", number%queues)
			client := must(lockmgr.Connect(ctx, endpoints, config))
			own := must(client.Acquire(ctx, "own/"+id))
			<-turns
			tasks.Go(func() {
				check("waiting", client.WithLock(ctx, queue, func(held context.Context) error {
					fmt.Println(queue, id, lockmgr.Token(held))
					return nil
				}, lockmgr.Metadata(id)))
			})
			tasks.Go(func() {
				for ; closing.Err() == nil; time.Sleep(2 * time.Second) {
					check("pair", client.WithLock(ctx, "busy/"+id, func(context.Context) error { return nil }))
				}
			})
			<-closing.Done()
			must(0, context.Cause(own.Context()))
			must(0, client.Close())
		})
	}
	tasks.Wait()
}

func must[Value any](value Value, err error) Value {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
