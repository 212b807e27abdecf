// Hand-over (H1 to H4): a lock that no client renews, and the ticket with which another process takes it over.

package lockmgr

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// Ticket takes over the locks of [Client.AcquireDetached], with a new fencing token. The request must name the same
// locks in the same modes, and never waits. A ticket works once: after that, or after the end of its locks, the request
// fails with [ErrNotHeld]. An empty or damaged ticket is [ErrInvalid].
func Ticket(ticket string) Option {
	return func(r *request) *Error {
		r.ticket = ticket
		return checkTicket(ticket)
	}
}

func checkTicket(ticket string) *Error { return checkText("the ticket", ticket, 1, 64) }

func (r *request) takeOverMessage(l *lease, a *pb.AcquireRequest) *pb.ClientMessage {
	takeOver := &pb.TakeOverRequest{
		Ticket: r.ticket, Under: &pb.TakeOverRequest_LeaseId{LeaseId: l.id}, RequestId: a.RequestId, Demands: a.Demands,
		LockDelayMs: a.LockDelayMs, HoldAtLeastMs: a.HoldAtLeastMs, Metadata: a.Metadata, Context: a.Context,
	}
	return &pb.ClientMessage{Message: &pb.ClientMessage_TakeOver{TakeOver: takeOver}, Traceparent: r.traceparent}
}

// AcquireDetached waits for the locks as [Client.AcquireAll] does, and returns a ticket for [Ticket] or
// [Client.ReleaseTicket]. Unless the ticket is used, the locks stay held for ttl, also after [Client.Close]. A call
// that fails leaves no lock. [LockDelay], [HoldAtLeast] and [HoldAtMost] belong to the request that takes over.
func (c *Client) AcquireDetached(
	ctx context.Context, names []string, ttl time.Duration, options ...Option,
) (string, error) {
	asDetached := func(r *request) *Error {
		if r.lockDelay != 0 || r.holdAtLeast != 0 || r.holdAtMost != 0 || r.ticket != "" {
			return newError(ErrInvalid,
				"LockDelay, HoldAtLeast, HoldAtMost and Ticket belong to the request that takes over, not to AcquireDetached")
		}
		r.isDetached, r.releasesWithoutWaiting = true, false
		return checkRange("the ttl of AcquireDetached", ttl, time.Second, spanMax)
	}
	lock, err := c.AcquireAll(ctx, names, append(slices.Clip(options), asDetached)...)
	if err != nil {
		return "", err
	}
	c.acquiring.RLock() // Closing must find the cancellation.
	defer c.acquiring.RUnlock()
	id := rand.Text()
	ticket, isSent, failure := lock.detach(ctx, id, ttl)
	if failure == nil {
		lock.advance(onEnd, nil)
		lock.endOnce.Do(func() {}) // The grant has ended, so Release sends nothing.
		_ = lock.Release()
		c.observations.request(lock.request, nil, nil)
		return ticket, nil
	}
	c.observations.request(lock.request, nil, failure)
	patient, cancel := context.WithTimeout(c.ctx, abortTimeout)
	defer cancel()
	released, onReleased := context.WithCancel(patient)
	c.goroutines.start(func() { _ = lock.Release(); onReleased() })
	if isSent {
		lock.lease.addRequest(id, &request{names: lock.request.names, holdAtLeast: ttl}) // For the warning of Close.
		c.cancel(patient, lock.lease, id, abortTimeout)
	}
	<-released.Done()
	return "", failure
}

func (l *Lock) detach(ctx context.Context, id string, ttl time.Duration) (ticket string, isSent bool, err *Error) {
	l.advance(onRelease, nil) // The event of its end is no loss.
	if loss := l.loss(); loss != nil && l.client.open.Err() == nil {
		return "", false, loss
	}
	message := &pb.ClientMessage{Message: &pb.ClientMessage_Detach{Detach: &pb.DetachRequest{
		Lock: l.request.names[0], LeaseId: l.lease.id, Token: l.token, TtlMs: milliseconds(ttl), RequestId: id,
	}}}
	response, err := l.client.query(notingSent(ctx, &isSent), l.lease.cluster, message)
	if err == errLeaseEnded {
		l.lease.lose(Revoked)
	} else if err != nil && (err.Code == ErrNotHeld || err.Code == ErrStaleToken) {
		err = lostError(l.request.names, Forced)
	}
	return response.GetDetached().GetTicket(), isSent, err
}

// ReleaseTicket releases the locks of [Client.AcquireDetached]. It rejects the same tickets as [Ticket], and fails with
// [ErrUnknownOutcome] if the service does not respond within RequestTimeout. The context only names the trace, so
// ReleaseTicket also works with one that has ended.
func (c *Client) ReleaseTicket(ctx context.Context, ticket string) error {
	if err := checkTicket(ticket); err != nil {
		return err
	}
	release, isSent := &pb.ReleaseTicketRequest{Ticket: ticket, RequestId: rand.Text()}, false
	message := &pb.ClientMessage{Message: &pb.ClientMessage_ReleaseTicket{ReleaseTicket: release}}
	switch _, err := c.query(notingSent(context.WithoutCancel(ctx), &isSent), c.currentCluster(), message); {
	case err == nil:
		return nil
	case isSent && (err.Code == ErrUnreachable || err.Code == ErrNoQuorum):
		return newError(ErrUnknownOutcome, "the service has not confirmed the release of the ticket: %s", err.Message)
	default:
		return err
	}
}

func notingSent(ctx context.Context, isSent *bool) context.Context {
	return context.WithValue(ctx, onSentKey{}, context.CancelFunc(func() { *isSent = true }))
}
