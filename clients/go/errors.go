// The errors of this package, and how the responses of the service map to them.

package lockmgr

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"

	pb "lockmgr/generated/lockmgrv1"
)

// A Code is a kind of [Error]. Test for it with [errors.Is].
type Code string

// The codes are the same in the clients of all languages.
const (
	ErrLocked          Code = "LOCKED"          // The lock is held, and the request does not wait.
	ErrLockDelayed     Code = "LOCK_DELAYED"    // The lock is free, but not available yet.
	ErrWaitTimeout     Code = "WAIT_TIMEOUT"    // The service works, and the lock did not become available in time.
	ErrAborted         Code = "ABORTED"         // The context has ended, or an operator has cancelled the wait.
	ErrDeadlock        Code = "DEADLOCK"        // Waiting would cause a deadlock.
	ErrLost            Code = "LOST"            // The lock was lost.
	ErrNotHeld         Code = "NOT_HELD"        // The grant has ended, or the ticket is spent.
	ErrNotFound        Code = "NOT_FOUND"       // The ticket is of another cluster.
	ErrStaleToken      Code = "STALE_TOKEN"     // The grant has ended, and a later one holds the lock.
	ErrUnknownOutcome  Code = "UNKNOWN_OUTCOME" // The service has not confirmed a change, but may have made it.
	ErrRevisionGone    Code = "REVISION_GONE"   // The events that a watch needs are no longer available.
	ErrOverloaded      Code = "OVERLOADED"      // The service or the client has too many open requests.
	ErrNoQuorum        Code = "NO_QUORUM"       // The service has no leader or no quorum.
	ErrUnreachable     Code = "UNREACHABLE"     // No endpoint responds.
	ErrUnauthenticated Code = "UNAUTHENTICATED" // The token or the certificate is missing, unknown or expired.
	ErrForbidden       Code = "FORBIDDEN"       // The client lacks a right.
	ErrQuotaExceeded   Code = "QUOTA_EXCEEDED"  // The client has reached a quota.
	ErrInvalid         Code = "INVALID"         // An argument is invalid.
	ErrUnsupported     Code = "UNSUPPORTED"     // The service does not support the request.
	ErrClosed          Code = "CLOSED"          // The client is closed.
	ErrInternal        Code = "INTERNAL"        // A defect in this package or in the service.
)

func (c Code) Error() string { return "lockmgr: " + string(c) }

// A Reason says why a lock was lost.
type Reason string

// The reasons for [ErrLost].
const (
	Expired     Reason = "expired"     // The lease was not renewed in time, or the time of HoldAtMost has passed.
	Unreachable Reason = "unreachable" // The lease ran out while the client had no connection.
	Revoked     Reason = "revoked"     // An operator has ended the lease, or the service is another cluster now.
	Forced      Reason = "forced"      // An operator has taken the lock away, or another request has released it.
	Closed      Reason = "closed"      // The client was closed.
)

// Error is the type of all errors of this package.
type Error struct {
	Code    Code
	Message string
	Reason  Reason // Set for ErrLost.
	Holder  string // For ErrLocked and ErrWaitTimeout, the owner that holds the lock. Empty if none is known.

	cause         error
	serviceReason string
	isTimeout     bool // A name server, a proxy or a node has not responded to an attempt to connect.
}

func (e *Error) Error() string { return "lockmgr: " + e.Message }

// Is reports whether target is the code of the error.
func (e *Error) Is(target error) bool { return target == e.Code }

// Unwrap returns the underlying error, such as that of a context.
func (e *Error) Unwrap() error { return e.cause }

func newError(code Code, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: code, Message: err.Error(), cause: errors.Unwrap(err)}
}

func lostError(names []string, reason Reason) *Error {
	return &Error{Code: ErrLost, Message: fmt.Sprintf("lost the lock %q (%s)", names, reason), Reason: reason}
}

var (
	errClosed     = newError(ErrClosed, "the client is closed")
	errNoResponse = newError(ErrUnreachable, "no response from the service in time")
	errNoWelcome  = newError(ErrNoQuorum,
		"connected, but no session in time: the service may have no leader or no quorum")
	errMoved        = newError(ErrUnreachable, "no response from the leader in time")
	errOtherCluster = newError(ErrRevisionGone, "the service is another cluster now: its data were lost or restored")
	errLeaseEnded   = newError(ErrUnreachable, "the lease has ended")
)

