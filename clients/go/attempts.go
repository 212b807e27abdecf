// An attempt to get a session, from the dial to the welcome. Each has its own connection, and stays open while its
// answer could count.

package lockmgr

import (
	"crypto/rand"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	pb "lockmgr/generated/lockmgrv1"
)

const (
	attemptsMax      = 8 // The most attempts that are open at the same time.
	attemptGrace     = time.Second
	transportTimeout = 30 * time.Second
)

type attempt struct {
	to       *target
	session  *session
	started  time.Time
	limit    time.Time
	silentAt time.Time // When its silence counts as a cause of the outage. Zero after that.
	isScout  bool      // It looks for the leader. It may reach another cluster, so it neither opens nor ends a lease.
	isQuiet  bool      // A quiet search has begun it, so it ends a lease only in an outage (C4).

	// These are set when it is accepted.
	hello *pb.Hello
	lease *lease    // Nil while it would open one.
	sent  time.Time // The deadline of the lease counts from here.
}

func (a *attempt) isAccepted() bool { return a.hello != nil }

// An opening is the request for a new lease. Attempts share its id, so that they open only one (L1).
type opening struct {
	id   string
	sent time.Time // Before its first hello.
}

// makeRoom closes the attempts that a new one replaces (C8).
func (k *keeper) makeRoom() {
	if k.lease != nil && k.search != nil {
		for i, a := range slices.DeleteFunc(slices.Clone(k.attempts), (*attempt).isAccepted) {
			if i > 0 && now().Sub(a.started) >= attemptGrace {
				k.closeAttempt(a)
			}
		}
	}
	if len(k.attempts) == attemptsMax {
		i := slices.IndexFunc(k.attempts[1:], func(a *attempt) bool { return !a.isAccepted() })
		k.closeAttempt(k.attempts[1+max(i, 0)])
	}
}

func (k *keeper) startAttempt(to *target) *attempt {
	k.makeRoom()
	a := &attempt{to: to, session: k.newSession(), started: now(), isQuiet: k.search != nil && k.search.isQuiet}
	a.limit, a.silentAt = a.started.Add(transportTimeout), a.started.Add(k.patience)
	k.attempts, k.wakeAt = append(k.attempts, a), earlier(k.wakeAt, a.silentAt)
	route := *to // The keeper changes the target meanwhile.
	k.goroutines.start(func() { k.runAttempt(a, &route) })
	return a
}

// runAttempt has a goroutine of its own, which goes on to read the session.
func (k *keeper) runAttempt(a *attempt, route *target) {
	var served *lease // Only the events of the session count.
	onAccepted := func() { k.do(func() { k.greet(a) }) }
	a.session.end(a.session.run(&k.config, route, onAccepted, func(message *pb.ServerMessage) {
		switch {
		case message.Id != helloID:
			if message.GetError().GetCode() == uint32(codes.Unavailable) {
				k.do(func() { k.renewNow(a) })
			}
		case message.GetError() != nil:
			a.session.end(failureOf(message))
		case message.GetWelcome() != nil:
			k.do(func() {
				if k.onWelcome(a, message.GetWelcome()); a == k.current {
					served = a.lease
				}
			})
		case served != nil:
			served.onEvents(message.GetEvents())
		}
		if served != nil && provesService(message) {
			k.silence.onMessage()
		}
	}))
	k.do(func() { k.onEnded(a, a.session.err()) })
}

// greet sends the hello (C1).
func (k *keeper) greet(a *attempt) {
	k.checkSession()
	if !slices.Contains(k.attempts, a) {
		return
	}
	a.hello, a.sent = &pb.Hello{ClusterUid: new(k.clusterUID)}, now()
	a.limit, a.silentAt = a.sent.Add(k.config.TTL), a.sent.Add(k.patience)
	if config := &k.config; k.current == nil && k.lease != nil && k.lease.isOmittedAt(a.sent) {
		a.lease, a.hello.WithoutLease, a.hello.Open = k.lease, new(true), &pb.OpenLeaseRequest{Owner: config.Owner}
	} else if k.current != nil || k.lease != nil && k.lease.check() == "" {
		a.lease, a.hello.LeaseId, a.hello.AfterRevision = k.lease, k.lease.id, k.lease.revision.Load()
	} else {
		// The response to an old request would be a lease with little time left.
		if a.sent.Sub(k.opening.sent) > config.TTL/2 {
			k.opening = opening{rand.Text(), a.sent}
		}
		a.sent, a.hello.Open = k.opening.sent, &pb.OpenLeaseRequest{
			Owner: config.Owner, TtlMs: milliseconds(config.TTL), Metadata: config.Metadata.(string), RequestId: k.opening.id,
		}
	}
	hello := &pb.ClientMessage{Id: helloID, Message: &pb.ClientMessage_Hello{Hello: a.hello}}
	if err := a.session.send(k.ctx, hello); err != nil {
		a.session.end(err)
	}
	// Another attempt may have chosen another way meanwhile.
	if d := k.directory; !a.isScout && slices.Contains(d.ways(), a.to.entry) {
		if cause := d.settle(k.ctx, a.to); cause != "" && a.to.proxy == nil {
			k.log(slog.LevelWarn, "connecting directly instead", "cause", cause)
		} else if cause != "" {
			k.log(slog.LevelWarn, "connecting through "+a.to.proxy.String()+" instead", "cause", cause)
		}
	}
}

