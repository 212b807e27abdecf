// What RunAsLeader and SharePartitions share: when they end, how their work learns that it must stop, and what follows
// when it fails (S1 to S4).

package lockmgr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The pause after a request that has failed in an outage, and the first one after any other failure.
	pauseMin = time.Second
	pauseMax = 30 * time.Second
	// A failure this long after the last pause starts the count again.
	recoveryTime = 5 * time.Minute
)

var (
	permanentCodes = []error{ErrForbidden, ErrUnauthenticated, ErrInvalid, ErrUnsupported, ErrDeadlock}
	// The client reports these itself.
	outageCodes = []error{ErrUnreachable, ErrNoQuorum, ErrLost}
	// Only a request with a limited wait gets these.
	busyCodes = []error{ErrLocked, ErrLockDelayed, ErrWaitTimeout}
)

func isAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// A streak counts failures in a row, and doubles the pause after each.
type streak struct {
	first, limit time.Duration
	failures     int
	pause        time.Duration // The latest one.
	resumesAt    time.Time
}

func newStreak(first, limit time.Duration) streak { return streak{first: first, limit: limit} }

func (s *streak) failuresInRow(at time.Time) int {
	if at.Sub(s.resumesAt) >= recoveryTime {
		return 0
	}
	return s.failures
}

// next counts a failure, and returns the pause after it.
func (s *streak) next(at time.Time) time.Duration {
	if s.failures = s.failuresInRow(at) + 1; s.failures == 1 {
		s.pause = s.first
	} else {
		s.pause = min(2*s.pause, s.limit)
	}
	s.resumesAt = at.Add(s.pause)
	return s.pause
}

// withStop is [context.WithCancelCause], but each read of the result checks the parent, and with it the deadline of a
// lock (S1). It also ends the context if cause, which may be nil, returns an error.
func withStop(parent context.Context, cause func() error) (context.Context, context.CancelCauseFunc) {
	ctx, stop := context.WithCancelCause(parent)
	return checkedContext{ctx, &stopCheck{parent, cause, stop}}, stop
}

type stopCheck struct {
	parent context.Context
	cause  func() error
	stop   context.CancelCauseFunc
}

func (s *stopCheck) check() {
	cause := context.Cause(s.parent)
	if cause == nil && s.cause != nil {
		cause = s.cause()
	}
	if cause != nil {
		s.stop(cause)
	}
}

func stopError(why string) *Error { return newError(ErrAborted, "the work must stop: %s", why) }

type loop struct {
	client  *Client
	ctx     context.Context // Ends with the caller's context, when closing begins, or at a failure.
	stop    context.CancelCauseFunc
	failure atomic.Pointer[error]
}

// runLoop calls run, which must return when the context of the loop ends. It returns the failure, if there is one.
func (c *Client) runLoop(ctx context.Context, run func(*loop)) error {
	l := &loop{client: c}
	l.ctx, l.stop = withStop(ctx, func() error {
		if c.open.Err() != nil {
			return errClosed
		}
		return nil
	})
	defer l.stop(nil)
	defer context.AfterFunc(c.open, func() { l.stop(errClosed) })()
	run(l)
	return *cmp.Or(l.failure.Load(), new(error))
}

func (l *loop) fail(err error) {
	if l.ctx.Err() == nil && l.failure.CompareAndSwap(nil, &err) {
		l.stop(stopError(err.Error()))
	}
}

// warn waits for the Logger, so that a program that exits after the loop loses no warning.
func (l *loop) warn(format string, args ...any) {
	l.client.logNow(slog.LevelWarn, fmt.Sprintf(format, args...))
}

// afterError returns the pause before the next attempt of a failed request, or ends the loop (S3).
func (l *loop) afterError(name string, err error, failures *streak) time.Duration {
	if isAny(err, permanentCodes) {
		l.fail(err)
	}
	if l.ctx.Err() != nil || isAny(err, outageCodes) {
		return pauseMin
	}
	pause := failures.next(now())
	l.warn("a request for %q failed, and is repeated in %v: %v", name, pause, err)
	return pause
}

// A turn is the result of one request for a lock, and of the work under it.
type turn struct {
	ending turnEnding
	pause  time.Duration // After turnFailed and turnUnserved.
	err    error         // Of the request, after turnBusy and turnUnserved.
}

type turnEnding int

const (
	turnStopped  turnEnding = iota // The work was told to stop.
	turnFailed                     // The work has failed, or returned early.
	turnBusy                       // The lock was not available in time.
	turnUnserved                   // The request has failed for another reason.
)

// take runs the work under the lock, and tells it to stop when ctx ends. It returns when the grant has ended, which
// its re-entrant holders can delay.
func (l *loop) take(
	ctx context.Context, name string, work func(context.Context) error, failures *streak, options ...Option,
) turn {
	var lock *Lock
	var stopCause, workErr error
	err := l.client.WithLock(ctx, name, func(held context.Context) error {
		lock = held.Value(lockKey{}).(*Lock)
		stopCause, workErr = lock.runUntilStopped(work)
		return nil
	}, options...)
	switch {
	case lock != nil:
	case isAny(err, busyCodes):
		return turn{ending: turnBusy, err: err}
	case ctx.Err() != nil:
		return turn{ending: turnUnserved, err: err}
	default:
		return turn{turnUnserved, l.afterError(name, err, failures), err}
	}

	result := turn{ending: turnStopped}
	if stopCause == nil && err == nil { // The release can reveal a loss.
		result = turn{ending: turnFailed, pause: failures.next(now())}
	}
	stops := []error{stopCause, context.Canceled, ctx.Err(), ErrLost, ErrClosed}
	switch {
	case result.ending == turnFailed && workErr == nil:
		l.warn("the work for %q returned before it was told to stop, and starts again in %v", name, result.pause)
	case result.ending == turnFailed:
		l.warn("the work for %q failed, and starts again in %v: %v", name, result.pause, workErr)
	case workErr != nil && !isOnly(workErr, stops):
		l.warn("the work for %q failed while it stopped: %v", name, workErr)
	}
	<-lock.over.Done()
	return result
}

// isOnly is isAny for every part of a joined error. WithLock joins a loss with the error of its function.
func isOnly(err error, targets []error) bool {
	type joined interface {
		error
		Unwrap() []error
	}
	if parts, ok := errors.AsType[joined](err); ok {
		return !slices.ContainsFunc(parts.Unwrap(), func(part error) bool { return !isOnly(part, targets) })
	}
	return isAny(err, targets)
}

// runUntilStopped gives the work a context that also ends at a request to yield. The cause is nil unless the work was
// told to stop before it returned.
func (l *Lock) runUntilStopped(work func(context.Context) error) (cause, err error) {
	yieldCause := func() error {
		if request := l.YieldRequest(); request != nil {
			return stopError(fmt.Sprintf("it was asked to yield (%s)", request.Reason))
		}
		return nil
	}
	ctx, stop := withStop(l.Context(), yieldCause)
	var listener sync.WaitGroup
	defer listener.Wait()
	defer stop(stopError("it has ended"))
	listener.Go(func() {
		select {
		case <-l.YieldAsked():
			stop(yieldCause())
		case <-ctx.Done():
		}
	})
	if ctx.Err() == nil {
		err = work(ctx)
	}
	return context.Cause(ctx), err
}
