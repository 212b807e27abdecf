// The load of `npm run bench -- crowd`: many clients with default settings and a TTL of 10 s. Each holds a lock of its
// own, and campaigns with nine others. The program prints their log, and ends with its input. A line of input makes
// the crowd busy: each client then also acquires and releases a second lock every 5 s.
package main

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// How many clients connect at the same time.
const joiningMax = 32

const pairInterval = 5 * time.Second

// A pair acquires and releases the named lock.
type pair func(name string) error

var (
	library   = flag.String("library", "lockmgr", "lockmgr or etcd")
	endpoints = flag.String("endpoints", "", "the nodes")
	leader    = flag.String("leader", "", "the leader, if all clients shall use it")
	caFile    = flag.String("ca", "", "the certificate authority, if the nodes use TLS")
	first     = flag.Int("first", 0, "the number of the first client")
	count     = flag.Int("clients", 1, "the number of clients")
)

func main() {
	flag.Parse()
	busy := make(chan struct{}, 1)
	go func() {
		for input := bufio.NewScanner(os.Stdin); input.Scan(); {
			busy <- struct{}{}
		}
		os.Exit(0)
	}()
	join := joinLockmgr
	if *library == "etcd" {
		join = joinEtcd
	}
	lines := newOutput()
	newLogger := func() *slog.Logger { return slog.New(slog.NewTextHandler(lines, nil)) }
	turns := make(chan struct{}, joiningMax)
	var joining sync.WaitGroup
	pairs := make([]pair, *count)
	for number := *first; number < *first+*count; number++ {
		turns <- struct{}{}
		joining.Go(func() {
			logger := newLogger().With("client", number)
			pairs[number-*first] = join(fmt.Sprint("own/", number), fmt.Sprint("group/", number/10), logger)
			<-turns
		})
	}
	joining.Wait()
	newLogger().Info("crowd-ready")
	<-busy
	keepBusy(pairs, newLogger())
}

// keepBusy logs the number of completed pairs, which falls behind if the cluster is saturated.
func keepBusy(pairs []pair, logger *slog.Logger) {
	var completed atomic.Int64
	for place, run := range pairs {
		go func() {
			name := fmt.Sprint("busy/", *first+place)
			time.Sleep(rand.N(pairInterval))
			for ticks := time.Tick(pairInterval); ; <-ticks {
				if run(name) == nil {
					completed.Add(1)
				}
			}
		}()
	}
	for range time.Tick(100 * time.Millisecond) {
		logger.Info("crowd-pairs", "count", completed.Swap(0))
	}
}

// An output takes a line without a system call. Thousands of clients would queue at the mutex of a shared logger.
type output chan []byte

func newOutput() output {
	lines := make(output, 8**count)
	go func() {
		for text := range lines {
			for range len(lines) {
				text = append(text, <-lines...)
			}
			os.Stdout.Write(text)
		}
	}()
	return lines
}

func (o output) Write(line []byte) (int, error) {
	o <- bytes.Clone(line)
	return len(line), nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
