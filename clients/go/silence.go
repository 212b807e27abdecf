// How a waiting call makes the client hurry (C4). A machine that vanishes closes no connection, so only silence reveals
// it, and the next renewal may be seconds away. But a saturated cluster is silent at times too, and would collapse if
// all its clients searched. So a silence must last much longer than the recent responses took.

package lockmgr

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	pb "lockmgr/generated/lockmgrv1"
)

const (
	silenceLimitMin = time.Second
	// Throughput limits the number of active clients. There can be thousands of others, so those are more patient.
	activeFactor, inactiveFactor = 4, 40
	activeSpan                   = 2 * time.Second
)

// A silence measures for how long the service has left the calls of the program without any message. It uses
// time.Now, because now costs a system call on Linux, and a suspension of this machine is no silence of the service.
type silence struct {
	wakeKeeper func()

	mu           sync.Mutex
	since        time.Time // Zero while there is none.
	waiting      int       // The number of waiting calls.
	responseTime time.Duration
	answered     time.Time   // The latest response to a waiting call, or the beginning of the session.
	activeAt     time.Time   // The same, but without a response that ends a pause of the program.
	alarm        *time.Timer // Wakes the keeper. Most silences end sooner, so a quick call costs it nothing.
}

// A wait follows one call through all its transmissions. The mutex of the silence protects it.
type wait struct {
	isWaiting bool
	isIdle    bool // The call is queued for a lock, or the program does not wait for it.
}

// This key is in the context of the calls that the client makes to compare its locks (V1).
type comparingKey struct{}

func comparing(ctx context.Context) context.Context {
	return context.WithValue(ctx, comparingKey{}, true)
}

// provesService reports whether the message ends a silence.
func provesService(message *pb.ServerMessage) bool {
	return message.GetPing() == nil && message.GetError().GetCode() != uint32(codes.Unavailable)
}

// begin counts the call as waiting, unless it is idle.
func (s *silence) begin(w *wait) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.isIdle || w.isWaiting {
		return
	}
	w.isWaiting = true
	s.waiting++
	s.start()
}

// notice begins a silence for a call that is about to be made.
func (s *silence) notice() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.start()
}

func (s *silence) start() {
	if !s.since.IsZero() {
		return
	}
	s.since = time.Now()
	if s.alarm == nil {
		s.alarm = time.AfterFunc(silenceLimitMin/2, s.wakeKeeper)
	} else {
		s.alarm.Reset(silenceLimitMin / 2)
	}
}

func (s *silence) end() {
	if !s.since.IsZero() {
		s.since = time.Time{}
		s.alarm.Stop()
	}
}

// giveUp leaves the silence running, so that calls with short timeouts reveal a silent node too.
func (s *silence) giveUp(w *wait) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.isWaiting {
		w.isWaiting = false
		s.waiting--
	}
}

// onResponse takes a response that proves the service, and when the call was sent.
func (s *silence) onResponse(w *wait, sent time.Time, isQueued bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.isIdle = w.isIdle || isQueued
	if !w.isWaiting {
		return
	}
	w.isWaiting = false
	answered := time.Now()
	s.noteResponseTime(answered.Sub(sent))
	if answered.Sub(s.answered) < activeSpan {
		s.activeAt = answered
	}
	s.answered = answered
	s.waiting--
	if s.waiting == 0 {
		s.end()
	}
}

// onMessage takes each message of the session that proves the service.
func (s *silence) onMessage() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting > 0 {
		s.since = time.Now()
	} else {
		s.end()
	}
}

// onRenewed takes the response time of a confirmed renewal or a hello.
func (s *silence) onRenewed(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteResponseTime(took)
}

func (s *silence) onSession() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answered = time.Now()
	s.activeAt = s.answered
}

func (s *silence) noteResponseTime(took time.Duration) {
	s.responseTime = max(took, s.responseTime*3/4)
}

// watch returns the beginning of the silence, or zero, and the silence limit. If there is a silence, the keeper must
// call it again soon.
func (s *silence) watch() (since time.Time, limit time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	factor := time.Duration(inactiveFactor)
	if s.since.Sub(s.activeAt) < activeSpan {
		factor = activeFactor
	}
	return s.since, max(silenceLimitMin, factor*s.responseTime)
}

// checkSilence makes the renewal due, and begins a quiet search if that has no response either. A renewal comes first,
// because a call can also be slow for its own reasons, and because the client itself may have been paused.
func (k *keeper) checkSilence() {
	since, limit := k.silence.watch()
	k.hurriedGap = 0
	if since.IsZero() {
		return
	}
	since = now().Add(-time.Since(since))                      // On the keeper's clock.
	k.wakeAt = earlier(k.wakeAt, now().Add(silenceLimitMin/2)) // Responses can shorten the limit meanwhile.
	if k.isDue(since.Add(limit / 2)) {
		k.renewNow(k.current)
	}
	if !k.isDue(since.Add(limit)) {
		return
	}
	k.hurriedGap = limit
	if k.search == nil && k.renewal != nil && k.isDue(k.renewal.firstSent.Add(limit/2)) {
		k.searchBeside(k.current)
	}
}
