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

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "lockmgr/generated/lockmgrv1"
)

// The id of the first call. The events of the lease arrive with it.
const helloID = 1

// The most pages of a watch that wait for the program. A page has at most 256 events and about 16,000 characters.
const pagesMax = 1000

// What gRPC says about a server that does not speak HTTP/2.
var otherProtocol = regexp.MustCompile("server preface: http2:|not a settings frame|no application protocol|ALPN")

type session struct {
	ctx         context.Context // Ends with the stream. Its cause is an *Error.
	end         context.CancelCauseFunc
	outbox      chan *pb.ClientMessage
	calls       sync.Map // Each *openCall by its id.
	lastID      atomic.Uint64
	isConnected atomic.Bool
	goroutines  *goroutines
}

type openCall struct {
	response chan *pb.ServerMessage // For a watch, its pages and its error. Closed if it has overflowed.
	isQueued atomic.Bool
}

// openSession opens a connection, and then the stream in the background. If the stream fails, so do the calls. The
// session ends with ctx, whose cause must be an *Error.
func (c *Client) openSession(ctx context.Context, to *target, onEvent func(*pb.Event)) (*session, *Error) {
	headers, headersErr := c.config.headers()
	transport, transportErr := c.config.transport(to.endpoint)
	if err := cmp.Or(headersErr, transportErr); err != nil {
		return nil, err
	}
	socket, failure := to.dial(ctx, c.responseTimeout)
	if failure != nil {
		return nil, failure
	}
	// With a dialer, gRPC neither resolves the name nor uses a proxy. TLS still checks the name.
	var isUsed atomic.Bool
	dialer := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		if isUsed.Swap(true) {
			return nil, net.ErrClosed
		}
		return socket, nil
	})
	connection, err := grpc.NewClient("passthrough:///"+to.node.String(), grpc.WithTransportCredentials(transport), dialer)
	if err != nil {
		socket.Close()
		return nil, newError(ErrInvalid, "invalid endpoint %s: %w", to.node, err)
	}
	s := &session{outbox: make(chan *pb.ClientMessage), goroutines: &c.goroutines}
	s.ctx, s.end = context.WithCancelCause(ctx)
	s.goroutines.start(func() {
		defer socket.Close()
		defer connection.Close()
		s.end(s.run(connection, headers, to.endpoint, onEvent))
	})
	return s, nil
}

// run receives messages until the stream ends, and returns why it has ended.
func (s *session) run(connection *grpc.ClientConn, headers metadata.MD, to endpoint, onEvent func(*pb.Event)) *Error {
	stream, err := pb.NewLockServiceClient(connection).Session(metadata.NewOutgoingContext(s.ctx, headers))
	if err != nil {
		problem := status.Convert(err).Message()
		if otherProtocol.MatchString(problem) {
			problem = "this is not a gRPC port"
		}
		return newError(ErrUnreachable, "cannot connect to %s: %s", to, problem)
	}
	s.isConnected.Store(true)
	s.goroutines.start(func() { s.write(stream) })
	for {
		response, err := stream.Recv()
		if err != nil {
			ending, reason := status.Convert(err), strings.Join(stream.Trailer().Get("lockmgr-reason"), "")
			if reason == "" && (ending.Code() == codes.Unavailable || codeByStatus[ending.Code()] == "") {
				return newError(ErrUnreachable, "lost the connection to %s: %s", to, ending.Message())
			}
			return serviceError(ending.Code(), reason, ending.Message())
		}
		for _, message := range response.Messages {
			switch payload := message.Message.(type) {
			case *pb.ServerMessage_Queued:
				if call, isOpen := s.calls.Load(message.Id); isOpen {
					call.(*openCall).isQueued.Store(true)
				}
			case *pb.ServerMessage_Ping: // Renewals keep the stream alive.
			case *pb.ServerMessage_Events:
				if message.Id != helloID {
					s.respond(message)
					continue
				}
				for _, event := range payload.Events.Events {
					onEvent(event)
				}
			default:
				s.respond(message)
				s.calls.Delete(message.Id)
			}
		}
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

// watch sends the request, unless ctx or the session ends first. Call forget with the id in either case.
func (s *session) watch(ctx context.Context, request *pb.WatchRequest) (uint64, <-chan *pb.ServerMessage) {
	id, call := s.lastID.Add(1), &openCall{response: make(chan *pb.ServerMessage, pagesMax)}
	s.calls.Store(id, call)
	select {
	case s.outbox <- &pb.ClientMessage{Id: id, Message: &pb.ClientMessage_Watch{Watch: request}}:
	case <-s.ctx.Done():
	case <-ctx.Done():
	}
	return id, call.response
}

// forget ends a watch, also on the node.
func (s *session) forget(id uint64) {
	if _, isOpen := s.calls.LoadAndDelete(id); !isOpen {
		return
	}
	s.goroutines.start(func() {
		select {
		case s.outbox <- &pb.ClientMessage{Id: s.lastID.Add(1), Message: &pb.ClientMessage_Forget{Forget: id}}:
		case <-s.ctx.Done():
		}
	})
}

// write has its own goroutine, because Send blocks while the node does not read.
func (s *session) write(stream pb.LockService_SessionClient) {
	for {
		select {
		case message := <-s.outbox:
			if stream.Send(&pb.SessionRequest{Messages: []*pb.ClientMessage{message}}) != nil {
				return // Recv reports the error.
			}
		case <-s.ctx.Done():
			return
		}
	}
}

// The value of this key in the context of a call is a context.CancelFunc, which each transmission calls.
type onSentKey struct{}

// call sends the message once. It returns errStillQueued or errNoResponse if ctx ends first.
func (s *session) call(ctx context.Context, message *pb.ClientMessage) (*pb.ServerMessage, *Error) {
	id, call := s.lastID.Add(1), &openCall{response: make(chan *pb.ServerMessage, 1)}
	s.calls.Store(id, call)
	defer s.calls.Delete(id)
	for outbox := s.outbox; ; outbox = nil {
		select {
		case outbox <- &pb.ClientMessage{Id: id, Message: message.Message, Traceparent: message.Traceparent}:
			if onSent, ok := ctx.Value(onSentKey{}).(context.CancelFunc); ok {
				onSent()
			}
		case response := <-call.response:
			if err := failureOf(response); err != nil {
				return nil, err
			}
			return response, nil
		case <-s.ctx.Done():
			return nil, s.err()
		case <-ctx.Done():
			if call.isQueued.Load() {
				return nil, errStillQueued
			}
			return nil, errNoResponse
		}
	}
}

// err returns why the session has ended, or nil.
func (s *session) err() *Error {
	err, _ := context.Cause(s.ctx).(*Error)
	return err
}
