// A lease and its locks. The local clock decides when the lease is lost, and a lost lease stays lost. Without a lock,
// it only lapses at its deadline, and a welcome can resume it (L10).

package lockmgr

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// The most tokens in lease.early.
const earlyMax = 10_000

// A lease remembers at least this many ended requests, and at most twice as many.
const endedMin = 10_000

// An endedRequest can come back with an old copy of the data.
type endedRequest struct {
	claim
	id    string
	token uint64 // 0 if the client has seen no grant.
}

// naming is the period in which the hellos of a lapse name the lease (L11).
type naming struct {
	until    time.Time // Zero: the next hello begins the period.
	isSecond bool
}

type lease struct {
	id      uint64
	ttl     time.Duration
	cluster int             // The number that the keeper has for the cluster of this lease.
	ctx     context.Context // Ends when the lease is lost, or the client has stopped.
	cancel  context.CancelFunc

	revision    atomic.Uint64 // The next session resumes the events after this one.
	mustCompare chan struct{} // Has an item while a comparison with the service is due.
	isUnsettled atomic.Bool   // The next renewal repeats the comparison.
	isRejected  atomic.Bool   // A node rejects the credentials (L9). Final when the lease is lost.

	mu       sync.Mutex
	deadline time.Time
	renewed  time.Time     // When the latest confirmed renewal was sent.
	took     time.Duration // Its response time.
	risk     risk
	timer    *time.Timer
	expected Reason    // The loss if the deadline passes now.
	loss     Reason    // Empty while the lease is valid, which includes a lapse.
	isLapsed bool      // As of the latest readClock.
	lateAt   time.Time // When the first late welcome of this lapse has arrived.
	naming   naming
	locks    map[uint64]*grant    // By token: the locks that the program has not released, lost or not.
	requests map[string]*request  // By id: the requests that are open, or whose cancellation is.
	ended    []endedRequest       // The oldest is the first.
	gaps     int                  // How often the loss of a grant that is still on its way may have been missed.
	early    map[uint64]*pb.Event // By token: the latest event of grants that were not in locks. They may be on their way.
}

func newLease(ctx context.Context, id uint64, ttl time.Duration, deadline time.Time) *lease {
	l := &lease{
		risk: risk{begun: make(chan struct{}), ended: closedChannel},
		id:   id, ttl: ttl, deadline: deadline, expected: Expired, mustCompare: make(chan struct{}, 1),
		locks: map[uint64]*grant{}, requests: map[string]*request{}, early: map[uint64]*pb.Event{},
	}
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(0, func() { l.ifValid(l.setTimer) })
	context.AfterFunc(l.ctx, func() { l.lose(Closed) })
	return l
}

// ifValid calls change under the mutex, unless the lease is lost. It returns the loss, if any. It reads the clock,
// because the timer has not fired yet when a paused process continues.
func (l *lease) ifValid(change func()) Reason {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loss == "" {
		l.readClock()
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

func (l *lease) readClock() {
	left := l.deadline.Sub(now())
	l.risk.set(left <= l.ttl/3)
	l.isLapsed = left <= 0 && len(l.locks) == 0
	if left <= 0 && !l.isLapsed {
		l.loss = l.expected
	}
}

// isLive reports whether the lease is neither lost nor lapsed.
func (l *lease) isLive() (isLive bool) {
	l.ifValid(func() { isLive = !l.isLapsed })
	return isLive
}

// resume ends a lapse if the welcome is timely: a grant may follow at once, and its lock needs time for a renewal.
func (l *lease) resume(sent time.Time, usable time.Duration) (isResumed bool) {
	l.ifValid(func() {
		if isResumed = l.isLapsed && now().Sub(sent) <= usable/2; isResumed {
			l.deadline, l.lateAt, l.naming = sent.Add(usable), time.Time{}, naming{}
			l.readClock()
			l.setTimer()
		} else if l.isLapsed && l.lateAt.IsZero() {
			l.lateAt = now()
		} else if l.isLapsed && !sent.Before(l.lateAt) {
			l.loss = Unreachable // Its hellos would renew it for ever, with any grant that it has.
		}
	})
	return isResumed
}

// isOmittedAt reports whether a hello that is sent at this time must not name the lease, which it would renew (L11).
func (l *lease) isOmittedAt(sent time.Time) (isOmitted bool) {
	l.ifValid(func() {
		if l.isLapsed && l.naming.until.IsZero() {
			l.naming.until = sent.Add(l.ttl)
		}
		isOmitted = l.isLapsed && !sent.Before(l.naming.until)
	})
	return isOmitted
}

// nameAgain handles the welcome of a hello without the lease. It reports whether that begins the second period.
func (l *lease) nameAgain(sent time.Time) (isNamed bool) {
	l.ifValid(func() {
		switch {
		case l.naming.until.IsZero() || sent.Before(l.naming.until): // Another welcome was faster.
		case l.naming.isSecond:
			l.loss = Unreachable
		default:
			l.naming, isNamed = naming{isSecond: true}, true
		}
	})
	return isNamed
}

func (l *lease) check() Reason { return l.ifValid(func() {}) }

func (l *lease) lose(reason Reason) { l.ifValid(func() { l.loss = reason }) }

// extend reports whether no later renewal is confirmed yet. The deadline never moves back (L2).
func (l *lease) extend(sent time.Time, usable time.Duration) (isLatest bool) {
	l.ifValid(func() {
		if deadline := sent.Add(usable); deadline.After(l.deadline) && !l.isLapsed {
			l.deadline = deadline
			l.readClock()
			l.setTimer()
		}
		if isLatest = sent.After(l.renewed); isLatest {
			l.renewed, l.took = sent, now().Sub(sent)
		}
	})
	return isLatest
}

func (l *lease) setTimer() {
	if l.isLapsed {
		return
	}
	next := l.deadline
	if l.risk.begun != closedChannel {
		next = next.Add(-l.ttl / 3)
	}
	l.timer.Reset(next.Sub(now()))
}

func (l *lease) end() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.deadline
}

func (l *lease) responseTime() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.took
}

