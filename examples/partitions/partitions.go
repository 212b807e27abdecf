// A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md describes. Its argument is
// the number of partitions.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"lockmgr"
)

func main() {
	argument := "4"
	if len(os.Args) > 1 {
		argument = os.Args[1]
	}
	count, err := strconv.Atoi(argument)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = client.SharePartitions(ctx, "orders", count, func(ctx context.Context, partition int) error {
		fmt.Printf("partition %d: started with token %d\n", partition, lockmgr.Token(ctx))
		for ctx.Err() == nil {
			// Do one short step of the real work here, and send the token with its writes.
			time.Sleep(time.Second)
		}
		fmt.Printf("partition %d: stopped with token %d\n", partition, lockmgr.Token(ctx))
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}
