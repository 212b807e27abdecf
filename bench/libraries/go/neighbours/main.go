// The load of `npm run bench -- neighbours`: the quiet clients or, with -clients, the busy application. The program
// prints a line when its clients have connected. A line of input starts the timed span, after which it prints its
// figures as JSON. It ends with its input. looping.go describes the load of -looping.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/grpclog"
)

const (
	holders      = 30
	callers      = 3
	pairInterval = 200 * time.Millisecond
	joiningMax   = 32                     // How many clients connect at the same time.
	errorPause   = 100 * time.Millisecond // Calls that fail immediately must not use up the processor.
)

var (
	library   = flag.String("library", "lockmgr", "lockmgr or etcd")
	endpoints = flag.String("endpoints", "", "the nodes")
	duration  = flag.Duration("duration", 15*time.Second, "the timed span")
	clients   = flag.Int("clients", 0, "the number of busy clients")
	tasks     = flag.Int("tasks", 1, "the number of tasks of each busy client")
	looping   = flag.Bool("looping", false, "runs the clients until the input ends, with one task each")
)

var (
	calls, failed, lost, connections atomic.Int64
	pairs, visits                    timings
	errLost                          = errors.New("the lock is lost")
)

type client interface {
	// acquire returns a channel that closes at the loss of the lock. Its release then returns errLost.
	acquire(name string) (loss <-chan struct{}, release func() error, err error)
	Close() error
}

func main() {
	flag.Parse()
	if *looping {
		loop()
		return
	}
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(connectionCounter{}, io.Discard, io.Discard))
	started := make(chan struct{}, 1)
	go func() {
		for input := bufio.NewScanner(os.Stdin); input.Scan(); {
			started <- struct{}{}
		}
		os.Exit(0)
	}()
	prepare := prepareQuiet
	if *clients > 0 {
		prepare = prepareBusy
	}
	run := prepare()
	if connections.Load() == 0 {
		log.Fatal("cannot count connections: the log of gRPC has changed")
	}
	fmt.Println("{}")
	<-started
	connections.Store(0)
	end := time.Now().Add(*duration)
	go run(end)
	time.Sleep(time.Until(end))
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"calls": calls.Load(), "failed": failed.Load(), "lost": lost.Load(), "connections": connections.Load(),
		"pairsMs": pairs.milliseconds(), "visitsMs": visits.milliseconds(),
	}))
	select {}
}

func prepareQuiet() func(end time.Time) {
	all := join("quiet", holders+callers)
	for number, holder := range all[:holders] {
		loss, _, err := holder.acquire(fmt.Sprint("holder/", number))
		check(err)
		go func() {
			<-loss
			lost.Add(1)
		}()
	}
	return func(end time.Time) {
		for number, caller := range all[holders:] {
			go func() {
				for turn, ticks := 0, time.Tick(pairInterval); time.Now().Before(end); turn++ {
					stop := pairs.start()
					pair(caller, fmt.Sprint("caller/", number, "/", turn), end)
					stop()
					<-ticks
				}
			}()
		}
		for turn, ticks := 0, time.Tick(time.Second); time.Now().Before(end); turn++ {
			go visit(fmt.Sprint("newcomer/", turn), end)
			<-ticks
		}
	}
}

func visit(name string, end time.Time) {
	stop := visits.start()
	newcomer, err := connect()
	if count(err, end) {
		defer newcomer.Close()
		pair(newcomer, name, end)
	}
	stop()
}

func prepareBusy() func(end time.Time) {
	all := join("busy", *clients)
	return func(end time.Time) {
		for task := range *clients * *tasks {
			go func() {
				for turn := 0; time.Now().Before(end); turn++ {
					if !pair(all[task%*clients], fmt.Sprint("busy/", task, "/", turn), end) {
						time.Sleep(errorPause)
					}
				}
			}()
		}
	}
}

func connect() (client, error) {
	if *library == "etcd" {
		return connectEtcd()
	}
	return connectLockmgr()
}

// join connects clients. Each does one pair, so that it has a lease.
func join(prefix string, size int) []client {
	all := make([]client, size)
	turns := make(chan struct{}, joiningMax)
	var joining sync.WaitGroup
	for number := range all {
		turns <- struct{}{}
		joining.Go(func() {
			joined, err := connect()
			check(err)
			_, release, err := joined.acquire(fmt.Sprint("first/", prefix, "/", number))
			check(err)
			check(release())
			all[number] = joined
			<-turns
		})
	}
	joining.Wait()
	return all
}

func pair(c client, name string, end time.Time) bool {
	_, release, err := c.acquire(name)
	return count(err, end) && count(release(), end)
}

// count records the result of a call within the timed span, and reports whether the call has succeeded.
func count(err error, end time.Time) bool {
	switch {
	case time.Now().After(end):
	case err == nil:
		calls.Add(1)
	case err == errLost:
		lost.Add(1)
	default:
		failed.Add(1)
	}
	return err == nil
}

// timings has the durations of operations, including those that are still open.
type timings struct {
	mutex        sync.Mutex
	starts, ends []time.Time
}

func (t *timings) start() (stop func()) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	place := len(t.starts)
	t.starts, t.ends = append(t.starts, time.Now()), append(t.ends, time.Time{})
	return func() {
		t.mutex.Lock()
		defer t.mutex.Unlock()
		t.ends[place] = time.Now()
	}
}

func (t *timings) milliseconds() []float64 {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	all := make([]float64, len(t.starts))
	for place, end := range t.ends {
		if end.IsZero() {
			end = time.Now()
		}
		all[place] = 1000 * end.Sub(t.starts[place]).Seconds()
	}
	return all
}

// A connectionCounter reads the log of gRPC, which both libraries use. lockmgr's client has no hook for its dialer.
type connectionCounter struct{}

func (connectionCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "Subchannel picks a new address") {
		connections.Add(1)
	}
	return len(line), nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