// onWelcome follows C9.
func (k *keeper) onWelcome(a *attempt, welcome *pb.Welcome) {
	if !slices.Contains(k.attempts, a) {
		return
	}
	if a.hello.GetWithoutLease() {
		// Its node has a leader, and its responses arrive. So it gets the next hello, with the lease (L11).
		if k.closeAttempt(a); a.lease.nameAgain(a.sent) {
			k.search.newest, k.search.since = k.startAttempt(a.to), now()
		}
		return
	}
	usableMs := welcome.GetLease().GetUsableMs()
	if deadline := a.sent.Add(duration(usableMs)); a.lease == nil && now().Before(deadline) {
		k.beginLease(welcome, deadline)
		a.lease = k.lease
	} else if a.lease == nil {
		k.onEnded(a, errNoWelcome)
		return
	} else if a.lease.check() != "" || k.isOtherCluster(welcome) {
		k.onEnded(a, errLeaseEnded)
		return
	} else if !a.lease.isLive() && (k.current != nil || !a.lease.resume(a.sent, duration(usableMs))) {
		k.onEnded(a, errNoWelcome) // A lapse ends the session, and only the next one ends the lapse (L10).
		return
	}
	a.to.nodeID, k.clusterUID = welcome.NodeId, welcome.GetClusterUid()
	k.confirm(a.sent, usableMs)
	if k.current == nil || k.search != nil && a.sent.After(k.renewal.firstSent) || k.completeMove(a) {
		k.removeAttempt(a)
		k.begin(a, welcome)
	} else {
		k.closeAttempt(a)
	}
}

func (k *keeper) onEnded(a *attempt, err *Error) {
	if a != k.current && !slices.Contains(k.attempts, a) {
		return
	}
	switch {
	case err.Code == ErrRevisionGone && a.lease != nil:
		a.lease.revision.Store(0)
		err = newError(ErrNoQuorum, "cannot resume the events of the lease: %s", err.Message)
		if k.move != nil && a.hello.AfterRevision != 0 {
			delete(k.move.tried, a.to)
		}
	case err == errLeaseEnded && a.lease == nil:
		k.opening = opening{}
	case err == errLeaseEnded && (a == k.current || !a.isScout && (!a.isQuiet || k.isInOutage())):
		a.lease.lose(Revoked)
	}
	if a == k.current {
		k.endSession(err)
	} else {
		k.closeAttempt(a)
		k.noteFailure(a, err)
	}
}

func (k *keeper) checkAttempts() {
	for _, a := range slices.Clone(k.attempts) {
		if !a.silentAt.IsZero() && k.isDue(a.silentAt) {
			if a.silentAt = (time.Time{}); a.isAccepted() {
				k.noteFailure(a, errNoWelcome)
			} else {
				k.noteFailure(a, a.to.timeoutError())
			}
		}
		if k.isDue(a.limit) || a.lease != nil && a.lease.check() != "" || !a.isAccepted() && a.to.isGone() {
			k.closeAttempt(a)
		}
	}
}

// noteFailure tells the directory and the program's calls that an attempt has failed, or is silent.
func (k *keeper) noteFailure(a *attempt, err *Error) {
	d := k.directory
	if k.search == nil || a.isScout {
		return
	}
	if !a.isAccepted() && err.Code == ErrUnreachable {
		err = d.fail(k.ctx, a.to, err)
	}
	if k.search.routine != nil && err.Code == ErrUnauthenticated {
		k.warnOfOutage(a, err)
	}
	a.to.problem, a.to.hasRefused = err, err.isRefusal()
	if k.search.isQuiet {
		return
	}
	d.collect()
	outage := d.outage(err)
	if k.isStarting.Load() && !slices.ContainsFunc(d.targets(), func(t *target) bool { return t.problem == nil }) {
		k.isStarting.Store(false)
		k.log(slog.LevelWarn, "not connected yet", "error", outage.outage) // A call may wait without a limit.
	}
	k.publish(outage)
}

// closeNeedlessAttempts leaves those whose welcome would renew the lease (C8).
func (k *keeper) closeNeedlessAttempts() {
	for _, a := range slices.Clone(k.attempts) {
		if a.lease == nil {
			k.closeAttempt(a)
		}
	}
}

func (k *keeper) closeAttempt(a *attempt) {
	a.session.end(errNoResponse)
	k.removeAttempt(a)
	if s := k.search; s != nil && s.newest == a {
		s.newest, s.since = nil, now()
	}
}

func (k *keeper) removeAttempt(a *attempt) {
	k.attempts = slices.DeleteFunc(k.attempts, func(other *attempt) bool { return other == a })
}
