// The blocks that closing waits for. A block is a running function of WithLock. One that closes the client itself is
// a caller: its Close must wait neither for it nor for another caller (E5).

package lockmgr

import (
	"context"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

type blocks struct {
	mu      sync.Mutex
	running map[*Lock]bool // True for a caller.
	callers int            // In running.
	changed chan struct{}  // Wakes the goroutine of the closing.
}

// A witness tells which goroutine has created it. Close has no context, so only a stack trace shows where a call comes
// from. A trace for each block would take a fifth of the client's CPU time. So a witness is an idle goroutine, which
// reads its own trace only if Close asks. The id only decides when Close returns, never when a lock is released.
type witness struct {
	line chan string // Carries one question and its answer. Nil when the goroutine ends.
	id   string
}

func newWitness() *witness {
	line := make(chan string)
	go func() {
		if _, isAsked := <-line; isAsked {
			_, rest, _ := strings.Cut(string(debug.Stack()), " in goroutine ") // "created by f in goroutine 7"
			id, _, _ := strings.Cut(rest, "\n")
			line <- id
		}
	}()
	return &witness{line: line}
}

func (w *witness) creator() string {
	if w.line != nil {
		w.line <- ""
		w.id, w.line = <-w.line, nil
	}
	return w.id
}

func (w *witness) dismiss() {
	if w != nil && w.line != nil {
		close(w.line)
		w.line = nil
	}
}

func (b *blocks) change(apply func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	apply()
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

// add must be called in the goroutine of the block.
func (b *blocks) add(lock *Lock) {
	b.change(func() { b.running[lock], lock.witness = false, newWitness() })
}

func (b *blocks) remove(lock *Lock) (wasLastCaller bool) {
	b.change(func() {
		if b.running[lock] {
			b.callers--
			wasLastCaller = len(b.running) == 1
		}
		delete(b.running, lock)
		lock.witness.dismiss()
	})
	return wasLastCaller
}

func (b *blocks) has(g *grant) bool {
	entries := g.openEntries()
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(entries, func(lock *Lock) bool {
		_, isRunning := b.running[lock]
		return isRunning
	})
}

// markCallers marks the blocks of ctx and of this goroutine, and those around them. It reports whether there are any.
func (b *blocks) markCallers(ctx context.Context) (isInside bool) {
	mark := func(ctx context.Context) {
		for lock := range locksOf(ctx) {
			isCaller, isRunning := b.running[lock]
			if isInside = isInside || isRunning; isRunning && !isCaller {
				b.running[lock] = true
				b.callers++
			}
		}
	}
	id := newWitness().creator()
	b.change(func() {
		mark(ctx)
		for lock := range b.running {
			if lock.witness.creator() == id {
				mark(lock.ctx)
			}
		}
	})
	return isInside
}

// await waits until the blocks have ended, or ctx has. It returns the grants of those that still run.
func (b *blocks) await(ctx context.Context, exceptCallers bool) (running []*grant) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for ctx.Err() == nil && len(b.running) > 0 && !(exceptCallers && len(b.running) == b.callers) {
		b.mu.Unlock()
		select {
		case <-b.changed:
		case <-ctx.Done():
		}
		b.mu.Lock()
	}
	for lock := range b.running {
		running = append(running, lock.grant)
	}
	return running
}
