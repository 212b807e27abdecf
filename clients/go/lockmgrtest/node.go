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
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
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
	Client         *lockmgr.Client // Connected to Endpoint. Has CloseAtOnce, so the cleanup waits for no function.
	Endpoint       string          // For further clients. CutOff affects all of them.
	DirectEndpoint string          // For clients that stay connected during CutOff.

	t testing.TB
	*service
}

// A service is a node and the relay in front of it.
type service struct {
	host            string // Of the HTTP API, with the port.
	relayed, direct string
	isDev           bool
	isCutOff        atomic.Bool
}

// Start runs `lockmgr serve --dev` until the end of the test. It takes that program from LOCKMGR_SERVER, from
// node_modules or from PATH. If LOCKMGR_TEST_NODE is the HTTP URL of a running node, Start uses that node as it is.
func Start(t testing.TB) *Node {
	t.Helper()
	return connect(t, func() (*service, error) { return openService(t.Cleanup) })
}

// Shared is like Start, but all tests of the process get the same node and endpoints. Only Client ends with the test.
// CutOff and Reset affect all these tests, so a test that calls them must not be parallel.
func Shared(t testing.TB) *Node {
	t.Helper()
	return connect(t, sharedService)
}

// SharedEndpoint returns the Endpoint of [Shared], and starts that node if necessary. It is meant for TestMain.
func SharedEndpoint() (string, error) {
	s, err := sharedService()
	if err != nil {
		return "", err
	}
	return s.relayed, nil
}

// It needs no cleanup, because a node with --dev ends with its parent process.
var sharedService = sync.OnceValues(func() (*service, error) { return openService(func(func()) {}) })

func openService(cleanup func(func())) (s *service, err error) {
	text := os.Getenv("LOCKMGR_TEST_NODE")
	if text == "" {
		if text, err = serve(cleanup); err != nil {
			return nil, err
		}
	}
	address, err := url.Parse(text)
	if err != nil || address.Scheme != "http" || address.Host == "" {
		return nil, fmt.Errorf("LOCKMGR_TEST_NODE must be http://host:port, not %q", text)
	}
	cluster, err := request(address.Host, "/v1/cluster", "")
	if err != nil {
		return nil, err
	}
	s = &service{host: address.Host, isDev: cluster.Node.Dev}
	mapped := address.Query().Get("grpc")
	s.direct = cmp.Or(mapped, net.JoinHostPort(address.Hostname(), strconv.Itoa(cluster.Node.GRPCPort)))
	if _, port, err := net.SplitHostPort(s.direct); err != nil || port == "0" {
		return nil, fmt.Errorf("the gRPC port of %s is unknown: end the URL with ?grpc=host:port", s.host)
	}
	s.relayed, err = startRelay(cleanup, s.direct, &s.isCutOff)
	return s, err
}

func connect(t testing.TB, open func() (*service, error)) *Node {
	t.Helper()
	s, err := open()
	if err != nil {
		t.Fatalf("%v", err)
	}
	config := lockmgr.Config{ConnectTimeout: waitMax}
	client, err := lockmgr.ConnectWith(t.Context(), s.relayed, config, lockmgr.CloseAtOnce(true))
	if err != nil {
		t.Fatalf("cannot connect to the node at %s: %v", s.direct, err)
	}
	n := &Node{Client: client, Endpoint: s.relayed, DirectEndpoint: s.direct, t: t, service: s}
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

func (n *Node) call(path, body string) response {
	n.t.Helper()
	result, err := request(n.host, path, body)
	if err != nil {
		n.t.Fatalf("%v", err)
	}
	return result
}

// request sends a POST if there is a body, and otherwise a GET.
func request(host, path, body string) (result response, err error) {
	var received *http.Response
	if body == "" {
		received, err = httpClient.Get("http://" + host + path)
	} else {
		received, err = httpClient.Post("http://"+host+path, "application/json", strings.NewReader(body))
	}
	if err == nil {
		defer received.Body.Close()
		err = json.NewDecoder(received.Body).Decode(&result)
	}
	if err != nil {
		err = fmt.Errorf("no response from the HTTP API of a node at %s: %w", host, err)
	} else if received.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s failed with status %d: %s", path, received.StatusCode, result.Message)
	}
	return result, err
}
