// Requests to yield. They only inform the holder, which keeps its lock until it releases it.

package lockmgr

import (
	"context"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// A YieldRequest asks a holder to release a lock. If it was made with force, the lock is taken away after Grace.
type YieldRequest struct {
	Lock   string
	Reason string
	Grace  time.Duration // From when the request was made.
}

// YieldAsked returns a channel that is closed when the holder is first asked to release the lock.
func (l *Lock) YieldAsked() <-chan struct{} { return l.yieldAsked }

// YieldRequest returns the latest request to release the lock, or nil.
func (l *Lock) YieldRequest() *YieldRequest { return l.yieldRequest.Load() }

// YieldAsked returns a channel that is closed when the leader is first asked to resign.
func (l *Leadership) YieldAsked() <-chan struct{} { return l.lock.YieldAsked() }

// YieldRequest returns the latest request to resign, or nil.
func (l *Leadership) YieldRequest() *YieldRequest { return l.lock.YieldRequest() }

// YieldAsked is [Lock.YieldAsked] of the innermost lock that ctx is derived from, or nil if there is none.
func YieldAsked(ctx context.Context) <-chan struct{} {
	if lock, ok := ctx.Value(lockKey{}).(*Lock); ok {
		return lock.YieldAsked()
	}
	return nil
}

// YieldRequestOf is [Lock.YieldRequest] of the innermost lock that ctx is derived from, or nil if there is none.
func YieldRequestOf(ctx context.Context) *YieldRequest {
	if lock, ok := ctx.Value(lockKey{}).(*Lock); ok {
		return lock.YieldRequest()
	}
	return nil
}

func (g *grant) noteYielding(name string, y *pb.Yielding) {
	if y != nil && g.yieldRequest.Swap(&YieldRequest{name, y.Reason, duration(y.GraceMs)}) == nil {
		close(g.yieldAsked)
	}
}
