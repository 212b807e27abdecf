// The addresses of all endpoints, and which one the keeper tries next. Look-ups run in the background without a time
// limit, so a slow name delays no other endpoint. Until a look-up succeeds, a name keeps its last known addresses.

package lockmgr

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	proxyLookupTimeout = 2 * time.Second        // After this time, a proxy without an address has failed.
	fallbackLookupWait = 100 * time.Millisecond // A healthy name server responds in this time.
)

// A node that stops can break a new tunnel, so a working proxy may fail this often in a row.
const proxyFailuresMax = 2

// A directory belongs to the goroutine of the keeper.
type directory struct {
	entries    []*entry // The first way to each endpoint.
	results    chan lookup
	attempts   int
	goroutines *goroutines

	hasProxyWorked bool // Such a proxy stays, because a node that restarts can make it fail.
	proxyFailures  int
	isBypassing    bool // A later way has reached a node since then.
}

// An entry is one way to an endpoint: through a proxy, or directly.
type entry struct {
	endpoint
	targets     []*target // Empty until the first look-up has ended.
	isResolving bool
	fallback    *entry   // The next way, after this one has failed.
	skipped     []string // Why the ways before this one have failed.
}

type lookup struct {
	entry     *entry
	ips       []string
	err       *Error
	isInterim bool // The look-up continues.
}

// A target is one address of the first hop of an endpoint, or stands for a name without a known address.
type target struct {
	endpoint
	entry       *entry
	ip          string
	lookupError *Error // Why there is no ip.
	nodeID      string // Of its latest welcome.

	attempt    int    // The number of its latest attempt, or 0.
	problem    *Error // Why that attempt has ended. Nil if a session has begun since then.
	hasRefused bool
	hasFailed  bool // An attempt has opened no connection, and none has opened one since then.
}

func newDirectory(endpoints []endpoint, g *goroutines) *directory {
	d := &directory{results: make(chan lookup, len(endpoints)), goroutines: g}
	for _, i := range rand.Perm(len(endpoints)) { // C5
		d.entries = append(d.entries, &entry{endpoint: endpoints[i]})
	}
	return d
}

// ways lists a fallback before the way that has failed.
func (d *directory) ways() (all []*entry) {
	for _, e := range d.entries {
		for at := len(all); e != nil; e = e.fallback {
			all = slices.Insert(all, at, e)
		}
	}
	return all
}

// refresh looks up all names again, except those whose look-up is still running.
func (d *directory) refresh(ctx context.Context) {
	d.collect()
	for _, e := range d.ways() {
		d.lookUp(ctx, e)
	}
}

func (d *directory) lookUp(ctx context.Context, e *entry) {
	report := func(result lookup) {
		select {
		case d.results <- result:
		case <-ctx.Done():
		}
	}
	host := e.firstHop().host
	if e.proxy != nil && e.proxy.isInvalid {
		const form = "http://[user:password@]host[:port], with special characters percent-encoded"
		lookup{entry: e, err: newError(ErrUnreachable, "cannot connect to %s: it must have the form %s", e, form)}.apply()
	} else if _, err := netip.ParseAddr(host); err == nil {
		lookup{entry: e, ips: []string{host}}.apply()
	} else if !e.isResolving {
		e.isResolving = true
		d.goroutines.start(func() {
			if e.proxy != nil {
				slow := lookup{entry: e, err: e.slowLookupError(), isInterim: true}
				defer time.AfterFunc(proxyLookupTimeout, func() { report(slow) }).Stop()
			}
			ips, err := e.resolve(ctx)
			report(lookup{entry: e, ips: ips, err: err})
		})
	}
}

// fail notes an attempt that has opened no connection. If a proxy is silent, or has failed at all its addresses, the
// next way is tried as well. The result also says why the earlier ways have failed.
func (d *directory) fail(ctx context.Context, t *target, err *Error) *Error {
	e, full := t.entry, *err
	causes := append(slices.Clone(e.skipped), err.Message)
	full.Message = strings.Join(causes, "; ")
	if d.hasProxyWorked && !d.isBypassing && e.proxy != nil && !err.isTimeout {
		if d.proxyFailures++; strings.Contains(err.Message, "proxy responded with 5") {
			d.proxyFailures = 0 // Such a status says that the node is down.
		}
		if d.proxyFailures <= proxyFailuresMax {
			return &full
		}
	}
	t.hasFailed = true
	hasMore := slices.ContainsFunc(e.targets, func(other *target) bool { return !other.hasFailed })
	if e.proxy != nil && e.fallback == nil && (err.isTimeout || !hasMore) {
		e.fallback = d.after(ctx, e)
		e.fallback.skipped = causes
		ctx, cancel := context.WithTimeout(ctx, fallbackLookupWait)
		defer cancel()
		for e.fallback.isResolving && ctx.Err() == nil {
			d.awaitLookup(ctx)
		}
	}
	return &full
}

// after returns the way that follows a proxy.
func (d *directory) after(ctx context.Context, e *entry) *entry {
	if e.fallback != nil {
		return e.fallback
	}
	next := &entry{endpoint: e.endpoint}
	next.proxy = e.proxy.next
	d.lookUp(ctx, next)
	return next
}

// settle keeps only the way that has reached a node, for all endpoints. It returns the cause for a warning.
func (d *directory) settle(ctx context.Context, t *target) string {
	skipped := t.entry.skipped
	if len(skipped) > 0 && d.hasProxyWorked {
		if d.isBypassing {
			return ""
		}
		d.isBypassing = true
		return strings.Join(skipped, "; ")
	}
	if t.proxy != nil {
		d.hasProxyWorked, d.isBypassing, d.proxyFailures = true, false, 0
	}
	for i, e := range d.entries {
		for n := 0; n < len(skipped) && e.proxy != nil; n++ {
			e = d.after(ctx, e)
		}
		d.entries[i], e.fallback, e.skipped = e, nil, nil
		for _, other := range e.targets {
			other.hasFailed = false
		}
	}
	return strings.Join(skipped, "; ")
}

