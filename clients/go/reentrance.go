// Re-entrance (N1 to N4): which grant a request enters, and which entry is its last. The service sees none of this.

package lockmgr

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pb "lockmgr/generated/lockmgrv1"
)

// Reentrant sets whether a request enters a lock that its context is derived from, instead of failing with
// [ErrDeadlock]. It gets the same token at once, and the lock is released when its last holder is done. All goroutines
// with that context enter, and do not exclude each other.
//
// One grant must have all requested locks, in the same mode or exclusively for [Shared], and with enough permits. An
// option that would change that grant is [ErrInvalid], and a lost grant is [ErrLost].
//
// A lock's context ends with its function, and later requests with it fail with [ErrAborted]. [context.WithoutCancel]
// of it never ends, but is still inside the lock while that is held. Use it to let an inner function outlive the outer
// one. To make a background job wait its turn, give it an unrelated context or a new [Task].
func Reentrant(isReentrant bool) Option {
	return func(r *request) *Error {
		r.isReentrant = &isReentrant
		return nil
	}
}

// ReentrantByDefault sets [Reentrant] for the requests that lack this option.
func ReentrantByDefault(isReentrant bool) ConnectOption {
	return func(c *Client) { c.isReentrant = isReentrant }
}

// reenter returns neither a lock nor an error if the request must be sent.
func (c *Client) reenter(ctx, parent context.Context, r *request, options []Option) (*Lock, *Error) {
	if !*cmp.Or(r.isReentrant, &c.isReentrant) || r.isCampaign || r.isDetached || r.ticket != "" {
		return nil, nil
	}
	for outer := range locksOf(ctx) {
		first := outer.request
		if outer.client != c || first.task != r.task && !r.isWithin(first.task) || !first.covers(r) {
			continue
		}
		outer.check()
		entry := outer.newEntry(parent, r)
		isAdded, err := outer.add(entry, cmp.Or(first.checkUnchanged(options), c.interruption(ctx)))
		if isAdded {
			return entry, nil
		}
		if entry.cancel(nil); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (r *request) covers(inner *request) bool {
	return !slices.ContainsFunc(inner.names, func(name string) bool {
		return !slices.Contains(r.names, name) || !r.demandFor(name).covers(inner.demandFor(name))
	})
}

func (d demand) covers(wanted demand) bool {
	if d.mode == pb.Mode_MODE_SHARED {
		return wanted.mode == pb.Mode_MODE_SHARED
	}
	return wanted.limit == d.limit && wanted.permits <= d.permits // Both are 0 except in a semaphore.
}

// checkUnchanged applies the options to a copy of the request, so that an absent option differs from one with 0.
func (r *request) checkUnchanged(options []Option) *Error {
	wanted := request{lockDelay: r.lockDelay, holdAtLeast: r.holdAtLeast, holdAtMost: r.holdAtMost, metadata: r.metadata}
	for _, option := range options {
		option(&wanted) // newRequest has checked them.
	}
	var changed []string
	for name, differs := range map[string]bool{
		"LockDelay":    wanted.lockDelay != r.lockDelay,
		"HoldAtLeast":  wanted.holdAtLeast != r.holdAtLeast,
		"HoldAtMost":   wanted.holdAtMost != r.holdAtMost,
		"Metadata":     wanted.metadata != r.metadata,
		"RecordResult": wanted.recordsResult && !r.recordsResult,
	} {
		if differs {
			changed = append(changed, name)
		}
	}
	if changed == nil {
		return nil
	}
	slices.Sort(changed)
	return newError(ErrInvalid, "a re-entrant request cannot change %s of the held lock %q: omit or repeat each value",
		strings.Join(changed, ", "), r.names)
}

// add gives the grant of l a further entry, unless l is released. Closing and a loss come before the refusal, because
// they also end the context of the request.
func (l *Lock) add(entry *Lock, refusal *Error) (isAdded bool, err *Error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isReleased.Load() {
		return false, nil
	}
	if err = cmp.Or(l.loss(), refusal); l.client.open.Err() != nil {
		err = errClosed
	}
	if err == nil {
		l.entries = append(l.entries, entry)
	}
	return err == nil, err
}

// leave ends the entry. The caller releases the grant if it was the last one.
func (l *Lock) leave() (isLast bool) {
	c := l.client
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isReleased.Store(true)
	if !l.hasEndedBlock && l.result.GetReturned() { // The work of this entry ends unseen, which is no success (G7).
		l.result = nil
	}
	l.entries = slices.DeleteFunc(l.entries, func(entry *Lock) bool { return entry == l })
	isLast = len(l.entries) == 0
	isBlock := func(entry *Lock) bool { return entry.own.isBlock }
	if !isLast && c.open.Err() != nil && !slices.ContainsFunc(l.entries, isBlock) {
		c.goroutines.start(func() { // Closing keeps a grant only for its blocks (E3).
			l.lose(Closed)
			l.endGrant(c.ctx)
		})
	}
	return isLast
}

func (g *grant) openEntries() []*Lock {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.entries)
}
