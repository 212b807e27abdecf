"""The commands of the program. One task leads each request from its first attempt to its release.

A request that ends without a grant is cancelled on the service. One whose lease is lost continues under the next.
"""

import asyncio
import functools
import json
import math
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._clock import now
from .._deadlines import SLOTS
from .._errors import ErrorCode, LockError, LossReason, WaitTimeoutError
from .._options import DAY
from .._results import WorkResult
from ..v1 import lock_pb2 as wire
from ..v1 import types_pb2 as types
from . import queries
from .connection import is_grant_gone, is_lease_gone, new_request_id
from .lease import Claim, EndedRequest, Grant, Lease
from .session import RETRIED_BY_KEEPER, Caller, Session
from .tasks import Until, as_lock_error, first, logger, until_done
from .timers import CLOSING, NOTICE, WAIT_MARGIN
from .watch import Watch

_WAITING_MAX = 9_000
"""Leaves room for renewals and releases within the limit of calls per session."""
_CANCEL_TURNS = 3
"""The turns of the event loop before a cancellation starts: its request begins, is interrupted, and cleans up."""
_HOLDER_SECONDS = 0.5
"""How long a request whose wait is over waits for the name of the holder."""
_OWN_LOCK_ERRORS = ("LOCKED", "LOCK_DELAYED", "WAIT_TIMEOUT", "DEADLOCK", "QUOTA_EXCEEDED", "INVALID")
"""A request can fail in these ways because it has overtaken a release."""
_LOSSES: dict[int, LossReason] = {
    types.ENDING_EXPIRED: "expired", types.ENDING_REVOKED: "revoked", types.ENDING_FORCED: "forced"
}  # fmt: skip


class End(NamedTuple):
    """The program has ended a command."""

    is_seen: bool
    """Whether it has seen the grant."""
    traceparent: str | None
    is_detached: bool = False
    """Whether it only waits until the release is sent."""
    result: WorkResult = None


Ended = asyncio.Future[End]


@dataclass
class Request:
    fields: dict[str, Any]
    wait: float
    traceparent: str | None
    earlier_releases: asyncio.Future[None] | None
    """The detached releases that were open when it began. It is sent behind them, but a retry can change that order."""
    hold_at_most: float
    logs_position: bool = False
    """A record wakes the program, so it is only sent if its logger wants it."""
    started: float = field(default_factory=now)
    progress: wire.Queued | LockError | None = None
    queued: wire.Queued | None = None
    """The latest queue position, under any request id."""
    cancellation: asyncio.Task[wire.ServerMessage | LockError] | None = None

    @property
    def names(self) -> list[str]:
        return [demand["lock"] for demand in self.fields["demands"]]

    def report(self, progress: wire.Queued | LockError) -> None:
        self.progress = progress
        if isinstance(progress, wire.Queued) and progress is not self.queued:
            self.queued = progress
            if self.logs_position:
                logger.debug("waiting for %r: number %d in line", self.names[0], progress.position)

    def is_cancelled(self) -> bool:
        return self.cancellation is not None and self.cancellation.done()

    def timeout_error(self, current: types.Obstacle | None = None) -> LockError:
        blocker = current or (self.progress.obstacle if isinstance(self.progress, wire.Queued) else None)
        text = f"timed out after {self.wait:g}s waiting for {self.names[0]!r}"
        if blocker is None or not blocker.lock:
            return LockError("WAIT_TIMEOUT", text, {"lock": self.names[0]})
        cause = _blocked_error(blocker)
        return LockError("WAIT_TIMEOUT", f"{text} ({cause.message})", cause.details)


