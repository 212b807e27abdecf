// How the keeper gets a session. It does not wait for a silent attempt before it begins the next, because one address
// may stand for several nodes, of which one is dead. Each attempt has its own connection, and the first welcome wins.

package lockmgr

import (
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// The most attempts that are open at the same time.
const attemptsMax = 8

// An attempt belongs to its goroutine until that has passed it to the keeper.
type attempt struct {
	to      *target
	route   target // A copy, because the keeper changes the target meanwhile.
	cancel  context.CancelCauseFunc
	session *session // Nil if there was no connection.
	hello   *pb.Hello
	sent    time.Time // The deadline of the lease counts from here.
	welcome *pb.Welcome
	err     *Error
	isScout atomic.Bool // Until it becomes the session. It may lead to another cluster, so its events do not count.
}

// An opening is the request for a new lease. Attempts share its id, so that they open only one.
type opening struct {
	mu   sync.Mutex
	id   string
	sent time.Time // Before its first attempt.
}

// connect returns the first attempt that has a welcome, or nil if the client has stopped.
func (k *keeper) connect(d *directory, pause time.Duration) *attempt {
	open, ended, request := map[*attempt]bool{}, make(chan *attempt, attemptsMax), &opening{}
	defer func() {
		for loser := range open {
			loser.cancel(errNoResponse)
		}
	}()
	var latest *attempt
	due := time.NewTimer(pause)
	for failures := 0; k.ctx.Err() == nil; {
		ticks := due.C
		if len(open) == attemptsMax {
			ticks = nil
		}
		select {
		case <-k.ctx.Done():
		case <-ticks:
			if to := k.nextTarget(d); to != nil {
				latest = k.startAttempt(to, request, ended)
				open[latest] = true
				due.Reset(k.attemptInterval())
			}
		case a := <-ended:
			delete(open, a)
			err := k.evaluate(d, a)
			if err == nil {
				return a
			}
			a.cancel(err)
			if err == errLeaseEnded {
				request = &opening{}
			}
			a.to.hasRefused = err.isRefusal()
			failures++
			// An older attempt already has a successor, which its failure must not delay.
			if pause := k.noteFailure(d, a.to, err, failures); a == latest {
				due.Reset(pause)
			}
		}
	}
	return nil
}

func (k *keeper) attemptInterval() time.Duration {
	interval := k.config.TTL / 10
	if k.lease != nil && k.lease.check() == "" {
		interval = k.config.TTL / 40
	}
	return min(max(interval, 100*time.Millisecond), k.responseTimeout)
}

// nextTarget waits until a name has an address. It returns nil if the client has stopped.
func (k *keeper) nextTarget(d *directory) *target {
	for k.ctx.Err() == nil {
		if to := d.next(); to != nil {
			if d.attempts == 1 {
				k.publish(d.outage(to.timeoutError()))
			}
			return to
		}
		k.publish(d.outage(nil))
		d.awaitLookup(k.ctx)
	}
	return nil
}

// startAttempt without a request starts a scout, which neither opens nor ends a lease.
func (k *keeper) startAttempt(to *target, request *opening, ended chan<- *attempt) *attempt {
	ctx, cancel := context.WithCancelCause(k.ctx)
	a, l := &attempt{to: to, route: *to, cancel: cancel, hello: &pb.Hello{ClusterUid: new(k.clusterUID)}}, k.lease
	a.isScout.Store(request == nil)
	onEvent := func(event *pb.Event) {
		if !a.isScout.Load() {
			k.onEvent(event)
		}
	}
	k.goroutines.start(func() {
		defer func() { ended <- a }()
		if a.session, a.err = k.openSession(ctx, &a.route, onEvent); a.err != nil {
			return
		}
		if a.sent = now(); l != nil && l.check() == "" {
			a.hello.LeaseId = l.id
		} else if request != nil {
			a.hello.Open, a.sent = request.message(&k.config)
		} else {
			a.err = errLeaseEnded
			return
		}
		if request == nil {
			l = nil
		}
		response, err := k.callOnce(a.session, l, &pb.ClientMessage{Message: &pb.ClientMessage_Hello{Hello: a.hello}})
		a.welcome, a.err = response.GetWelcome(), err
	})
	return a
}

func (o *opening) message(config *Config) (request *pb.OpenLeaseRequest, sent time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	// The response to an old request would be a lease with little time left.
	if o.id == "" || now().Sub(o.sent) > config.TTL/3 {
		o.id, o.sent = rand.Text(), now()
	}
	return &pb.OpenLeaseRequest{
		Owner: config.Owner, TtlMs: milliseconds(config.TTL), Metadata: config.Metadata.(string), RequestId: o.id,
	}, o.sent
}

// evaluate tells the directory how far an attempt has come, and returns why it has failed.
func (k *keeper) evaluate(d *directory, a *attempt) *Error {
	to, err := a.to, a.err
	to.dialTimeouts = a.route.dialTimeouts
	if a.session == nil && err.Code != ErrUnreachable {
		return err
	}
	if a.session == nil || !a.session.isConnected.Load() {
		if err == errNoResponse {
			err = to.timeoutError()
		}
		return d.fail(k.ctx, to, err)
	}
	// Another attempt may have chosen another way meanwhile.
	if slices.Contains(d.ways(), to.entry) {
		if cause := d.settle(k.ctx, to); cause != "" && to.proxy == nil {
			k.log(slog.LevelWarn, "connecting directly instead", "cause", cause)
		} else if cause != "" {
			k.log(slog.LevelWarn, "connecting through "+to.proxy.String()+" instead", "cause", cause)
		}
	}
	if err == errNoResponse {
		return newError(ErrNoQuorum, "connected, but no session in time: the service may have no leader or no quorum")
	}
	return err
}