func (d *directory) collect() {
	for len(d.results) > 0 {
		(<-d.results).apply()
	}
}

// awaitLookup returns when a look-up or ctx has ended.
func (d *directory) awaitLookup(ctx context.Context) {
	select {
	case result := <-d.results:
		result.apply()
	case <-ctx.Done():
	}
}

func (e endpoint) resolve(ctx context.Context) ([]string, *Error) {
	ips, err := net.DefaultResolver.LookupHost(ctx, e.firstHop().host)
	if err != nil {
		failure := newError(ErrUnreachable, "cannot connect to %s: cannot resolve the name: %w", e, err)
		dnsError, isDNSError := err.(*net.DNSError)
		failure.isTimeout = isDNSError && dnsError.IsTimeout
		return nil, failure
	}
	if e.needsLoopback {
		if ips = slices.DeleteFunc(ips, func(ip string) bool { return !isLoopback(ip) }); len(ips) == 0 {
			return nil, exposedTokenError(e.node)
		}
	}
	// Clients spread over the nodes of a name (C5).
	ips = slices.Compact(slices.Sorted(slices.Values(ips)))
	rand.Shuffle(len(ips), func(i, j int) { ips[i], ips[j] = ips[j], ips[i] })
	return alternateFamilies(ips), nil
}

// alternateFamilies keeps a network that drops IPv6 from using up the time for connecting (RFC 8305 §4).
func alternateFamilies(ips []string) []string {
	rank, counts := map[string]int{}, map[bool]int{}
	for _, ip := range ips {
		isV4 := net.ParseIP(ip).To4() != nil
		rank[ip] = counts[isV4]
		counts[isV4]++
	}
	slices.SortStableFunc(ips, func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
	return ips
}

func (l lookup) apply() {
	e, known := l.entry, l.entry.targets
	e.isResolving = e.isResolving && l.isInterim
	if l.err != nil {
		if len(known) > 0 && known[0].lookupError == nil {
			return
		}
		l.ips = []string{""}
	}
	e.targets = nil
	for _, ip := range l.ips {
		t := &target{endpoint: e.endpoint, entry: e, ip: ip}
		if i := slices.IndexFunc(known, func(old *target) bool { return old.ip == ip }); i >= 0 {
			t = known[i]
		}
		t.lookupError = l.err
		e.targets = append(e.targets, t)
	}
}

func (d *directory) targets() (all []*target) {
	for _, e := range d.ways() {
		all = append(all, e.targets...)
	}
	return all
}

// next returns the allowed target that has waited longest for an attempt, or nil.
func (d *directory) next(isAllowed func(*target) bool) (next *target) {
	for _, t := range d.targets() {
		if isAllowed(t) && (next == nil || t.attempt < next.attempt) {
			next = t
		}
	}
	return next
}

func (d *directory) noteAttempt(t *target) {
	d.attempts++
	t.attempt = d.attempts
}

// choose prepares a search after a session at this target. All other targets come first.
func (d *directory) choose(chosen *target) {
	d.noteAttempt(chosen)
	for _, t := range d.targets() {
		t.problem, t.hasRefused = nil, false
	}
}

func (d *directory) rejectsCredentials() bool {
	return slices.ContainsFunc(d.targets(), func(t *target) bool {
		return t.problem != nil && t.problem.Code == ErrUnauthenticated
	})
}

// outage describes why the connection is down or late.
func (d *directory) outage(latest *Error) state {
	s := state{outage: latest, isRefused: true}
	for _, t := range d.targets() {
		s.isRefused = s.isRefused && t.hasRefused
		// A node that responds says more about the outage than the nodes that are down.
		if t.problem != nil && t.problem.Code != ErrUnreachable && s.outage.Code == ErrUnreachable {
			s.outage = t.problem
		}
	}
	ways := d.ways()
	i := slices.IndexFunc(ways, func(e *entry) bool { return len(e.targets) == 0 })
	if i < 0 {
		return s
	}
	s.isRefused = false
	resolving := ways[i].slowLookupError()
	if d.attempts == 0 {
		s.outage = resolving
	} else if s.outage.Code == ErrUnreachable && s.outage != errLeaseEnded {
		s.outage = newError(ErrUnreachable, "%s; %s", s.outage.Message, resolving.Message)
	}
	return s
}

// isGone reports whether the name has been resolved to other addresses than this one (C8).
func (t *target) isGone() bool { return !slices.Contains(t.entry.targets, t) }

// dial opens a connection to the node.
func (t *target) dial(ctx context.Context) (net.Conn, *Error) {
	if t.lookupError != nil {
		return nil, t.lookupError
	}
	connection, err := new(net.Dialer).DialContext(ctx, "tcp", hostPort{t.ip, t.firstHop().port}.String())
	if err == nil && t.proxy != nil {
		connection, err = t.proxy.tunnel(ctx, connection, t.node)
	}
	if netError, isNetError := err.(net.Error); isNetError && netError.Timeout() {
		return nil, t.timeoutError()
	}
	if err != nil {
		return nil, newError(ErrUnreachable, "cannot connect to %s: %w", t, err)
	}
	return connection, nil
}

func (e endpoint) slowLookupError() *Error {
	err := newError(ErrUnreachable, "cannot connect to %s: timed out resolving %s", e, e.firstHop().host)
	err.isTimeout = true
	return err
}

func (e endpoint) timeoutError() *Error {
	err := newError(ErrUnreachable, "cannot connect to %s: no response in time", e)
	err.isTimeout = true
	return err
}
