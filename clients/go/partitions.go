// One worker of a group that shares partitions (P1 to P7). Only the locks of the partitions exclude. All else balances,
// so a worker whose view is late cannot cause two owners.

package lockmgr

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// A worker may request all of them at the same time, so this is below requestsMax.
	partitionsMax = 8192

	balanceInterval = 100 * time.Millisecond
	failuresMax     = 3
	absenceMin      = 30 * time.Second
	absenceMax      = 2 * time.Minute
)

// SharePartitions joins a group of workers that divide count partitions evenly, and runs work in a goroutine for each
// partition of this worker. Partitions are numbered from 0. All workers need the same count, from 1 to 8192. The names
// of the group's locks begin with group and a slash.
//
// The context of the work carries the partition's fencing [Token]. It ends as in [Client.RunAsLeader], and also when
// the partition moves to another worker. The work must then return, because the next owner waits for that.
//
// Work that fails or returns earlier is logged, and starts again after a pause of 1 to 30 seconds. If all work keeps
// failing, this worker leaves its partitions to the others for 30 seconds to 2 minutes. A panic releases the lock of
// its partition and then ends the program, as in any goroutine.
//
// Unless the group is empty, the worker waits one TTL before it joins. That limits the harm of a crash loop.
//
// SharePartitions returns nil when ctx ends or the client closes, after all work has ended. It fails only with an error
// that a retry cannot cure, such as [ErrForbidden], or [ErrInvalid] if the group has another count.
//
//	return client.SharePartitions(ctx, "orders", 16, func(ctx context.Context, partition int) error {
//		return consume(ctx, partition, lockmgr.Token(ctx))
//	})
func (c *Client) SharePartitions(
	ctx context.Context, group string, count int, work func(ctx context.Context, partition int) error,
) error {
	if err := checkName(group); err != nil {
		return err
	}
	if count < 1 || count > partitionsMax {
		return newError(ErrInvalid, "the number of partitions must be a whole number from 1 to %d, not %d",
			partitionsMax, count)
	}
	return c.runLoop(ctx, func(l *loop) {
		w := &partitionWorker{
			loop: l, group: group, membersLock: group + "/members", work: work, partitions: map[string]*partition{},
			absences: newStreak(absenceMin, absenceMax), joinsAt: now().Add(c.config.TTL), paused: map[*partition]bool{},
			members: map[uint64]string{}, free: map[*partition]bool{}, kept: map[*partition]context.CancelCauseFunc{},
		}
		for number := range count {
			name := fmt.Sprintf("%s/partitions/%d", group, number)
			w.partitions[name] = &partition{name: name, number: number, failures: newStreak(pauseMin, pauseMax)}
		}
		w.goroutines.Go(func() { w.repeat(group+"/", w.watch) })
		w.repeat(w.membersLock, w.balance)
		w.leave() // The others must not count on this worker while it waits for its work.
		w.goroutines.Wait()
	})
}

type partitionWorker struct {
	*loop
	group, membersLock string
	work               func(context.Context, int) error
	partitions         map[string]*partition // By the names of their locks. Never modified.
	goroutines         sync.WaitGroup

	// Only the goroutine of the call uses these.
	member   *Lock // Nil before it joins, and while it is absent.
	absences streak
	paused   map[*partition]bool // Those that have been in their pause in this round (P7).
	joinsAt  time.Time           // Until then, it joins only an empty group, and does not leave again.

	mu      sync.Mutex
	members map[uint64]string                      // From the watch: the count that each member has, by its token.
	free    map[*partition]bool                    // From the watch, without those that it has requested since.
	kept    map[*partition]context.CancelCauseFunc // Those that count towards the share, and how to stop them.
}

type partition struct {
	name   string
	number int

	// The mutex of the worker guards these.
	failures  streak
	isRunning bool // It has a goroutine, which may be stopping.
	isFailing bool // That goroutine pauses after failuresMax or more failures in a row.
}

func (w *partitionWorker) repeat(name string, step func() error) {
	failures := newStreak(pauseMin, pauseMax)
	for w.ctx.Err() == nil {
		pause := balanceInterval
		if err := step(); err != nil {
			pause = w.afterError(name, err, &failures)
		}
		sleep(w.ctx, pause)
	}
}

// watch follows P1.
func (w *partitionWorker) watch() error {
	w.mu.Lock()
	for _, p := range w.partitions {
		w.free[p] = true
	}
	w.mu.Unlock()
	err := w.client.newWatch(Prefix(w.group+"/"), nil).run(w.ctx, w.apply)
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.members)
	if err == nil || err.Code == ErrRevisionGone {
		return nil
	}
	return err
}

// apply takes whole changes, so that the worker never acts on a part of one.
func (w *partitionWorker) apply(events []Event) (continues bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, event := range events {
		p := w.partitions[event.Lock]
		switch event.Kind {
		case EventPresent, EventGranted:
			if event.Lock == w.membersLock {
				w.members[event.Token] = event.Text
			} else if p != nil {
				delete(w.free, p)
			}
		case EventReleased, EventExpired, EventRevoked, EventForced, EventAvailable, EventUnqueued:
			if event.Lock == w.membersLock {
				delete(w.members, event.Token)
			} else if p != nil {
				w.free[p] = true
			}
		}
	}
	return true
}

