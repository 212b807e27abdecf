// Acquires and releases locks through a Go library. ../program.ts describes arguments, input and output.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"lockmgr"
)

// observer.go fills it. That file is left out for a release without observers.
var connectOptions = map[string][]lockmgr.ConnectOption{}

func main() {
	ctx := context.Background()
	library, address := os.Args[1], os.Args[2]
	if library != "etcd" {
		var options []lockmgr.Option
		if library == "lockmgr-unawaited" {
			options = append(options, lockmgr.ReleaseWithoutWaiting(check))
		}
		client, err := lockmgr.ConnectWith(ctx, address, lockmgr.Config{}, connectOptions[library]...)
		check(err)
		// Closing sends the last release.
		defer client.Close()
		serve(func(name string, _ int) func() {
			return func() { check(client.WithLock(ctx, name, func(context.Context) error { return nil }, options...)) }
		})
		return
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	check(err)
	defer client.Close()
	// Mutexes of one session do not exclude each other, so each task of a lock needs another session.
	var sessions []*concurrency.Session
	serve(func(name string, rival int) func() {
		if rival == len(sessions) {
			session, err := concurrency.NewSession(client)
			check(err)
			sessions = append(sessions, session)
		}
		session := sessions[rival]
		return func() {
			mutex := concurrency.NewMutex(session, name)
			check(mutex.Lock(ctx))
			check(mutex.Unlock(ctx))
		}
	})
}

// serve calls pairOf for one task after the other, with its lock and its number among the tasks of that lock.
func serve(pairOf func(name string, rival int) func()) {
	for {
		var ms, tasks, locks int
		_, err := fmt.Scanln(&ms, &tasks, &locks)
		if err == io.EOF {
			return
		}
		check(err)
		deadline := time.Now().Add(time.Duration(ms) * time.Millisecond)
		var pairs atomic.Int64
		var running sync.WaitGroup
		for task := range tasks {
			pair := pairOf(fmt.Sprint("own-", task%locks), task/locks)
			running.Go(func() {
				for more := true; more; more = time.Now().Before(deadline) {
					pair()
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
