// Package lockmgr is a client of the lockmgr lock service.
//
//	err := client.WithLock(ctx, "nightly-report", func(ctx context.Context) error {
//		return buildReport(ctx, lockmgr.Token(ctx))
//	})
//
// The client renews its locks in the background, and continues with another node if one fails. If it cannot renew a
// lock, the context of the lock ends before the service can give the lock to another client.
package lockmgr

//go:generate ../../node_modules/.bin/buf generate

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	pb "lockmgr/generated/lockmgrv1"
)

// Version is the version of this package.
const Version = "0.14.0"

// Together, these leave room for renewals within the 10000 open calls of a session.
const (
	requestsMax   = 9000
	backgroundMax = 500
)

// A Client holds locks under one lease. It is safe for concurrent use, and its goroutines exclude each other.
type Client struct {
	config     Config
	state      atomic.Pointer[state]
	open       context.Context // Ends when Close begins.
	beginClose context.CancelFunc
	ctx        context.Context // Ends when the closing is complete.
	stop       context.CancelCauseFunc
	start      func() // Starts the keeper, once.
	closing    closing
	blocks     blocks
	acquiring  sync.RWMutex   // Each request holds it for reading, so that Close can wait for all of them.
	cancels    sync.WaitGroup // The cancellations that the service has not confirmed.
	requests   chan struct{}  // A semaphore for requestsMax.
	background chan struct{}  // A semaphore for backgroundMax.
	woken      chan struct{}  // Has an item while the keeper must run its checks.
	silence    silence
	origins    origins
	goroutines goroutines
	logCalls   atomic.Int64
	latestLog  atomic.Pointer[chan struct{}] // Closed when the Logger has returned.
	watches    atomic.Int64                  // The open ones.

	profile       *string // Nil unless the program asks for one.
	isReentrant   bool
	staysAtNode   bool
	closesAtOnce  bool
	isStarting    atomic.Bool                // From NewClient until there is a session, or each route has failed.
	latestRelease atomic.Pointer[settlement] // Of those that the program does not wait for.

	observations *observations // Nil without an observer.

	patience       time.Duration // How long a node may take before the client also tries another one.
	closeTimeout   time.Duration // How long Close waits for blocks.
	confirmTimeout time.Duration // How long it waits for the next confirmed release or cancellation.
	exitTimeout    time.Duration // How long it then waits for goroutines, which a Logger or a file can block.
}

// Connect connects to the service and opens a lease, which the client renews automatically. Share one client per
// process.
//
// The endpoints are the gRPC addresses of all nodes, as "host:port,host:port". The [Config] sets the lease TTL,
// timeouts, TLS and credentials; its zero value selects the defaults. The context only limits this call: the client
// works until [Client.Close]. Errors include [ErrUnreachable], [ErrNoQuorum], [ErrUnauthenticated] and [ErrInvalid].
//
//	client, err := lockmgr.Connect(ctx, "localhost:9090", lockmgr.Config{TTL: 30 * time.Second})
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//
// A busy client moves to the cluster's leader, if that is an endpoint in its node's region. For a [Profile] or another
// [ConnectOption], use [ConnectWith].
func Connect(ctx context.Context, endpoints string, config Config) (*Client, error) {
	return ConnectWith(ctx, endpoints, config)
}

// A ConnectOption changes [ConnectWith] or [NewClient].
type ConnectOption func(*Client)

// StayAtNode keeps the client at its node until that fails, instead of moving to the leader.
func StayAtNode() ConnectOption { return func(c *Client) { c.staysAtNode = true } }

