// The observer of the driver, and the command that reads its events.

package main

import (
	"sync"
	"time"

	"lockmgr"
)

var (
	observing = sync.NewCond(&sync.Mutex{})
	observed  = []response{}
)

func newObserver(first time.Duration, panics bool) func(lockmgr.Observation) {
	takeObserved(0)
	return func(o lockmgr.Observation) {
		event := response{"kind": "request", "outcome": o.Outcome}
		if o.Ending != "" {
			event = response{"kind": "hold", "ending": o.Ending}
		}
		event["names"], event["mode"], event["durationMs"] = o.Names, o.Mode, o.Duration.Seconds()*1000
		observing.L.Lock()
		observed = append(observed, event)
		observing.L.Unlock()
		observing.Broadcast()
		time.Sleep(first)
		if first = 0; panics {
			panic("a broken observer")
		}
	}
}

func takeObserved(count int) []response {
	observing.L.Lock()
	defer observing.L.Unlock()
	for len(observed) < count {
		observing.Wait()
	}
	taken := observed
	observed = []response{}
	return taken
}
