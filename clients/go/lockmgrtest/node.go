// Package lockmgrtest runs a real node for the tests of a program that takes locks.
//
//	node := lockmgrtest.Start(t)
//	go runJob(node.Client)
//	…
//	node.TakeAway("nightly-report")
package lockmgrtest

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lockmgr"
	"lockmgr/internal/contextkey"
)

const waitMax, pause = 30 * time.Second, 10 * time.Millisecond

// WithToken returns a context for which [lockmgr.Token] returns token. It needs no node, and holds no lock.
func WithToken(ctx context.Context, token uint64) context.Context {
	return context.WithValue(ctx, contextkey.Lock{}, token)
}

// A Node is the node of one test. TakeAway and Reset fail that test with Fatal, so call them from its goroutine.
type Node struct {
	Client   *lockmgr.Client // Has the default settings, and is connected to Endpoint.
	Endpoint string          // For further clients. CutOff affects all of them.

	t        testing.TB
	host     string // Of the HTTP API, with the port.
	isDev    bool
	isCutOff atomic.Bool
}

// Start runs `lockmgr serve --dev` until the end of the test. It takes that program from LOCKMGR_SERVER, from
// node_modules or from PATH. If LOCKMGR_TEST_NODE is the HTTP URL of a running node, Start uses that node as it is.
func Start(t testing.TB) *Node {
	t.Helper()
	text := os.Getenv("LOCKMGR_TEST_NODE")
	if text == "" {
		text = serve(t)
	}
	address, err := url.Parse(text)
	if err != nil || address.Scheme != "http" || address.Host == "" {
		t.Fatalf("LOCKMGR_TEST_NODE must be http://host:port, not %q", text)
	}
	n := &Node{t: t, host: address.Host}
	state := n.call("/v1/cluster", "").Node
	mapped := address.Query().Get("grpc")
	target := cmp.Or(mapped, net.JoinHostPort(address.Hostname(), strconv.Itoa(state.GRPCPort)))
	if _, port, err := net.SplitHostPort(target); err != nil || port == "0" {
		t.Fatalf("the gRPC port of %s is unknown: end the URL with ?grpc=host:port", n.host)
	}
	n.isDev, n.Endpoint = state.Dev, startRelay(t, target, &n.isCutOff)
	if n.Client, err = lockmgr.Connect(t.Context(), n.Endpoint, lockmgr.Config{ConnectTimeout: waitMax}); err != nil {
		t.Fatalf("cannot connect to the node at %s: %v", target, err)
	}
	t.Cleanup(func() {
		n.Reconnect()
		_ = n.Client.Close() // If the node does not confirm it, the lease expires.
	})
	return n
}

// TakeAway force-releases a held lock. It returns when the lock is free, or a waiter has it. The holder learns it soon
// after.
func (n *Node) TakeAway(lock string) {
	n.t.Helper()
	tokens := n.force(lock).Tokens
	if len(tokens) == 0 {
		n.t.Fatalf("cannot take away lock %q: it is not held", lock)
	}
	// A higher token is that of a waiter, which has had the lock in the meantime.
	isOld := func(d delay) bool { return d.Token <= slices.Max(tokens) }
	for start := time.Now(); slices.ContainsFunc(n.call(pathOf(lock), "").Lock.Delays, isOld); time.Sleep(pause) {
		if time.Since(start) > waitMax {
			n.t.Fatalf("lock %q still has a lock-delay after %v: use a node with --dev", lock, waitMax)
		}
	}
}

// CutOff makes Endpoint silent, so that its clients lose their locks within their TTL.
func (n *Node) CutOff() { n.isCutOff.Store(true) }

// Reconnect ends CutOff. The clients connect again by themselves.
func (n *Node) Reconnect() { n.isCutOff.Store(false) }

// Reset reconnects, and ends all locks, waits, lock-delays and minimum holds, also those of other tests on this node.
// It refuses a node that was not started with --dev.
func (n *Node) Reset() {
	n.t.Helper()
	if !n.isDev {
		n.t.Fatalf("cannot reset the node at %s: it was not started with --dev", n.host)
	}
	n.Reconnect()
	for start := time.Now(); ; time.Sleep(pause) {
		locks := n.call("/v1/locks", "").Locks
		if len(locks) == 0 {
			return
		} else if time.Since(start) > waitMax {
			n.t.Fatalf("cannot reset the node in %v: a client still acquires %q", waitMax, locks[0].Name)
		}
		for _, lock := range locks {
			if lock.QueueLength == 0 { // Otherwise a waiter would get the lock.
				n.force(lock.Name)
				continue
			}
			for _, waiter := range n.call(pathOf(lock.Name)+"/waiters", "").Waiters {
				n.call("/v1/requests/"+escape(waiter.Request)+":cancel", `{"listed":true}`)
			}
		}
	}
}

// force gives the reason with which a node with --dev also ends the lock-delays.
func (n *Node) force(lock string) response {
	n.t.Helper()
	return n.call(pathOf(lock)+":forceRelease", `{"reason":"taken away by a test"}`)
}

func pathOf(lock string) string { return "/v1/locks/" + escape(lock) }

// escape also encodes colons, which url.PathEscape does not.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

type delay struct{ Token uint64 }

// response has the fields that this package reads, of all routes.
type response struct {
	Message string
	Node    struct {
		Dev      bool
		GRPCPort int `json:"grpc_port"`
	}
	Tokens []uint64
	Lock   struct{ Delays []delay }
	Locks  []struct {
		Name        string
		QueueLength int `json:"queue_length"`
	}
	Waiters []struct{ Request string }
}

// Unlike the default client, this one uses no proxy, and leaves no goroutine behind.
var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: waitMax}

// call sends a POST if there is a body, and otherwise a GET.
func (n *Node) call(path, body string) (result response) {
	n.t.Helper()
	var received *http.Response
	var err error
	if body == "" {
		received, err = httpClient.Get("http://" + n.host + path)
	} else {
		received, err = httpClient.Post("http://"+n.host+path, "application/json", strings.NewReader(body))
	}
	if err == nil {
		defer received.Body.Close()
		err = json.NewDecoder(received.Body).Decode(&result)
	}
	if err != nil {
		n.t.Fatalf("no response from the HTTP API of a node at %s: %v", n.host, err)
	} else if received.StatusCode != http.StatusOK {
		n.t.Fatalf("%s failed with status %d: %s", path, received.StatusCode, result.Message)
	}
	return result
}
