"""What the service reports about locks. Durations are in seconds. Dates are for display: they come from its clock."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Literal

Mode = Literal["exclusive", "shared", "semaphore"]
EventKind = Literal[
    "present", "granted", "released", "expired", "revoked", "forced", "delayed", "available", "queued", "unqueued",
    "proclaimed", "yield-asked", "unknown",
]  # fmt: skip
_MODES: dict[str, Mode] = {"MODE_SHARED": "shared", "MODE_SEMAPHORE": "semaphore"}


@dataclass(frozen=True, kw_only=True)
class Yielding:
    """A pending request to a holder to release its lock."""

    reason: str
    grace: float
    force: bool
    """Whether the lock is force-released after the grace."""


@dataclass(frozen=True, kw_only=True)
class YieldRequest:
    """The holder is asked to release `lock` within `grace` seconds."""

    lock: str
    reason: str
    grace: float


@dataclass(frozen=True, kw_only=True)
class Holder:
    """A holder of a lock."""

    owner: str
    principal: str | None
    lease_id: int
    token: int
    granted_at: datetime
    remaining: float
    """When the lease expires unless it is renewed."""
    ttl: float
    mode: Mode
    permits: int
    metadata: str
    context: str
    lock_delay: float
    yielding: Yielding | None


@dataclass(frozen=True, kw_only=True)
class Delay:
    """A lock delay or a minimum hold. `token` and `owner` are those of the grant that has ended."""

    token: int
    owner: str
    remaining: float
    lock_delay: float


@dataclass(frozen=True, kw_only=True)
class LockInfo:
    """The state of a lock."""

    name: str
    holders: tuple[Holder, ...]
    delays: tuple[Delay, ...]
    queue_length: int
    limit: int
    """The total number of permits of a semaphore; otherwise 0."""


@dataclass(frozen=True, kw_only=True)
class Verdict:
    """Whether a fencing token is current. It is true in a condition only if the token is."""

    current: bool
    holder: Holder | None

    def __bool__(self) -> bool:
        return self.current


@dataclass(frozen=True, kw_only=True)
class Leader:
    """The leader of an election, and the value that it publishes."""

    owner: str
    lease_id: int
    token: int
    value: str


@dataclass(frozen=True, kw_only=True)
class LockEvent:
    """An event of a watch. `present` is no change: the lock was already held when the watch began."""

    kind: EventKind
    lock: str
    owner: str
    lease_id: int
    token: int
    """0 for a request that waits."""
    text: str
    """The metadata of the grant. For `forced` and `yield-asked`, the reason."""
    span: float
    """For `delayed`, the lock delay. For `yield-asked`, the grace."""
    queue_length: int
    principal: str
    """For `forced` and `yield-asked`, who has requested it."""
    at: datetime
    revision: int
    """Grows with every change. Events of the same change have the same revision."""
    resume_after: int
    """Pass this as `after_revision` to continue after this event without missing any."""


def lock_from(response: dict[str, Any]) -> LockInfo:
    lock = response["lock"]
    return LockInfo(
        name=lock["name"],
        holders=tuple(map(_holder_from, lock["holders"])),
        delays=tuple(map(_delay_from, lock["delays"])),
        queue_length=lock["queue_length"],
        limit=lock["limit"],
    )


def verdict_from(response: dict[str, Any]) -> Verdict:
    holder = response.get("holder")
    return Verdict(current=response["current"], holder=_holder_from(holder) if holder else None)


def leader_from(leader: dict[str, Any] | None) -> Leader | None:
    return None if leader is None else Leader(**leader)


def event_from(event: dict[str, Any]) -> LockEvent:
    return LockEvent(span=_seconds(event.pop("span_ms")), at=_date(event.pop("at_ms")), **event)


def _holder_from(holder: dict[str, Any]) -> Holder:
    asked = holder.get("yielding")
    return Holder(
        owner=holder["owner"],
        principal=holder.get("principal") or None,
        lease_id=int(holder["lease_id"]),
        token=int(holder["token"]),
        granted_at=_date(holder["granted_at_ms"]),
        remaining=_seconds(holder["remaining_ms"]),
        ttl=_seconds(holder["ttl_ms"]),
        mode=_MODES.get(holder["mode"], "exclusive"),
        permits=max(1, holder["permits"]),
        metadata=holder["metadata"],
        context=holder["context"],
        lock_delay=_seconds(holder["lock_delay_ms"]),
        yielding=asked and Yielding(reason=asked["reason"], grace=_seconds(asked["grace_ms"]), force=asked["force"]),
    )


def _delay_from(delay: dict[str, Any]) -> Delay:
    return Delay(
        token=int(delay["token"]),
        owner=delay["owner"],
        remaining=_seconds(delay["remaining_ms"]),
        lock_delay=_seconds(delay["lock_delay_ms"]),
    )


def _seconds(milliseconds: int | str) -> float:
    """The JSON form of Protobuf has 64-bit numbers as strings."""
    return int(milliseconds) / 1000


def _date(milliseconds: int | str) -> datetime:
    return datetime.fromtimestamp(_seconds(milliseconds), UTC)
