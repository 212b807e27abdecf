// The keeper is the goroutine that keeps a session and a lease alive across all endpoints. A renewal also tests the
// node: if it fails, the keeper moves to the next address.

package lockmgr

import (
	"context"
	cryptorand "crypto/rand"
	"math/rand/v2"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// A state is what the keeper publishes. It is never modified, only replaced.
type state struct {
	session   *session // Nil during an outage.
	lease     *lease   // The latest lease, which may be lost. Nil before the first session.
	outage    *Error   // Why there is no session.
	isRefused bool     // Every address has refused its latest attempt.
	replaced  chan struct{}
}

type keeper struct {
	*Client
	lease      *lease
	openID     string    // The request for a new lease, which is retried under this id.
	openSent   time.Time // Before its first attempt.
	failures   int       // In a row.
	clusterUID string    // Empty until a node has named its cluster.
	cluster    int       // Counts how often the service was another cluster than before.
}

func (k *keeper) publish(next state) {
	next.lease, next.replaced = k.lease, make(chan struct{})
	close(k.state.Swap(&next).replaced)
}

func (k *keeper) run(endpoints []endpoint) {
	d := newDirectory(endpoints)
	d.refresh(k.ctx)
	for k.ctx.Err() == nil {
		to := d.next()
		if to == nil {
			k.publish(d.outage(nil))
			d.awaitLookup(k.ctx)
			continue
		}
		if d.attempts == 1 {
			k.publish(d.outage(to.timeoutError()))
		}
		s, err := k.connect(d, to)
		if err == nil {
			k.failures = 0
			d.forgetProblems()
			err = k.renew(s)
			s.end(err)
			if k.open.Err() == nil {
				k.config.Logger.Warn("lockmgr: disconnected", "endpoint", to.node.String(), "error", err)
			}
		} else {
			k.failures++
			to.hasRefused = err.isRefusal()
		}
		if l := k.lease; l != nil {
			l.ifValid(func() { l.expected = Unreachable })
		}
		to.problem = err
		d.collect()
		k.publish(d.outage(err))
		if count := len(d.targets()); k.failures%count == 0 {
			d.refresh(k.ctx)
			sleep(k.ctx, min(backoff(k.failures/count), k.config.TTL/10))
		}
	}
}

// connect makes one attempt to begin a session.
func (k *keeper) connect(d *directory, to *target) (*session, *Error) {
	s, err := k.openSession(to)
	if err != nil && err.Code == ErrUnreachable {
		return nil, d.fail(k.ctx, to, err)
	} else if err != nil {
		return nil, err
	}
	err = k.begin(s, func() {
		if cause := d.settle(k.ctx, to); cause != "" && to.proxy == nil {
			k.config.Logger.Warn("lockmgr: connecting directly instead", "cause", cause)
		} else if cause != "" {
			k.config.Logger.Warn("lockmgr: connecting through "+to.proxy.String()+" instead", "cause", cause)
		}
	})
	if err == errNoResponse && s.isConnected.Load() {
		err = newError(ErrNoQuorum, "connected, but no session in time: the service may have no leader or no quorum")
	} else if err == errNoResponse {
		err = to.timeoutError()
	}
	if err != nil && !s.isConnected.Load() {
		s.end(err)
		return nil, d.fail(k.ctx, to, err)
	}
	if err != nil {
		s.end(err)
		return nil, err
	}
	return s, nil
}

// begin resumes the lease or opens a new one, and publishes the session.
func (k *keeper) begin(s *session, onConnected func()) *Error {
	hello, sent := &pb.Hello{ClusterUid: new(k.clusterUID)}, now()
	if k.lease != nil && k.lease.check() == "" {
		hello.LeaseId = k.lease.id
	} else {
		// The response to an old request would be a lease with little time left.
		if k.openID == "" || sent.Sub(k.openSent) > k.config.TTL/3 {
			k.openID, k.openSent = cryptorand.Text(), sent
		}
		sent = k.openSent
		hello.Open = &pb.OpenLeaseRequest{
			Owner: k.config.Owner, TtlMs: milliseconds(k.config.TTL), Metadata: k.config.Metadata.(string), RequestId: k.openID,
		}
	}
	response, err := k.callOnce(s, &pb.ClientMessage{Message: &pb.ClientMessage_Hello{Hello: hello}})
	if s.isConnected.Load() {
		onConnected()
	}
	if err != nil {
		return err
	}
	welcome := response.GetWelcome()
	if k.lease != nil {
		k.config.Logger.Info("lockmgr: reconnected", "node", welcome.GetNodeId())
	}
	// A node of release 9e4d005c does not name its cluster.
	if uid := welcome.GetClusterUid(); uid != "" {
		if k.clusterUID != "" && k.clusterUID != uid {
			k.cluster++
		}
		k.clusterUID = uid
	}
	deadline := sent.Add(duration(welcome.GetLease().GetUsableMs()))
	if hello.Open != nil {
		k.lease, k.openID = newLease(welcome.GetLease().GetLeaseId(), deadline), ""
		k.lease.cluster = k.cluster
		k.origins.noteOwn(k.cluster, leaseID(k.lease.id))
	} else {
		k.lease.extend(deadline)
	}
	// The events of this session begin now, so the service must confirm the grants from before it.
	k.lease.ifValid(func() { k.lease.gaps++ })
	for _, lock := range k.lease.held() {
		go lock.verify()
	}
	k.publish(state{session: s})
	return nil
}

// renew returns when the session or the lease is no longer usable.
func (k *keeper) renew(s *session) *Error {
	message := &pb.ClientMessage{Message: &pb.ClientMessage_Renew{Renew: &pb.RenewLeaseRequest{LeaseId: k.lease.id}}}
	interval := min(k.config.TTL/3, 5*time.Second)
	for due := now().Add(interval); ; {
		select {
		case <-s.ctx.Done():
			return s.err()
		case <-k.lease.ctx.Done():
		case <-time.After(untilCheck(due)):
		}
		if k.lease.check() != "" {
			return errLeaseEnded
		}
		sent := now()
		if sent.Before(due) {
			continue
		}
		due = sent.Add(interval)
		response, err := k.callOnce(s, message)
		if err != nil {
			return err
		}
		k.lease.extend(sent.Add(duration(response.GetRenewed().GetUsableMs())))
	}
}

func (k *keeper) callOnce(s *session, message *pb.ClientMessage) (*pb.ServerMessage, *Error) {
	ctx, cancel := context.WithTimeout(k.ctx, k.config.responseTimeout())
	defer cancel()
	response, err := s.call(ctx, message)
	if err == errLeaseEnded {
		k.openID = ""
		if k.lease != nil {
			k.lease.lose(Revoked)
		}
	}
	return response, err
}

func (c *Client) onEvent(event *pb.Event) {
	l := c.state.Load().lease
	if l == nil || l.id != event.LeaseId {
		return
	}
	switch event.Kind {
	case pb.EventKind_EVENT_KIND_EXPIRED:
		l.lose(Expired)
	case pb.EventKind_EVENT_KIND_REVOKED:
		l.lose(Revoked)
	case pb.EventKind_EVENT_KIND_FORCED, pb.EventKind_EVENT_KIND_RELEASED:
		l.endGrant(event.Token)
	}
}

// backoff grows exponentially to about two seconds. Jitter keeps clients from acting at the same time.
func backoff(failures int) time.Duration {
	least := 16 * time.Millisecond << min(failures, 6)
	return least + rand.N(least)
}

func sleep(ctx context.Context, span time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(span):
	}
}
