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

func (g *grant) holdDeadline() time.Time { return g.granted.Add(g.request.holdAtMost) }

func (g *grant) checkHold() (isOver bool) {
	if g.request.holdAtMost == 0 || now().Before(g.holdDeadline()) {
		return false
	}
	loss := lostError(g.request.names, Expired)
	loss.Message += fmt.Sprintf(": it was held for longer than its HoldAtMost of %v", g.request.holdAtMost)
	g.fail(loss)
	return true
}

// limitHold has a goroutine of its own. ctx ends when the program releases the lock, or the lease is lost.
func (g *grant) limitHold(ctx context.Context) {
	defer g.stopLimit()
	for ctx.Err() == nil && !g.checkHold() {
		sleep(ctx, untilCheck(g.holdDeadline()))
	}
	if sleep(ctx, holdNotice+g.request.lockDelay); ctx.Err() != nil {
		return
	}
	if g.endGrant(g.lease.ctx); g.hasEnded() {
		g.lease.remove(g)
		for _, entry := range g.openEntries() {
			g.client.blocks.remove(entry) // Closing has nothing left to keep for this block.
		}
	}
}
