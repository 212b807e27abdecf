// The load of the rows with many clients: each client has one task, which repeats pairs without a pause. The program
// prints a line when its clients have connected. The first line of input starts the tasks, and each line is answered
// with the totals as JSON. At the end of its input, the program revokes the leases, so that they do not expire during
// a later measurement.

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

func loop() {
	all := join("looping", *clients)
	fmt.Println("{}")
	never := time.Now().AddDate(1, 0, 0)
	var stopped atomic.Bool
	var running sync.WaitGroup
	start := sync.OnceFunc(func() {
		for number, each := range all {
			running.Go(func() {
				for turn := 0; !stopped.Load(); turn++ {
					if !pair(each, fmt.Sprint("looping/", number, "/", turn), never) {
						time.Sleep(errorPause)
					}
				}
				leave(each)
			})
		}
	})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		start()
		totals := map[string]int64{"calls": calls.Load(), "failed": failed.Load(), "lost": lost.Load()}
		check(json.NewEncoder(os.Stdout).Encode(totals))
	}
	stopped.Store(true)
	running.Wait()
}

// leave closes a client. Only lockmgr's client revokes its lease by itself.
func leave(c client) {
	if etcd, ok := c.(*etcdClient); ok && etcd.session != nil {
		etcd.session.Close()
	}
	c.Close()
}