class Requests:
    def __init__(self, session: Session, tasks: asyncio.TaskGroup, post: Callable[..., None]) -> None:
        self._session, self._tasks, self._post = session, tasks, post
        self._open: dict[int, tuple[asyncio.Task[None], Ended]] = {}
        self._calls: set[asyncio.Task[wire.ServerMessage | LockError]] = set()
        self._grants: dict[int, tuple[Lease, Grant]] = {}
        self._watches: dict[int, Watch] = {}
        self._free_slots = list(range(SLOTS))
        self._closing = asyncio.Event()
        self._blocks: set[int] = set()
        """The grants that closing keeps, because their blocks still run (E3)."""
        self._closers: set[int] = set()
        """The blocks that have called `close` (E5)."""
        self._progress_at = 0.0
        """When closing has begun, a block has ended, or the service has confirmed a release or cancellation (E2)."""
        self._unconfirmed: dict[int, str] = {}
        """The endings of the grants that `close` could not release. The program warns of a grant without its `done`."""
        self._undoing: dict[object, str] = {}
        """For each open cancellation of a detach, the warning if closing gives it up."""
        self._queued: deque[dict[str, Any]] | None = None
        """While a cancellation starts, the commands behind it."""

    def is_busy(self) -> bool:
        return len(self._open) > 1

    def submit(self, command: dict[str, Any]) -> None:
        """A command must not pass the cancellation of an earlier request, which may block its lock (B1)."""
        if self._queued is not None:
            self._queued.append(command)
        elif self._cancels(command):
            self._queued = deque([command])
            self._tasks.create_task(self._serve(self._queued))
        else:
            self.receive(command)

    def _cancels(self, command: dict[str, Any]) -> bool:
        return command["type"] == "end" and command["number"] not in self._grants

    async def _serve(self, queued: deque[dict[str, Any]]) -> None:
        turns = 0
        while queued or turns:
            if queued and self._cancels(queued[0]):
                turns = _CANCEL_TURNS
            elif turns:
                turns -= 1
                await asyncio.sleep(0)
                continue
            self.receive(queued.popleft())
        self._queued = None

    def receive(self, command: dict[str, Any]) -> None:
        if command["type"] == "close":
            return self._close(command)
        number = command["number"]
        if command["type"] == "end":
            is_detached, result = command.get("is_detached", False), command.get("result")
            self._end(number, End(command["is_seen"], command["traceparent"], is_detached, result))
        elif command["type"] == "read":
            if watch := self._watches.get(number):
                watch.read()
        elif self._closing.is_set():
            self._post(type="done", number=number, error=LockError("CLOSED", "the client is closed").args)
        else:
            if command["type"] in ("watch", "observe"):
                self._watches[number] = Watch(self._session, command, functools.partial(self._post, number=number))
                self._session.mover.note_watches(len(self._watches))
            ended: Ended = asyncio.Future()
            self._open[number] = self._tasks.create_task(self._run(command, ended)), ended

    def _close(self, command: dict[str, Any]) -> None:
        self._closers.update(command["enclosing"])
        if self._closing.is_set():
            return
        self._closing.set()
        self._progress_at, seen, blocks = now(), set(command["seen"]), set(command["blocks"])
        for number, (_, ended) in self._open.items():
            if number in self._grants:
                self._post(type="ended", number=number)
            if number in blocks and not ended.done():
                self._blocks.add(number)
            else:
                self._end(number, End(number in seen, None))

    async def until_closed(self) -> None:
        """Releases the locks before it revokes the lease, because a revocation would start their lock delays."""
        await self._closing.wait()
        await self._wait_for_blocks()
        if self._blocks:
            self._leave_blocks()
        letting_go = self._tasks.create_task(self._let_go())
        while not letting_go.done() and (left := self._patience_left()) > 0:
            await first(letting_go, timeout=left)
        for warning in self._undoing.values():
            logger.warning("%s: the client was closed, and the service has not confirmed the cancellation", warning)

    def _patience_left(self) -> float:
        return self._progress_at + min(self._session.settings.request_timeout, CLOSING) - now()

    async def _wait_for_blocks(self) -> None:
        limit = now() + self._session.settings.close_timeout
        while self._blocks and now() < limit:
            is_releasing = (self._calls or len(self._open) > len(self._blocks)) and self._patience_left() > 0
            if self._blocks <= self._closers and not is_releasing:
                self._closers.clear()
                self._post(type="others-closed")
            await asyncio.sleep(0.01)

    def _leave_blocks(self) -> None:
        """Their grants stay in their leases, so nothing releases or revokes them (E4)."""
        names = sorted({name for number in self._blocks for name in self._grants[number][1].names})
        logger.warning(
            "the client was closed, but blocks still run after close_timeout (%gs); their locks are left to expire: %s",
            self._session.settings.close_timeout,
            ", ".join(json.dumps(name, ensure_ascii=False) for name in names),
        )
        for number in self._blocks:
            self._open.pop(number)[0].cancel()
            self._post(type="done", number=number)

    async def _let_go(self) -> None:
        await asyncio.gather(*(task for task, _ in self._open.values()))
        await asyncio.gather(*self._calls)
        lease = self._session.lease
        if lease and not self._blocks and not isinstance(await self._revoke(lease), LockError):
            for number, ending in self._unconfirmed.items():
                self._post(type="done", number=number, ending=ending)

    def _end(self, number: int, end: End) -> None:
        if number in self._open and not (ended := self._open[number][1]).done():
            ended.set_result(end)
            if number in self._blocks:
                self._blocks.remove(number)
                self._progress_at = now()

    async def _run(self, command: dict[str, Any], ended: Ended) -> None:
        number = command["number"]
        try:
            result = await self._execute(command, ended)
        except Exception as error:
            if number in self._grants:  # The program could not release it. The end of the keeper lets it expire.
                raise
            result = {"error": as_lock_error(error).args}
        if number not in self._unconfirmed:
            self._post(type="done", number=number, **result)
        del self._open[number]
        if self._watches.pop(number, None):
            self._session.mover.note_watches(len(self._watches))

    async def _execute(self, command: dict[str, Any], ended: Ended) -> dict[str, Any]:
        held = SLOTS - len(self._free_slots)
        if len(self._open) > min(held + _WAITING_MAX, SLOTS):
            raise LockError("OVERLOADED", f"a client can have {SLOTS} requests, of which {_WAITING_MAX} may wait")
        match command["type"]:
            case "connect":
                await self._connect(command["timeout"], ended)
                return {}
            case "acquire":
                wait = math.inf if command["wait"] is None else command["wait"]
                releases, hold_at_most = self._session.detached_releases.latest(), command.get("hold_at_most", math.inf)
                request = Request(command["request"], wait, command["traceparent"], releases, hold_at_most)
                request.logs_position = command.get("is_debugged", False)
                try:
                    lease, grant = await self._acquire(request, ended)
                except WaitTimeoutError as error:
                    raise await self._with_holder(error, request, ended) from None
                if "detach_ms" in command:
                    return await self._detach(command, lease, grant, ended)
                return {"ending": await self._hold(command["number"], request, lease, grant, ended)}
            case "release_ticket":
                return await _unless(ended, queries.release_ticket(self._session, command))
            case "check":
                return await _unless(ended, queries.check(self._session, command))
            case "verify":
                return await _unless(ended, queries.verify(self._session, command))
            case "proclaim":
                if command["grant"] not in self._grants:
                    raise LockError("NOT_HELD", "the lock has already been released")
                lease, grant = self._grants[command["grant"]]
                return await _unless(ended, queries.proclaim(self._session, command, lease, grant))
            case _:
                return await _unless(ended, self._watches[command["number"]].run())

    async def _connect(self, timeout: float | None, ended: Ended) -> None:
        limit, outage = now() + (timeout or 10), self._session.outage
        rejection = outage.rejection
        connected = self._tasks.create_task(self._session.live_lease())
        while not await first(connected, ended, timeout=0.05):
            if rejection.done():
                raise rejection.result()
            if (timeout is None and outage.refused_at) or now() > limit:
                raise outage.cause() or self._session.dialer.routes.silence_error(timeout or 10)

    async def _acquire(self, request: Request, ended: Ended) -> tuple[Lease, Grant]:
        timer = None if request.wait == math.inf else asyncio.create_task(self._overdue(request))
        overdue = timer or self._session.outage.rejection
        self._session.silence.begin()  # The request may have to wait for a lease before it becomes a call.
        try:
            with Until(overdue, ended):
                return await self._in_order(request)
        finally:
            if timer:
                timer.cancel()
        # The program only reads the result of a request that it has not ended itself.
        if ended.done():
            raise LockError("CLOSED", "the client is closed")
        outage = overdue.result() or await _unless(ended, self._outage_before(request.is_cancelled, request))
        raise outage or request.timeout_error()

    async def _with_holder(self, error: LockError, request: Request, ended: Ended) -> LockError:
        """The lock may have changed hands during the wait. Without a response, the error names the earlier holder."""
        name = error.details["lock"]
        with suppress(LockError, TimeoutError), Until(ended):
            async with asyncio.timeout(_HOLDER_SECONDS):
                response = await self._session.call(None, Caller(request.traceparent), check={"lock": name})
            if response.checked.lock.holders:
                lock = response.checked.lock
                return request.timeout_error(
                    types.Obstacle(lock=name, holder=lock.holders[0], queue_length=lock.queue_length)
                )
        return error

    async def _overdue(self, request: Request) -> LockError | None:
        """Returns when the request must be cancelled: with an outage, or with None if its lock is busy (R6)."""
        if await first(rejection := self._session.outage.rejection, timeout=request.wait + WAIT_MARGIN):
            return rejection.result()
        return await self._outage_before(lambda: isinstance(request.progress, wire.Queued), request)

    async def _outage_before(self, is_answered: Callable[[], bool], request: Request) -> LockError | None:
        """Waits for an answer of the service after the end of a wait. Returns an error if none can be expected."""
        session, outage = self._session, self._session.outage
        limit = request.started + request.wait + session.settings.request_timeout
        while not is_answered():
            error = request.progress if isinstance(request.progress, LockError) else None
            is_down = not session.stream and (outage.refused_at > request.started or (request.wait and outage.cause()))
            if is_down or (request.wait and error) or now() >= limit:
                return (
                    outage.cause() or error or LockError("NO_QUORUM", f"no response for {request.names[0]!r} in time")
                )
            await asyncio.sleep(0.05)
        return None

    async def _in_order(self, request: Request) -> tuple[Lease, Grant]:
        try:
            return await self._attempts(request)
        except LockError as error:
            if not (request.earlier_releases and error.code in _OWN_LOCK_ERRORS):
                raise
        return await self._attempts(request)

    async def _attempts(self, request: Request) -> tuple[Lease, Grant]:
        while True:
            lease, request_id = await self._session.live_lease(), new_request_id()
            claim = lease.claims[request_id] = Claim(request.fields["context"], request.names)
            if self._session.settings.follow_leader:
                self._session.mover.note_request()
            response = await self._attempt(request, lease, request_id)
            if response is None or response.wait_ended.reason == wire.WAIT_END_LEASE_ENDED:
                lease.set_ended()
                request.progress = None
            elif response.HasField("granted"):
                grant = Grant(request.names, response.granted.token, request_id, self._free_slots.pop())
                grant.hold_limit = now() + request.hold_at_most
                lease.add(grant)
                self._session.comparison.on_grant(claim, grant)
                self._session.origins.note_grant(lease.cluster, grant.token, lease.id, is_own=True)
                return lease, grant
            elif response.wait_ended.reason != wire.WAIT_END_TIMEOUT:
                raise _refusal(response, request.names[0])
            elif request.wait != math.inf:
                raise request.timeout_error()

    async def _attempt(self, request: Request, lease: Lease, request_id: str) -> wire.AcquireResponse | None:
        """Sends the request under one lease and one request id. Returns None if the lease is lost."""
        left = min(request.started + request.wait - now(), DAY)
        identity = {"lease_id": lease.id, "request_id": request_id}
        fields, wait_ms = request.fields | identity, max(1, math.ceil(left * 1000)) if request.wait else 0
        payload = {"take_over": fields} if "ticket" in fields else {"acquire": {**fields, "wait_ms": wait_ms}}
        request.progress = response = None
        outcome: wire.ServerMessage | LockError | None = None
        try:
            with Until(lease.lost):
                caller = Caller(request.traceparent, request.report, queued=request.queued)
                outcome = await self._call(lease, caller, **payload)
            await until_done(request.earlier_releases)
            while not (lease.is_alive() or lease.is_lost()) and _is_grant(outcome):
                await self._session.live_lease()  # The grant waits until a lapsed lease is resumed (L10).
            if not lease.lost.done() and outcome:
                if not isinstance(outcome, LockError):
                    response = outcome.acquired
                elif not is_lease_gone(outcome):
                    raise outcome
        finally:
            if response is None or response.WhichOneof("result") not in ("granted", "held"):
                lease.remember(EndedRequest(request_id, request.fields["context"], request.names[0]))
            if response is None:  # Even after an error, an earlier attempt may have taken effect.
                cancel = request.cancellation = self._start_call(lease, request.traceparent, cancel=identity)
                cancel.add_done_callback(lambda _: lease.claims.pop(request_id))
            else:
                del lease.claims[request_id]
        return response

    async def _detach(self, command: dict[str, Any], lease: Lease, grant: Grant, ended: Ended) -> dict[str, Any]:
        """Exchanges the grant for a ticket (H1), and undoes both unless the program has seen that ticket (H2)."""
        del lease.grants[grant.token]
        self._free_slots.append(grant.slot)
        request_id, is_seen = new_request_id(), False
        try:
            ticket = await _unless(ended, queries.detach(self._session, command, lease, grant, request_id))
            self._post(type="granted", number=command["number"], ticket=ticket)
            is_seen = (await ended).is_seen
        finally:
            lease.remember(EndedRequest(grant.request_id, command["request"]["context"], grant.names[0], grant.token))
            if not is_seen:
                if grant.token not in lease.grants:  # A release would end a later grant with the same token.
                    fields = {"lease_id": lease.id, "token": grant.token, "request_id": new_request_id()}
                    self._start_call(lease, release=fields)
                cancel = self._start_call(lease, cancel={"lease_id": lease.id, "request_id": request_id})
                names = ", ".join(json.dumps(name, ensure_ascii=False) for name in grant.names)
                self._undoing[cancel] = f"{names} may stay held for {command['detach_ms'] / 1000:g}s"
                cancel.add_done_callback(self._undoing.pop)
        return {}

    async def _hold(self, number: int, request: Request, lease: Lease, grant: Grant, ended: Ended) -> str:
        """Keeps the grant until the program releases it, and returns how it ended."""
        names, token = grant.names, grant.token
        self._grants[number] = lease, grant
        terms = {"names": names, "token": token, "lease_id": lease.id, "metadata": request.fields["metadata"]}
        terms |= {"hold_at_most": request.hold_at_most, "hold_limit": grant.hold_limit}
        delay, hold = request.fields["lock_delay_ms"] / 1000, request.fields["hold_at_least_ms"] / 1000
        self._post(type="granted", number=number, slot=grant.slot, lock_delay=delay, hold_end=now() + hold, **terms)
        asked = grant.asked  # A callback that refers to its grant would leave work for the garbage collector.
        grant.on_asked = lambda name: self._post(type="asked", number=number, request=[name, *asked[name]])
        for name in grant.asked:
            grant.on_asked(name)
        if grant.hold_limit < math.inf:
            self._tasks.create_task(self._limit_hold(number, lease, grant, NOTICE + delay, ended))

        def report_loss(_: object) -> None:
            self._post(type="ended", number=number, cause=grant.cause)
            if grant.cause == "hold_at_most":
                logger.warning("%r was lost (expired): hold_at_most (%gs) is over", names[0], request.hold_at_most)
            else:
                logger.warning("%r was lost (%s)", names[0], grant.lost.result())

        grant.lost.add_done_callback(report_loss)
        try:
            (is_seen, traceparent, is_detached, result), grant.is_ended = await ended, True
        finally:
            grant.lost.remove_done_callback(report_loss)
        del self._grants[number]
        if not is_seen:  # A release or a revocation alone would leave the minimum hold in force.
            identity = {"lease_id": lease.id, "request_id": grant.request_id}
            await self._call(lease, Caller(None, retried=RETRIED_BY_KEEPER), cancel=identity)
        self._free_slots.append(grant.slot)
        if lease.grants.get(token) is not grant:  # A release would end a later grant with the same token.
            return grant.lost.result()
        is_lease_lost = lease.is_lost()  # Without its grant, the lease would only lapse (L4).
        del lease.grants[token]
        lease.remember(EndedRequest(grant.request_id, request.fields["context"], names[0], token))
        if is_lease_lost:
            # The program has stopped using all locks of the lease, so other clients need not wait for its expiry.
            if not lease.grants:
                self._revoke(lease)
            return lease.lost.result()
        # A lost grant is released, too: the service may still have one that could not be verified.
        is_detached = is_detached and not grant.lost.done()
        on_sent = functools.partial(self._post, type="sent", number=number) if is_detached else None
        caller = Caller(traceparent, retried=RETRIED_BY_KEEPER, on_sent=on_sent)
        of_block = {"lock": names[0], "result": result} if result and not grant.lost.done() else {}
        outcome = await self._release(lease, token, caller, of_block)
        ending = _ending_of(grant, lease, outcome, is_detached)
        if is_detached and ending != "released":
            logger.warning("%r was lost (%s)", names[0], ending)
        is_confirmed = is_grant_gone(outcome) if isinstance(outcome, LockError) else outcome or ending == "revoked"
        if is_confirmed:
            self._progress_at = now()
        elif self._closing.is_set():
            self._unconfirmed[number] = ending
        return ending

    async def _release(
        self, lease: Lease, token: int, caller: Caller, of_block: dict[str, Any]
    ) -> wire.ServerMessage | LockError | None:
        """Returns None if the lease is lost first. The release then continues, since the service may have the lease."""
        fields = {"lease_id": lease.id, "token": token, "request_id": new_request_id(), "without_event": True}
        detached = self._session.detached_releases.begin() if caller.on_sent else None
        lease.releasing.add(token)
        try:
            with Until(lease.lost):
                outcome = await self._call(lease, caller, release=fields | of_block)
                if of_block and isinstance(outcome, LockError) and outcome.code == "FORBIDDEN":
                    # G4: a release without the name needs no right.
                    fields["request_id"], caller.attempts, of_block = new_request_id(), 0, {}
                    return await self._call(lease, caller, release=fields)
                return outcome
        finally:
            lease.releasing.discard(token)
            if detached:
                self._session.detached_releases.end(detached)
        self._start_call(lease, caller.traceparent, release=fields | of_block)
        return None

    async def _limit_hold(self, number: int, lease: Lease, grant: Grant, notice: float, ended: Ended) -> None:
        """Signals the loss, and releases the grant in place of the program after the notice (G5)."""
        while (left := grant.hold_limit - now()) > 0:
            if await first(ended, timeout=left):
                return
        if lease.grants.get(grant.token) is grant:
            lease.lose_grant(grant.token, "expired")
        await first(ended, timeout=notice)
        if lease.is_alive():  # A lost lease must not be revoked while the program still works under it.
            self._end(number, End(True, None))

    def _revoke(self, lease: Lease) -> asyncio.Task[wire.ServerMessage | LockError]:
        return self._start_call(lease, revoke_lease={"lease_id": lease.id, "request_id": new_request_id()})

    def _start_call(
        self, lease: Lease, traceparent: str | None = None, **payload: Any
    ) -> asyncio.Task[wire.ServerMessage | LockError]:
        """Starts a call that continues until the service responds, even if its request has ended."""
        caller = Caller(traceparent, retried=RETRIED_BY_KEEPER, is_idle=not lease.is_alive())
        task = self._tasks.create_task(self._call(lease, caller, **payload))
        self._calls.add(task)
        task.add_done_callback(self._calls.remove)
        return task

    async def _call(self, lease: Lease, caller: Caller, **payload: Any) -> wire.ServerMessage | LockError:
        try:
            response = await self._session.call(lease.cluster, caller, **payload)
        except Exception as error:
            logger.debug("%s failed: %s", *payload, error)
            return as_lock_error(error)
        if "cancel" in payload and self._closing.is_set():
            self._progress_at = now()
            self._post(type="cancelled")  # Its call may have ended long ago, so the program would see no progress.
        return response


