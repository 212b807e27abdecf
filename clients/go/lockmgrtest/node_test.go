// These tests need LOCKMGR_SERVER, and a node without --dev in LOCKMGR_HTTP.

package lockmgrtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"lockmgr"
)

// fatalRecorder keeps the message of Fatalf, instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func failsWith(t *testing.T, want string, use func(testing.TB)) {
	t.Helper()
	recorder, done := &fatalRecorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		use(recorder)
	}()
	if <-done; !strings.Contains(recorder.message, want) {
		t.Fatalf("got the failure %q, want %q", recorder.message, want)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func requireFree(t *testing.T, node *Node, names ...string) {
	t.Helper()
	for _, name := range names {
		if state := must(node.Client.Check(t.Context(), name)); len(state.Holders)+len(state.Delays)+state.QueueLength > 0 {
			t.Fatalf("not free: %+v", state)
		}
	}
}

// enqueue returns when a request waits for the lock. The channel receives its result.
func enqueue(t *testing.T, node *Node, name string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := node.Client.Acquire(t.Context(), name)
		result <- err
	}()
	for must(node.Client.Check(t.Context(), name)).QueueLength == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	return result
}

func TestNewNodeIssuesHigherTokensThanAnEarlierOne(t *testing.T) {
	earlier := must(Start(t).Client.Acquire(t.Context(), "report")).Token()
	if later := must(Start(t).Client.Acquire(t.Context(), "report")).Token(); later <= earlier {
		t.Fatalf("the token %d follows %d", later, earlier)
	}
}

func TestWithTokenNeedsNoNode(t *testing.T) {
	if ctx := WithToken(t.Context(), 7); lockmgr.Token(ctx) != 7 || lockmgr.YieldAsked(ctx) != nil {
		t.Fatalf("got the token %d", lockmgr.Token(ctx))
	}
}

func TestTakeAwayFreesTheLockOrLeavesItToAWaiter(t *testing.T) {
	t.Parallel()
	node, name := Start(t), "a/b 100%+ü?#:verify"
	ctx := WithToken(t.Context(), 1<<40)
	lock := must(node.Client.Acquire(ctx, name, lockmgr.LockDelay(time.Minute), lockmgr.HoldAtLeast(time.Hour)))
	if token := lockmgr.Token(lock.Context()); token != lock.Token() {
		t.Fatalf("the token %d hides that of the lock", token)
	}
	node.TakeAway(name)
	requireFree(t, node, name)
	if <-lock.Context().Done(); !errors.Is(context.Cause(lock.Context()), lockmgr.ErrLost) {
		t.Fatal(context.Cause(lock.Context()))
	}

	must(node.Client.Acquire(ctx, name, lockmgr.LockDelay(time.Minute)))
	waiter := enqueue(t, node, name)
	node.TakeAway(name)
	if err := <-waiter; err != nil || len(must(node.Client.Check(ctx, name)).Holders) != 1 {
		t.Fatalf("the waiter does not hold the lock: %v", err)
	}
}

func TestTakeAwayDoesNotWaitForTheHoldOfAWaiter(t *testing.T) {
	t.Parallel()
	node, ctx := Start(t), t.Context()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.host})
	proxy.ModifyResponse = func(response *http.Response) error {
		if response.Request.Method == http.MethodPost {
			must(node.Client.Acquire(ctx, "job", lockmgr.HoldAtLeast(time.Hour))).Release()
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	defer server.Close()
	node.host = server.Listener.Addr().String()
	must(node.Client.Acquire(ctx, "job"))
	if node.TakeAway("job"); len(must(node.Client.Check(ctx, "job")).Delays) != 1 {
		t.Fatal("the minimum hold has ended")
	}
}

func TestCutOffAndReset(t *testing.T) {
	t.Parallel()
	node, ctx := Start(t), t.Context()
	client := must(lockmgr.Connect(ctx, node.Endpoint, lockmgr.Config{TTL: time.Second, ConnectTimeout: startMax}))
	lock := must(client.Acquire(ctx, "job"))
	node.CutOff()
	<-lock.Context().Done()
	connection := must(net.Dial("tcp", node.Endpoint))
	defer connection.Close()
	connection.SetDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := connection.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the endpoint is not silent: %v", err) // A node would send its HTTP/2 settings.
	}
	node.Reconnect()
	must(client.Acquire(ctx, "job"))
	client.Close()

	must(node.Client.Acquire(ctx, "delay", lockmgr.LockDelay(time.Minute)))
	must(node.Client.Acquire(ctx, "hold", lockmgr.HoldAtLeast(time.Hour))).Release()
	must(node.Client.Acquire(ctx, "queue"))
	waiter := enqueue(t, node, "queue")
	node.CutOff()
	node.Reset()
	if <-waiter == nil {
		t.Fatal("the waiter has got the lock")
	}
	requireFree(t, node, "job", "delay", "hold", "queue")
}

