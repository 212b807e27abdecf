// Leader elections. An election is an exclusive lock: its holder is the leader, and the metadata are its value.

package lockmgr

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync/atomic"

	pb "lockmgr/generated/lockmgrv1"
)

// Leadership is the lock of a leader. It is safe for concurrent use.
type Leadership struct {
	lock  *Lock
	value atomic.Pointer[string]
}

// A Leader is an item of [Client.Observe].
type Leader struct {
	Owner          string
	LeaseID, Token uint64
	Value          string
}

// RunAsLeader runs work whenever this client leads the named election, and publishes the value as [Client.Campaign]
// does. When the work has returned, the client resigns and campaigns again. It returns nil when ctx ends or the client
// closes, after the work has ended. An outage or a loss is no error. It fails only with an error that a retry cannot
// cure, such as [ErrForbidden].
//
//	return client.RunAsLeader(ctx, "scheduler", "10.0.0.7:8080", func(ctx context.Context) error {
//		return runScheduler(ctx, lockmgr.Token(ctx))
//	})
//
// The work runs in the calling goroutine, as the function of [Client.WithLock] does, and its context carries the lock
// and the fencing [Token]. That context ends when the work must stop: the lock is lost, it is asked to yield, ctx ends,
// or the client closes. Its Err and Done read the clock, so they are correct directly after a pause of the process.
//
// Work that fails or returns earlier is logged to the Logger of the [Config]. The next campaign then follows after a
// pause of 1 to 30 seconds, so a healthy candidate takes over. A panic releases the lock, and continues in the caller.
//
// The options are those of [Client.Campaign], except for [ReleaseWithoutWaiting], and apply to each campaign. A
// campaign waits without a limit, also with [HoldAtLeast]. With [Wait] or [Try], one that does not win in time ends the
// call with its error.
//
// To let a request finish under the leadership after the work has stopped, re-acquire the lock as follows, where
// leading is the context of the work. The handler gets the lock's own context, which a loss or closing ends, but no
// request to yield. The leadership passes on, and RunAsLeader continues, when the last such request has ended.
//
//	err := client.WithLock(context.WithoutCancel(leading), "scheduler", func(ctx context.Context) error {
//		if leading.Err() != nil {
//			return errNotLeader
//		}
//		return handle(ctx, request)
//	}, lockmgr.Reentrant(true), lockmgr.Try())
func (c *Client) RunAsLeader(
	ctx context.Context, name string, value any, work func(context.Context) error, options ...Option,
) error {
	text, err := encodeMetadata(value)
	if err != nil {
		return err
	}
	asLoop := func(r *request) *Error {
		if r.recordsResult || r.releasesWithoutWaiting {
			return newError(ErrInvalid, "RunAsLeader cannot be combined with RecordResult or ReleaseWithoutWaiting")
		}
		return nil
	}
	options = slices.Concat([]Option{WaitForever()}, options, []Option{asLoop, asCandidate("RunAsLeader", name, text)})
	return c.runLoop(ctx, func(l *loop) { // S5
		failures := newStreak(pauseMin, pauseMax)
		for l.ctx.Err() == nil {
			t := l.take(l.ctx, name, work, &failures, options...)
			if t.ending == turnBusy { // The program has limited the wait.
				l.fail(t.err)
			}
			sleep(l.ctx, t.pause)
		}
	})
}

// Campaign waits until this client leads the named election, and publishes the value: a string, or a value that is
// stored as JSON. The context only limits the wait: the client leads until [Leadership.Resign] or a loss. A loss is
// permanent, so campaign again to rejoin the election. The options and errors are those of [Client.Acquire], except for
// the modes, [Metadata] and [Ticket].
//
// [Client.Close] releases it immediately, so stop the work first, or use [Client.RunAsLeader].
//
//	leadership, err := client.Campaign(ctx, "scheduler", "10.0.0.7:8080")
//	if err != nil {
//		return err
//	}
//	defer leadership.Resign(ctx)
//	return runScheduler(leadership.Context(), leadership.Token())
func (c *Client) Campaign(ctx context.Context, name string, value any, options ...Option) (*Leadership, error) {
	lock, err := c.Acquire(ctx, name, append(slices.Clip(options), asCandidate("Campaign", name, value))...)
	if err != nil {
		return nil, err
	}
	leadership := &Leadership{lock: lock}
	leadership.value.Store(&lock.request.metadata)
	return leadership, nil
}

// asCandidate must be the last option, because it checks the others.
func asCandidate(call, name string, value any) Option {
	return func(r *request) *Error {
		if mode := r.demandFor(name).mode; mode > pb.Mode_MODE_EXCLUSIVE || r.metadata != "" {
			return newError(ErrInvalid, "%s cannot be combined with Shared, Semaphore or Metadata", call)
		}
		if r.ticket != "" {
			return newError(ErrInvalid, "%s takes no Ticket: use WithLock or Acquire", call)
		}
		r.isCampaign = true
		return Metadata(value)(r)
	}
}

