// A lease and its locks. The local clock decides when the lease is lost, and a lost lease stays lost.

package lockmgr

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// The most tokens in lease.ended.
const endedMax = 10_000

type lease struct {
	id      uint64
	cluster int             // The number that the keeper has for the cluster of this lease.
	ctx     context.Context // Ends when the lease is lost.
	cancel  context.CancelFunc

	mu       sync.Mutex
	deadline time.Time
	timer    *time.Timer
	expected Reason           // The loss if the deadline passes now.
	loss     Reason           // Empty while the lease is valid.
	locks    map[uint64]*Lock // By token: the locks that the program has not released, lost or not.
	gaps     int              // How often the loss of a grant that is still on its way may have been missed.
	ended    map[uint64]bool  // By token: grants that ended while they were not in locks. They may be on their way.
}

func newLease(id uint64, deadline time.Time) *lease {
	l := &lease{id: id, deadline: deadline, expected: Expired, locks: map[uint64]*Lock{}, ended: map[uint64]bool{}}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(untilCheck(deadline), func() { l.ifValid(l.setTimer) })
	return l
}

// ifValid calls change under the mutex, unless the lease is lost. It returns the loss, if any. It reads the clock,
// because the timer has not fired yet when a paused process continues.
func (l *lease) ifValid(change func()) Reason {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loss == "" && !now().Before(l.deadline) {
		l.loss = l.expected
	}
	if l.loss == "" {
		change()
	}
	if l.loss != "" {
		l.timer.Stop()
		l.cancel()
	}
	return l.loss
}

func (l *lease) check() Reason { return l.ifValid(func() {}) }

func (l *lease) lose(reason Reason) { l.ifValid(func() { l.loss = reason }) }

func (l *lease) extend(deadline time.Time) {
	l.ifValid(func() {
		l.deadline, l.expected = deadline, Expired
		l.setTimer()
	})
}

func (l *lease) setTimer() { l.timer.Reset(untilCheck(l.deadline)) }

// endGrant handles an event that says that the service has ended a grant. A lock ignores this after its own release.
func (l *lease) endGrant(token uint64) {
	var lock *Lock
	l.ifValid(func() {
		if lock = l.locks[token]; lock != nil {
			return
		}
		if len(l.ended) == endedMax {
			clear(l.ended)
			l.gaps++
		}
		l.ended[token] = true
	})
	if lock != nil {
		lock.lose(Forced)
	}
}

// remove returns the number of locks that are left.
func (l *lease) remove(lock *Lock) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.locks, lock.token)
	return len(l.locks)
}

func (l *lease) held() []*Lock {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.locks))
}
