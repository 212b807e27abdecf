// The observer of the program. Its events wait in a queue, so that it can delay no call and no renewal.

package lockmgr

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// The most events that wait for an observer that blocks. Further events are dropped.
const observationsMax = 100_000

// An Observation is the end of a request, which has an Outcome, or the end of a hold, which has an Ending.
type Observation struct {
	Names    []string      // In the order in which the program has named them.
	Mode     Mode          // ModeMixed if the locks have different modes.
	Duration time.Duration // From the call to its outcome, or from the grant to the release or the loss.
	Outcome  Outcome       // Empty for a hold.
	Ending   Ending        // Empty for a request.
}

// ModeMixed is the mode of an [Observation] whose locks have different modes.
const ModeMixed Mode = "mixed"

// An Outcome says how a request has ended.
type Outcome string

// The outcomes are the same in the clients of all languages.
const (
	OutcomeGranted   Outcome = "granted"
	OutcomeBusy      Outcome = "busy"      // The lock is not available, and the request does not wait.
	OutcomeTimedOut  Outcome = "timed-out" // The time of Wait has passed.
	OutcomeCancelled Outcome = "cancelled" // By its context, by an operator, or by closing the client.
	OutcomeDeadlock  Outcome = "deadlock"
	OutcomeError     Outcome = "error"
)

var outcomes = map[Code]Outcome{
	ErrLocked: OutcomeBusy, ErrLockDelayed: OutcomeBusy, ErrWaitTimeout: OutcomeTimedOut,
	ErrAborted: OutcomeCancelled, ErrClosed: OutcomeCancelled, ErrDeadlock: OutcomeDeadlock,
}

// An Ending says how a hold has ended: [EndingReleased], or the text of a [Reason].
type Ending string

// EndingReleased is the [Ending] of a lock that was not lost.
const EndingReleased Ending = "released"

// Observer calls observe when a request ends, and when a hold ends. Entering a held lock is neither. The calls come in
// order, from a goroutine of the client, and [Client.Close] waits a second for the last ones. A panic is only logged.
// The module otellockmgr has an observer that records metrics.
func Observer(observe func(Observation)) ConnectOption {
	return func(c *Client) {
		if c.observations = nil; observe != nil {
			c.observations = &observations{client: c, observe: observe}
		}
	}
}

type observations struct {
	client         *Client
	observe        func(Observation)
	failed, filled sync.Once

	mu        sync.Mutex
	waiting   []Observation
	isRunning bool
}

// request does nothing without an observer. held is nil unless the program gets a lock.
func (o *observations) request(r *request, held *Lock, err error) {
	if o == nil {
		return
	}
	event := r.observation(now().Sub(r.started))
	if event.Outcome = OutcomeGranted; err != nil {
		failure, _ := errors.AsType[*Error](err)
		event.Outcome = cmp.Or(outcomes[failure.Code], OutcomeError)
	}
	o.add(event)
	if held != nil {
		held.isObserved.Store(true)
		if loss := held.loss(); loss != nil {
			held.observeEnd(now(), loss)
		}
	}
}

// observeEnd reports only the first end of a hold. loss is nil for a release.
func (g *grant) observeEnd(at time.Time, loss *Error) {
	if !g.isObserved.CompareAndSwap(true, false) {
		return
	}
	event := g.request.observation(at.Sub(g.granted))
	if event.Ending = EndingReleased; loss != nil {
		event.Ending = Ending(loss.Reason)
	}
	g.client.observations.add(event)
}

// observeRelease ignores a lease that only runs out during the release, which has cost the holder nothing.
func (g *grant) observeRelease(at time.Time, loss *Error) {
	if loss != nil && g.loss() == nil && loss.Reason != Forced && loss.Reason != Revoked {
		loss = nil
	}
	g.observeEnd(at, loss)
}

func (r *request) observation(duration time.Duration) Observation {
	event := Observation{Names: slices.Clone(r.names), Duration: duration}
	for _, name := range r.names {
		mode := cmp.Or(modes[r.demandFor(name).mode], ModeExclusive)
		if event.Mode = cmp.Or(event.Mode, mode); event.Mode != mode {
			event.Mode = ModeMixed
		}
	}
	return event
}

func (o *observations) add(event Observation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waiting) >= observationsMax {
		o.filled.Do(func() { o.client.log(slog.LevelWarn, "the observer is too slow, and misses events") })
		return
	}
	if o.waiting = append(o.waiting, event); !o.isRunning {
		o.isRunning = true
		o.client.goroutines.start(o.run)
	}
}

func (o *observations) run() {
	for {
		o.mu.Lock()
		batch := o.waiting
		o.waiting, o.isRunning = nil, len(batch) > 0
		o.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		for _, event := range batch {
			if err := o.call(event); err != nil {
				o.failed.Do(func() { o.client.log(slog.LevelWarn, err.Error()+". This warning appears once per client") })
			}
		}
	}
}

func (o *observations) call(event Observation) (err error) {
	defer catch("the observer", &err)
	o.observe(event)
	return nil
}