// ConnectWith is [Connect] with options.
func ConnectWith(ctx context.Context, endpoints string, config Config, options ...ConnectOption) (*Client, error) {
	c, _, err := configure(endpoints, config, options)
	if err != nil {
		return nil, err
	}
	c.start()
	limited, cancel := context.WithTimeout(ctx, cmp.Or(c.config.ConnectTimeout, defaultTimeout))
	defer cancel()
	_, err = c.await(limited, func(s *state) bool {
		return s.isRefused && (c.config.ConnectTimeout == 0 || s.outage.Code != ErrUnreachable)
	})
	if err == nil {
		return c, nil
	}
	c.stop(errClosed)
	c.goroutines.wait(c.exitTimeout)
	if ctx.Err() != nil {
		return nil, newError(ErrAborted, "stopped connecting (%s): %w", err.Message, ctx.Err())
	}
	return nil, err
}

// NewClient is [ConnectWith] without waiting for the service. It only checks the arguments and the files that they
// name. The client connects at the first call that needs the service. Until it succeeds, calls behave as in any outage.
func NewClient(endpoints string, config Config, options ...ConnectOption) (*Client, error) {
	c, nodes, err := configure(endpoints, config, options)
	if err != nil {
		return nil, err
	}
	if _, err := c.config.headers(); err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if _, err := c.config.transport(node); err != nil {
			return nil, err
		}
	}
	c.isStarting.Store(true)
	return c, nil
}

// configure returns a client that has no goroutine yet.
func configure(endpoints string, config Config, options []ConnectOption) (*Client, []endpoint, *Error) {
	if err := config.complete(); err != nil {
		return nil, nil, err
	}
	c := newClient(config)
	for _, option := range options {
		option(c)
	}
	if c.profile != nil {
		listed, err := c.config.useProfile(*c.profile)
		if err != nil {
			return nil, nil, err
		}
		endpoints = cmp.Or(endpoints, listed)
	}
	nodes, err := c.config.parseEndpoints(endpoints)
	c.start = sync.OnceFunc(func() { c.goroutines.start(func() { (&keeper{Client: c}).run(nodes) }) })
	return c, nodes, cmp.Or(err, checkRange("CloseTimeout", c.closeTimeout, 0, spanMax))
}

func newClient(config Config) *Client {
	c := &Client{
		config: config, patience: min(max(config.TTL/6, 300*time.Millisecond), 3*time.Second),
		closeTimeout: defaultTimeout, confirmTimeout: min(config.RequestTimeout, 3*time.Second), exitTimeout: time.Second,
		requests: make(chan struct{}, requestsMax), woken: make(chan struct{}, 1),
		background: make(chan struct{}, backgroundMax),
		blocks:     blocks{running: map[*Lock]bool{}, changed: make(chan struct{}, 1)},
		closing:    closing{onlyCallersLeft: make(chan struct{}), done: make(chan struct{})},
	}
	c.silence.wakeKeeper = c.wakeKeeper
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	c.open, c.beginClose = context.WithCancel(c.ctx)
	c.closing.patient, c.closing.giveUp = context.WithCancelCause(c.ctx)
	c.state.Store(&state{outage: errNoResponse, replaced: make(chan struct{})})
	return c
}

// LeaseID returns the id of the client's lease, or 0 before the first one. After the lease is lost, the id changes when
// there is a new one.
func (c *Client) LeaseID() uint64 {
	if l := c.state.Load().lease; l != nil {
		return l.id
	}
	return 0
}

// admit counts a call of the program until done is called. The context of the call also ends when Close begins.
func (c *Client) admit(ctx context.Context) (admitted context.Context, done func(), err *Error) {
	if c.open.Err() != nil {
		return nil, nil, errClosed
	}
	c.start()
	select {
	case c.requests <- struct{}{}:
	default:
		return nil, nil, newError(ErrOverloaded, "too many open requests on this client (limit %d)", requestsMax)
	}
	admitted, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(c.open, func() { cancel(errClosed) })
	return admitted, func() {
		stop()
		cancel(nil)
		<-c.requests
	}, nil
}

// interruption returns an error if the program has closed the client or ended ctx.
func (c *Client) interruption(ctx context.Context) *Error {
	if c.open.Err() != nil {
		return errClosed
	}
	if err := ctx.Err(); err != nil {
		return newError(ErrAborted, "the call was stopped: %w", err)
	}
	return nil
}

