// A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md describes. Copy
// sharePartitions into your program. The argument is the number of partitions.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"lockmgr"
)

// sharePartitions runs work in a goroutine for each partition of this worker's share, until the client closes or ctx
// ends. The work gets the context of its lock. It must check that context before each step, and return when it ends.
func sharePartitions(ctx context.Context, client *lockmgr.Client, group string, count int,
	work func(ctx context.Context, partition int) error) error {
	if count < 1 {
		return fmt.Errorf("the number of partitions must be an integer of at least 1, not %d", count)
	}
	membersLock := group + "/members"
	lockOf := func(partition int) string { return fmt.Sprintf("%s/partitions/%d", group, partition) }
	partitions := map[string]int{}
	for partition := range count {
		partitions[lockOf(partition)] = partition
	}
	var mutex sync.Mutex                 // Guards the next four.
	members := map[uint64]string{}       // The number of partitions that each member has, by its token.
	free := map[int]bool{}               // A set, like running.
	kept := map[int]context.CancelFunc{} // Requested or held, and not told to stop.
	running := map[int]bool{}            // Also those that are stopping.
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	hasCode := func(err error, codes ...error) bool {
		return slices.ContainsFunc(codes, func(code error) bool { return errors.Is(err, code) })
	}

	watch := func() error {
		mutex.Lock()
		clear(members)
		for partition := range count {
			free[partition] = true
		}
		mutex.Unlock()
		for event, err := range client.Watch(ctx, lockmgr.Prefix(group+"/")) {
			if err != nil {
				return err
			}
			partition, isPartition := partitions[event.Lock]
			mutex.Lock()
			switch event.Kind {
			case lockmgr.EventPresent, lockmgr.EventGranted:
				if event.Lock == membersLock {
					members[event.Token] = event.Text
				} else if isPartition {
					delete(free, partition)
				}
			case lockmgr.EventReleased, lockmgr.EventExpired, lockmgr.EventRevoked, lockmgr.EventForced,
				lockmgr.EventAvailable, lockmgr.EventUnqueued:
				if event.Lock == membersLock {
					delete(members, event.Token)
				} else if isPartition {
					free[partition] = true
				}
			}
			mutex.Unlock()
		}
		return nil
	}

	own := func(ctx context.Context, partition int) {
		hasBegun := false
		err := client.WithLock(ctx, lockOf(partition), func(held context.Context) error {
			hasBegun = true
			return work(held, partition)
		}, lockmgr.Try())
		isBusy := !hasBegun && hasCode(err, lockmgr.ErrLocked, lockmgr.ErrLockDelayed)
		if !isBusy { // Otherwise the watch reports when it is free.
			if err != nil && !hasCode(err, lockmgr.ErrLost, lockmgr.ErrClosed, context.Canceled) {
				log.Printf("%s failed: %v", lockOf(partition), err)
			}
			select {
			case <-time.After(time.Second): // Paces the retries.
			case <-ctx.Done():
			}
		}
		mutex.Lock()
		defer mutex.Unlock()
		if !isBusy && !hasBegun { // No event follows a failed request.
			free[partition] = true
		}
		delete(kept, partition)
		delete(running, partition)
	}

	balance := func(token uint64) error {
		mutex.Lock()
		defer mutex.Unlock()
		if _, isKnown := members[token]; !isKnown { // The watch is behind.
			return nil
		}
		older := 0
		for other, theirs := range members {
			if other < token {
				if older++; theirs != strconv.Itoa(count) {
					return fmt.Errorf("the group %s has %s partitions, not %d", group, theirs, count)
				}
			}
		}
		share := (count - older + len(members) - 1) / len(members)
		for partition, stop := range kept {
			if len(kept) <= share {
				break
			}
			delete(kept, partition)
			stop()
		}
		for partition := range free {
			if len(kept) >= share {
				break
			}
			if !running[partition] {
				ctx, stop := context.WithCancel(ctx)
				delete(free, partition)
				kept[partition], running[partition] = stop, true
				goroutines.Go(func() {
					defer stop()
					own(ctx, partition)
				})
			}
		}
		return nil
	}

	watched := make(chan error, 1)
	goroutines.Go(func() {
		err := watch()
		for errors.Is(err, lockmgr.ErrRevisionGone) {
			err = watch()
		}
		watched <- err
	})
	participate := func() (isDone bool, err error) {
		member, err := client.Acquire(ctx, membersLock, lockmgr.Shared(), lockmgr.Metadata(strconv.Itoa(count)))
		if err != nil {
			return true, err
		}
		defer member.Release()
		for member.Context().Err() == nil {
			if err := balance(member.Token()); err != nil {
				return true, err
			}
			select {
			case err := <-watched:
				return true, err
			case <-time.After(100 * time.Millisecond):
			}
		}
		return false, nil
	}
	for {
		if isDone, err := participate(); errors.Is(err, lockmgr.ErrClosed) {
			return nil
		} else if isDone {
			return err
		}
	}
}

func consume(ctx context.Context, partition int) error {
	fmt.Printf("partition %d: started with token %d\n", partition, lockmgr.Token(ctx))
	for ctx.Err() == nil {
		// Do one short step of the real work here, and send the token with its writes.
		time.Sleep(time.Second)
	}
	fmt.Printf("partition %d: stopped with token %d\n", partition, lockmgr.Token(ctx))
	return nil
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) (err error) {
	count := 4
	if len(os.Args) > 1 {
		if count, err = strconv.Atoi(os.Args[1]); err != nil {
			return err
		}
	}
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	signalled, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(signalled, func() { client.Close() })
	return sharePartitions(ctx, client, "orders", count, consume)
}
