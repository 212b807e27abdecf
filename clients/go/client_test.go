// Rules that only concern Go, and races that the shared scenarios cannot force. `npm run interop -- go` runs these
// tests with a node in LOCKMGR_ENDPOINTS.

package lockmgr

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	pb "lockmgr/generated/lockmgrv1"
)

func connect(t *testing.T) *Client { return connectWith(t, nil) }

func connectWith(t *testing.T, logger *slog.Logger) *Client {
	t.Helper()
	config := Config{TTL: time.Hour, ConnectTimeout: time.Hour, RequestTimeout: time.Hour, Logger: logger}
	c, err := Connect(t.Context(), os.Getenv("LOCKMGR_ENDPOINTS"), config)
	if err != nil {
		t.Fatalf("LOCKMGR_ENDPOINTS must name a node: %v", err)
	}
	c.closeTimeout, c.confirmTimeout, c.exitTimeout = time.Hour, time.Hour, time.Hour
	t.Cleanup(func() { c.Close() })
	return c
}

func want(t *testing.T, got, wanted error) {
	t.Helper()
	if !errors.Is(got, wanted) {
		t.Fatalf("got %v, want %v", got, wanted)
	}
}

func hold(t *testing.T, c *Client) *Lock {
	t.Helper()
	lock, err := c.Acquire(t.Context(), t.Name(), Try())
	want(t, err, nil)
	return lock
}

// sessionOf waits for a session, because the client replaces one whose node has paused.
func sessionOf(c *Client) *session {
	s, _ := c.await(c.ctx, nil)
	return s.session
}

func nothing(context.Context) error { return nil }

// expire passes the deadline without firing the timer, as a pause of the process does.
func expire(l *lease) { l.ifValid(func() { l.deadline = now() }) }

func TestMinimumHoldWaitsOnlyWithAnOptionForTheWait(t *testing.T) {
	c, atLeast := connect(t), HoldAtLeast(time.Hour)
	hold(t, c)
	limited, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	want(t, c.WithLock(limited, t.Name(), nothing, atLeast), ErrLocked)
	want(t, c.WithLock(limited, t.Name(), nothing, Wait(time.Millisecond), atLeast), ErrWaitTimeout)
	for _, options := range [][]Option{{WaitForever(), atLeast}, {atLeast, Try(), WaitForever()}, {HoldAtLeast(0)}} {
		if r, _ := newRequest([]string{t.Name()}, options); r.hasWaitLimit {
			t.Errorf("a request with %d options waits only for %v", len(options), r.wait)
		}
	}
}

func TestContextReadsTheClock(t *testing.T) {
	for name, hasEnded := range map[string]func(context.Context) bool{
		"Err":   func(ctx context.Context) bool { return ctx.Err() == context.Canceled },
		"Cause": func(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrLost) },
		"Done": func(ctx context.Context) bool {
			select {
			case <-ctx.Done():
				return true
			default:
				return false
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			lock := hold(t, connect(t))
			expire(lock.lease)
			if !hasEnded(lock.Context()) {
				t.Fatal("the context has not ended")
			}
		})
	}
}

// suspend moves the clock as a suspension of the machine does, but no timer.
func suspend(span time.Duration) { skipped.Add(int64(span)) }

func TestSuspensionEndsLock(t *testing.T) {
	lock, other := hold(t, connect(t)), connect(t)
	unread := other.state.Load().lease
	other.newLock(t.Context(), &request{names: []string{"unread"}}, unread, 1, 0)
	suspend(time.Hour)
	want(t, context.Cause(lock.Context()), ErrLost)
	<-unread.ctx.Done()
}

func TestSuspensionWakesKeeper(t *testing.T) {
	c := newClient(Config{TTL: time.Hour})
	suspensions.add(c)
	defer suspensions.remove(c)
	suspend(time.Minute)
	<-c.woken
}

func TestRiskComesAndGoes(t *testing.T) {
	c := connect(t)
	l := newLease(t.Context(), 1, time.Hour, now().Add(21*time.Minute))
	lock := c.newLock(t.Context(), &request{names: []string{"a"}}, l, 1, 0)
	ctx := lock.Context()
	wantOpen := func(signal <-chan struct{}) <-chan struct{} {
		t.Helper()
		select {
		case <-signal:
			t.Fatal("the channel is closed")
		default:
		}
		return signal
	}
	for range 2 {
		<-Safe(ctx)
		atRisk := wantOpen(AtRisk(ctx))
		l.ifValid(func() { l.deadline = now().Add(20 * time.Minute); l.setTimer() })
		<-atRisk
		want(t, ctx.Err(), nil)
		safe := wantOpen(Safe(ctx))
		l.extend(now(), time.Hour)
		<-safe
	}
	lock.lose(Forced)
	<-AtRisk(ctx)
	wantOpen(Safe(ctx))
}

