// Releases without waiting, in orders that a real node rarely produces.

package lockmgr

import (
	"context"
	"testing"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// startWithOpenRelease returns a client, and its release without a response.
func startWithOpenRelease(t *testing.T, onLost func(error)) (*fakeNode, *Client, fakeCall) {
	n := startFakeWith(t, Config{TTL: time.Hour, RequestTimeout: time.Hour})
	c := n.welcome(n.next("hello"))
	want(t, n.request(c, "a", ReleaseWithoutWaiting(onLost))(1).Release(), nil)
	return n, c, n.next("release")
}

func TestRequestThatOvertakesAReleaseIsRepeatedOnce(t *testing.T) {
	held := &pb.AcquireResponse{Result: &pb.AcquireResponse_Held{Held: &pb.Obstacle{Lock: "a"}}}
	n, c, release := startWithOpenRelease(t, nil)
	result := make(chan error)
	go func() { result <- c.WithLock(t.Context(), "a", nothing, Try()) }()
	first := n.next("acquire")
	first.reply(held)
	release.reply(&pb.ReleaseResponse{})
	second := n.next("acquire")
	second.reply(held)
	want(t, <-result, ErrLocked)
	if first.GetAcquire().RequestId == second.GetAcquire().RequestId {
		t.Fatal("the service would repeat its first response")
	}
}

// After a move, the service repeats its responses in any order.
func TestTimeoutThatArrivesAfterAReleaseIsStillRepeated(t *testing.T) {
	timeout := &pb.WaitEnded{Reason: pb.WaitEnd_WAIT_END_TIMEOUT}
	n, c, release := startWithOpenRelease(t, nil)
	result := make(chan error, 1)
	go func() { result <- c.WithLock(t.Context(), "a", nothing, Wait(time.Hour)) }()
	call := n.next("acquire")
	release.reply(&pb.ReleaseResponse{})
	c.unsettled().wait(t.Context())
	call.reply(&pb.AcquireResponse{Result: &pb.AcquireResponse_WaitEnded{WaitEnded: timeout}})
	n.next("acquire").reply(&pb.AcquireResponse{Result: &pb.AcquireResponse_WaitEnded{WaitEnded: timeout}})
	want(t, <-result, ErrWaitTimeout)
}

func TestQueryWaitsForAReleaseWhoseLossIsReportedLate(t *testing.T) {
	lost := make(chan error, 1)
	n, c, release := startWithOpenRelease(t, func(err error) { lost <- err; panic("broken") })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := c.Check(ctx, "a")
	want(t, err, ErrAborted)
	release.reply(&pb.ReleaseResponse{How: pb.Ending_ENDING_FORCED})
	want(t, <-lost, ErrLost)
	go c.Verify(t.Context(), "a", 1)
	n.next("verify") // No check precedes it.
}
