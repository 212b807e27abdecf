// The driver of this client for the scenarios of all languages. test/interop/clients/driver.ts describes the commands.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"lockmgr"
)

type command struct {
	mode
	behaviour
	Value, Traceparent, Group                 string
	Name, Prefix, Profile, Ticket             *string
	LeaseID                                   *int64 // A negative number becomes too large for the client.
	AfterRevision                             int64
	ID, Watch, Lock                           int
	Op, Endpoints, Owner, Nested              string
	CAFile, CertFile, KeyFile, TokenFile      string
	Token                                     json.RawMessage // A text in connect, and a number in verify.
	TTLMs, ConnectTimeoutMs, RequestTimeoutMs int
	Names                                     []wanted
	Priority                                  int
	Ms, ForMs, ObserverMs, Count              int
	HasObserver, ObserverThrows               bool
	IsWorker, After                           any // Each request has a goroutine of its own.
	LockDelayMs, HoldAtLeastMs                *int
	Reentrant                                 *bool
	WaitMs, Inside, Within                    *int
	HoldAtMostMs, CloseTimeoutMs              *int
	Metadata                                  any
	RecordResult, Throws                      bool
	IsLazy, IsPlain, WithMessage              bool
	HasBrokenCallbacks, HasLogger             bool
	FollowLeader, WaitForRelease, CloseAtOnce *bool
	Workers                                   struct {
		Name  string
		Count int
	}
}

type mode struct {
	Shared         bool
	Limit, Permits *int
}

// wanted is a name, or an object with a name and a mode.
type wanted struct {
	Name string
	mode
}

func (w *wanted) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, &w.Name)
	}
	type object wanted
	return json.Unmarshal(text, (*object)(w))
}

type response map[string]any

// JobFailed is the error of a block whose unlock has Throws.
type JobFailed struct{}

func (*JobFailed) Error() string { return "secret" }

type block struct {
	ctx        context.Context
	leave      func(outcome error) error
	inside     chan func()         // The function of WithLock calls these.
	leadership *lockmgr.Leadership // Only of a campaign.
	lateLoss   chan error          // Only of a lock that is released without waiting.
}

var (
	client                   atomic.Pointer[lockmgr.Client]
	cancels, blocks, readers sync.Map
	isLoggerBroken           atomic.Bool
	disconnections           atomic.Int64
	warningsMutex            sync.Mutex
	warnings                 = []string{}
)

// breakable is the handler of the Logger, which is the only callback of a client without TLS.
type breakable struct{ slog.Handler }

func (b breakable) Handle(ctx context.Context, record slog.Record) error {
	if record.Message == "lockmgr: disconnected" {
		disconnections.Add(1)
	}
	if record.Level >= slog.LevelWarn {
		text := record.Message
		for attribute := range record.Attrs {
			text += " " + attribute.String()
		}
		warningsMutex.Lock()
		warnings = append(warnings, text)
		warningsMutex.Unlock()
	}
	if isLoggerBroken.Load() {
		panic("broken callback")
	}
	return b.Handler.Handle(ctx, record)
}

func main() {
	// With one processor, a busy program competes with the renewals.
	runtime.GOMAXPROCS(1)
	input := json.NewDecoder(os.Stdin)
	input.DisallowUnknownFields()
	for {
		var c command
		if err := input.Decode(&c); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if c.Op == "lead" || c.Op == "share" {
			addLoop(c)
		}
		parent := context.Background()
		if c.Within != nil {
			parent = context.WithoutCancel(contextOf(*c.Within))
			c.Reentrant = cmp.Or(c.Reentrant, new(true))
		} else if c.Inside != nil {
			parent = contextOf(*c.Inside)
		}
		ctx, cancel := context.WithCancel(traced(parent, c.Traceparent))
		cancels.Store(c.ID, cancel)
		go func() {
			r := execute(ctx, c)
			r["id"] = c.ID
			if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
				log.Fatal(err)
			}
		}()
	}
}

func contextOf(id int) context.Context {
	if l := loopOf(id); l != nil {
		return l.latestContext()
	}
	entered, _ := blocks.Load(id)
	return entered.(block).ctx
}

func traced(ctx context.Context, traceparent string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
}

