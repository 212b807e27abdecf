// When the keeper dials which route, while its session is down or late. It must get past a silent node before the
// deadline, but a crowd of clients must not add to the load of a slow one.

package lockmgr

import (
	"slices"
	"time"
)

const gapMax = 5 * time.Second

type search struct {
	newest *attempt      // Nil before the first attempt, and after the newest has failed.
	since  time.Time     // When the newest attempt has begun or failed.
	gap    time.Duration // After the newest attempt, unless that is accepted or the client has had a session.
	pause  time.Duration // Before the next round, if the newest attempt has failed.
	tried  map[*target]bool
	// Both make the search back off.
	attempts, rounds int

	isQuiet bool // Only a silence has begun it, so the program learns nothing (C4).

	routine *attempt  // The session that a change of access has ended. Nil if no warning is postponed (C12).
	warnAt  time.Time // Only with routine.
}

func (k *keeper) beginSearch(at time.Time) {
	k.directory.refresh(k.ctx)
	k.search = &search{since: at, pause: k.retryPause(0), tried: map[*target]bool{}}
}

func (k *keeper) checkSearch() {
	for s, d := k.search, k.directory; s != nil; {
		to := d.next(k.mayDial)
		if to == nil || !k.isDue(s.since.Add(k.gapBefore(to))) {
			return
		}
		if d.noteAttempt(to); d.attempts == 1 {
			k.publish(d.outage(to.timeoutError()))
		}
		if s.tried[to] {
			clear(s.tried)
			s.rounds++
			s.pause = k.retryPause(s.rounds)
			d.refresh(k.ctx)
		}
		s.newest, s.since, s.tried[to] = k.startAttempt(to), now(), true
		s.gap = withJitter(min(k.config.TTL/20<<min(s.attempts, 3), k.patience))
		s.attempts++
	}
}

// gapBefore follows C5 and C7.
func (k *keeper) gapBefore(to *target) (gap time.Duration) {
	s := k.search
	switch {
	case s.newest != nil && k.lease != nil && (s.newest.isAccepted() || s.newest.to.proxy == nil):
		gap = min(3*k.patience, gapMax) // A silent proxy must not delay the way around it.
	case s.newest != nil && s.newest.isAccepted():
		gap = k.patience
	case s.newest != nil:
		gap = s.gap
	case s.tried[to]:
		gap = s.pause
	}
	if s.newest != nil && k.hurriedGap > 0 {
		gap = min(gap, k.hurriedGap*time.Duration(len(k.attempts)))
	}
	if k.hasLease() {
		left := k.lease.end().Sub(s.since)
		gap = min(gap, max(left-k.config.TTL/4, left/4, k.config.TTL/40))
	}
	return gap
}

// mayDial follows C6 and C7.
func (k *keeper) mayDial(to *target) bool {
	for _, a := range slices.Backward(k.attempts) {
		if a.to == to {
			wait := k.patience
			if a.isAccepted() {
				wait *= 3
			}
			return k.isDue(a.started.Add(wait)) || k.hasLease() && k.isDue(k.lease.end().Add(-k.config.TTL/4))
		}
	}
	return true
}
