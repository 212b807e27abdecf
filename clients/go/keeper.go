// The keeper is the goroutine that keeps a session and a lease alive across all endpoints. It never waits for a node:
// other goroutines do that, and pass it the results. Rules such as C4 are those of docs/internals/PROTOCOL.md.

package lockmgr

import (
	"cmp"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// A state is what the keeper publishes. It is never modified, only replaced.
type state struct {
	session   *session // Nil while the connection is down.
	lease     *lease   // The latest lease, which may be lapsed or lost. Nil before the first session.
	outage    *Error   // Why the connection is down or late.
	isRefused bool     // Every address has refused its latest attempt.
	replaced  chan struct{}
}

type keeper struct {
	*Client
	directory *directory
	inbox     chan func()
	wakeAt    time.Time

	current  *attempt   // The one that has become the session. Nil while the connection is down.
	attempts []*attempt // The open ones, the oldest first.
	search   *search    // Nil while the connection is up.
	opening  opening

	hurriedGap time.Duration // The silence limit, once a silence has lasted that long (C5). Otherwise 0.

	lease      *lease
	renewalDue time.Time
	renewal    *renewal // Nil unless one is open.
	term       uint64   // Of Raft, as the latest welcome or renewal has named it.
	clusterUID string   // Empty until a node has named its cluster.
	cluster    int      // Counts how often the service was another cluster than before.

	leader  string // As the session has named it. Empty if the client shall stay.
	move    *move
	avoided map[string]time.Time // Until when the client does not look for each leader.
}

type renewal struct {
	firstSent time.Time
	failure   *Error // Of its latest transmission that has one.
}

func (k *keeper) run(endpoints []endpoint) {
	k.directory, k.inbox, k.avoided = newDirectory(endpoints, &k.goroutines), make(chan func()), map[string]time.Time{}
	k.beginSearch(now())
	k.publish(k.directory.outage(errNoResponse))
	suspensions.add(k.Client)
	defer suspensions.remove(k.Client)
	for timer := time.NewTimer(0); ; timer.Reset(k.wakeAt.Sub(now())) {
		select {
		case <-k.ctx.Done():
			return
		case handle := <-k.inbox:
			handle()
		case result := <-k.directory.results:
			result.apply()
		case <-k.woken:
			if l := k.lease; l != nil {
				l.ifValid(l.setTimer)
			}
		case <-timer.C:
			k.yieldToResponses()
		}
		k.wakeAt = now().Add(k.renewalInterval())
		k.checkSilence()
		k.checkSession()
		k.checkAttempts()
		k.checkMove()
		k.checkSearch()
		k.checkRoutine()
		if k.search != nil && k.search.newest == nil || k.move != nil { // Look-ups and the program's watches set no timer.
			k.wakeAt = earlier(k.wakeAt, now().Add(resumeCheck))
		}
	}
}

// yieldToResponses keeps a process that lacks CPU time from dialling although the response has arrived. Go runs the
// goroutine of a timer before those that the network has woken.
func (k *keeper) yieldToResponses() {
	if k.renewal == nil && k.search == nil {
		return
	}
	runtime.Gosched()
	select {
	case handle := <-k.inbox:
		handle()
	default:
	}
}

// do returns when the keeper has called handle, or has stopped.
func (k *keeper) do(handle func()) {
	done := make(chan struct{})
	select {
	case k.inbox <- func() { handle(); close(done) }:
		<-done
	case <-k.ctx.Done():
	}
}

// isDue reports whether the time has come. Otherwise the keeper runs its checks again at that time.
func (k *keeper) isDue(at time.Time) bool {
	if !now().Before(at) {
		return true
	}
	k.wakeAt = earlier(k.wakeAt, at)
	return false
}

func (k *keeper) hasLease() bool { return k.lease != nil && k.lease.isLive() }

func (k *keeper) publish(next state) {
	if k.current != nil {
		next.session = k.current.session
	}
	if l := k.lease; l != nil {
		l.ifValid(func() {
			if l.expected = Expired; next.outage != nil {
				l.expected = Unreachable
			}
			l.isRejected.Store(next.outage != nil && k.directory.rejectsCredentials())
		})
	}
	next.lease, next.replaced = k.lease, make(chan struct{})
	close(k.state.Swap(&next).replaced)
}

func (k *keeper) checkSession() {
	a, l := k.current, k.lease
	if a == nil {
		return
	}
	if l.check() != "" {
		k.endSession(errLeaseEnded)
		return
	}
	if k.isDue(l.end()) {
		k.endSession(errNoResponse) // Its calls stay open, and the next hello resumes the lease (L10).
		return
	}
	if k.renewal == nil && k.isDue(k.renewalDue) {
		r := &renewal{firstSent: now()}
		k.renewal = r
		k.goroutines.start(func() { k.renew(a.session, l, r) })
	}
	overdue := max(k.patience, min(k.config.TTL/4, 3*time.Second), min(l.responseTime()*3/2, k.config.TTL/3)) // C4
	if k.renewal != nil && !k.isInOutage() && k.isDue(k.renewal.firstSent.Add(overdue)) {
		k.noteOutage(a, cmp.Or(k.renewal.failure, errNoResponse))
	}
}

func (k *keeper) endSession(err *Error) {
	a := k.current
	a.session.end(err)
	k.current, k.renewal = nil, nil
	k.noteOutage(a, err)
}

// searchBeside begins a quiet search for a node other than that of a.
func (k *keeper) searchBeside(a *attempt) {
	if a.isScout {
		k.avoid(a.to.nodeID)
	}
	k.endMove()
	k.directory.choose(a.to)
	k.beginSearch(a.started.Add(k.retryPause(0))) // A node may end each session at once.
	k.search.isQuiet = true
}

// isInOutage reports whether there is a search, and it is not quiet (C4).
func (k *keeper) isInOutage() bool { return k.search != nil && !k.search.isQuiet }

// noteOutage is called when the renewal on the session of a is overdue, or that session has ended.
func (k *keeper) noteOutage(a *attempt, err *Error) {
	if k.search == nil {
		k.searchBeside(a)
	}
	if k.search.isQuiet {
		k.search.isQuiet = false
		if err.serviceReason == "access-changed" {
			k.search.routine, k.search.warnAt = a, now().Add(k.patience)
		} else {
			k.warnOfOutage(a, err)
		}
	}
	a.to.problem = err
	k.publish(k.directory.outage(err))
}

// checkRoutine warns when the search after a change of access has used up the patience (C12).
func (k *keeper) checkRoutine() {
	if s := k.search; s != nil && s.routine != nil && k.isDue(s.warnAt) {
		k.warnOfOutage(s.routine, k.state.Load().outage)
	}
}

func (k *keeper) warnOfOutage(a *attempt, err *Error) {
	k.search.routine = nil
	if k.open.Err() == nil {
		k.log(slog.LevelWarn, "disconnected", "endpoint", a.to.node.String(), "error", err)
	}
}

// noteUp is called when there is a new session, or the late one has responded.
func (k *keeper) noteUp() {
	if k.isInOutage() && k.state.Load().lease != nil {
		k.log(slog.LevelInfo, "reconnected", "node", k.current.to.nodeID)
	}
	k.search, k.move = nil, nil
	k.closeNeedlessAttempts()
	k.publish(state{})
	k.isStarting.Store(false)
}

// begin makes the attempt the session.
func (k *keeper) begin(a *attempt, welcome *pb.Welcome) {
	former, cause := k.current, errNoResponse
	if !k.isInOutage() {
		cause = errMoved
	}
	k.current, k.renewal, k.leader = a, nil, welcome.GetLeaderId()
	k.lease.revision.Store(welcome.Revision)
	if a.hello.Open == nil {
		k.lease.doubt(welcome.GetTerm() != k.term)
	}
	k.term = welcome.GetTerm()
	k.silence.onSession()
	k.noteUp()
	if former != nil {
		former.session.end(cause) // Its calls find the new session, so they see no outage.
	}
}

func (k *keeper) beginLease(welcome *pb.Welcome, deadline time.Time) {
	if k.isOtherCluster(welcome) {
		k.cluster++
	}
	l := newLease(k.ctx, welcome.GetLease().GetLeaseId(), k.config.TTL, deadline)
	k.lease, l.cluster, k.opening, k.renewalDue = l, k.cluster, opening{}, time.Time{}
	k.origins.noteOwn(k.cluster, leaseID(l.id))
	k.goroutines.start(func() {
		k.keepComparing(l)
		k.do(k.checkSession) // The lease is lost.
	})
}

func (k *keeper) isOtherCluster(welcome *pb.Welcome) bool {
	return k.clusterUID != "" && welcome.GetClusterUid() != k.clusterUID
}

// renew has a goroutine of its own, and no timeout (L3).
func (k *keeper) renew(s *session, l *lease, r *renewal) {
	message := &pb.ClientMessage{Message: &pb.ClientMessage_Renew{Renew: &pb.RenewLeaseRequest{LeaseId: l.id}}}
	for failures := 0; s.err() == nil && l.check() == ""; failures++ {
		sent := now()
		switch response, err := s.call(k.ctx, message, nil); err {
		case nil:
			k.do(func() { k.onRenewed(l, r, sent, response.GetRenewed()) })
			return
		case errLeaseEnded:
			l.lose(Revoked)
		default:
			k.do(func() { r.failure = err })
			sleep(s.ctx, k.retryPause(failures))
		}
	}
}

func (k *keeper) onRenewed(l *lease, r *renewal, sent time.Time, response *pb.RenewLeaseResponse) {
	if !l.isLive() {
		return
	}
	k.confirm(sent, response.GetUsableMs())
	if r != k.renewal {
		return // Its session has ended.
	}
	k.renewal, k.leader = nil, response.GetLeaderId()
	if term := response.GetTerm(); term != k.term {
		k.term = term
		l.doubt(true) // The new leader may have returned from an old copy of its data.
	} else if l.isUnsettled.Swap(false) {
		l.compareSoon()
	}
	if k.search != nil {
		k.noteUp()
	}
}

// confirm counts a renewal or a welcome (L2).
func (k *keeper) confirm(sent time.Time, usableMs int64) {
	k.silence.onRenewed(now().Sub(sent))
	if k.lease.extend(sent, duration(usableMs)) {
		interval := k.renewalInterval()
		k.renewalDue = sent.Add(interval - rand.N(interval/10))
	}
}

// renewNow finds out whether the node of a still reaches a leader (L3).
func (k *keeper) renewNow(a *attempt) {
	if a == k.current && k.renewal == nil {
		k.renewalDue = now()
	}
}

func (c *Client) renewalInterval() time.Duration { return min(c.config.TTL/3, 5*time.Second) }

// retryPause takes the number of failures before the latest one.
func (c *Client) retryPause(failures int) time.Duration {
	return withJitter(min(50*time.Millisecond<<min(failures, 6), c.config.TTL/10, 2*time.Second))
}
