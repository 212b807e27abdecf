// A grant of the service, from its arrival until its release. The program holds it through one or more entries.

package lockmgr

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

type grant struct {
	client       *Client
	lease        *lease
	request      *request
	token        uint64
	unwatch      func() bool
	stopLimit    context.CancelFunc // Nil without HoldAtMost.
	state        atomic.Pointer[lockState]
	endOnce      sync.Once
	takenBy      Reason      // The result of endOnce.
	skipsWait    atomic.Bool // The last entry has ReleaseWithoutWaiting.
	releaseTrace atomic.Pointer[string]
	granted      time.Time
	isObserved   atomic.Bool // The observer has yet to learn of its end.
	yieldAsked   chan struct{}
	yieldRequest atomic.Pointer[YieldRequest]
	over         context.Context // Ends at a loss, or when the release of the last entry returns.
	noteOver     context.CancelFunc

	mu      sync.Mutex
	entries []*Lock       // Those that the program has not released.
	result  *pb.RunResult // Nil until a block with RecordResult has ended.
}

// A lockState is never modified, only replaced.
type lockState struct {
	phase phase
	loss  *Error // Nil unless the lock was lost before the program released it.
}

type phase int

const (
	held      phase = iota
	lost            // The program must stop, but the service may still have the grant.
	gone            // The lock is lost, and the service has ended the grant.
	releasing       // The program has released the lock, but the service may still have the grant.
	released        // Neither has it.
)

// What each event does to a lock. It has no effect in the other phases.
var (
	onLoss    = map[phase]phase{held: lost}
	onEnd     = map[phase]phase{lost: gone, releasing: released} // The service no longer has the grant.
	onRelease = map[phase]phase{held: releasing, lost: releasing, gone: released}
)

// advance reports whether the event has changed the phase.
func (g *grant) advance(event map[phase]phase, loss *Error) bool {
	for {
		before := g.state.Load()
		next, applies := event[before.phase]
		if !applies || g.state.CompareAndSwap(before, &lockState{next, cmp.Or(before.loss, loss)}) {
			return applies
		}
	}
}

func (g *grant) loss() *Error { return g.state.Load().loss }

func (g *grant) hasEnded() bool {
	phase := g.state.Load().phase
	return phase == gone || phase == released
}

// isUnawaited reports whether the program has released the lock without waiting.
func (g *grant) isUnawaited() bool {
	return g.state.Load().phase >= releasing && g.skipsWait.Load() && g.loss() == nil
}

// newLock returns nil unless the lease is live. gaps is the count of the lease from before the request was sent.
func (c *Client) newLock(parent context.Context, r *request, l *lease, token uint64, gaps int) *Lock {
	g := &grant{client: c, lease: l, request: r, token: token, granted: now(), yieldAsked: make(chan struct{})}
	g.over, g.noteOver = context.WithCancel(context.Background())
	lock := g.newEntry(parent, r)
	g.entries = []*Lock{lock}
	g.state.Store(&lockState{phase: held})
	g.releaseTrace.Store(r.traceparent)
	var early *pb.Event
	var former *grant
	isLive := false
	l.ifValid(func() {
		if isLive = !l.isLapsed; !isLive {
			return
		}
		early, former = l.early[token], l.locks[token]
		l.locks[token] = g
		g.unwatch = context.AfterFunc(l.ctx, g.check)
		if r.holdAtMost != 0 {
			var limited context.Context
			limited, g.stopLimit = context.WithCancel(l.ctx)
			c.goroutines.start(func() { g.limitHold(limited) })
		}
		if l.gaps != gaps {
			c.goroutines.start(g.verify)
		}
	})
	if !isLive {
		lock.cancel(nil)
		return nil
	}
	c.origins.noteOwn(l.cluster, tokenID(token))
	if former != nil { // After an old copy, the service can give the token of a grant that it has lost to another one.
		former.onMissing()
	}
	if early != nil {
		g.onEvent(early)
	}
	return lock
}

// onEvent handles a request to yield, or the end of the grant. A lock ignores the end after its own release.
func (g *grant) onEvent(event *pb.Event) {
	if event.Kind == pb.EventKind_EVENT_KIND_YIELD_ASKED {
		g.noteYielding(event.Lock, &pb.Yielding{Reason: event.Text, GraceMs: event.SpanMs})
		return
	}
	g.lose(Forced)
	g.advance(onEnd, nil)
}