func execute(ctx context.Context, c command) response {
	entered, _ := blocks.Load(c.Lock)
	b, _ := entered.(block)
	switch c.Op {
	case "connect":
		connected, err := connect(ctx, c)
		client.Store(connected)
		return result(err)
	case "lock":
		return enter(ctx, c)
	case "detach":
		ticket, err := client.Load().AcquireDetached(ctx, c.names(), ms(c.ForMs), options(c)...)
		if err != nil {
			return result(err)
		}
		return response{"ticket": ticket}
	case "releaseTicket":
		ended, cancel := context.WithCancel(ctx)
		cancel() // As in a handler whose caller has hung up.
		return result(client.Load().ReleaseTicket(ended, *c.Ticket))
	case "unlock":
		if !c.Throws {
			return result(b.leave(nil))
		}
		failure := &JobFailed{}
		if err := b.leave(failure); err != failure {
			return result(cmp.Or(err, errors.New("WithLock has dropped the error of its function")))
		}
	case "cancel", "stop":
		cancel, _ := cancels.Load(cmp.Or(c.Lock, c.Watch))
		cancel.(context.CancelFunc)()
	case "state":
		return response{"held": b.ctx.Err() == nil}
	case "lost":
		<-b.ctx.Done()
		loss := context.Cause(b.ctx)
		if b.lateLoss != nil && !errors.Is(loss, lockmgr.ErrLost) {
			loss = <-b.lateLoss
		}
		r := response{"reason": result(loss)["reason"]}
		if c.WithMessage {
			r["message"] = result(loss)["message"]
		}
		return r
	case "disconnections":
		return response{"disconnections": disconnections.Load()}
	case "warnings":
		warningsMutex.Lock()
		defer warningsMutex.Unlock()
		logged := warnings
		warnings = []string{}
		return response{"warnings": logged}
	case "observed":
		return response{"observed": takeObserved(c.Count)}
	case "atRisk":
		<-lockmgr.AtRisk(b.ctx)
	case "asked":
		<-lockmgr.YieldAsked(b.ctx)
		y := lockmgr.YieldRequestOf(b.ctx)
		return response{"yielding": response{"lock": y.Lock, "reason": y.Reason, "graceMs": y.Grace.Milliseconds()}}
	case "campaign":
		leadership, err := client.Load().Campaign(ctx, *c.Name, c.Value, timeLimits(c)...)
		if err == nil {
			err = runWorkers(leadership.Context(), c)
		}
		if err != nil {
			return result(err)
		}
		blocks.Store(c.ID, block{ctx: leadership.Context(), leadership: leadership})
		return response{"token": leadership.Token()}
	case "lead":
		work := func(ctx context.Context) error { return loopOf(c.ID).work(ctx, 0) }
		return result(client.Load().RunAsLeader(ctx, *c.Name, c.Value, work, options(c)...))
	case "share":
		return result(client.Load().SharePartitions(ctx, c.Group, c.Count, loopOf(c.ID).work))
	case "behave":
		loopOf(c.Lock).behaviour.Store(&c.behaviour)
	case "runs":
		return loopOf(c.Lock).report()
	case "proclaim":
		return result(b.leadership.Proclaim(ctx, c.Value))
	case "resign":
		_ = b.leadership.Resign(ctx) // It only reports a loss.
	case "watch":
		after := lockmgr.AfterRevision(uint64(c.AfterRevision))
		addReader(ctx, c.ID, client.Load().Watch(ctx, filter(c), after), seenEvent)
	case "observe":
		addReader(ctx, c.ID, client.Load().Observe(ctx, *c.Name), seenLeader)
	case "next":
		next, _ := readers.Load(c.Watch)
		return next.(func() response)()
	case "check":
		return check(ctx, *c.Name)
	case "verify":
		return verify(ctx, *c.Name, uint64(token[int64](c)))
	case "block":
		for start := time.Now(); time.Since(start) < ms(c.Ms); {
		}
	case "close":
		// Only this client also returns an error for what it leaves behind.
		if err := closeClient(c); !errors.Is(err, lockmgr.ErrUnreachable) {
			return result(err)
		}
	default:
		log.Fatalf("unknown op %q", c.Op)
	}
	return response{}
}

func connect(ctx context.Context, c command) (*lockmgr.Client, error) {
	var options []lockmgr.ConnectOption
	if c.FollowLeader != nil && !*c.FollowLeader {
		options = append(options, lockmgr.StayAtNode())
	}
	if c.CloseTimeoutMs != nil {
		options = append(options, lockmgr.CloseTimeout(ms(*c.CloseTimeoutMs)))
	}
	if c.CloseAtOnce != nil {
		options = append(options, lockmgr.CloseAtOnce(*c.CloseAtOnce))
	}
	if c.Reentrant != nil {
		options = append(options, lockmgr.ReentrantByDefault(*c.Reentrant))
	}
	if c.Profile != nil {
		options = append(options, lockmgr.Profile(*c.Profile))
	}
	if c.HasObserver {
		options = append(options, lockmgr.Observer(newObserver(ms(c.ObserverMs), c.ObserverThrows)))
	}
	config := lockmgr.Config{
		Owner: c.Owner, TTL: ms(c.TTLMs), ConnectTimeout: ms(c.ConnectTimeoutMs), RequestTimeout: ms(c.RequestTimeoutMs),
		CAFile: c.CAFile, CertFile: c.CertFile, KeyFile: c.KeyFile, Token: token[string](c),
		TokenFile: c.TokenFile, Logger: slog.New(breakable{slog.Default().Handler()}),
	}
	if c.IsLazy {
		return lockmgr.NewClient(c.Endpoints, config, options...)
	}
	return lockmgr.ConnectWith(ctx, c.Endpoints, config, options...)
}

