// A TCP relay on loopback that can fall silent: it then passes nothing on, and refuses nothing.

package lockmgrtest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// startRelay returns the endpoint of a relay. It passes cleanup a function that ends the relay and all its goroutines.
func startRelay(cleanup func(func()), target string, isSilent *atomic.Bool) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("cannot listen on loopback: %w", err)
	}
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
					running.Go(func() { pass(node, client, isSilent) })
					pass(client, node, isSilent)
				}
			})
		}
	})
	cleanup(func() {
		listener.Close()
		cancel()
		isSilent.Store(false)
		running.Wait()
	})
	return listener.Addr().String(), nil
}

func pass(source, target net.Conn, isSilent *atomic.Bool) {
	defer source.Close()
	defer target.Close()
	// A connection that was used in the silence ends with it. Otherwise old requests could arrive after a reset.
	for buffer := make([]byte, 32<<10); ; {
		size, err := source.Read(buffer)
		if err != nil || isSilent.Load() {
			break
		}
		_, _ = target.Write(buffer[:size]) // If it fails, the other direction ends the connection.
	}
	for isSilent.Load() {
		time.Sleep(pause)
	}
}