func (g *grant) check() {
	if reason := g.lease.check(); reason != "" {
		g.lose(reason)
	}
	g.checkHold()
}

func (g *grant) lose(reason Reason) { g.fail(g.lostError(reason)) }

func (g *grant) lostError(reason Reason) *Error {
	loss := lostError(g.request.names, reason)
	if reason == Unreachable && g.lease.isRejected.Load() {
		loss.Message += ": the service rejected the credentials of this client"
	}
	return loss
}

// fail must not be called under the mutex of the lease, because cancelling calls Done of an outer lock.
func (g *grant) fail(loss *Error) {
	if !g.advance(onLoss, loss) {
		return
	}
	for _, entry := range g.openEntries() {
		entry.cancel(loss)
	}
	g.noteOver()
	g.observeEnd(now(), loss)
	if loss.Reason != Closed {
		g.client.log(slog.LevelWarn, "lock lost", "locks", g.request.names, "token", g.token, "reason", loss.Reason)
	}
}

func (g *grant) beginRelease(ctx context.Context) <-chan Reason {
	taken := make(chan Reason, 1)
	g.client.goroutines.start(func() {
		taken <- g.endGrant(ctx)
		// The program no longer uses the lost lease, so others need not wait until it expires on the service.
		if g.lease.remove(g) == 0 && g.lease.check() != "" {
			g.client.revoke(g.lease)
		}
	})
	return taken
}

// awaitRelease returns the loss, if the lock was lost before its release.
func (g *grant) awaitRelease(taken <-chan Reason, timeout <-chan time.Time) (loss *Error) {
	if g.isObserved.Load() {
		at := now()
		defer func() { g.observeRelease(at, loss) }()
	}
	var reason Reason
	select {
	case reason = <-taken:
	case <-g.lease.ctx.Done():
	case <-timeout:
		g.client.log(slog.LevelWarn, "release not confirmed yet", "locks", g.request.names)
	}
	// An expiry after the work does no harm, unless the program has gone on as if the lock were released.
	isPending := g.isUnawaited() && !g.hasEnded()
	switch ofLease := g.lease.check(); {
	case g.loss() != nil:
		return g.loss()
	case reason != "":
		return lostError(g.request.names, reason)
	case ofLease == Revoked, isPending && (ofLease == Expired || ofLease == Unreachable):
		return g.lostError(ofLease)
	}
	return nil
}

// endGrant sends only one release, although the program, the closing and the longest hold may all ask for it.
func (g *grant) endGrant(ctx context.Context) Reason {
	g.endOnce.Do(func() { g.takenBy = g.sendRelease(ctx) })
	return g.takenBy
}

// sendRelease returns a reason if another request had already ended the grant.
func (g *grant) sendRelease(ctx context.Context) Reason {
	if g.lease.check() != "" || g.lease.isReplaced(g) {
		return "" // A release would skip the lock delay, or end a later grant with the same token.
	}
	result := g.finalResult()
	response, err := g.client.deliver(ctx, g.lease, g.releaseMessage(result))
	isFirstRequest := true
	if result != nil && err != nil && err.Code == ErrForbidden { // Only the name of a lock needs a right (G4).
		isFirstRequest = false
		response, err = g.client.deliver(ctx, g.lease, g.releaseMessage(nil))
	}
	if err == nil {
		g.advance(onEnd, nil)
		g.client.noteConfirmed()
	} else if g.client.open.Err() == nil && g.lease.check() == "" {
		g.client.log(slog.LevelWarn, "release rejected", "locks", g.request.names, "error", err)
	}
	if isFirstRequest && response.GetReleased().GetAlreadyReleased() {
		return Forced
	}
	return reasonByEnding[response.GetReleased().GetHow()]
}

func (g *grant) releaseMessage(result *pb.RunResult) *pb.ClientMessage {
	release := &pb.ReleaseRequest{LeaseId: g.lease.id, Token: g.token, RequestId: rand.Text(), WithoutEvent: new(true)}
	if result != nil {
		release.Lock, release.Result = g.request.names[0], result
	}
	return &pb.ClientMessage{Message: &pb.ClientMessage_Release{Release: release}, Traceparent: g.releaseTrace.Load()}
}