func TestQueriesOutlastOverload(t *testing.T) {
	ctx, c := t.Context(), newClient(Config{TTL: time.Hour, RequestTimeout: time.Hour})
	c.start = func() {}
	s, l := c.newSession(), newLease(ctx, 1, time.Hour, now().Add(time.Hour))
	c.state.Store(&state{session: s, lease: l})
	go func() {
		overloaded := &pb.CallError{Code: uint32(codes.ResourceExhausted), Reason: "overloaded"}
		for range 3 {
			s.dispatch(&pb.ServerMessage{Id: takeIDs(t, s)[0], Message: &pb.ServerMessage_Error{Error: overloaded}})
			s.dispatch(&pb.ServerMessage{Id: takeIDs(t, s)[0]})
		}
	}()
	_, err := c.Check(ctx, "a")
	want(t, err, nil)
	_, err = c.Verify(ctx, "a", 1)
	want(t, err, nil)
	want(t, c.newLock(ctx, &request{names: []string{"a"}}, l, 1, 0).Proclaim(ctx, "new"), nil)
}

// leaseWithLock returns a lease that a deadline ends.
func leaseWithLock(t *testing.T) *lease {
	l := newLease(t.Context(), 1, time.Hour, now().Add(time.Hour))
	l.ifValid(func() { l.locks[1] = &grant{} })
	return l
}

func TestLeaseEndsByItself(t *testing.T) {
	l := leaseWithLock(t)
	l.ifValid(func() { l.deadline = now().Add(time.Millisecond); l.setTimer() })
	<-l.ctx.Done()
}

func TestLapsedLeaseGivesNoLockUntilTimelyWelcome(t *testing.T) {
	c, l := connect(t), newLease(t.Context(), 1, time.Hour, now().Add(time.Hour))
	givesLock := func() bool { return c.newLock(t.Context(), &request{names: []string{"a"}}, l, 1, 0) != nil }
	expire(l)
	l.extend(now(), time.Hour)
	l.resume(now().Add(-31*time.Minute), time.Hour)
	equal(t, l.check(), "")
	equal(t, givesLock(), false)
	sent := now().Add(-20 * time.Minute)
	l.resume(sent, time.Hour)
	equal(t, givesLock(), true)
	equal(t, l.end(), sent.Add(time.Hour))
}

func TestLateRenewalDoesNotReviveLease(t *testing.T) {
	l := leaseWithLock(t)
	expire(l)
	l.extend(now(), time.Hour)
	l.resume(now(), time.Hour)
	if l.check() != Expired || new(Client).newLock(t.Context(), &request{}, l, 1, 0) != nil {
		t.Fatal("the lease is still usable")
	}
}

func TestLostLeaseIsRevokedAfterItsLastRelease(t *testing.T) {
	c := connect(t)
	lock := hold(t, c)
	err := c.WithLock(lock.Context(), t.Name()+"/inner", func(ctx context.Context) error {
		expire(lock.lease)
		return ctx.Err()
	})
	want(t, err, ErrLost)
	want(t, err, context.Canceled)
	for range 3 {
		want(t, c.WithLock(t.Context(), t.Name(), nothing, Try()), ErrLocked)
	}
	want(t, lock.Release(), ErrLost)
	want(t, c.WithLock(t.Context(), t.Name(), nothing), nil)
}

func TestRequestToYieldThatOvertakesItsGrantIsNoticed(t *testing.T) {
	c := connect(t)
	l := newLease(t.Context(), 1, time.Hour, now().Add(time.Hour))
	l.addRequest("open", &request{})
	l.onGrantEvent(&pb.Event{Kind: pb.EventKind_EVENT_KIND_YIELD_ASKED, Token: 1, Lock: "a", Text: "why", SpanMs: 1000})
	leadership := &Leadership{lock: c.newLock(t.Context(), &request{names: []string{"a"}}, l, 1, 0)}
	<-leadership.YieldAsked()
	if got := *leadership.YieldRequest(); got != (YieldRequest{"a", "why", time.Second}) {
		t.Fatalf("got %v", got)
	}
	want(t, leadership.Context().Err(), nil)
}

func TestSameTokenOnAnotherLockProvesNoGrant(t *testing.T) {
	c := connect(t)
	other := hold(t, c)
	lock := c.newLock(t.Context(), &request{names: []string{t.Name() + "/unknown"}}, other.lease, other.token, 0)
	lock.lease.compareSoon()
	<-lock.Context().Done()
	want(t, context.Cause(lock.Context()), ErrLost)
}

func TestLookalikeOfEndedRequestStaysAndCostsOneCancellation(t *testing.T) {
	c := connect(t)
	foreign := hold(t, c)
	l := foreign.lease
	l.ifValid(func() { clear(l.locks) })
	l.noteEnded(&request{id: "ended", task: foreign.request.task, names: foreign.request.names}, 0)
	run := &comparison{Client: c, lease: l, slots: make(chan struct{}, 1)}
	run.compareGrants()
	run.wait()
	equal(t, len(l.endedByClaim()), 0)
	want(t, foreign.Release(), nil)
}

