// Releases that the program does not wait for. Later requests for locks are sent directly behind them, but a retry can
// change that order. So no later call returns a result from before such a release.

package lockmgr

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

// ReleaseWithoutWaiting lets [Client.WithLock] and [Lock.Release] return when the release is sent. Other clients may
// then still see the lock as held. Later calls of this client come after the release, and [Client.Close] waits for it.
//
// If only the response shows that the lock was lost, the call has returned and the context of the lock has ended. The
// client then logs a warning, and calls onLost, unless it is nil, with [ErrLost] in a goroutine of its own.
func ReleaseWithoutWaiting(onLost func(error)) Option {
	return func(r *request) *Error {
		r.releasesWithoutWaiting, r.onLateLoss = true, onLost
		return nil
	}
}

// errOvertaken repeats a request. The program only gets it if there is no time left for that.
var errOvertaken = newError(ErrNoQuorum, "the service has not confirmed an earlier release in time")

// A settlement is closed when a release, and each one before it, has its response or has lost its lease.
type settlement chan struct{}

// unsettled returns nil if no release is open.
func (c *Client) unsettled() settlement {
	if latest := c.latestRelease.Load(); latest != nil && latest.isOpen() {
		return *latest
	}
	return nil
}

func (s settlement) isOpen() bool {
	select {
	case <-s:
		return false
	default:
		return s != nil
	}
}

// wait returns false if ctx ends first.
func (s settlement) wait(ctx context.Context) bool {
	if s != nil {
		select {
		case <-s:
		case <-ctx.Done():
		}
	}
	return !s.isOpen()
}

// mayBeCausedByOwnLock reports whether a request can fail in this way because it has overtaken a release.
func (e *Error) mayBeCausedByOwnLock() bool {
	return slices.Contains([]Code{ErrLocked, ErrLockDelayed, ErrDeadlock, ErrQuotaExceeded, ErrInvalid}, e.Code)
}

// releaseWithoutWaiting returns false if the lock is lost, which the program must learn from its call.
func (l *Lock) releaseWithoutWaiting() bool {
	c, own := l.client, make(settlement)
	earlier := c.latestRelease.Swap(&own) // Close waits for this when it sees the next phase.
	l.skipsWait.Store(true)
	settle := func() {
		if earlier != nil {
			<-*earlier
		}
		close(own)
	}
	if l.advance(onRelease, nil); l.loss() != nil {
		c.goroutines.start(settle)
		return false
	}
	sent, onSent := context.WithCancel(c.ctx)
	taken := l.beginRelease(context.WithValue(l.lease.ctx, onSentKey{}, onSent))
	c.goroutines.start(func() {
		defer settle()
		if loss := l.awaitRelease(taken, nil); loss != nil {
			c.log(slog.LevelWarn, "lock lost", "locks", l.request.names, "token", l.token, "reason", loss.Reason)
			c.goroutines.start(func() { l.reportLateLoss(loss) })
		}
		onSent()
	})
	select {
	case <-sent.Done():
	case <-time.After(c.config.RequestTimeout):
		c.log(slog.LevelWarn, "release not confirmed yet", "locks", l.request.names)
	}
	return true
}

func (l *Lock) reportLateLoss(loss *Error) {
	defer func() {
		if cause := recover(); cause != nil {
			l.client.log(slog.LevelWarn, "the function of ReleaseWithoutWaiting has panicked", "cause", cause)
		}
	}()
	if l.own.onLateLoss != nil {
		l.own.onLateLoss(loss)
	}
}
