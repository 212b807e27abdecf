// Requests for locks. A request keeps its id, and with it its queue position, for as long as its lease lasts. A request
// that ends without a response is cancelled on the service, so it leaves no waiter and no grant behind.

package lockmgr

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

const (
	// Lets even the shortest wait outlast a reconnect.
	waitMargin = 250 * time.Millisecond
	// How long an aborted request waits for the service to confirm its cancellation.
	abortTimeout = 500 * time.Millisecond
	// How long a request whose wait is over waits for the name of the holder.
	holderTimeout = 500 * time.Millisecond
	// The most tasks that the service accepts around a request.
	enclosingMax = 64
)

// WithLock waits for the named lock, calls use (the critical section), and releases the lock when use returns or
// panics. The context passed to use carries the fencing [Token], and ends with ctx or when the lock is lost.
//
// It accepts the options of [Client.Acquire], and [RecordResult]. If the lock is not acquired, it returns the same
// errors. Otherwise it returns the error of use, joined with [ErrLost] if the lock was lost before use returned.
//
//	return client.WithLock(ctx, "report", func(ctx context.Context) error {
//		return saveReport(ctx, lockmgr.Token(ctx))
//	}, lockmgr.Wait(5*time.Second))
func (c *Client) WithLock(ctx context.Context, name string, use func(context.Context) error, options ...Option) error {
	return c.WithLocks(ctx, []string{name}, use, options...)
}

// WithLocks is [Client.WithLock] for up to 64 locks. They are granted together, with one fencing token. [For] gives
// a lock its own mode.
func (c *Client) WithLocks(
	ctx context.Context, names []string, use func(context.Context) error, options ...Option,
) (err error) {
	lock, err := c.acquire(ctx, names, options, true)
	if err != nil {
		return err
	}
	defer func() {
		completesClosing := c.blocks.remove(lock)
		if lost := lock.Release(); lost != nil {
			err = errors.Join(lost, err)
		}
		if completesClosing {
			<-c.closing.done
		}
	}()
	return lock.run(use)
}

// Acquire waits for the named lock. The context only limits the wait: the lock is held until [Lock.Release] or a loss.
// By default, the lock is exclusive and the wait has no timeout, except with [HoldAtLeast]. The options set:
//
//   - the wait: [Wait], [WaitForever], [Try], [Priority]
//   - the mode: [Exclusive], [Shared], [Semaphore]
//   - the hold: [HoldAtLeast], [HoldAtMost], [LockDelay], [Metadata], [ReleaseWithoutWaiting]
//   - nesting and hand-over: [Reentrant], [Task], [Ticket]
//
// Errors include [ErrWaitTimeout] if the lock is still held at the timeout, and [ErrDeadlock].
//
// [Client.Close] releases it immediately, so stop the work first, or use [Client.WithLock].
//
//	lock, err := client.Acquire(ctx, "report", lockmgr.Wait(5*time.Second))
//	if err != nil {
//		return err
//	}
//	defer lock.Release()
//	return saveReport(lock.Context(), lock.Token())
func (c *Client) Acquire(ctx context.Context, name string, options ...Option) (*Lock, error) {
	return c.AcquireAll(ctx, []string{name}, options...)
}

// AcquireAll is [Client.Acquire] for several locks, as in [Client.WithLocks].
func (c *Client) AcquireAll(ctx context.Context, names []string, options ...Option) (*Lock, error) {
	return c.acquire(ctx, names, options, false)
}

