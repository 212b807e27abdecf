// The commands for RunAsLeader and SharePartitions, and the work that they run.

package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lockmgr"
)

const stepTime = 20 * time.Millisecond

type behaviour struct {
	Fails            []int
	Returns, Lingers bool
}

type loop struct {
	behaviour atomic.Pointer[behaviour]
	mu        sync.Mutex
	runs      []*run
}

type run struct {
	ctx       context.Context
	partition int
	hasEnded  atomic.Bool
}

var loops sync.Map

// addLoop must precede the next command, which may already name the loop.
func addLoop(c command) {
	l := &loop{}
	l.behaviour.Store(&c.behaviour)
	loops.Store(c.ID, l)
}

// loopOf returns nil for the id of any other command.
func loopOf(id int) *loop {
	stored, _ := loops.Load(id)
	l, _ := stored.(*loop)
	return l
}

func (l *loop) work(ctx context.Context, partition int) error {
	r := &run{ctx: ctx, partition: partition}
	defer r.hasEnded.Store(true)
	l.mu.Lock()
	l.runs = append(l.runs, r)
	l.mu.Unlock()
	for ctx.Err() == nil {
		if b := l.behaviour.Load(); slices.Contains(b.Fails, partition) {
			return errors.New("broken work")
		} else if b.Returns {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(stepTime):
		}
	}
	for l.behaviour.Load().Lingers {
		time.Sleep(stepTime)
	}
	return ctx.Err()
}

func (l *loop) latestContext() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.runs[len(l.runs)-1].ctx
}

func (l *loop) report() response {
	l.mu.Lock()
	defer l.mu.Unlock()
	runs := []response{}
	for _, r := range l.runs {
		runs = append(runs, response{
			"partition": r.partition, "token": lockmgr.Token(r.ctx),
			"hasEnded": r.hasEnded.Load(), "mustStop": r.ctx.Err() != nil,
		})
	}
	return response{"runs": runs}
}