func (w *partitionWorker) balance() error {
	if w.member == nil || w.member.Context().Err() != nil {
		return w.join()
	}
	isBroken, err := w.adjustShare()
	if isBroken {
		absence := w.absences.next(now())
		w.warn("all work of this worker keeps failing, so it leaves %q for %v", w.group, absence)
		w.joinsAt = now().Add(absence)
		w.leave()
	}
	return err
}

// join follows P2. No member in memory may only mean that the watch has had no events yet.
func (w *partitionWorker) join() error {
	if w.member != nil {
		_ = w.member.Release() // It only reports the loss.
	} else if now().Before(w.joinsAt) {
		w.mu.Lock()
		hasMembers := len(w.members) > 0
		w.mu.Unlock()
		if hasMembers {
			return nil
		}
		if info, err := w.client.Check(w.ctx, w.membersLock); err != nil || len(info.Holders) > 0 {
			return err
		}
	}
	member, err := w.client.Acquire(w.ctx, w.membersLock, Shared(), Metadata(strconv.Itoa(len(w.partitions))))
	if err == nil {
		w.member = member
	}
	return err
}

func (w *partitionWorker) leave() {
	if w.member != nil {
		_ = w.member.Release() // It only reports a loss.
		w.member = nil
	}
}

// adjustShare follows P3 to P5. A broken worker gives up all partitions, and must leave (P7).
func (w *partitionWorker) adjustShare() (isBroken bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, isShown := w.members[w.member.token]; !isShown { // The watch is behind.
		return false, nil
	}
	count, rank := len(w.partitions), 0
	for token, theirs := range w.members {
		if token >= w.member.token {
			continue
		}
		if theirs != strconv.Itoa(count) {
			return false, newError(ErrInvalid, "the group %s has %s partitions, not %d", w.group, theirs, count)
		}
		rank++
	}
	if w.hasFailedRound() && len(w.members) > 1 && !now().Before(w.joinsAt) {
		w.keepAtMost(0)
		return true, nil
	}
	share := (count - rank + len(w.members) - 1) / len(w.members)
	w.keepAtMost(share)
	for p := range w.free {
		if len(w.kept) >= share {
			break
		}
		if !p.isRunning {
			ctx, stop := withStop(w.ctx, nil)
			delete(w.free, p)
			w.kept[p], p.isRunning = stop, true
			failures := p.failures
			w.goroutines.Go(func() {
				defer stop(nil)
				w.own(ctx, p, failures)
			})
		}
	}
	return false, nil
}

// hasFailedRound reports whether each partition has been in its pause since all of them have failed repeatedly. A new
// round then begins.
func (w *partitionWorker) hasFailedRound() bool {
	at, isComplete := now(), true
	for p := range w.kept {
		if p.failures.failuresInRow(at) < failuresMax {
			clear(w.paused)
			return false
		}
		w.paused[p] = w.paused[p] || p.isFailing
		isComplete = isComplete && w.paused[p]
	}
	if isComplete {
		clear(w.paused)
	}
	return isComplete && len(w.kept) > 0
}

// keepAtMost stops the partitions that fail first, so that one of them never displaces work that runs (P4).
func (w *partitionWorker) keepAtMost(share int) {
	if len(w.kept) <= share {
		return
	}
	at := now()
	all := slices.SortedFunc(maps.Keys(w.kept), func(a, b *partition) int {
		return cmp.Or(b.failures.failuresInRow(at)-a.failures.failuresInRow(at), a.number-b.number)
	})
	for _, p := range all[:len(all)-share] {
		w.kept[p](stopError("its partition moves to another worker"))
		delete(w.kept, p)
	}
}

// own requests the partition, runs its work, and pauses (P6). It changes its copy of the failures without the mutex.
func (w *partitionWorker) own(ctx context.Context, p *partition, failures streak) {
	hasReturned := false
	defer func() {
		if !hasReturned { // Otherwise the partition would count towards the share forever.
			w.fail(newError(ErrAborted, "the work for %q has panicked or called runtime.Goexit", p.name))
		}
	}()
	t := w.take(ctx, p.name, func(ctx context.Context) error { return w.work(ctx, p.number) }, &failures, Try())
	hasReturned = true

	hasFailed := t.ending == turnFailed || t.ending == turnUnserved && !isAny(t.err, outageCodes)
	w.mu.Lock()
	p.failures, p.isFailing = failures, hasFailed && failures.failures >= failuresMax
	w.mu.Unlock()
	switch t.ending {
	case turnBusy: // The watch reports when it is free.
	case turnStopped:
		sleep(ctx, pauseMin)
	case turnFailed, turnUnserved:
		sleep(ctx, t.pause)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if t.ending == turnUnserved { // No event follows a failed request.
		w.free[p] = true
	}
	delete(w.kept, p)
	p.isRunning, p.isFailing = false, false
}
