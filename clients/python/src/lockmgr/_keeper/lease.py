"""One lease and its grants. At its deadline, it is lost for good if it has a lock, or else lapses. Sends nothing."""

import asyncio
import math
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from .._clock import now
from .._deadlines import Cause, Deadlines, reason_of
from .._errors import LockError, LossReason
from ..v1 import lock_pb2 as wire
from ..v1 import types_pb2 as types
from .connection import is_lease_gone
from .tasks import SharedFuture, logger

_LEASE_LOSSES: dict[int, LossReason] = {types.EVENT_KIND_EXPIRED: "expired", types.EVENT_KIND_REVOKED: "revoked"}
_EARLY_EVENTS_MAX = 10_000
_ENDED_MAX = 10_000


class EndedRequest(NamedTuple):
    """A request that has ended. An old copy of the data can bring it back."""

    request_id: str
    context: str
    first_name: str
    token: int = 0


@dataclass
class Claim:
    """A request that is open, or whose cancellation is. The service may have a waiter or a grant for it."""

    context: str
    names: list[str]
    is_doubted: bool = False
    """Whether the connection or the leader has changed since it was sent."""


@dataclass
class Grant:
    """A grant that the program has not released yet, lost or not."""

    names: list[str]
    token: int
    request_id: str
    slot: int
    hold_limit: float = math.inf
    """When its longest hold is over (G5)."""
    cause: Cause | None = None
    lost: asyncio.Future[LossReason] = field(default_factory=asyncio.Future)
    is_ended: bool = False
    """Whether the program has ended it."""
    asked: dict[str, tuple[str, int]] = field(default_factory=dict)
    """For each lock, the reason and the grace in milliseconds of the last request to yield."""
    on_asked: Callable[[str], None] = lambda _: None


