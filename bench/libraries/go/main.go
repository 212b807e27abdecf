// Acquires and releases locks through a Go library. ../program.ts describes arguments, input and output.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"lockmgr"
)

func main() {
	ctx := context.Background()
	library, address := os.Args[1], os.Args[2]
	tasks, err := strconv.Atoi(os.Args[3])
	check(err)
	if library == "lockmgr" {
		client, err := lockmgr.Connect(ctx, address, lockmgr.Config{})
		check(err)
		defer client.Close()
		serve(tasks, func(name string) {
			check(client.WithLock(ctx, name, func(context.Context) error { return nil }))
		})
		return
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	check(err)
	defer client.Close()
	session, err := concurrency.NewSession(client)
	check(err)
	defer session.Close()
	serve(tasks, func(name string) {
		mutex := concurrency.NewMutex(session, name)
		check(mutex.Lock(ctx))
		check(mutex.Unlock(ctx))
	})
}

func serve(tasks int, pair func(name string)) {
	for {
		var ms int
		_, err := fmt.Scanln(&ms)
		if err == io.EOF {
			return
		}
		check(err)
		deadline := time.Now().Add(time.Duration(ms) * time.Millisecond)
		var pairs atomic.Int64
		var running sync.WaitGroup
		for task := range tasks {
			name := fmt.Sprint("own-", task)
			running.Go(func() {
				for more := true; more; more = time.Now().Before(deadline) {
					pair(name)
					pairs.Add(1)
				}
			})
		}
		running.Wait()
		fmt.Println(pairs.Load())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
