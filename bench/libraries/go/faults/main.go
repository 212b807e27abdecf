// The clients of `npm run bench -- faults`. Holders keep one lock each. Callers acquire and release in turn, five calls
// per second. The program prints a report when all clients are running, and one for each line of input. A report is a
// line of JSON that covers the time since the previous one. The program ends with its input.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	callInterval = 200 * time.Millisecond
	retryPause   = 10 * time.Millisecond
	// A lockmgr client moves to the leader after 32 requests for locks (M1 of PROTOCOL.md).
	warmUpCalls = 64
)

var (
	library     = flag.String("library", "lockmgr", "lockmgr, etcd or etcd-tuned")
	endpoints   = flag.String("endpoints", "", "the nodes")
	ttl         = flag.Duration("ttl", 10*time.Second, "the TTL of the leases")
	callTimeout = flag.Duration("call-timeout", 5*time.Second, "the timeout of each call of etcd-tuned")
	holders     = flag.Int("holders", 0, "the number of holders")
	callers     = flag.Int("callers", 0, "the number of callers")
)

// A client holds one lock at a time. Each method can be called again after an error.
type client interface {
	acquire(name string) (lost <-chan struct{}, err error)
	release() error
}

type report struct {
	Lost   int64 `json:"lost"`
	WaitMs int64 `json:"waitMs"`
	// Whether the longest wait has not ended yet.
	IsWaiting bool `json:"isWaiting"`
	// Only lockmgr's clients count them.
	Warnings int64 `json:"warnings"`
}

var losses, warnings atomic.Int64

func main() {
	flag.Parse()
	connect := connectEtcd
	if *library == "lockmgr" {
		connect = connectLockmgr
	}
	calls := &waits{open: map[int]time.Time{}}
	count := *holders + *callers
	var starting sync.WaitGroup
	for number := range count {
		starting.Go(func() {
			// The effect of a fault depends on the time since the last renewal, so the clients cover a whole interval.
			time.Sleep(*ttl / 3 * time.Duration(number) / time.Duration(count))
			if number < *holders {
				startHolder(connect(number), number)
			} else {
				startCaller(connect(number), number, calls)
			}
		})
	}
	starting.Wait()
	for input, more := bufio.NewScanner(os.Stdin), true; more; more = input.Scan() {
		longest, isOpen := calls.takeLongest()
		check(json.NewEncoder(os.Stdout).Encode(report{losses.Swap(0), longest.Milliseconds(), isOpen, warnings.Swap(0)}))
	}
}

func lockName(number, turn int) string { return fmt.Sprintf("%d-%d-%d", os.Getpid(), number, turn) }

func startHolder(c client, number int) {
	lost, err := c.acquire(lockName(number, 0))
	check(err)
	go func() {
		<-lost
		losses.Add(1)
	}()
}

func startCaller(c client, number int, calls *waits) {
	turn := 0
	call := func() (err error) {
		if turn%2 == 0 {
			// A new name each time, because a lost lease may still hold the previous lock.
			_, err = c.acquire(lockName(number, turn))
		} else {
			err = c.release()
		}
		if err == nil {
			turn++
		}
		return err
	}
	for range warmUpCalls {
		check(call())
	}
	go func() {
		for range time.Tick(callInterval) {
			calls.begin(number)
			for call() != nil {
				time.Sleep(retryPause)
			}
			calls.end(number)
		}
	}()
}

// A wait lasts from the first attempt of a call to its success.
type waits struct {
	mu      sync.Mutex
	open    map[int]time.Time
	longest time.Duration
}

func (w *waits) begin(caller int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open[caller] = time.Now()
}

func (w *waits) end(caller int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longest = max(w.longest, time.Since(w.open[caller]))
	delete(w.open, caller)
}

func (w *waits) takeLongest() (longest time.Duration, isOpen bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest, w.longest = w.longest, 0
	for _, began := range w.open {
		if wait := time.Since(began); wait > longest {
			longest, isOpen = wait, true
		}
	}
	return longest, isOpen
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