// doubt is called when the service may know other grants and requests of this lease than the client.
func (l *lease) doubt(isNewTerm bool) {
	l.ifValid(func() {
		l.gaps++
		if isNewTerm {
			clear(l.early) // Their tokens can come again (G3).
		}
	})
	l.compareSoon()
}

func (l *lease) compareSoon() {
	select {
	case l.mustCompare <- struct{}{}:
	default:
	}
}

func (l *lease) onEvents(page *pb.WatchResponse) {
	for _, event := range page.GetEvents() {
		if event.LeaseId != l.id {
			continue
		}
		switch event.Kind {
		case pb.EventKind_EVENT_KIND_EXPIRED:
			l.lose(Expired)
		case pb.EventKind_EVENT_KIND_REVOKED:
			l.lose(Revoked)
		case pb.EventKind_EVENT_KIND_FORCED, pb.EventKind_EVENT_KIND_RELEASED, pb.EventKind_EVENT_KIND_YIELD_ASKED:
			l.onGrantEvent(event)
		}
	}
	if revision := page.GetRevision(); revision != 0 {
		l.revision.Store(revision)
	}
}

// onGrantEvent handles the end of a grant, or a request to yield. Both can overtake the grant.
func (l *lease) onGrantEvent(event *pb.Event) {
	var lock *grant
	l.ifValid(func() {
		if lock = l.locks[event.Token]; lock != nil || len(l.requests) == 0 {
			return
		}
		if len(l.early) == earlyMax {
			clear(l.early)
			l.gaps++
		}
		l.early[event.Token] = event
	})
	if lock != nil {
		lock.onEvent(event)
	}
}

// addRequest must precede the first attempt, or a comparison could release the grant. It returns the count of gaps.
func (l *lease) addRequest(id string, r *request) (gaps int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests[id], r.id = r, id
	return l.gaps
}

func (l *lease) removeRequest(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.requests, id); len(l.requests) == 0 {
		clear(l.early)
	}
}

func (l *lease) noteEnded(r *request, token uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ended) == 2*endedMin {
		l.ended = slices.Delete(l.ended, 0, endedMin)
	}
	l.ended = append(l.ended, endedRequest{claim{r.task, r.names[0]}, r.id, token})
}

// remove returns the number of locks that are left.
func (l *lease) remove(lock *grant) int {
	l.noteEnded(lock.request, lock.token)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locks[lock.token] == lock {
		delete(l.locks, lock.token)
	}
	return len(l.locks)
}

func (l *lease) isReplaced(lock *grant) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	current := l.locks[lock.token]
	return current != nil && current != lock
}

// known returns the locks and the requests of one moment. A request is only removed after its lock has been added.
func (l *lease) known() (map[uint64]*grant, map[string]*request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.locks), maps.Clone(l.requests)
}
