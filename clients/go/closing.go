// How a client closes (E1 to E5). It never hands on a lock while the function of WithLock still runs under it. The
// closing has a goroutine of its own, because it outlasts a Close that such a function calls.

package lockmgr

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// CloseTimeout sets how long [Client.Close] waits for the functions of [Client.WithLock]. The default is 10 s. With 0,
// their locks are left to expire without a wait.
func CloseTimeout(limit time.Duration) ConnectOption {
	return func(c *Client) { c.closeTimeout = limit }
}

// CloseAtOnce sets whether [Client.Close] releases the locks of functions that still run. Their work can then overlap
// with that of the next holder. The default is false.
func CloseAtOnce(isAtOnce bool) ConnectOption { return func(c *Client) { c.closesAtOnce = isAtOnce } }

type closing struct {
	hasBegun        atomic.Bool
	patient         context.Context // Ends at the limit of the wait for blocks. Its cause names that limit.
	giveUp          context.CancelCauseFunc
	confirmTimer    atomic.Pointer[time.Timer] // Each confirmed release or cancellation resets it (E2).
	onlyCallersLeft chan struct{}              // Closed if blocks remain, and each of them has called Close.
	done            chan struct{}
	err             *Error // Set before done is closed.
}

// Close ends all waits, watches and contexts of locks. It releases the locks of [Client.Acquire] and [Client.Campaign]
// at once, and each lock of [Client.WithLock], [Client.RunAsLeader] and [Client.SharePartitions] when its function has
// returned. Then it ends the lease. If a function still runs after the [CloseTimeout], Close logs a warning, and leaves
// its lock to expire.
//
// In the goroutine of such a function, Close only waits for the others, and WithLock completes the closing. In a
// goroutine that the function waits for, use [Client.Shutdown].
//
// If the service does not respond within a few seconds, Close returns an error, and logs a warning for each lock that
// may stay held until the lease expires. Later calls wait in the same way, and return nil.
func (c *Client) Close() error {
	if isFirst, err := c.shutdown(context.Background()); isFirst && err != nil && err.Code == ErrUnreachable {
		return err
	}
	return nil
}

// Shutdown is [Client.Close] with a context. It does not wait for the functions whose context ctx is derived from. The
// deadline of ctx, if it has one, replaces the [CloseTimeout]. If a function runs for longer, Shutdown returns
// [ErrAborted] with [context.DeadlineExceeded]. It ignores a cancellation of ctx, which closing itself can cause.
func (c *Client) Shutdown(ctx context.Context) error {
	if _, err := c.shutdown(ctx); err != nil {
		return err
	}
	return nil
}

func (c *Client) shutdown(ctx context.Context) (isFirst bool, err *Error) {
	var early <-chan struct{}
	if c.blocks.markCallers(ctx) {
		early = c.closing.onlyCallersLeft
	}
	c.beginClose()
	isFirst = !c.closing.hasBegun.Swap(true)
	if deadline, isSet := ctx.Deadline(); isSet {
		c.limitClosing(time.Until(deadline), "the deadline of Shutdown")
	} else if isFirst {
		c.limitClosing(c.closeTimeout, fmt.Sprintf("the CloseTimeout of %v", c.closeTimeout))
	}
	if isFirst {
		go func() {
			c.closing.err = c.endLocksAndLease()
			c.stop(errClosed)
			c.goroutines.wait(c.exitTimeout)
			close(c.closing.done)
		}()
	}
	select {
	case <-early:
		return isFirst, nil
	case <-c.closing.done:
		return isFirst, c.closing.err
	}
}

func (c *Client) limitClosing(limit time.Duration, name string) {
	c.goroutines.start(func() {
		sleep(c.ctx, limit)
		c.closing.giveUp(fmt.Errorf("%s has passed", name))
	})
}