// whenRejected returns the condition for await under which a call that begins now gives up. A call that is not a try
// outlasts an outage. While the lease lives, there is also time to replace a token or a certificate.
func (c *Client) whenRejected(isTry bool) func(*state) bool {
	// The service may have come back since a refusal that is older than this call.
	before := c.state.Load()
	return func(s *state) bool {
		return s.isRefused && s != before &&
			(isTry || s.outage.Code != ErrUnreachable && (s.lease == nil || !s.lease.isLive()))
	}
}

// await waits for a session with a live lease. It returns the outage when ctx ends, or when givesUp is true.
func (c *Client) await(ctx context.Context, givesUp func(*state) bool) (*state, *Error) {
	for {
		s := c.state.Load()
		if s.session != nil && s.session.err() == nil && s.lease.isLive() {
			return s, nil
		}
		if ctx.Err() != nil || givesUp != nil && givesUp(s) {
			return nil, cmp.Or(s.outage, errNoResponse)
		}
		select {
		case <-s.replaced:
		case <-ctx.Done():
		}
	}
}

// call sends the same message until it has a final response. When ctx ends, it returns the last error. Only the given
// cluster gets the message. In another one, its numbers belong to other clients. givesUp is nil for the calls that
// the client makes on its own, which outlast more errors than those of the program.
func (c *Client) call(
	ctx context.Context, cluster int, m *pb.ClientMessage, givesUp func(*state) bool,
) (*pb.ServerMessage, *Error) {
	isForLocks := m.GetAcquire() != nil || m.GetTakeOver() != nil
	r, _ := ctx.Value(requestKey{}).(*request)
	w := &wait{isIdle: ctx.Value(comparingKey{}) != nil}
	defer c.silence.giveUp(w)
	for failures, hasMoved := 0, false; ; failures++ {
		c.silence.begin(w)
		s, err := c.await(ctx, givesUp)
		if err != nil {
			return nil, err
		}
		if s.lease.cluster != cluster {
			return nil, errLeaseEnded
		}
		if failures == 0 && isForLocks && s.session.acquires.Add(1) == busyRequestsMin {
			c.wakeKeeper()
		}
		response, err := s.session.call(ctx, m, w)
		if released := response.GetReleased(); released.GetAlreadyReleased() && failures > 0 {
			released.AlreadyReleased = new(false) // The other request may have been the first attempt.
		}
		switch {
		case err == nil || ctx.Err() != nil:
			return response, err
		case s.session.err() == errMoved:
			hasMoved = true // M3
		case s.session.err() != nil:
			// The next session repeats the call.
		case err != errLeaseEnded && err.isTransient(), err.Code == ErrOverloaded && (hasMoved || !isForLocks),
			r != nil && r.outlastsOverload(err),
			givesUp == nil && (err.Code == ErrQuotaExceeded || err.Code == ErrUnauthenticated):
			if sleep(ctx, c.retryPause(failures)); ctx.Err() != nil {
				return nil, err
			}
		default:
			return nil, err
		}
	}
}

// explain replaces the silence of a late session with what the search has found.
func (c *Client) explain(err *Error) *Error {
	if err == errNoResponse {
		return cmp.Or(c.state.Load().outage, err)
	}
	return err
}

// deliver makes a call about the lease that must not be dropped, such as a release.
func (c *Client) deliver(ctx context.Context, l *lease, message *pb.ClientMessage) (*pb.ServerMessage, *Error) {
	c.background <- struct{}{}
	defer func() { <-c.background }()
	response, err := c.call(ctx, l.cluster, message, nil)
	if err == errLeaseEnded {
		l.lose(Revoked)
	}
	return response, err
}

func (c *Client) revoke(l *lease) *Error {
	revoke := &pb.RevokeLeaseRequest{LeaseId: l.id, RequestId: rand.Text()}
	_, err := c.deliver(c.ctx, l, &pb.ClientMessage{Message: &pb.ClientMessage_RevokeLease{RevokeLease: revoke}})
	return err
}
