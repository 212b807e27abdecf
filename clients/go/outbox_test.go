// How the messages of a session become batches.

package lockmgr

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "lockmgr/generated/lockmgrv1"
)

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

func TestBatchIsFilledExactlyToTheLimit(t *testing.T) {
	s := newClient(Config{}).newSession()
	s.outbox.bytesMax.Store(2000)
	sendSizes(t, s, 500, 500, 1000, 1000, 1001, 200)
	for _, batch := range [][]uint64{{1, 2, 3}, {4}, {5, 6}} {
		equal(t, takeIDs(t, s), batch)
	}
}

func TestRequestThatCannotBeEncodedFailsAlone(t *testing.T) {
	c := connect(t)
	_, err := sessionOf(c).call(t.Context(), checkOf(0, "\xff"), nil)
	if want(t, err, ErrInvalid); !strings.Contains(err.Message, "invalid UTF-8") {
		t.Errorf("got %v, want invalid UTF-8", err)
	}
	want(t, c.WithLock(t.Context(), t.Name(), nothing), nil)
}
