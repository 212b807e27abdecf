"""The client of lockmgr, a distributed lock service.

with lockmgr.connect("localhost:9090") as client, client.lock("nightly-report") as lock:
    build_report(lock.token)
"""

from ._async_client import AsyncClient, connect_async
from ._client import Client, connect
from ._errors import ErrorCode, LockError, LossReason
from ._lock import AsyncLeadership, AsyncLock, Leadership, Lock
from ._options import VERSION, CampaignOptions, Demand, LockOptions, Tls
from ._views import Delay, EventKind, Holder, Leader, LockEvent, LockInfo, Mode, Verdict, Yielding, YieldRequest
from ._watch import AsyncWatch, Watch

__version__ = VERSION
__all__ = [
    "AsyncClient", "AsyncLeadership", "AsyncLock", "AsyncWatch", "CampaignOptions", "Client", "Delay", "Demand",
    "ErrorCode", "EventKind", "Holder", "Leader", "Leadership", "Lock", "LockError", "LockEvent", "LockInfo",
    "LockOptions", "LossReason", "Mode", "Tls", "Verdict", "Watch", "YieldRequest", "Yielding", "connect",
    "connect_async",
]  # fmt: skip