func TestEnclosingLockIsRefusedAtEveryDepth(t *testing.T) {
	c, ctx := connect(t), t.Context()
	for depth := range enclosingMax + 3 {
		lock, err := c.Acquire(ctx, t.Name()+strconv.Itoa(depth))
		want(t, err, nil)
		ctx = lock.Context()
		for _, outer := range []int{0, depth} {
			err = c.WithLock(ctx, t.Name()+strconv.Itoa(outer), nothing)
			if want(t, err, ErrDeadlock); !strings.Contains(err.Error(), "its own Task") {
				t.Fatalf("no remedy at depth %d: %v", depth, err)
			}
		}
	}
	want(t, c.WithLock(ctx, t.Name()+"0", nothing, Task("other"), Wait(time.Millisecond)), ErrWaitTimeout)
}

func TestFilesAreFoundAfterChangeOfDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	want(t, os.WriteFile("secret", []byte("abc"), 0o600), nil)
	config := Config{CAFile: "secret", CertFile: "secret", KeyFile: "secret", TokenFile: "secret"}
	if err := config.complete(); err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for _, path := range []string{config.CAFile, config.CertFile, config.KeyFile, config.TokenFile} {
		_, err := readFile(path)
		want(t, err, nil)
	}
}

func TestPanicReleasesLock(t *testing.T) {
	c := connect(t)
	defer func() {
		want(t, recover().(error), os.ErrInvalid)
		hold(t, c)
	}()
	c.WithLock(t.Context(), t.Name(), func(context.Context) error { panic(os.ErrInvalid) })
}

func TestCancelledFunctionKeepsLockUntilItReturns(t *testing.T) {
	c := connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	err := c.WithLock(ctx, t.Name(), func(ctx context.Context) error {
		cancel()
		want(t, c.WithLock(t.Context(), t.Name(), nothing, Try()), ErrLocked)
		return ctx.Err()
	})
	want(t, err, context.Canceled)
	want(t, c.WithLock(ctx, t.Name(), nothing), context.Canceled)
	hold(t, c)
}

func TestAcquiredLockOutlivesContextOfWait(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	lock, err := connect(t).Acquire(ctx, t.Name())
	cancel()
	want(t, err, nil)
	want(t, lock.Context().Err(), nil)
	want(t, errors.Join(lock.Release(), lock.Release()), nil)
	want(t, lock.Context().Err(), context.Canceled)
}

func TestInvalidTextIsNotSent(t *testing.T) {
	c := connect(t)
	want(t, c.WithLock(t.Context(), "\xff", nothing), ErrInvalid)
	want(t, c.WithLock(t.Context(), t.Name(), nothing, Metadata(nothing)), ErrInvalid)
}

func TestRacingCancellationsLeaveNothingBehind(t *testing.T) {
	c := connect(t)
	var tasks sync.WaitGroup
	for i := range 2000 {
		tasks.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*100*time.Microsecond)
			defer cancel()
			if err := c.WithLock(ctx, t.Name(), nothing); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
		})
	}
	tasks.Wait()
	want(t, c.WithLock(t.Context(), t.Name(), nothing), nil)
}

func TestCloseEndsAllGoroutines(t *testing.T) {
	// Goroutines inherit the label.
	pprof.Do(t.Context(), pprof.Labels("client", "closed"), func(context.Context) {
		c := connect(t)
		want(t, c.WithLock(t.Context(), t.Name(), nothing), nil)
		hold(t, c)
		begun := make(chan struct{})
		go firstError(c.Watch(context.WithoutCancel(t.Context()), Name("idle"), OnBegun(func(uint64) { close(begun) })))
		<-begun
		c.Close()
		if count := c.goroutines.count.Load(); count != 0 {
			t.Errorf("Close has not waited for %d goroutines", count)
		}
	})
	awaitEndOfGoroutines(t, "closed")
}

func awaitEndOfGoroutines(t *testing.T, label string) {
	for ; ; time.Sleep(10 * time.Millisecond) {
		var profile strings.Builder
		want(t, pprof.Lookup("goroutine").WriteTo(&profile, 1), nil)
		if !strings.Contains(profile.String(), strconv.Quote(label)) {
			return
		}
	}
}

func TestCloseLeavesNoMinimumHoldOfUnseenGrant(t *testing.T) {
	for range 20 {
		c := connect(t)
		s := c.state.Load()
		r, _ := newRequest([]string{t.Name()}, []Option{Try(), HoldAtLeast(time.Hour)})
		response, _ := c.call(t.Context(), s.lease.cluster, r.message(s.lease, "id"), nil)
		if response.GetAcquired().GetGranted() == nil {
			t.Fatalf("not granted: %v", response)
		}
		// The cancellation and the revocation both wait for the next session.
		sessionOf(c).end(errNoResponse)
		c.cancel(c.ctx, s.lease, "id", 0)
		want(t, c.Close(), nil)
	}
}