// Token returns the fencing token, which is higher than that of every earlier leader.
func (l *Leadership) Token() uint64 { return l.lock.token }

// Context returns a context that ends when the leadership is lost or given up, as [Lock.Context] does.
func (l *Leadership) Context() context.Context { return l.lock.Context() }

// Value returns the latest value that the service has confirmed.
func (l *Leadership) Value() string { return *l.value.Load() }

// Proclaim publishes another value. It fails as [Lock.Proclaim] does.
func (l *Leadership) Proclaim(ctx context.Context, value any) error {
	text, invalid := encodeMetadata(value)
	if invalid != nil {
		return invalid
	}
	err := l.lock.Proclaim(ctx, text)
	if err == nil {
		l.value.Store(&text)
	}
	return err
}

// Resign lets the next candidate lead. Call it after a loss, too. It waits and fails as [Lock.Release] does.
// The context only names the trace, so Resign also works with one that has ended.
func (l *Leadership) Resign(ctx context.Context) error {
	l.lock.releaseTrace.Store(traceparent(ctx))
	return l.lock.Release()
}

// Observe yields the current leader, or nil if there is none, and then every change of the leader or of its value. With
// [AfterRevision] it yields only changes, and ends as [Client.Watch] does. Without it, an observer whose events are
// gone continues with the current leader, so [ErrRevisionGone] means another cluster.
func (c *Client) Observe(ctx context.Context, name string, options ...WatchOption) iter.Seq2[*Leader, error] {
	return func(yield func(*Leader, error) bool) {
		w := c.newWatch(Name(name), options)
		o := observer{isDue: w.after == 0}
		needsToken := o.isDue
		if o.isDue {
			w.onGap = func() { o.hasGap = !needsToken }
		}
		var failure *Error
		err := w.run(ctx, func(events []Event) bool {
			if needsToken {
				needsToken = false
				if o.tokenMin, failure = c.latestToken(ctx, w.cluster, name); failure != nil {
					return false
				}
			}
			for _, leader := range o.apply(events) {
				if c.interruption(ctx) != nil {
					break
				}
				if !yield(leader, nil) {
					return false
				}
			}
			return true
		})
		if err = cmp.Or(err, failure); err != nil && failure != errClosed {
			yield(nil, err)
		}
	}
}

// latestToken returns the token of the current leader, or 0. Like a watch, it outlasts an outage.
func (c *Client) latestToken(ctx context.Context, cluster int, name string) (token uint64, err *Error) {
	for {
		info, err := c.check(ctx, cluster, name)
		if cluster != c.currentCluster() {
			return 0, errOtherCluster
		}
		if err == nil || !err.isTransient() {
			for _, holder := range info.Holders {
				token = max(token, holder.Token)
			}
			return token, err
		}
	}
}

// An observer derives the leaders from the events of an election.
type observer struct {
	leader  Leader // The zero value if there is none.
	isKnown bool   // False until the first event of a leader.
	isDue   bool   // The program waits for the current leader.
	hasGap  bool   // The next events begin with the current grants again.
	// The node of the watch may be behind the others, so leaders are skipped until tokenMin has been seen.
	tokenMin, tokenSeen uint64
}

// apply takes whole changes, and returns the items for the program.
func (o *observer) apply(events []Event) (items []*Leader) {
	if o.hasGap {
		var fresh observer
		fresh.apply(events)
		isNew := o.isDue || fresh.leader != o.leader
		*o = observer{leader: fresh.leader, isKnown: true}
		if isNew {
			items = append(items, o.item())
		}
		return items
	}
	for i, e := range events {
		o.tokenSeen = max(o.tokenSeen, e.Token)
		next := o.leader
		switch e.Kind {
		case EventPresent, EventGranted, EventProclaimed:
			next = Leader{e.Owner, e.LeaseID, e.Token, e.Text}
		case EventReleased, EventExpired, EventRevoked, EventForced:
			if next.Token != 0 && next.Token != e.Token || isHandover(events[i:]) {
				continue
			}
			next = Leader{}
		default:
			continue
		}
		isNew := !o.isKnown || next.Token != o.leader.Token || next.Value != o.leader.Value
		o.leader, o.isKnown = next, true
		if isNew && o.tokenSeen >= o.tokenMin {
			items = append(items, o.item())
		}
	}
	if o.isDue && o.tokenSeen >= o.tokenMin {
		items = append(items, o.item())
	}
	return items
}

func (o *observer) item() *Leader {
	o.isKnown, o.isDue = true, false
	if o.leader.Token == 0 {
		return nil
	}
	return new(o.leader)
}

// isHandover reports whether the change of the first event also grants the lock, so that it was never without a leader.
func isHandover(events []Event) bool {
	return slices.ContainsFunc(events, func(e Event) bool {
		return e.Kind == EventGranted && e.Revision == events[0].Revision
	})
}
