// A granted lock, from the grant until the program releases it.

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
	"lockmgr/internal/contextkey"
)

// A Lock is a grant of one or more locks. It is safe for concurrent use.
type Lock struct {
	client       *Client
	lease        *lease
	request      *request
	token        uint64
	parent, ctx  context.Context
	cancel       context.CancelCauseFunc
	unwatch      func() bool
	stopLimit    context.CancelFunc // Nil without HoldAtMost.
	witness      *witness           // That of its block, if it has one. The mutex of the blocks guards it.
	state        atomic.Pointer[lockState]
	releaseOnce  func() error
	endOnce      sync.Once
	takenBy      Reason // The result of endOnce.
	releaseTrace atomic.Pointer[string]
	granted      time.Time
	yieldAsked   chan struct{}
	yieldRequest atomic.Pointer[YieldRequest]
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
func (l *Lock) advance(event map[phase]phase, loss *Error) bool {
	for {
		before := l.state.Load()
		next, applies := event[before.phase]
		if !applies || l.state.CompareAndSwap(before, &lockState{next, cmp.Or(before.loss, loss)}) {
			return applies
		}
	}
}

func (l *Lock) loss() *Error { return l.state.Load().loss }

func (l *Lock) isReleased() bool { return l.state.Load().phase >= releasing }

func (l *Lock) hasEnded() bool {
	phase := l.state.Load().phase
	return phase == gone || phase == released
}

// isDetached reports whether the program has released the lock without waiting.
func (l *Lock) isDetached() bool {
	return l.request.releasesWithoutWaiting && l.isReleased() && l.loss() == nil
}

// newLock returns nil if the lease is lost. gaps is the count of the lease from before the request was sent.
func (c *Client) newLock(parent context.Context, r *request, l *lease, token uint64, gaps int) *Lock {
	lock := &Lock{client: c, lease: l, request: r, token: token, parent: parent, granted: now()}
	lock.state.Store(&lockState{phase: held})
	lock.yieldAsked = make(chan struct{})
	lock.ctx, lock.cancel = context.WithCancelCause(context.WithValue(parent, lockKey{}, lock))
	lock.releaseOnce = sync.OnceValue(lock.release)
	lock.releaseTrace.Store(r.traceparent)
	var early *pb.Event
	var former *Lock
	loss := l.ifValid(func() {
		early, former = l.early[token], l.locks[token]
		l.locks[token] = lock
		lock.unwatch = context.AfterFunc(l.ctx, lock.check)
		if r.holdAtMost != 0 {
			var limited context.Context
			limited, lock.stopLimit = context.WithCancel(l.ctx)
			c.goroutines.start(func() { lock.limitHold(limited) })
		}
		if l.gaps != gaps {
			c.goroutines.start(lock.verify)
		}
	})
	if loss != "" {
		lock.cancel(nil)
		return nil
	}
	c.origins.noteOwn(l.cluster, tokenID(token))
	if former != nil { // After an old copy, the service can give the token of a grant that it has lost to another one.
		former.onMissing()
	}
	if early != nil {
		lock.onEvent(early)
	}
	return lock
}

// onEvent handles a request to yield, or the end of the grant. A lock ignores the end after its own release.
func (l *Lock) onEvent(event *pb.Event) {
	if event.Kind == pb.EventKind_EVENT_KIND_YIELD_ASKED {
		l.noteYielding(event.Lock, &pb.Yielding{Reason: event.Text, GraceMs: event.SpanMs})
		return
	}
	l.lose(Forced)
	l.advance(onEnd, nil)
}

type lockKey = contextkey.Lock

// Token returns the fencing token of the innermost lock that ctx is derived from, or 0 if there is none.
func Token(ctx context.Context) uint64 {
	if lock, ok := ctx.Value(lockKey{}).(*Lock); ok {
		return lock.token
	}
	token, _ := ctx.Value(lockKey{}).(uint64) // From lockmgrtest.WithToken.
	return token
}

// Token returns the fencing token, which is higher than that of every earlier holder. Send it with every write to the
// resource that the lock protects, and let the resource reject lower tokens.
func (l *Lock) Token() uint64 { return l.token }

// LeaseID returns the id of the lease that holds the lock.
func (l *Lock) LeaseID() uint64 { return l.lease.id }

// Context returns a context that ends when the lock is lost or released. After a loss, its [context.Cause] is an
// [Error] with [ErrLost]. Its Err and Done read the clock, so they are correct directly after a pause of the process.
func (l *Lock) Context() context.Context { return lockContext{l.ctx, l} }

type lockContext struct {
	context.Context
	lock *Lock
}

func (c lockContext) Done() <-chan struct{} {
	c.lock.check()
	return c.Context.Done()
}

func (c lockContext) Err() error {
	c.lock.check()
	return c.Context.Err()
}

func (l *Lock) check() {
	if reason := l.lease.check(); reason != "" {
		l.lose(reason)
	}
	l.checkHold()
	_ = l.parent.Err() // An outer lock may have another lease.
}

func (l *Lock) lose(reason Reason) { l.fail(lostError(l.request.names, reason)) }

// fail must not be called under the mutex of the lease, because cancelling calls Done of an outer lock.
func (l *Lock) fail(loss *Error) {
	isFirst := l.advance(onLoss, loss)
	if first := l.loss(); first != nil {
		l.cancel(first)
	}
	if isFirst && loss.Reason != Closed {
		l.client.log(slog.LevelWarn, "lock lost", "locks", l.request.names, "token", l.token, "reason", loss.Reason)
	}
}

// Proclaim changes the [Metadata] of the lock, or of each of several locks. It fails with [ErrLost] after a loss, with
// [ErrNotHeld] after the release, and with [ErrUnknownOutcome] if the service does not respond within RequestTimeout.
func (l *Lock) Proclaim(ctx context.Context, metadata any) error {
	text, err := encodeMetadata(metadata)
	if err != nil {
		return err
	}
	for _, name := range l.request.names {
		if err := l.proclaim(ctx, name, text); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lock) proclaim(ctx context.Context, name, text string) *Error {
	if err := cmp.Or(l.ending(), l.client.interruption(ctx)); err != nil {
		return err
	}
	leased, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.lease.ctx, cancel)()
	message := &pb.ClientMessage{Message: &pb.ClientMessage_Proclaim{Proclaim: &pb.ProclaimRequest{
		Lock: name, LeaseId: l.lease.id, Token: l.token, Metadata: text, RequestId: rand.Text(),
	}}}
	_, err := l.client.query(leased, l.lease.cluster, message)
	switch {
	case err == nil:
		return nil
	case err == errLeaseEnded:
		l.lease.lose(Revoked)
	case err.Code == ErrUnreachable || err.Code == ErrNoQuorum:
		err = newError(ErrUnknownOutcome, "the service has not confirmed the new metadata of %q: %s", name, err.Message)
	}
	return cmp.Or(l.ending(), err)
}

// ending returns an error if the lock is no longer held.
func (l *Lock) ending() *Error {
	l.check()
	if s := l.state.Load(); s.loss != nil || s.phase == held {
		return s.loss
	}
	return newError(ErrNotHeld, "the lock %q was released", l.request.names)
}

// Release ends the context of the lock, and releases the lock. Its only error is [ErrLost], if the lock was lost
// before. It waits for the service for at most RequestTimeout, and then continues in the background. Later calls return
// the same result.
func (l *Lock) Release() error { return l.releaseOnce() }

func (l *Lock) release() error {
	l.check()
	l.unwatch()
	if l.stopLimit != nil {
		l.stopLimit()
	}
	l.cancel(nil)
	if l.request.releasesWithoutWaiting && l.releaseWithoutWaiting() {
		return nil
	}
	l.advance(onRelease, nil)
	if loss := l.awaitRelease(l.beginRelease(l.lease.ctx), time.After(l.client.config.RequestTimeout)); loss != nil {
		return loss
	}
	return nil
}

func (l *Lock) beginRelease(ctx context.Context) <-chan Reason {
	taken := make(chan Reason, 1)
	l.client.goroutines.start(func() {
		taken <- l.endGrant(ctx)
		// The program no longer uses the lost lease, so others need not wait until it expires on the service.
		if l.lease.remove(l) == 0 && l.lease.check() != "" {
			l.client.revoke(l.lease)
		}
	})
	return taken
}

// awaitRelease returns the loss, if the lock was lost before its release.
func (l *Lock) awaitRelease(taken <-chan Reason, timeout <-chan time.Time) *Error {
	var reason Reason
	select {
	case reason = <-taken:
	case <-l.lease.ctx.Done():
	case <-timeout:
		l.client.log(slog.LevelWarn, "release not confirmed yet", "locks", l.request.names)
	}
	// An expiry after the work does no harm, unless the program has gone on as if the lock were released.
	isPending := l.isDetached() && !l.hasEnded()
	switch ofLease := l.lease.check(); {
	case l.loss() != nil:
		return l.loss()
	case reason != "":
		return lostError(l.request.names, reason)
	case ofLease == Revoked, isPending && (ofLease == Expired || ofLease == Unreachable):
		return lostError(l.request.names, ofLease)
	}
	return nil
}

// endGrant sends only one release, although the program, the closing and the longest hold may all ask for it.
func (l *Lock) endGrant(ctx context.Context) Reason {
	l.endOnce.Do(func() { l.takenBy = l.sendRelease(ctx) })
	return l.takenBy
}

// sendRelease returns a reason if another request had already ended the grant.
func (l *Lock) sendRelease(ctx context.Context) Reason {
	if l.lease.check() != "" || l.lease.isReplaced(l) {
		return "" // A release would skip the lock delay, or end a later grant with the same token.
	}
	release := &pb.ReleaseRequest{LeaseId: l.lease.id, Token: l.token, RequestId: rand.Text()}
	message := &pb.ClientMessage{Message: &pb.ClientMessage_Release{Release: release}}
	message.Traceparent = l.releaseTrace.Load()
	response, err := l.client.deliver(ctx, l.lease, message)
	if err == nil {
		l.advance(onEnd, nil)
		if timer := l.client.closing.confirmTimer.Load(); timer != nil {
			timer.Reset(l.client.confirmTimeout) // E2
		}
	} else if l.client.open.Err() == nil && l.lease.check() == "" {
		l.client.log(slog.LevelWarn, "release rejected", "locks", l.request.names, "error", err)
	}
	if response.GetReleased().GetAlreadyReleased() {
		return Forced
	}
	return reasonByEnding[response.GetReleased().GetHow()]
}
