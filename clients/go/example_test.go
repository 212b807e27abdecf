// The examples of the package page. They run with the other tests, against the node in LOCKMGR_ENDPOINTS.

package lockmgr_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"lockmgr"
)

func connect() *lockmgr.Client {
	config := lockmgr.Config{TTL: time.Hour, ConnectTimeout: time.Minute, RequestTimeout: time.Minute}
	client, err := lockmgr.Connect(context.Background(), os.Getenv("LOCKMGR_ENDPOINTS"), config)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func Example() {
	ctx := context.Background()
	endpoints := os.Getenv("LOCKMGR_ENDPOINTS") // Such as "node1:9090,node2:9090,node3:9090".
	client, err := lockmgr.Connect(ctx, endpoints, lockmgr.Config{TTL: time.Minute, ConnectTimeout: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = client.WithLock(ctx, "nightly-report", func(ctx context.Context) error {
		// Send the token with every write. The context ends when the lock is lost.
		fmt.Println("has a fencing token:", lockmgr.Token(ctx) > 0)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: has a fencing token: true
}

func ExampleTry() {
	ctx, client := context.Background(), connect()
	defer client.Close()

	lock, err := client.Acquire(ctx, "backup")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release()

	if _, err := client.Acquire(ctx, "backup", lockmgr.Try()); errors.Is(err, lockmgr.ErrLocked) {
		fmt.Println("a backup is running")
	}
	// Output: a backup is running
}

func ExampleClient_WithLocks() {
	ctx, client := context.Background(), connect()
	defer client.Close()

	err := client.WithLocks(ctx, []string{"invoices", "rates", "printers"}, func(context.Context) error {
		fmt.Println("writing invoices, reading rates, using one of four printers")
		return nil
	}, lockmgr.For("rates", lockmgr.Shared()), lockmgr.For("printers", lockmgr.Semaphore(1, 4)))
	if err != nil {
		log.Fatal(err)
	}
	// Output: writing invoices, reading rates, using one of four printers
}

func ExampleReentrant() {
	ctx, client := context.Background(), connect()
	defer client.Close()

	err := client.WithLock(ctx, "catalog", func(outer context.Context) error {
		return client.WithLock(outer, "catalog", func(inner context.Context) error {
			fmt.Println("same token:", lockmgr.Token(inner) == lockmgr.Token(outer))
			return nil
		}, lockmgr.Reentrant(true))
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: same token: true
}

func ExampleClient_AcquireDetached() {
	ctx, producer, worker := context.Background(), connect(), connect()
	defer worker.Close()

	ticket, err := producer.AcquireDetached(ctx, []string{"reindex"}, time.Hour, lockmgr.Try())
	if err != nil {
		log.Fatal(err)
	}
	producer.Close()

	for range 2 { // A queue delivers the ticket twice.
		err := worker.WithLock(ctx, "reindex", func(context.Context) error {
			fmt.Println("reindexing")
			return nil
		}, lockmgr.Ticket(ticket))
		if errors.Is(err, lockmgr.ErrNotHeld) {
			fmt.Println("skipped")
		} else if err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// reindexing
	// skipped
}

func ExampleClient_RunAsLeader() {
	client := connect()
	defer client.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := client.RunAsLeader(ctx, "scheduler", "10.0.0.7:8080", func(ctx context.Context) error {
		fmt.Println("leading")
		stop() // As at SIGTERM.
		<-ctx.Done()
		fmt.Println("stopped")
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// leading
	// stopped
}

func ExampleClient_Campaign() {
	ctx, client := context.Background(), connect()
	defer client.Close()

	leadership, err := client.Campaign(ctx, "scheduler", "10.0.0.7:8080")
	if err != nil {
		log.Fatal(err)
	}
	defer leadership.Resign(ctx)

	// Work until leadership.Context() ends. Other clients find the value with Observe.
	fmt.Println("leading as", leadership.Value())
	// Output: leading as 10.0.0.7:8080
}

func ExampleClient_Watch() {
	ctx, client := context.Background(), connect()
	defer client.Close()

	lock, err := client.Acquire(ctx, "orders/42")
	if err != nil {
		log.Fatal(err)
	}
	for event, err := range client.Watch(ctx, lockmgr.Prefix("orders/")) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Kind, event.Lock)
		if event.Kind == lockmgr.EventReleased {
			break
		}
		lock.Release()
	}
	// Output:
	// present orders/42
	// released orders/42
}
