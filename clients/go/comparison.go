// Compares a lease with what the service has, because a live lease does not prove a grant: events can be missed, and a
// node can return from an old copy of its data. It never ends a grant whose response may be on its way.

package lockmgr

import (
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"

	pb "lockmgr/generated/lockmgrv1"
)

const (
	pageSize = 1000
	// The most calls of a comparison that are open at the same time.
	comparisonCallsMax = 64
)

type comparison struct {
	*Client
	lease *lease
	calls sync.WaitGroup
	slots chan struct{} // A semaphore for comparisonCallsMax.
}

// A claim is all that a list says about the request of a grant or a waiter.
type claim struct{ task, lock string }

func (c *Client) keepComparing(l *lease) {
	run := &comparison{Client: c, lease: l, slots: make(chan struct{}, comparisonCallsMax)}
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.mustCompare:
		}
		// An unknown waiter that is granted before its cancellation is then in the list of grants.
		run.compareWaiters()
		run.calls.Wait()
		run.compareGrants()
		run.calls.Wait()
	}
}

func (c *comparison) compareWaiters() {
	var waiters []*pb.Waiter
	for page, isLast := "", false; !isLast; isLast = page == "" {
		list := &pb.ListLeaseWaitersRequest{LeaseId: c.lease.id, PageSize: pageSize, PageToken: page}
		response := c.send(&pb.ClientMessage{Message: &pb.ClientMessage_ListLeaseWaiters{ListLeaseWaiters: list}})
		waiters = append(waiters, response.GetLeaseWaiters().GetWaiters()...)
		page = response.GetLeaseWaiters().GetNextPageToken()
	}
	_, requests := c.lease.known()
	claims, seen := claimsOf(requests), map[claim]int{}
	for _, w := range waiters {
		if slices.ContainsFunc(w.Demands, func(d *pb.Demand) bool { return claims[claim{w.Context, d.Lock}] == 0 }) {
			cancel := &pb.CancelRequest{RequestId: w.Request, Under: &pb.CancelRequest_Listed{Listed: true}}
			c.start(func() { c.send(&pb.ClientMessage{Message: &pb.ClientMessage_Cancel{Cancel: cancel}}) })
			continue
		}
		for _, d := range w.Demands {
			// One of these waiters is unknown, but it is not clear yet which.
			key := claim{w.Context, d.Lock}
			if seen[key]++; seen[key] > claims[key] {
				c.lease.isUnsettled.Store(true)
			}
		}
	}
}

func (c *comparison) compareGrants() {
	var listed []*pb.Lock
	for page, isLast := "", false; !isLast; isLast = page == "" {
		list := &pb.ListLocksRequest{LeaseId: c.lease.id, WithoutOtherHolders: new(true), PageSize: pageSize, PageToken: page}
		response := c.send(&pb.ClientMessage{Message: &pb.ClientMessage_ListLocks{ListLocks: list}})
		listed = append(listed, response.GetLocks().GetLocks()...)
		page = response.GetLocks().GetNextPageToken()
	}
	locks, requests := c.lease.known()
	claims, seen := claimsOf(requests), map[uint64]bool{}
	for _, info := range listed {
		for _, h := range info.Holders {
			if h.LeaseId != c.lease.id {
				continue // Nodes before 0.2.0 list all holders.
			}
			switch lock := locks[h.Token]; {
			case lock != nil && slices.Contains(lock.request.names, info.Name):
				lock.noteYielding(info.Name, h.Yielding)
			case lock != nil || claims[claim{h.Context, info.Name}] > 0:
				// Its token is also that of a grant that is gone, or its response may be on the way.
				c.lease.isUnsettled.Store(true)
				continue
			case !seen[h.Token]:
				release := &pb.ReleaseRequest{LeaseId: c.lease.id, Token: h.Token, RequestId: rand.Text()}
				c.start(func() { c.send(&pb.ClientMessage{Message: &pb.ClientMessage_Release{Release: release}}) })
			}
			seen[h.Token] = true
		}
	}
	// A list proves no loss. It may be incomplete, or older than the grant.
	for token, lock := range locks {
		if !seen[token] {
			c.start(lock.verify)
		}
	}
}

func claimsOf(requests map[string]*request) map[claim]int {
	claims := map[claim]int{}
	for _, r := range requests {
		for _, name := range r.names {
			claims[claim{r.task, name}]++
		}
	}
	return claims
}

func (c *comparison) start(call func()) {
	c.slots <- struct{}{}
	c.calls.Go(func() {
		defer func() { <-c.slots }()
		call()
	})
}

// send returns nil after a failure. A list that the node does not know or does not allow is skipped.
func (c *comparison) send(message *pb.ClientMessage) *pb.ServerMessage {
	if c.lease.check() != "" {
		return nil // The client forgets a lost lock without a release, which would skip the lock delay.
	}
	response, err := c.call(c.lease.ctx, c.lease.cluster, message, nil)
	// A waiter that the client may not cancel is released after its grant.
	if err != nil && (err.Code != ErrUnsupported && err.Code != ErrForbidden || message.GetCancel() != nil) {
		c.lease.isUnsettled.Store(true)
	}
	return response
}

// verify asks the service about an end of the grant, or a request to yield, whose event may have been missed.
func (l *Lock) verify() {
	c := l.client
	c.background <- struct{}{}
	defer func() { <-c.background }()
	for _, name := range l.request.names {
		if l.isReleased.Load() || l.loss.Load() != nil {
			return
		}
		message := &pb.ClientMessage{Message: &pb.ClientMessage_Verify{Verify: &pb.VerifyRequest{Lock: name, Token: l.token}}}
		response, err := c.call(l.lease.ctx, l.lease.cluster, message, nil)
		// After an old copy, another lease may have the same token.
		switch holder := response.GetVerified().GetHolder(); {
		case response.GetVerified().GetCurrent() && holder.GetLeaseId() == l.lease.id:
			l.noteYielding(name, holder.Yielding)
		case err == nil:
			l.onMissing()
		case err.Code == ErrForbidden:
			// The service may still have the grant. Its release needs no right, because it names no lock.
			l.loseBecause("it can no longer be verified, because the right to it was withdrawn")
		case l.lease.ctx.Err() == nil:
			c.log(slog.LevelWarn, "cannot verify a lock", "lock", name, "error", err)
			l.lease.isUnsettled.Store(true)
		}
	}
}

func (l *Lock) onMissing() {
	l.hasEnded.Store(true)
	l.loseBecause("the service no longer has this grant")
}

func (l *Lock) loseBecause(cause string) {
	l.check()
	loss := lostError(l.request.names, Forced)
	loss.Message += ": " + cause
	l.fail(loss)
}
