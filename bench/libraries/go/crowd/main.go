// The load of `npm run bench -- crowd`: many clients with default settings and a TTL of 10 s. Each holds a lock of its
// own, and campaigns with nine others. The program prints their log, and ends with its input.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"sync"
)

// How many clients connect at the same time.
const joiningMax = 32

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
	go func() {
		io.Copy(io.Discard, os.Stdin)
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
	for number := *first; number < *first+*count; number++ {
		turns <- struct{}{}
		joining.Go(func() {
			join(fmt.Sprint("own/", number), fmt.Sprint("group/", number/10), newLogger().With("client", number))
			<-turns
		})
	}
	joining.Wait()
	newLogger().Info("crowd-ready")
	select {}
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