async def _unless[Result](ended: Ended, work: Awaitable[Result]) -> Result:
    """The program only reads the error of a command that it has not ended itself."""
    with Until(ended):
        return await work
    raise LockError("CLOSED", "the client is closed")


def _is_grant(outcome: wire.ServerMessage | LockError | None) -> bool:
    return isinstance(outcome, wire.ServerMessage) and outcome.acquired.HasField("granted")


def _ending_of(grant: Grant, lease: Lease, response: wire.ServerMessage | LockError | None, is_detached: bool) -> str:
    if grant.lost.done():
        return grant.lost.result()
    if response is None:
        # An expiry after the work does no harm, unless the program has gone on as if the lock were released.
        return lease.lost.result() if is_detached or lease.lost.result() == "revoked" else "released"
    if isinstance(response, LockError):
        return "forced" if response.code == "STALE_TOKEN" else "expired"
    return "forced" if response.released.already_released else _LOSSES.get(response.released.how, "released")


def _blocked_error(blocker: types.Obstacle) -> LockError:
    code: ErrorCode = "LOCKED"
    state = "reserved for requests that wait already"
    if blocker.HasField("holder"):
        state = f"held by {blocker.holder.owner}"
    elif blocker.HasField("delay"):
        code, state = "LOCK_DELAYED", f"unavailable for another {blocker.delay.remaining_ms / 1000:g}s (lock delay)"
    details = {"lock": blocker.lock, "holder": blocker.holder.owner or None, "queue_length": blocker.queue_length}
    return LockError(code, f"{blocker.lock!r} is {state}", details)


def _refusal(response: wire.AcquireResponse, name: str) -> LockError:
    match response.WhichOneof("result"):
        case "held":
            return _blocked_error(response.held)
        case "wait_ended":
            return LockError("ABORTED", f"the request for {name!r} was cancelled", {"lock": name})
        case "deadlock":
            waits = response.deadlock.cycle
            cycle = [f"{wait.waiter.owner} (task {wait.waiter.context}) waits for {wait.lock!r}" for wait in waits]
            message = f"waiting for {name!r} would close a cycle: {', '.join(cycle)}"
            return LockError("DEADLOCK", message, {"lock": name, "cycle": cycle})
        case "grant_ended":
            reason = _LOSSES.get(response.grant_ended.how, "forced")
            message = f"{name!r} was granted, but lost before the response arrived ({reason})"
            return LockError("LOST", message, {"lock": name, "reason": reason})
    return LockError("INTERNAL", "the service sent an unknown response")
