// One stream to one node. It matches responses to calls, and neither retries nor knows about locks.

package lockmgr

import (
	"cmp"
	"context"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "lockmgr/generated/lockmgrv1"
)

// The id of the first call. The events of the lease arrive with it.
const helloID = 1

// The most pages of a watch that wait for the program. A page has at most 256 events and about 16,000 characters.
const pagesMax = 1000

// Without a static window, gRPC answers responses with pings to measure the bandwidth, which adds to the load of nodes.
const windowBytes = 1 << 20

// Most messages are small, and each attempt allocates these buffers.
const bufferBytes = 8 << 10

// What gRPC says about a server that does not speak HTTP/2.
var otherProtocol = regexp.MustCompile("server preface: http2:|not a settings frame|no application protocol|ALPN")

// The message of a proxy without a route: none, or what gRPC says about HTTP 404.
var unknownHost = regexp.MustCompile(`^$|HTTP status code.* 404\b`)

type session struct {
	ctx        context.Context // Ends with the stream. Its cause is an *Error.
	end        context.CancelCauseFunc
	outbox     *outbox
	calls      sync.Map // Each *openCall by its id.
	lastID     atomic.Uint64
	acquires   atomic.Int64 // How many requests for locks were first sent here.
	goroutines *goroutines
	silence    *silence
}

type openCall struct {
	response chan *pb.ServerMessage // For a watch, its pages and its error. Closed if it has overflowed.
	request  *request               // Nil unless the call is a request for locks.
	wait     *wait                  // Nil for a renewal or a watch.
	sent     time.Time              // On the clock of the silence.
}

func (c *Client) newSession() *session {
	s := &session{outbox: newOutbox(), goroutines: &c.goroutines, silence: &c.silence}
	s.ctx, s.end = context.WithCancelCause(c.ctx)
	s.lastID.Store(helloID)
	return s
}

// run connects, receives messages until the stream ends, and returns why it has ended. observe sees each message before
// its call does.
func (s *session) run(config *Config, to *target, onAccepted func(), observe func(*pb.ServerMessage)) *Error {
	headers, headersErr := config.headers()
	transport, transportErr := config.transport(to.endpoint)
	if err := cmp.Or(headersErr, transportErr); err != nil {
		return err
	}
	socket, failure := to.dial(s.ctx)
	if failure != nil {
		return failure
	}
	defer socket.Close()
	// With a dialer, gRPC neither resolves the name nor uses a proxy. TLS still checks the name.
	var isUsed atomic.Bool
	dialer := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		if isUsed.Swap(true) {
			return nil, net.ErrClosed
		}
		return socket, nil
	})
	connection, err := grpc.NewClient("passthrough:///"+to.node.String(), grpc.WithTransportCredentials(transport), dialer,
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithReadBufferSize(bufferBytes), grpc.WithWriteBufferSize(bufferBytes),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: transportTimeout}))
	if err != nil {
		return newError(ErrInvalid, "invalid endpoint %s: %w", to.node, err)
	}
	defer connection.Close()
	stream, err := pb.NewLockServiceClient(connection).Session(metadata.NewOutgoingContext(s.ctx, headers))
	if err != nil {
		problem := status.Convert(err).Message()
		if otherProtocol.MatchString(problem) {
			problem = "this is not a gRPC port"
		}
		return newError(ErrUnreachable, "cannot connect to %s: %s", to, problem)
	}
	onAccepted()
	s.goroutines.start(func() { s.write(stream) })
	for {
		response, err := stream.Recv()
		if err != nil {
			ending, reason := status.Convert(err), strings.Join(stream.Trailer().Get("lockmgr-reason"), "")
			if reason == "" && (ending.Code() == codes.Unavailable || codeByStatus[ending.Code()] == "") {
				return newError(ErrUnreachable, "lost the connection to %s: %s", to, ending.Message())
			}
			if ending.Code() == codes.Unimplemented && unknownHost.MatchString(ending.Message()) {
				return newError(ErrUnsupported,
					"a proxy or gateway does not know the host %q; use a host name that it routes to lockmgr", to.node)
			}
			return serviceError(ending.Code(), reason, ending.Message())
		}
		for _, message := range response.Messages {
			if welcome := message.GetWelcome(); welcome != nil {
				s.outbox.bytesMax.Store(int64(welcome.GetRequestBytesMax()))
			}
			observe(message)
			s.dispatch(message)
		}
	}
}