func (c *Client) endLocksAndLease() *Error {
	c.acquiring.Lock() // After this, there are no further locks or blocks.
	l := c.state.Load().lease
	c.acquiring.Unlock()
	if l == nil {
		return nil
	}
	locks, _ := l.known()
	for _, lock := range locks {
		lock.lose(Closed)
	}
	running := c.awaitBlocks(locks)

	defer c.whenUnconfirmed(func() { c.stop(errClosed) }).Stop()
	c.releaseUnused(locks) // Revoking the lease alone would start the lock delays.
	var err *Error
	if len(running) > 0 {
		err = c.abandon(running)
		locks = maps.Clone(locks) // Other goroutines may still read it.
		for _, lock := range running {
			if locks[lock.token] == lock {
				delete(locks, lock.token)
			}
		}
	} else if failure := c.revoke(l); failure != nil && failure != errLeaseEnded {
		err = newError(ErrUnreachable, "the service has not confirmed the end of the lease, which will expire")
	} else if next := c.state.Load().lease; next != l {
		c.revoke(next) // It has no locks, so a failure does no harm.
	}
	if err != nil {
		l.lose(Closed)
		c.goroutines.start(func() { c.warnOfLeftovers(l, locks) })
	}
	return err
}

// awaitBlocks releases the other locks meanwhile. It returns the locks whose blocks still run at the limit. An outage
// does not end this wait, because the blocks still need their renewals.
func (c *Client) awaitBlocks(locks map[uint64]*grant) []*grant {
	patient := c.closing.patient
	c.goroutines.start(func() { c.releaseUnused(locks) })
	if callers := c.blocks.await(patient, true); len(callers) > 0 && patient.Err() == nil {
		released, finish := context.WithCancel(patient)
		timer := c.whenUnconfirmed(finish)
		c.goroutines.start(func() { c.releaseUnused(locks); finish() })
		<-released.Done()
		if timer.Stop(); patient.Err() == nil {
			close(c.closing.onlyCallersLeft)
		}
	}
	return c.blocks.await(patient, false)
}

func (c *Client) whenUnconfirmed(giveUp func()) *time.Timer {
	timer := time.AfterFunc(c.confirmTimeout, giveUp)
	c.closing.confirmTimer.Store(timer)
	return timer
}

// noteConfirmed lets a closing client wait anew (E2).
func (c *Client) noteConfirmed() {
	if timer := c.closing.confirmTimer.Load(); timer != nil {
		timer.Reset(c.confirmTimeout)
	}
}

// releaseUnused returns when the service has ended all requests, and those locks under which no block runs.
func (c *Client) releaseUnused(locks map[uint64]*grant) {
	var releases sync.WaitGroup
	for _, lock := range locks {
		if !lock.isUnawaited() && !c.blocks.has(lock) {
			releases.Go(func() { lock.endGrant(c.ctx) })
		}
	}
	releases.Wait()
	c.unsettled().wait(c.ctx)
	c.cancels.Wait() // After the revocation, a cancellation could no longer end a minimum hold.
}

// abandon gives the one warning of E4.
func (c *Client) abandon(running []*grant) *Error {
	var names []string
	for _, lock := range running {
		names = append(names, lock.request.names...)
	}
	slices.Sort(names)
	err := newError(ErrAborted, "the locks %q are left to expire: %v, and their functions still run",
		slices.Compact(names), context.Cause(c.closing.patient))
	err.cause = context.DeadlineExceeded
	c.log(slog.LevelWarn, err.Message)
	return err
}

// warnOfLeftovers names the locks whose release is not confirmed, and those that a cancelled request may still get.
func (c *Client) warnOfLeftovers(l *lease, locks map[uint64]*grant) {
	if l.check() == Revoked {
		return
	}
	// A renewal or a hello may have arrived without its response. The deadline of a lost lease no longer changes.
	deadline := earlier(now(), l.end()).Add(c.config.TTL)
	ends := map[string]time.Time{}
	note := func(r *request, granted time.Time) {
		for _, name := range r.names {
			candidates := []time.Time{ends[name], deadline.Add(r.lockDelay), granted.Add(r.holdAtLeast)}
			ends[name] = slices.MaxFunc(candidates, time.Time.Compare)
		}
	}
	for _, lock := range locks {
		if !lock.hasEnded() {
			note(lock.request, lock.granted)
		}
	}
	_, requests := l.known()
	for _, r := range requests {
		note(r, deadline)
	}
	for _, name := range slices.Sorted(maps.Keys(ends)) {
		until := time.Now().Add(ends[name].Sub(now())).UTC().Format("2006-01-02T15:04:05.000Z")
		c.logNow(slog.LevelWarn, fmt.Sprintf("lock %q may stay held until %s: its release is not confirmed", name, until))
	}
}
