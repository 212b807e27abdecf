"""The exceptions of this package. Their codes are those of the TypeScript SDK."""

from typing import Any, Literal, Self, cast

ErrorCode = Literal[
    "LOCKED", "LOCK_DELAYED", "WAIT_TIMEOUT", "ABORTED", "DEADLOCK", "LOST", "NOT_HELD", "STALE_TOKEN", "NOT_FOUND",
    "OVERLOADED", "NO_QUORUM", "UNREACHABLE", "UNKNOWN_OUTCOME", "REVISION_GONE", "UNAUTHENTICATED", "FORBIDDEN",
    "QUOTA_EXCEEDED", "INVALID", "UNSUPPORTED", "CLOSED", "INTERNAL",
]  # fmt: skip
LossReason = Literal["expired", "unreachable", "revoked", "forced", "closed"]
Ending = Literal["released"] | LossReason


class LockError(Exception):
    """A call has failed. `code` says why, and `details` has facts such as the holder of the lock.

    `details` has `holder` and `queue_length` for LOCKED, `reason` for LOST, and `cycle` for DEADLOCK.

    As with `OSError`, the constructor returns the subclass for the code, if there is one.
    """

    def __new__(cls, *args: Any, **keywords: Any) -> Self:
        kind = _SUBCLASSES.get(args[0] if args else keywords.get("code"), cls) if cls is LockError else cls
        return super().__new__(cast(type[Self], kind), *args)

    def __init__(self, code: ErrorCode, message: str, details: dict[str, Any] | None = None) -> None:
        self.code: ErrorCode = code
        self.message = message
        self.details = details or {}
        super().__init__(code, message, self.details)

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class LockedError(LockError):
    """Another client holds the lock."""


class LockDelayedError(LockError):
    """The lock is free, but its lock-delay or minimum hold is not over."""


class WaitTimeoutError(LockError):
    """The lock was still held when the wait was over."""


class AbortedError(LockError):
    """The program or an operator has cancelled the call."""


class DeadlockError(LockError):
    """Waiting would cause a deadlock. `details` has the `cycle`."""


class LostError(LockError):
    """The lock was lost. `details` has the `reason`."""


class NotHeldError(LockError):
    """The grant has ended, or belongs to another client."""


class StaleTokenError(LockError):
    """A later fencing token is in use."""


class OverloadedError(LockError):
    """The service or the client has too many open requests."""


class NoQuorumError(LockError):
    """The service is reachable, but has no leader or no quorum."""


class UnreachableError(LockError):
    """No endpoint is reachable."""


class UnknownOutcomeError(LockError):
    """A change was sent, but no response has arrived in time."""


class RevisionGoneError(LockError):
    """The events after the revision are no longer available."""


class UnauthenticatedError(LockError):
    """The token or the certificate of the client is missing, unknown or expired."""


class ForbiddenError(LockError):
    """The client lacks a right, which the message names."""


class QuotaExceededError(LockError):
    """The client has reached a quota, which the message names."""


class ClosedError(LockError):
    """The client was closed."""


_SUBCLASSES: dict[object, type[LockError]] = {
    "LOCKED": LockedError,
    "LOCK_DELAYED": LockDelayedError,
    "WAIT_TIMEOUT": WaitTimeoutError,
    "ABORTED": AbortedError,
    "DEADLOCK": DeadlockError,
    "LOST": LostError,
    "NOT_HELD": NotHeldError,
    "STALE_TOKEN": StaleTokenError,
    "OVERLOADED": OverloadedError,
    "NO_QUORUM": NoQuorumError,
    "UNREACHABLE": UnreachableError,
    "UNKNOWN_OUTCOME": UnknownOutcomeError,
    "REVISION_GONE": RevisionGoneError,
    "UNAUTHENTICATED": UnauthenticatedError,
    "FORBIDDEN": ForbiddenError,
    "QUOTA_EXCEEDED": QuotaExceededError,
    "CLOSED": ClosedError,
}
