"""The client of lockmgr, a distributed lock service.

This program does its work under a lock:

    with lockmgr.connect("localhost:9090") as client, client.lock("nightly-report") as lock:
        build_report(lock.token)
"""

from ._async_client import AsyncClient, connect_async, create_async_client
from ._client import Client, connect, create_client
from ._errors import (
    AbortedError,
    ClosedError,
    DeadlockError,
    ErrorCode,
    ForbiddenError,
    LockDelayedError,
    LockedError,
    LockError,
    LossReason,
    LostError,
    NoQuorumError,
    NotHeldError,
    OverloadedError,
    QuotaExceededError,
    RevisionGoneError,
    StaleTokenError,
    UnauthenticatedError,
    UnknownOutcomeError,
    UnreachableError,
    WaitTimeoutError,
)
from ._lock import AsyncLeadership, AsyncLock, Leadership, Lock
from ._loops.stop import AsyncStop, Stop
from ._observer import HoldEnded, Observation, Observer, RequestEnded, RequestOutcome
from ._options import VERSION, CampaignOptions, ClientOptions, Demand, LockOptions, Tls
from ._views import Delay, EventKind, Holder, Leader, LockEvent, LockInfo, Mode, Verdict, Yielding, YieldRequest
from ._watch import AsyncWatch, Watch

__version__ = VERSION
__all__ = [
    "AbortedError", "AsyncClient", "AsyncLeadership", "AsyncLock", "AsyncStop", "AsyncWatch", "CampaignOptions",
    "Client", "ClientOptions", "ClosedError", "DeadlockError", "Delay", "Demand", "ErrorCode", "EventKind",
    "ForbiddenError", "HoldEnded", "Holder", "Leader", "Leadership", "Lock", "LockDelayedError", "LockError",
    "LockEvent", "LockInfo", "LockOptions", "LockedError", "LossReason", "LostError", "Mode", "NoQuorumError",
    "NotHeldError", "Observation", "Observer", "OverloadedError", "QuotaExceededError", "RequestEnded",
    "RequestOutcome", "RevisionGoneError", "StaleTokenError", "Stop", "Tls", "UnauthenticatedError",
    "UnknownOutcomeError", "UnreachableError", "Verdict", "WaitTimeoutError", "Watch", "YieldRequest", "Yielding",
    "connect", "connect_async", "create_async_client", "create_client",
]  # fmt: skip