// acquire returns a lock whose context is derived from ctx. Only that of a block also ends with ctx.
func (c *Client) acquire(
	ctx context.Context, names []string, options []Option, isBlock bool,
) (granted *Lock, failure error) {
	parent := ctx
	if !isBlock {
		parent = context.WithoutCancel(ctx)
	}
	r, err := newRequest(names, options)
	if err != nil {
		return nil, err
	}
	if r.isBlock = isBlock; r.recordsResult && !isBlock {
		return nil, newError(ErrInvalid, "RecordResult needs a function: use WithLock or WithLocks")
	}
	if r.task == "" {
		r.chooseTask(ctx)
	}
	r.traceparent, r.earlierReleases = traceparent(ctx), c.unsettled()
	c.acquiring.RLock()
	defer c.acquiring.RUnlock()
	if entry, err := c.reenter(ctx, parent, r, options); err != nil {
		return nil, err
	} else if entry != nil {
		return c.noteBlock(entry), nil
	}
	defer func() {
		if failure != nil || !r.isDetached {
			c.observations.request(r, granted, failure)
		}
	}()
	admitted, done, err := c.admit(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	c.silence.notice() // The request may have to wait for a session before it becomes a call.
	limited, cancel := context.WithCancelCause(admitted)
	defer cancel(nil)
	patient, giveUp := context.WithCancel(admitted)
	defer giveUp()
	if r.isTry() {
		defer time.AfterFunc(c.config.RequestTimeout, func() { cancel(errNoResponse) }).Stop()
	} else if r.hasWaitLimit {
		defer time.AfterFunc(r.wait+waitMargin, func() {
			go func() { cancel(c.awaitAnswer(patient, r)) }()
			sleep(patient, c.config.RequestTimeout) // The answer and the cancellation share this time.
			giveUp()
		}).Stop()
	}
	for {
		isRepeated := err == nil || err == errLeaseEnded || err == errOvertaken ||
			err.Code == ErrWaitTimeout && !r.hasWaitLimit
		switch {
		case c.open.Err() != nil:
			return nil, errClosed
		case ctx.Err() != nil:
			return nil, newError(ErrAborted, "stopped waiting for %q: %w", names, ctx.Err())
		case !isRepeated || limited.Err() != nil:
			return nil, c.withHolder(ctx, r, c.explain(cmp.Or(err, errNoResponse)))
		}
		var lock *Lock
		if lock, err = c.acquireUnderLease(limited, patient, parent, r); err == nil {
			return c.noteBlock(lock), nil
		}
		if r.earlierReleases != nil && err.mayBeCausedByOwnLock() {
			r.earlierReleases, err = nil, errOvertaken
		}
	}
}

// withHolder completes the error of a wait that has timed out. A failure to read the holder is not reported.
func (c *Client) withHolder(ctx context.Context, r *request, err *Error) *Error {
	if err.Code != ErrWaitTimeout {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	name := cmp.Or(r.answer.Load().GetQueued().GetObstacle().GetLock(), r.names[0])
	if info, _ := c.check(limited, c.currentCluster(), name); len(info.Holders) > 0 {
		err = newError(ErrWaitTimeout, "%s: %q is held by %s", err.Message, name, info.Holders[0].Owner)
		err.Holder = info.Holders[0].Owner
	}
	return err
}

// noteBlock makes closing wait for the block of the lock, if it has one.
func (c *Client) noteBlock(lock *Lock) *Lock {
	if lock.own.isBlock && !c.closesAtOnce {
		c.blocks.add(lock)
	}
	return lock
}

// awaitAnswer returns why a request ends whose response is later than the margin. Until the service has answered, the
// lock may be free, with the grant on its way (R6).
func (c *Client) awaitAnswer(ctx context.Context, r *request) error {
	for ; ctx.Err() == nil && (c.isStarting.Load() || c.state.Load().session != nil); sleep(ctx, waitMargin) {
		if r.answer.Load() != nil {
			return ErrWaitTimeout
		}
	}
	return errNoResponse
}

// noteAnswer stores a queue position or an error. After an overload that it outlasts, the request counts as queued.
func (r *request) noteAnswer(answer *pb.ServerMessage) {
	if answer.GetQueued() != nil {
		r.queued.Store(answer)
	} else if r.outlastsOverload(failureOf(answer)) {
		answer = r.queued.Load()
	}
	r.answer.Store(answer)
}

// outlastsOverload reports whether err is an overload, and the request has been queued before (R8).
func (r *request) outlastsOverload(err *Error) bool {
	return err != nil && err.serviceReason == "overloaded" && r.queued.Load() != nil
}

// chooseTask makes the request a task of its own, nested in the locks that ctx is derived from. So parallel requests
// under one lock can wait for each other, and the service still sees a cycle through that lock.
func (r *request) chooseTask(ctx context.Context) {
	r.task = rand.Text()
	outer, isNested := ctx.Value(lockKey{}).(*Lock)
	if !isNested || outer.isReleased.Load() {
		return
	}
	r.isNested = true
	for lock := range locksOf(ctx) {
		if !lock.isReleased.Load() && !r.isWithin(lock.request.task) {
			r.enclosing = append(r.enclosing, lock)
		}
		if !lock.own.isNested {
			break
		}
	}
	if len(r.enclosing) > enclosingMax {
		r.task, r.enclosing = outer.request.task, r.enclosing[1:]
	}
}

func (r *request) isWithin(task string) bool {
	return slices.ContainsFunc(r.enclosing, func(lock *Lock) bool { return lock.request.task == task })
}

// acquireUnderLease returns errLeaseEnded if the current lease is lost before the program has the lock. ctx limits
// the request, and patient the wait for its cancellation after a timeout.
func (c *Client) acquireUnderLease(ctx, patient, parent context.Context, r *request) (*Lock, *Error) {
	givesUp := c.whenRejected(r.isTry())
	s, err := c.await(ctx, givesUp)
	if err != nil {
		return nil, err
	}
	l, id := s.lease, rand.Text()
	gaps := l.addRequest(id, r)
	r.answer.Store(nil)
	leased, cancel := context.WithCancel(context.WithValue(ctx, requestKey{}, r))
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()

	response, err := c.call(leased, l.cluster, r.message(l, id), givesUp)
	if err == errNoResponse || err == errMoved || r.outlastsOverload(err) {
		err = cmp.Or(failureOf(r.answer.Load()), errNoResponse) // The time may have ended during a retry.
	}
	if (err == nil || err.mayBeCausedByOwnLock()) && !r.earlierReleases.wait(leased) {
		response, err = nil, errOvertaken
	}
	if response.GetAcquired().GetGranted() == nil && (err != nil || !r.hasWaitLimit || r.wait > 0) {
		l.noteEnded(r, 0)
	}
	if granted := response.GetAcquired().GetGranted(); granted != nil {
		for err == nil && l.check() == "" {
			if lock := c.newLock(parent, r, l, granted.Token, gaps); lock != nil {
				l.removeRequest(id)
				return lock, nil
			}
			_, err = c.await(leased, givesUp) // The grant waits until a lapsed lease is resumed (L10).
		}
		l.noteEnded(r, 0)
	} else if err == nil {
		if err = r.refusal(response.GetAcquired()); err != errLeaseEnded {
			l.removeRequest(id)
			if r.earlierReleases != nil && err.Code == ErrWaitTimeout {
				r.earlierReleases, err = nil, errOvertaken
			}
			return nil, err
		}
	}
	if err == errLeaseEnded {
		l.lose(Revoked) // It cannot have expired before its deadline, and lose checks that first.
	}
	switch {
	case l.check() != "":
		c.cancel(c.ctx, l, id, 0)
		return nil, errLeaseEnded
	case err == errNoResponse && context.Cause(ctx) == ErrWaitTimeout:
		// Only a response shows that the cause was the lock, and not an outage (R6).
		if c.cancel(patient, l, id, c.config.RequestTimeout) {
			return nil, r.timeoutError()
		}
	default:
		c.cancel(c.ctx, l, id, abortTimeout)
	}
	return nil, err
}

// cancel undoes a request in the background. It waits while there is a session, and reports whether the service has
// confirmed that in time.
func (c *Client) cancel(ctx context.Context, l *lease, requestID string, timeout time.Duration) bool {
	confirmed := make(chan bool, 1)
	c.cancels.Go(func() {
		cancel := &pb.CancelRequest{RequestId: requestID, Under: &pb.CancelRequest_LeaseId{LeaseId: l.id}}
		_, err := c.deliver(c.ctx, l, &pb.ClientMessage{Message: &pb.ClientMessage_Cancel{Cancel: cancel}})
		if err == nil {
			c.noteConfirmed()
		}
		if err == nil || c.ctx.Err() == nil { // Close warns of the requests that remain.
			l.removeRequest(requestID)
		}
		confirmed <- err == nil
	})
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	for s := c.state.Load(); s.session != nil && ctx.Err() == nil; s = c.state.Load() {
		select {
		case ok := <-confirmed:
			return ok
		case <-s.replaced:
		case <-ctx.Done():
		}
	}
	return false
}
