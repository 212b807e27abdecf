// The longest hold of a lock (G5). The holder is told first, and the client releases the lock after a notice.

package lockmgr

import (
	"context"
	"fmt"
	"time"
)

const holdNotice = 500 * time.Millisecond

// HoldAtMost takes the lock from a holder that hangs. This long after the grant, the lock is lost with the reason
// [Expired], which ends its context. The client releases it 500 ms plus the [LockDelay] later, unless the program has.
func HoldAtMost(span time.Duration) Option {
	return func(r *request) *Error {
		r.holdAtMost = span
		return checkRange("HoldAtMost", span, time.Millisecond, holdMax)
	}
}

func (l *Lock) holdDeadline() time.Time { return l.granted.Add(l.request.holdAtMost) }

func (l *Lock) checkHold() (isOver bool) {
	if l.request.holdAtMost == 0 || now().Before(l.holdDeadline()) {
		return false
	}
	loss := lostError(l.request.names, Expired)
	loss.Message += fmt.Sprintf(": it was held for longer than its HoldAtMost of %v", l.request.holdAtMost)
	l.fail(loss)
	return true
}

// limitHold has a goroutine of its own. ctx ends when the program releases the lock, or the lease is lost.
func (l *Lock) limitHold(ctx context.Context) {
	defer l.stopLimit()
	for ctx.Err() == nil && !l.checkHold() {
		sleep(ctx, untilCheck(l.holdDeadline()))
	}
	if sleep(ctx, holdNotice+l.request.lockDelay); ctx.Err() != nil {
		return
	}
	if l.endGrant(l.lease.ctx); l.hasEnded() {
		l.lease.remove(l)
		l.client.blocks.remove(l) // Closing has nothing left to keep for this block.
	}
}
