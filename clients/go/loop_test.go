// Rules of RunAsLeader and SharePartitions that only concern Go, or that the shared scenarios cannot force.

package lockmgr

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// loops run one work at a time.
var loops = map[string]func(context.Context, *Client, string, func(context.Context) error) error{
	"RunAsLeader": func(ctx context.Context, c *Client, name string, work func(context.Context) error) error {
		return c.RunAsLeader(ctx, name, "", work)
	},
	"SharePartitions": func(ctx context.Context, c *Client, name string, work func(context.Context) error) error {
		return c.SharePartitions(ctx, name, 1, func(ctx context.Context, _ int) error { return work(ctx) })
	},
}

func lockOf(ctx context.Context) *Lock { return ctx.Value(lockKey{}).(*Lock) }

func askToYield(ctx context.Context) { lockOf(ctx).noteYielding("", &pb.Yielding{Reason: "a test"}) }

func TestContextOfWorkIsCorrectAtEachRead(t *testing.T) {
	for kind, run := range loops {
		for name, c := range map[string]struct {
			act   func(work, outer context.Context)
			cause error
		}{
			"expiry":                  {func(work, _ context.Context) { expire(lockOf(work).lease) }, ErrLost},
			"expiry of an outer lock": {func(_, outer context.Context) { expire(lockOf(outer).lease) }, ErrLost},
			"yield":                   {func(work, _ context.Context) { askToYield(work) }, ErrAborted},
			"closing":                 {func(work, _ context.Context) { lockOf(work).client.beginClose() }, ErrClosed},
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				var cause error
				_ = connect(t).WithLock(t.Context(), t.Name()+"/outer", func(outer context.Context) error {
					end := lockOf(outer).cancel
					want(t, run(outer, connect(t), t.Name(), func(ctx context.Context) error {
						c.act(ctx, outer)
						cause = context.Cause(ctx)
						end(nil)
						return nil
					}), nil)
					return nil
				})
				want(t, cause, c.cause)
			})
		}
	}
}

func TestRequestUnderLeadershipOutlastsYieldAndCancellation(t *testing.T) {
	c, other, led := connect(t), connect(t), make(chan context.Context, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := inGoroutine(func() error {
		return c.RunAsLeader(ctx, t.Name(), "", func(ctx context.Context) error { led <- ctx; <-ctx.Done(); return nil })
	})
	leading := <-led
	request, err := c.Acquire(context.WithoutCancel(leading), t.Name(), Reentrant(true), Try())
	want(t, err, nil)
	equal(t, request.Token(), Token(leading))
	done := leading.Done()
	askToYield(leading)
	<-done
	cancel()
	want(t, other.WithLock(t.Context(), t.Name(), nothing, Wait(50*time.Millisecond)), ErrWaitTimeout)
	want(t, request.Context().Err(), nil)
	equal(t, len(ended), 0)
	want(t, request.Release(), nil)
	want(t, <-ended, nil)
	hold(t, other)
}

func TestPanicOfLeaderReleasesLockAndContinues(t *testing.T) {
	c := connect(t)
	defer func() {
		equal(t, recover(), any("broken"))
		hold(t, c)
	}()
	_ = c.RunAsLeader(t.Context(), t.Name(), "", func(context.Context) error { panic("broken") })
}

func TestGoexitOfPartitionEndsLoop(t *testing.T) {
	exit := func(context.Context, int) error { runtime.Goexit(); return nil }
	want(t, connect(t).SharePartitions(t.Context(), t.Name(), 1, exit), ErrAborted)
}

func TestWorkCanCloseItsClient(t *testing.T) {
	for kind, run := range loops {
		t.Run(kind, func(t *testing.T) {
			c := connect(t)
			want(t, run(t.Context(), c, t.Name(), func(context.Context) error { return c.Close() }), nil)
			want(t, context.Cause(c.ctx), ErrClosed)
		})
	}
}

func TestLeaderRejectsOptionsThatDoNotFit(t *testing.T) {
	c := connect(t)
	for _, option := range []Option{Shared(), Metadata("x"), Ticket("x"), RecordResult(), ReleaseWithoutWaiting(nil)} {
		want(t, c.RunAsLeader(t.Context(), t.Name(), "", nothing, option), ErrInvalid)
	}
}

func TestErrorOfStoppedWorkIsLoggedUnlessItOnlyReportsTheStop(t *testing.T) {
	broken, loss := errors.New("broken"), lostError(nil, Forced)
	for err, isLogged := range map[error]bool{
		fmt.Errorf("step: %w", context.Canceled): false,
		errors.Join(loss, context.Canceled):      false,
		errors.Join(loss, broken):                true,
		broken:                                   true,
	} {
		lines := make(chan string, 100)
		c := connectWith(t, writer(func(line string) { lines <- line }).logger())
		ctx, cancel := context.WithCancel(t.Context())
		want(t, c.RunAsLeader(ctx, t.Name(), "", func(context.Context) error { cancel(); return err }), nil)
		isFound := false
		for len(lines) > 0 {
			isFound = strings.Contains(<-lines, "failed while it stopped") || isFound
		}
		equal(t, isFound, isLogged)
	}
}

func TestPauseDoublesUpToItsLimitUntilRecovery(t *testing.T) {
	b, at := newStreak(pauseMin, pauseMax), now()
	for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
		equal(t, b.next(at), seconds*time.Second)
	}
	equal(t, b.failuresInRow(at.Add(recoveryTime)), 7)
	equal(t, b.failuresInRow(at.Add(pauseMax+recoveryTime)), 0)
	equal(t, b.next(at.Add(pauseMax+recoveryTime)), pauseMin)
}

func TestLargeShareRunsAndLeavesNoGoroutine(t *testing.T) {
	const count = 2000
	c := connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var begun sync.WaitGroup
	begun.Add(count)
	go func() { begun.Wait(); cancel() }()
	// Goroutines inherit the label.
	pprof.Do(ctx, pprof.Labels("loop", "ended"), func(ctx context.Context) {
		want(t, c.SharePartitions(ctx, t.Name(), count, func(ctx context.Context, _ int) error {
			begun.Done()
			<-ctx.Done()
			return nil
		}), nil)
	})
	locks, _ := c.state.Load().lease.known()
	for _, lock := range locks {
		equal(t, lock.hasEnded(), true)
	}
	awaitEndOfGoroutines(t, "ended")
}
