// A lock as the program holds it: one entry of a grant, with a context of its own.

package lockmgr

import (
	"cmp"
	"context"
	"crypto/rand"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	pb "lockmgr/generated/lockmgrv1"
	"lockmgr/internal/contextkey"
)

// A Lock is a grant of one or more locks. It is safe for concurrent use.
type Lock struct {
	*grant
	own         *request // Differs from the request of the grant after a re-entrance.
	parent, ctx context.Context
	cancel      context.CancelCauseFunc
	witness     *witness    // That of its block, if it has one. The mutex of the blocks guards it.
	isReleased  atomic.Bool // Changes only under the mutex of the grant.
	releaseOnce func() error

	hasEndedBlock bool // Only with RecordResult. The mutex of the grant guards it.
}

func (g *grant) newEntry(parent context.Context, r *request) *Lock {
	lock := &Lock{grant: g, own: r, parent: parent}
	lock.ctx, lock.cancel = context.WithCancelCause(context.WithValue(parent, lockKey{}, lock))
	lock.releaseOnce = sync.OnceValue(lock.release)
	return lock
}

type lockKey = contextkey.Lock

// locksOf yields the locks that ctx is derived from, the innermost first.
func locksOf(ctx context.Context) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		for lock, ok := ctx.Value(lockKey{}).(*Lock); ok && yield(lock); {
			lock, ok = lock.parent.Value(lockKey{}).(*Lock)
		}
	}
}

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
// A derived context with its own cancellation, such as that of [context.WithTimeout], ends slightly later.
func (l *Lock) Context() context.Context { return checkedContext{l.ctx, l} }

// A checkedContext lets its owner end it before each read, because timers are late after a pause of the process.
type checkedContext struct {
	context.Context
	owner interface{ check() }
}

func (c checkedContext) Done() <-chan struct{} {
	c.owner.check()
	return c.Context.Done()
}

func (c checkedContext) Err() error {
	c.owner.check()
	return c.Context.Err()
}

func (l *Lock) check() {
	l.grant.check()
	if loss := l.loss(); loss != nil {
		l.cancel(loss) // Another goroutine may have noted the loss, and not have reached this entry yet.
	}
	_ = l.parent.Err() // An outer lock may have another lease.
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
	if loss := l.loss(); loss != nil || !l.isReleased.Load() {
		return loss
	}
	return newError(ErrNotHeld, "the lock %q was released", l.request.names)
}

// Release ends the context of the lock, and releases the lock. Its only error is [ErrLost], if the lock was lost
// before. It waits for the service for at most RequestTimeout, and then continues in the background. Later calls return
// the same result. After a re-entrance, the lock stays held until each [Lock] of its grant is released.
func (l *Lock) Release() error { return l.releaseOnce() }

func (l *Lock) release() error {
	l.check()
	l.cancel(nil)
	if isLast := l.leave(); !isLast {
		if loss := l.loss(); loss != nil {
			return loss
		}
		return nil
	}
	defer l.noteOver()
	l.unwatch()
	if l.stopLimit != nil {
		l.stopLimit()
	}
	if l.own.releasesWithoutWaiting && l.releaseWithoutWaiting() {
		return nil
	}
	l.advance(onRelease, nil)
	if loss := l.awaitRelease(l.beginRelease(l.lease.ctx), time.After(l.client.config.RequestTimeout)); loss != nil {
		return loss
	}
	return nil
}