func closeClient(c command) error {
	if c.Inside == nil {
		return client.Load().Close()
	}
	entered, _ := blocks.Load(*c.Inside)
	closed := make(chan error)
	entered.(block).inside <- func() { closed <- client.Load().Close() }
	return <-closed
}

func token[T any](c command) (value T) {
	if c.Token != nil {
		if err := json.Unmarshal(c.Token, &value); err != nil {
			log.Fatal(err)
		}
	}
	return value
}

func (c command) names() (names []string) {
	for _, lock := range c.Names {
		names = append(names, lock.Name)
	}
	return names
}

func enter(ctx context.Context, c command) response {
	if c.HasBrokenCallbacks {
		isLoggerBroken.Store(true)
	}
	entered, inside, ended := make(chan context.Context), make(chan func()), make(chan error)
	var outcome error // Set before inside is closed.
	stay := func(ctx context.Context) error {
		if err := runWorkers(ctx, c); err != nil {
			return err
		}
		entered <- ctx
		for call := range inside {
			call()
		}
		return outcome
	}
	use := stay
	if c.Nested != "" {
		use = func(ctx context.Context) error { return client.Load().WithLock(ctx, c.Nested, stay) }
	}
	all := options(c)
	var lateLoss chan error
	if c.WaitForRelease != nil && !*c.WaitForRelease {
		lateLoss = make(chan error, 1)
		all = append(all, lockmgr.ReleaseWithoutWaiting(func(err error) { lateLoss <- err }))
	}
	if c.IsPlain {
		lock, err := client.Load().AcquireAll(ctx, c.names(), all...)
		if err != nil {
			return result(err)
		}
		blocks.Store(c.ID, block{ctx: lock.Context(), lateLoss: lateLoss, leave: func(error) error { return lock.Release() }})
		return response{"token": lock.Token()}
	}
	go func() { ended <- client.Load().WithLocks(ctx, c.names(), use, all...) }()
	select {
	case held := <-entered:
		leave := func(err error) error { outcome = err; close(inside); return <-ended }
		blocks.Store(c.ID, block{ctx: held, lateLoss: lateLoss, inside: inside, leave: leave})
		return response{"token": lockmgr.Token(held)}
	case err := <-ended:
		return result(err)
	}
}

func runWorkers(ctx context.Context, c command) error {
	failures := make([]error, c.Workers.Count)
	var workers sync.WaitGroup
	for i := range failures {
		workers.Go(func() {
			failures[i] = client.Load().WithLock(ctx, c.Workers.Name, func(context.Context) error { return nil })
		})
	}
	workers.Wait()
	return errors.Join(failures...)
}

func options(c command) []lockmgr.Option {
	all := slices.Concat([]lockmgr.Option{lockmgr.Priority(c.Priority)}, c.mode.options(), timeLimits(c))
	if c.LockDelayMs != nil {
		all = append(all, lockmgr.LockDelay(ms(*c.LockDelayMs)))
	}
	if c.HoldAtLeastMs != nil {
		all = append(all, lockmgr.HoldAtLeast(ms(*c.HoldAtLeastMs)))
	}
	if c.Reentrant != nil {
		all = append(all, lockmgr.Reentrant(*c.Reentrant))
	}
	if c.RecordResult {
		all = append(all, lockmgr.RecordResult())
	}
	if c.Ticket != nil {
		all = append(all, lockmgr.Ticket(*c.Ticket))
	}
	for _, lock := range c.Names {
		for _, mode := range lock.mode.options() {
			all = append(all, lockmgr.For(lock.Name, mode))
		}
	}
	if c.Metadata != nil {
		all = append(all, lockmgr.Metadata(c.Metadata))
	}
	return all
}

func (m mode) options() (all []lockmgr.Option) {
	if m.Shared {
		all = append(all, lockmgr.Shared())
	}
	if m.Limit != nil || m.Permits != nil {
		all = append(all, lockmgr.Semaphore(*cmp.Or(m.Permits, new(1)), *cmp.Or(m.Limit, new(0))))
	}
	return all
}

func timeLimits(c command) (all []lockmgr.Option) {
	if c.WaitMs != nil {
		all = append(all, lockmgr.Wait(ms(*c.WaitMs)))
	}
	if c.HoldAtMostMs != nil {
		all = append(all, lockmgr.HoldAtMost(ms(*c.HoldAtMostMs)))
	}
	return all
}

func result(err error) response {
	if err == nil {
		return response{}
	}
	var failure *lockmgr.Error
	if !errors.As(err, &failure) {
		log.Fatal(err)
	}
	return response{"error": failure.Code, "message": failure.Message, "reason": failure.Reason, "holder": failure.Holder}
}

func ms(count int) time.Duration { return time.Duration(count) * time.Millisecond }