func TestAClientOfTheDirectEndpointTakesOverFromOneThatIsCutOff(t *testing.T) {
	node, ctx := Shared(t), t.Context()
	first := must(lockmgr.Connect(ctx, node.Endpoint, lockmgr.Config{TTL: time.Second, ConnectTimeout: startMax}))
	defer first.Close()
	lock := must(first.Acquire(ctx, "takeover"))
	node.CutOff()
	defer node.Reconnect()
	second := must(lockmgr.Connect(ctx, node.DirectEndpoint, lockmgr.Config{ConnectTimeout: startMax}))
	defer second.Close()
	if next := must(second.Acquire(ctx, "takeover")); next.Token() <= lock.Token() {
		t.Fatalf("the token %d follows %d", next.Token(), lock.Token())
	}
	<-lock.Context().Done()
}

func TestOneClientServesAllTestsOfTheSharedNode(t *testing.T) {
	endpoint := must(SharedEndpoint())
	application := must(lockmgr.Connect(t.Context(), endpoint, lockmgr.Config{TTL: startMax, ConnectTimeout: startMax}))
	defer application.Close()
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			node := Shared(t)
			if node.Endpoint != endpoint {
				t.Fatalf("got the endpoint %s, want %s", node.Endpoint, endpoint)
			}
			lock := must(application.Acquire(t.Context(), name))
			node.TakeAway(name)
			<-lock.Context().Done()
			node.CutOff()
		})
	}
}

func TestTheCleanupReleasesTheLockOfAFunctionThatStillRuns(t *testing.T) {
	node, started := Shared(t), make(chan struct{})
	t.Run("test", func(inner *testing.T) {
		go Shared(inner).Client.WithLock(t.Context(), "left", func(context.Context) error {
			close(started)
			<-t.Context().Done()
			return nil
		}, lockmgr.LockDelay(time.Hour)) // It would follow an expiry.
		<-started
	})
	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	must(node.Client.Acquire(ctx, "left"))
}

func TestARunningNodeNeedsNoServerAndRefusesAReset(t *testing.T) {
	address := os.Getenv("LOCKMGR_HTTP")
	t.Setenv("LOCKMGR_SERVER", "/missing")
	t.Setenv("LOCKMGR_TEST_NODE", address)
	node := Start(t)
	t.Setenv("LOCKMGR_TEST_NODE", address+"?grpc="+node.Endpoint)
	lock := must(Start(t).Client.Acquire(t.Context(), "go-kit"))
	failsWith(t, "not started with --dev", func(t testing.TB) { Start(t).Reset() })
	node.TakeAway("go-kit")
	<-lock.Context().Done()
	failsWith(t, "it is not held", func(t testing.TB) { Start(t).TakeAway("go-kit") })
	t.Setenv("LOCKMGR_TEST_NODE", "localhost:8080")
	failsWith(t, "must be http://host:port", func(t testing.TB) { Start(t) })
}

func TestTheServerIsFoundByVariableThenNodeModulesThenPath(t *testing.T) {
	project := t.TempDir()
	t.Chdir(must(os.MkdirTemp(project, "below")))
	t.Setenv("PATH", filepath.Join(project, "bin"))
	t.Setenv("LOCKMGR_SERVER", "")
	failsWith(t, "unpack its archive", func(t testing.TB) { Start(t) })
	for _, place := range []string{"bin/lockmgr", "node_modules/.bin/lockmgr", "named"} {
		path := filepath.Join(project, place)
		script := []byte("#!/bin/sh\necho failure of " + place + " >&2\n")
		must(0, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, script, 0o755)))
		if place == "named" {
			t.Setenv("LOCKMGR_SERVER", path)
		}
		failsWith(t, "failure of "+place, func(t testing.TB) { Start(t) })
	}
}

func TestTheNodeEndsWithItsTest(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	t.Run("test", func(t *testing.T) {
		if Start(t).CutOff(); len(must(os.ReadDir(temporary))) == 0 {
			t.Fatal("the node has no directory")
		}
	})
	if left := must(os.ReadDir(temporary)); len(left) > 0 {
		t.Fatalf("the node has left %v", left)
	}
}
