// Wakes the keepers after a suspension of the machine, which makes their timers late. All clients of a process share one
// timer for this, so an idle client runs only to renew its lease.

package lockmgr

import (
	"sync"
	"time"
)

// A shorter suspension counts when further ones have added up to this.
const suspensionMin = 10 * time.Millisecond

var suspensions = suspensionWatch{clients: map[*Client]bool{}}

type suspensionWatch struct {
	mu      sync.Mutex
	clients map[*Client]bool
	isSet   bool          // A check is scheduled. The checks end after the last client.
	noticed time.Duration // The suspended time that the keepers know of.
}

func (w *suspensionWatch) add(c *Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clients[c] = true; !w.isSet {
		w.isSet = true
		time.AfterFunc(resumeCheck, w.check)
	}
}

func (w *suspensionWatch) remove(c *Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.clients, c)
}

func (w *suspensionWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A pause between the two clock readings only makes this smaller, so it hides no later suspension.
	if suspended := time.Until(now()); suspended-w.noticed >= suspensionMin {
		w.noticed = suspended
		for c := range w.clients {
			c.wakeKeeper()
		}
	}
	if w.isSet = len(w.clients) > 0; w.isSet {
		time.AfterFunc(resumeCheck, w.check)
	}
}

// wakeKeeper makes the keeper run its checks, and never blocks.
func (c *Client) wakeKeeper() {
	select {
	case c.woken <- struct{}{}:
	default:
	}
}
