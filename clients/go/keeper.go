// The keeper is the goroutine that keeps a session and a lease alive across all endpoints. A renewal also tests the
// node: if it fails, the keeper moves to the next address.

package lockmgr

import (
	"context"
	"log/slog"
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
	term       uint64    // Of Raft, as the latest welcome or renewal has named it.
	clusterUID string    // Empty until a node has named its cluster.
	cluster    int       // Counts how often the service was another cluster than before.
	renewed    time.Time // When the hello or the renewal was sent from which the deadline counts.
	search     search
	searched   map[goal]time.Time // The searches that are not repeated before searchPause has passed.
}

func (k *keeper) publish(next state) {
	next.lease, next.replaced = k.lease, make(chan struct{})
	close(k.state.Swap(&next).replaced)
}

func (k *keeper) run(endpoints []endpoint) {
	d := newDirectory(endpoints, &k.goroutines)
	d.refresh(k.ctx)
	k.searched = map[goal]time.Time{}
	for pause := time.Duration(0); ; {
		a := k.connect(d, pause)
		if a == nil {
			return
		}
		if k.lease != nil {
			k.log(slog.LevelInfo, "reconnected", "node", a.welcome.GetNodeId())
		}
		k.begin(d, a)
		next, err := k.renew(d, a.session)
		for ; next != nil; next, err = k.renew(d, a.session) {
			k.log(slog.LevelDebug, "moved to the leader", "node", next.welcome.GetNodeId())
			k.begin(d, next)
			a.cancel(errNoResponse) // Its calls find the new session, so they see no outage.
			a = next
		}
		a.cancel(err)
		if k.open.Err() == nil {
			k.log(slog.LevelWarn, "disconnected", "endpoint", a.to.node.String(), "error", err)
		}
		pause = k.noteFailure(d, a.to, err, 0)
	}
}

// noteFailure publishes the outage. It returns the pause before the next attempt, which follows each round of failures.
func (k *keeper) noteFailure(d *directory, to *target, err *Error, failures int) time.Duration {
	if l := k.lease; l != nil {
		l.ifValid(func() { l.expected = Unreachable })
	}
	to.problem = err
	d.collect()
	k.publish(d.outage(err))
	count := len(d.targets())
	if failures%count != 0 {
		return 0
	}
	d.refresh(k.ctx)
	return min(backoff(failures/count), k.config.TTL/10)
}

// begin publishes the session, with the lease that it has resumed or opened.
func (k *keeper) begin(d *directory, a *attempt) {
	welcome := a.welcome
	d.choose(a.to)
	a.to.nodeID = welcome.GetNodeId()
	a.isScout.Store(false)
	// A node of release 9e4d005c does not name its cluster.
	if uid := welcome.GetClusterUid(); uid != "" {
		if k.clusterUID != "" && k.clusterUID != uid {
			k.cluster++
		}
		k.clusterUID = uid
	}
	deadline := a.sent.Add(duration(welcome.GetLease().GetUsableMs()))
	if a.hello.Open != nil {
		l := newLease(k.ctx, welcome.GetLease().GetLeaseId(), deadline)
		k.lease, l.cluster, k.renewed = l, k.cluster, a.sent
		k.origins.noteOwn(k.cluster, leaseID(l.id))
		k.goroutines.start(func() { k.keepComparing(l) })
	} else {
		if !a.sent.Before(k.renewed) { // A renewal may have overtaken a scout.
			k.renewed = a.sent
			k.lease.extend(deadline)
		}
		k.lease.doubt() // The events of this session only begin now.
	}
	k.term = welcome.GetTerm()
	k.publish(state{session: a.session})
	k.noteLeader(d, welcome.GetLeaderId())
}

// renew returns a scout that has reached the leader, or why the session or the lease is no longer usable. Like the
// deadline, the first renewal counts from the hello, whose welcome may have been late.
func (k *keeper) renew(d *directory, s *session) (*attempt, *Error) {
	defer k.stopSearch()
	message := &pb.ClientMessage{Message: &pb.ClientMessage_Renew{Renew: &pb.RenewLeaseRequest{LeaseId: k.lease.id}}}
	interval := min(k.config.TTL/3, 5*time.Second)
	for {
		due := k.renewed.Add(interval)
		select {
		case <-s.ctx.Done():
			return nil, s.err()
		case <-k.search.due:
			k.scoutNext(d)
		case a := <-k.search.ended:
			if k.lease.check() == "" && k.endScout(d, a) {
				return a, nil
			}
		case <-k.lease.ctx.Done():
		case <-time.After(untilCheck(due)):
		}
		if k.lease.check() != "" {
			return nil, errLeaseEnded
		}
		sent := now()
		if sent.Before(due) {
			continue
		}
		response, err := k.callOnce(s, k.lease, message)
		if err != nil {
			return nil, err
		}
		k.renewed = sent
		k.lease.extend(sent.Add(duration(response.GetRenewed().GetUsableMs())))
		if term := response.GetRenewed().GetTerm(); term != k.term {
			k.term = term
			k.lease.doubt() // The new leader may have returned from an old copy of its data.
		} else if k.lease.isUnsettled.Swap(false) {
			k.lease.compareSoon()
		}
		k.noteLeader(d, response.GetRenewed().GetLeaderId())
	}
}

// callOnce gives the node one response timeout. The latest lease l is nil before the first session, and for a scout.
func (c *Client) callOnce(s *session, l *lease, message *pb.ClientMessage) (*pb.ServerMessage, *Error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.responseTimeout)
	defer cancel()
	response, err := s.call(ctx, message)
	if err == errLeaseEnded && l != nil {
		l.lose(Revoked)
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
	case pb.EventKind_EVENT_KIND_FORCED, pb.EventKind_EVENT_KIND_RELEASED, pb.EventKind_EVENT_KIND_YIELD_ASKED:
		l.onGrantEvent(event)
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
