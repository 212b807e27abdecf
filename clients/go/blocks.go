// The blocks that closing waits for. A block is a running function of WithLock. One that closes the client itself is
// a caller: its Close must wait neither for it nor for another caller (E5).

package lockmgr

import (
	"context"
	"maps"
	"runtime"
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

// goroutineID reads the first line of a stack trace, "goroutine 7 [running]:". Close has no context, and Go has no
// other way to tell where a call comes from. The id only decides when Close returns, never when a lock is released.
func goroutineID() string {
	var trace [32]byte
	id, _, _ := strings.Cut(strings.TrimPrefix(string(trace[:runtime.Stack(trace[:], false)]), "goroutine "), " ")
	return id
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
	lock.goroutine = goroutineID()
	b.change(func() { b.running[lock] = false })
}

func (b *blocks) remove(lock *Lock) (wasLastCaller bool) {
	b.change(func() {
		if b.running[lock] {
			b.callers--
			wasLastCaller = len(b.running) == 1
		}
		delete(b.running, lock)
	})
	return wasLastCaller
}

func (b *blocks) has(lock *Lock) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, isRunning := b.running[lock]
	return isRunning
}

// markCallers marks the blocks of ctx and of this goroutine, and those around them. It reports whether there are any.
func (b *blocks) markCallers(ctx context.Context) (isInside bool) {
	mark := func(ctx context.Context) {
		for lock, ok := ctx.Value(lockKey{}).(*Lock); ok; lock, ok = lock.parent.Value(lockKey{}).(*Lock) {
			isCaller, isRunning := b.running[lock]
			if isInside = isInside || isRunning; isRunning && !isCaller {
				b.running[lock] = true
				b.callers++
			}
		}
	}
	id := goroutineID()
	b.change(func() {
		mark(ctx)
		for lock := range b.running {
			if lock.goroutine == id {
				mark(lock.ctx)
			}
		}
	})
	return isInside
}

// await waits until the blocks have ended, or ctx has. It returns the locks of those that still run.
func (b *blocks) await(ctx context.Context, exceptCallers bool) []*Lock {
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
	return slices.Collect(maps.Keys(b.running))
}
