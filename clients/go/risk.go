// Tells a holder that its lease is close to its deadline, and that a renewal has ended this risk (L6).

package lockmgr

import "context"

// AtRisk returns a channel that is closed when less than a third of the ttl is left, because no renewal is confirmed.
// The lock is still held then. After a renewal has ended the risk, AtRisk returns a new channel. After the lock is lost
// or released, it returns a closed one. A lock can be taken away without a warning, so also watch [Lock.Context].
func (l *Lock) AtRisk() <-chan struct{} { return l.risk().begun }

// Safe is the opposite of [Lock.AtRisk]: its channel is closed if the lock is not at risk, or when the risk ends. After
// the lock is lost or released, it returns nil.
func (l *Lock) Safe() <-chan struct{} { return l.risk().ended }

// AtRisk is [Lock.AtRisk] for the leadership.
func (l *Leadership) AtRisk() <-chan struct{} { return l.lock.AtRisk() }

// Safe is [Lock.Safe] for the leadership.
func (l *Leadership) Safe() <-chan struct{} { return l.lock.Safe() }

// AtRisk is [Lock.AtRisk] of the innermost lock that ctx is derived from, or nil if there is none.
func AtRisk(ctx context.Context) <-chan struct{} {
	if lock, ok := ctx.Value(lockKey{}).(*Lock); ok {
		return lock.AtRisk()
	}
	return nil
}

// Safe is [Lock.Safe] of the innermost lock that ctx is derived from, or a closed channel if there is none.
func Safe(ctx context.Context) <-chan struct{} {
	if lock, ok := ctx.Value(lockKey{}).(*Lock); ok {
		return lock.Safe()
	}
	return closedChannel
}

// Exactly one channel of a risk is closedChannel.
type risk struct{ begun, ended chan struct{} }

var closedChannel = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func (r *risk) set(isAtRisk bool) {
	if isAtRisk && r.begun != closedChannel {
		close(r.begun)
		*r = risk{begun: closedChannel, ended: make(chan struct{})}
	} else if !isAtRisk && r.ended != closedChannel {
		close(r.ended)
		*r = risk{begun: make(chan struct{}), ended: closedChannel}
	}
}

func (l *Lock) risk() risk {
	current := risk{begun: closedChannel}
	if !l.checkHold() && l.loss() == nil && !l.isReleased.Load() {
		l.lease.ifValid(func() { current = l.lease.risk })
	}
	return current
}
