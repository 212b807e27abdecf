// How the client calls the functions of the program.

package lockmgr

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// writer calls the function with each line of a Logger.
type writer func(string)

func (w writer) Write(line []byte) (int, error) {
	w(string(line))
	return len(line), nil
}

func (w writer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

func TestBlockedLoggerDelaysNoRenewal(t *testing.T) {
	c := connectWith(t, writer(func(string) { <-t.Context().Done() }).logger())
	l := c.state.Load().lease
	before := l.end()
	sessionOf(c).end(errNoResponse)
	sessionOf(c)
	equal(t, l.end().After(before), true)
}

func TestLoggerGetsLinesInOrder(t *testing.T) {
	lines := make(chan string, 100)
	c := newClient(Config{Logger: writer(func(line string) { lines <- line }).logger()})
	for i := range cap(lines) {
		c.log(slog.LevelWarn, "line", "number", i)
	}
	for i := range cap(lines) {
		_, number, _ := strings.Cut(<-lines, "number=")
		equal(t, number, fmt.Sprintln(i))
	}
}

func TestPanicAfterLateLossIsLogged(t *testing.T) {
	lines := make(chan string, 1)
	c := newClient(Config{Logger: writer(func(line string) { lines <- line }).logger()})
	lock := &Lock{grant: &grant{client: c}, own: &request{onLateLoss: func(error) { panic("broken") }}}
	lock.reportLateLoss(lostError(nil, Forced))
	equal(t, strings.Contains(<-lines, "cause=broken"), true)
}

func TestCloseCountsLockDelayAndMinimumHoldIn(t *testing.T) {
	ends := map[string]time.Time{}
	c := connectWith(t, writer(func(line string) {
		if words := strings.Fields(line); strings.Contains(line, "may stay held") {
			ends[strings.Trim(words[4], `\"`)], _ = time.Parse(time.RFC3339+":", words[9])
		}
	}).logger())
	l := c.state.Load().lease
	c.newLock(t.Context(), &request{names: []string{"plain"}}, l, 1, 0)
	c.newLock(t.Context(), &request{names: []string{"delayed"}, lockDelay: time.Hour}, l, 2, 0)
	c.newLock(t.Context(), &request{names: []string{"long"}, holdAtLeast: 3 * time.Hour}, l, 3, 0)
	l.addRequest("open", &request{names: []string{"open"}})
	// A renewal may have arrived without its response, so the lease counts from the close.
	l.ifValid(func() { l.deadline = now().Add(10 * time.Minute) })
	start := time.Now().Add(-30 * time.Minute)
	c.stop(errClosed) // As the timer of Close does.
	want(t, c.Close(), ErrUnreachable)
	for name, hours := range map[string]int{"plain": 1, "delayed": 2, "long": 3, "open": 1} {
		if int(ends[name].Sub(start).Hours()) != hours {
			t.Errorf("%s: got %v, want %d hours", name, ends[name], hours)
		}
	}
}

func TestPanicInTLSCallbackIsAnError(t *testing.T) {
	config := &tls.Config{
		GetClientCertificate:  func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { panic("broken") },
		VerifyPeerCertificate: func([][]byte, [][]*x509.Certificate) error { panic("broken") },
		VerifyConnection:      func(tls.ConnectionState) error { panic("broken") },
	}
	catchPanics(config)
	_, err := config.GetClientCertificate(nil)
	err = errors.Join(err, config.VerifyPeerCertificate(nil, nil), config.VerifyConnection(tls.ConnectionState{}))
	if strings.Count(err.Error(), "has panicked: broken") != 3 {
		t.Fatalf("got %v", err)
	}
}
