// A TCP relay on loopback that can fall silent: it then passes nothing on, and refuses nothing.

package lockmgrtest

import (
	"context"
	"net"
	"sync"
	"testing"
)

type relay struct {
	endpoint string
	changed  *sync.Cond // Its mutex guards isSilent.
	isSilent bool
}

// startRelay ends the relay and all its goroutines with the test.
func startRelay(t testing.TB, target string) *relay {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("cannot listen on loopback: %v", err)
	}
	r := &relay{endpoint: listener.Addr().String(), changed: sync.NewCond(&sync.Mutex{})}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer client.Close()
				if node, err := new(net.Dialer).DialContext(ctx, "tcp", target); err == nil {
					defer context.AfterFunc(ctx, func() { client.Close(); node.Close() })()
					running.Go(func() { r.copy(node, client) })
					r.copy(client, node)
				}
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		cancel()
		r.setSilent(false)
		running.Wait()
	})
	return r
}

func (r *relay) setSilent(isSilent bool) {
	r.changed.L.Lock()
	defer r.changed.L.Unlock()
	r.isSilent = isSilent
	r.changed.Broadcast()
}

// awaitPassing returns when the relay is not silent, and reports whether it had to wait.
func (r *relay) awaitPassing() (hasWaited bool) {
	r.changed.L.Lock()
	defer r.changed.L.Unlock()
	for ; r.isSilent; hasWaited = true {
		r.changed.Wait()
	}
	return hasWaited
}

func (r *relay) copy(source, target net.Conn) {
	defer source.Close()
	defer target.Close()
	buffer := make([]byte, 32<<10)
	for {
		size, err := source.Read(buffer)
		// A connection that was used in the silence ends with it. Otherwise old requests could arrive after a reset.
		if r.awaitPassing() || err != nil {
			return
		}
		if _, err := target.Write(buffer[:size]); err != nil {
			return
		}
	}
}