func (s *session) dispatch(message *pb.ServerMessage) {
	entry, _ := s.calls.Load(message.Id)
	call, isOpen := entry.(*openCall)
	if isOpen && call.wait != nil && provesService(message) {
		s.silence.onResponse(call.wait, call.sent, message.GetQueued() != nil)
	}
	switch message.Message.(type) {
	case *pb.ServerMessage_Queued:
		if isOpen && call.request != nil {
			call.request.noteAnswer(message)
		}
	case *pb.ServerMessage_Ping:
		pong, _ := s.outbox.encode(&pb.ClientMessage{Id: message.Id, Message: &pb.ClientMessage_Pong{Pong: &pb.Pong{}}})
		select {
		case s.outbox.urgent <- pong: // It has only an id, so encode cannot fail.
		default: // The node has not read the earlier pongs.
		}
	case *pb.ServerMessage_Events:
		s.respond(message)
	default:
		s.respond(message)
		s.calls.Delete(message.Id)
	}
}

// respond never blocks, so a watch that the program does not read delays no renewal.
func (s *session) respond(message *pb.ServerMessage) {
	if call, isOpen := s.calls.Load(message.Id); isOpen {
		select {
		case call.(*openCall).response <- message:
		default:
			close(call.(*openCall).response)
			s.forget(message.Id)
		}
	}
}

// watch sends the request. Call forget with the id, also after an error.
func (s *session) watch(ctx context.Context, request *pb.WatchRequest) (uint64, <-chan *pb.ServerMessage, *Error) {
	id, call := s.lastID.Add(1), &openCall{response: make(chan *pb.ServerMessage, pagesMax)}
	s.calls.Store(id, call)
	return id, call.response, s.send(ctx, &pb.ClientMessage{Id: id, Message: &pb.ClientMessage_Watch{Watch: request}})
}

// forget ends a watch, also on the node.
func (s *session) forget(id uint64) {
	if _, isOpen := s.calls.LoadAndDelete(id); !isOpen {
		return
	}
	s.goroutines.start(func() {
		s.send(s.ctx, &pb.ClientMessage{Id: s.lastID.Add(1), Message: &pb.ClientMessage_Forget{Forget: id}})
	})
}

// send puts the message into the outbox, unless ctx or the session ends first. Its only error is ErrInvalid.
func (s *session) send(ctx context.Context, message *pb.ClientMessage) *Error {
	content, err := s.outbox.encode(message)
	if err != nil {
		return err
	}
	queue := s.outbox.ordinary
	if message.GetRenew() != nil || message.GetHello() != nil {
		queue = s.outbox.urgent
	}
	select {
	case queue <- content:
		if onSent, ok := ctx.Value(onSentKey{}).(context.CancelFunc); ok {
			onSent()
		}
	case <-s.ctx.Done():
	case <-ctx.Done():
	}
	return nil
}

// write has its own goroutine, because Send blocks while the node does not read.
func (s *session) write(stream pb.LockService_SessionClient) {
	for {
		if batch := s.outbox.take(s.ctx); batch == nil || stream.Send(batch) != nil {
			return // Recv reports the error.
		}
	}
}

// The value of this key in the context of a call is a context.CancelFunc, which each transmission calls.
type onSentKey struct{}

// The value of this key in the context of a call is its *request, if it asks for locks.
type requestKey struct{}

// call sends the message once. It returns errNoResponse if ctx ends first.
func (s *session) call(ctx context.Context, message *pb.ClientMessage, w *wait) (*pb.ServerMessage, *Error) {
	id, call := s.lastID.Add(1), &openCall{response: make(chan *pb.ServerMessage, 1), wait: w, sent: time.Now()}
	call.request, _ = ctx.Value(requestKey{}).(*request)
	s.calls.Store(id, call)
	defer s.calls.Delete(id)
	message = &pb.ClientMessage{Id: id, Message: message.Message, Traceparent: message.Traceparent}
	if err := s.send(ctx, message); err != nil {
		return nil, err
	}
	for {
		select {
		case response := <-call.response:
			if err := failureOf(response); err != nil {
				if call.request != nil {
					call.request.noteAnswer(response)
				}
				return nil, err
			}
			return response, nil
		case <-s.ctx.Done():
			if len(call.response) == 0 { // A response counts, also if the stream has ended behind it.
				return nil, s.err()
			}
		case <-ctx.Done():
			return nil, errNoResponse
		}
	}
}

// err returns why the session has ended, or nil.
func (s *session) err() *Error {
	err, _ := context.Cause(s.ctx).(*Error)
	return err
}
