// How the messages of a session become batches.

package lockmgr

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "lockmgr/generated/lockmgrv1"
)

func sessionWithLimit(bytesMax int64) *session {
	s := newClient(Config{}).newSession()
	s.outbox.bytesMax.Store(bytesMax)
	return s
}

func checkOf(id uint64, name string) *pb.ClientMessage {
	return &pb.ClientMessage{Id: id, Message: &pb.ClientMessage_Check{Check: &pb.CheckRequest{Lock: name}}}
}

// sendSizes sends messages with the ids 1, 2 and so on, which take these numbers of bytes in a request.
func sendSizes(t *testing.T, s *session, sizes ...int) {
	for i, size := range sizes {
		message := checkOf(uint64(i+1), strings.Repeat("a", size-11))
		equal(t, proto.Size(&pb.SessionRequest{Messages: []*pb.ClientMessage{message}}), size)
		equal(t, s.send(t.Context(), message), nil)
	}
}

// takeIDs reads the next batch as a node does.
func takeIDs(t *testing.T, s *session) (ids []uint64) {
	content, err := proto.Marshal(s.outbox.take(t.Context()))
	want(t, err, nil)
	var request pb.SessionRequest
	want(t, proto.Unmarshal(content, &request), nil)
	for _, message := range request.Messages {
		ids = append(ids, message.Id)
	}
	return ids
}

func TestBatchIsSplitAtTheLimit(t *testing.T) {
	for name, c := range map[string]struct {
		limit   int64
		sizes   []int
		batches [][]uint64
	}{
		"exactly full":             {2000, []int{500, 500, 1000, 2000}, [][]uint64{{1, 2, 3}, {4}}},
		"one byte more":            {2000, []int{500, 500, 1001, 200}, [][]uint64{{1, 2}, {3, 4}}},
		"no announced limit":       {0, []int{512, 512, 512, 513}, [][]uint64{{1, 2}, {3}, {4}}},
		"large, and none is known": {0, []int{200, 5000, 200}, [][]uint64{{1}, {2}, {3}}},
	} {
		t.Run(name, func(t *testing.T) {
			s := sessionWithLimit(c.limit)
			sendSizes(t, s, c.sizes...)
			for _, batch := range c.batches {
				equal(t, takeIDs(t, s), batch)
			}
		})
	}
}

func TestRenewalAndPongPassTheQueue(t *testing.T) {
	s := sessionWithLimit(2000)
	sendSizes(t, s, 2000, 2000)
	equal(t, takeIDs(t, s), []uint64{1})
	s.send(t.Context(), &pb.ClientMessage{Id: 3, Message: &pb.ClientMessage_Renew{Renew: &pb.RenewLeaseRequest{}}})
	s.dispatch(&pb.ServerMessage{Id: 4, Message: &pb.ServerMessage_Ping{}})
	equal(t, takeIDs(t, s), []uint64{3, 4})
	equal(t, takeIDs(t, s), []uint64{2})
}

func TestUnsendableRequestFailsAlone(t *testing.T) {
	c := connect(t)
	for cause, name := range map[string]string{
		"at most 65536 (REQUEST_BYTES_MAX)": strings.Repeat("a", 65536), "invalid UTF-8": "\xff",
	} {
		s := sessionOf(c)
		_, err := s.call(t.Context(), checkOf(0, name))
		if want(t, err, ErrInvalid); !strings.Contains(err.Message, cause) {
			t.Errorf("got %v, want %s", err, cause)
		}
		want(t, c.WithLock(t.Context(), t.Name(), nothing), nil)
	}
}