class Lease:
    def __init__(self, lease_id: int, deadline: float, deadlines: Deadlines, cluster: int = 0) -> None:
        self.id = lease_id
        self.cluster = cluster
        """The number that the session has for the cluster of this lease."""
        self.revision = 0
        """All events up to this revision have arrived; 0 if events may have been missed."""
        self.grants: dict[int, Grant] = {}
        self.claims: dict[str, Claim] = {}
        """By request id."""
        self.ended: OrderedDict[EndedRequest, None] = OrderedDict()
        self.releasing: set[int] = set()
        self.lost: SharedFuture[LossReason] = SharedFuture()
        self.deadline = deadline
        self.renewed_at = self.response_time = 0.0
        """When the last confirmed renewal was sent, and how long it took."""
        self._deadlines = deadlines
        self._expected_loss: Cause = "expired"
        self._early_losses: dict[int, Cause] = {}
        self._early_yields: dict[int, dict[str, tuple[str, int]]] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._late_at = math.inf
        """When the first late welcome of this lapse has arrived."""
        self._named_until = math.inf
        """Until when the hellos of this lapse name the lease. Infinite: the next hello begins such a period (L11)."""
        self._is_named_again = False
        self._watch_deadline()

    def is_lost(self) -> bool:
        if (self.grants or self.releasing) and now() >= self.deadline:
            self.lose(self._expected_loss)
        return self.lost.done()

    def is_alive(self) -> bool:
        """Whether it is neither lost nor lapsed (L10)."""
        is_in_time = now() < self.deadline  # In this order, a lease with a lock is either alive or lost.
        return not self.is_lost() and is_in_time

    async def until_deadline(self) -> None:
        while self.is_alive():
            await asyncio.sleep(self.deadline - now())

    def resume(self, sent: float, usable_ms: int) -> None:
        """Ends a lapse if the welcome is timely: a grant may follow at once, and its lock needs time for a renewal."""
        if self.is_alive() or self.is_lost():
            return
        if now() - sent <= usable_ms / 2000:
            self.deadline, self._late_at = sent + usable_ms / 1000, math.inf
            self._named_until, self._is_named_again = math.inf, False
            self._watch_deadline()
        elif sent >= self._late_at:  # Its hellos would renew it for ever, with any grant that it has.
            self.lose("unreachable")
        else:
            self._late_at = min(self._late_at, now())

    def is_omitted(self, ttl: float) -> bool:
        """Whether a hello that is sent now must not name the lease, which it would renew (L11)."""
        if not self.is_alive():
            self._named_until = min(self._named_until, now() + ttl)
        return now() >= self._named_until

    def name_again(self, sent: float) -> bool:
        """Handles the welcome of a hello without the lease. Returns whether that begins the second period."""
        if sent < self._named_until:  # Another welcome was faster.
            return False
        if self._is_named_again:
            self.lose("unreachable")
            return False
        self._named_until, self._is_named_again = math.inf, True
        return True

    def confirm(self, sent: float, usable_ms: int) -> None:
        """Counts a renewal. Those of several streams can arrive in any order (L2)."""
        if sent >= self.renewed_at:
            self.renewed_at, self.response_time = sent, now() - sent
        self._update(max(self.deadline, sent + usable_ms / 1000), "expired")

    def explains(self, error: LockError) -> bool:
        """Applies the error of a stream if it is about the lease. That is no outage, and only needs another hello."""
        if is_lease_gone(error):
            self.set_ended()
        elif error.code == "REVISION_GONE":
            self.revision = 0
        else:
            return False
        return True

    def apply(self, page: wire.WatchResponse) -> None:
        for event in page.events:
            if event.kind == types.EVENT_KIND_FORCED:
                logger.warning("%r was force-released: %s", event.lock, event.text)
                self.lose_grant(event.token, "forced")
            elif event.kind == types.EVENT_KIND_RELEASED:
                self._on_released(event.token)
            elif event.kind == types.EVENT_KIND_YIELD_ASKED:
                self.ask_to_yield(event.token, event.lock, event.text, event.span_ms)
            elif event.kind in _LEASE_LOSSES:
                self.lose(_LEASE_LOSSES[event.kind])
        # Not the maximum: a service that has returned from an old copy uses revisions again.
        self.revision = page.revision or self.revision

    def drop_early_events(self) -> None:
        """A new leader may give their tokens to other grants (G3)."""
        self._early_losses.clear()
        self._early_yields.clear()

    def set_unreachable(self, *, is_rejected: bool = False) -> None:
        self._update(self.deadline, "rejected" if is_rejected else "unreachable")

    def set_ended(self) -> None:
        """The service no longer has the lease. Before the deadline of a lock, it cannot have expired."""
        if not self.is_lost():
            self.lose("revoked")

    def add(self, grant: Grant) -> None:
        if grant.token in self.grants:  # After an old copy, the service can give the token of a lost grant to another.
            self.lose_grant(grant.token, "forced")
        self.grants[grant.token] = grant
        grant.asked = self._early_yields.pop(grant.token, {})
        self._deadlines.write(grant.slot, self.deadline, self._expected_loss)
        if reason := self._early_losses.pop(grant.token, None):
            self.lose_grant(grant.token, reason)

    def remember(self, request: EndedRequest) -> None:
        self.ended[request] = None
        if len(self.ended) > _ENDED_MAX:
            self.ended.popitem(last=False)

    def lose(self, cause: Cause) -> None:
        if not self.lost.done():
            self.lost.set_result(reason_of(cause))
            for token in self.grants:
                self.lose_grant(token, cause)

    def _on_released(self, token: int) -> None:
        """A release is a loss, unless the program has asked for it."""
        if not (token in self.grants and self.grants[token].is_ended):
            self.lose_grant(token, "forced")

    def lose_grant(self, token: int, reason: Cause) -> None:
        grant = self.grants.get(token)
        if grant is None and self.claims:  # The event may have overtaken the response with the grant (G2).
            self._early_losses[token] = reason
            if len(self._early_losses) > _EARLY_EVENTS_MAX:
                del self._early_losses[next(iter(self._early_losses))]
        elif grant and not grant.lost.done():
            is_overdue = grant.hold_limit <= min(now(), self.deadline)
            grant.cause = "hold_at_most" if is_overdue else reason
            self._deadlines.write(grant.slot, 0, grant.cause)
            grant.lost.set_result(reason_of(grant.cause))

    def ask_to_yield(self, token: int, name: str, reason: str, grace_ms: int) -> None:
        if grant := self.grants.get(token):
            grant.asked[name] = reason, grace_ms
            grant.on_asked(name)
        elif self.claims:
            self._early_yields.setdefault(token, {})[name] = reason, grace_ms
            if len(self._early_yields) > _EARLY_EVENTS_MAX:
                del self._early_yields[next(iter(self._early_yields))]

    def _update(self, deadline: float, expected_loss: Cause) -> None:
        if self.is_alive():
            self.deadline, self._expected_loss = deadline, expected_loss
            for grant in self.grants.values():
                if not grant.lost.done():
                    self._deadlines.write(grant.slot, deadline, expected_loss)

    def _watch_deadline(self) -> None:
        if self._timer:
            self._timer.cancel()
        if self.is_alive():
            self._timer = asyncio.get_running_loop().call_later(self.deadline - now(), self._watch_deadline)