var codeByStatus = map[codes.Code]Code{
	codes.InvalidArgument:   ErrInvalid,
	codes.PermissionDenied:  ErrForbidden,
	codes.ResourceExhausted: ErrOverloaded,
	codes.OutOfRange:        ErrRevisionGone,
	codes.Unimplemented:     ErrUnsupported,
	codes.Unavailable:       ErrNoQuorum,
	codes.DeadlineExceeded:  ErrNoQuorum,
	codes.Unauthenticated:   ErrUnauthenticated,
}

var codeByReason = map[string]Code{
	"limit-differs":             ErrInvalid,
	"not-held":                  ErrNotHeld,
	"grant-expired":             ErrNotHeld,
	"held-by-another-lease":     ErrNotHeld,
	"stale-token":               ErrStaleToken,
	"ticket-spent":              ErrNotHeld,
	"ticket-of-another-cluster": ErrNotFound,
	"quota":                     ErrQuotaExceeded,
	"rate-limited":              ErrQuotaExceeded,
}

var reasonByEnding = map[pb.Ending]Reason{pb.Ending_ENDING_REVOKED: Revoked, pb.Ending_ENDING_FORCED: Forced}

func serviceError(status codes.Code, reason, message string) *Error {
	if reason == "lease-ended" || reason == "lease-unknown" {
		return errLeaseEnded
	}
	code := cmp.Or(codeByReason[reason], codeByStatus[status], ErrInternal)
	return &Error{Code: code, Message: message, serviceReason: reason}
}

func failureOf(response *pb.ServerMessage) *Error {
	if failure := response.GetError(); failure != nil {
		return serviceError(codes.Code(failure.Code), failure.Reason, failure.Message)
	}
	return nil
}

// isTransient reports whether the same request may succeed a moment later.
func (e *Error) isTransient() bool {
	return e.Code == ErrUnreachable || e.Code == ErrNoQuorum ||
		e.serviceReason == "rate-limited" || e.serviceReason == "unread"
}

// isRefusal reports whether a session has failed to begin for a reason that a short wait rarely changes.
func (e *Error) isRefusal() bool {
	if e.Code == ErrUnreachable {
		return !e.isTimeout && e != errLeaseEnded
	}
	return !e.isTransient() && e.Code != ErrOverloaded && e.Code != ErrInternal
}

// refusal returns the error for a response without a grant.
func (r *request) refusal(response *pb.AcquireResponse) *Error {
	switch result := response.GetResult().(type) {
	case *pb.AcquireResponse_Held:
		name, holder, delay := result.Held.Lock, result.Held.Holder, result.Held.Delay
		if holder != nil {
			return &Error{Code: ErrLocked, Message: fmt.Sprintf("%q is held by %s", name, holder.Owner), Holder: holder.Owner}
		}
		if delay != nil {
			return newError(ErrLockDelayed, "%q is unavailable for another %v", name, duration(delay.RemainingMs))
		}
		return newError(ErrLocked, "%q is reserved for requests that wait already", name)
	case *pb.AcquireResponse_WaitEnded:
		switch result.WaitEnded.Reason {
		case pb.WaitEnd_WAIT_END_TIMEOUT:
			return r.timeoutError()
		case pb.WaitEnd_WAIT_END_LEASE_ENDED:
			return errLeaseEnded
		}
		return newError(ErrAborted, "the request for %q was cancelled", r.names)
	case *pb.AcquireResponse_Deadlock:
		var cycle []string
		for _, wait := range result.Deadlock.Cycle {
			waiter := wait.Waiter
			cycle = append(cycle, fmt.Sprintf("%s (task %s) waits for %q", waiter.GetOwner(), waiter.GetContext(), wait.Lock))
		}
		err := newError(ErrDeadlock, "waiting for %q would cause a deadlock: %s", r.names, strings.Join(cycle, ", "))
		if len(cycle) == 1 && len(r.enclosing) > 0 {
			err.Message += ". The request has the context of a lock that blocks it. "
			if r.isReentrant == nil || !*r.isReentrant {
				err.Message += "With Reentrant, it enters a lock that covers all that it asks for. "
			}
			err.Message += "If the holder does not wait for this request, give the request its own Task"
		}
		return err
	case *pb.AcquireResponse_GrantEnded:
		if result.GrantEnded.How == pb.Ending_ENDING_EXPIRED {
			return lostError(r.names, Expired)
		}
		return lostError(r.names, cmp.Or(reasonByEnding[result.GrantEnded.How], Forced))
	}
	return newError(ErrInternal, "the service sent an unknown response")
}

func (r *request) timeoutError() *Error {
	return newError(ErrWaitTimeout, "timed out after %v waiting for %q", r.wait, r.names)
}
