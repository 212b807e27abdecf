"""Decides which stream is the session, renews its lease, and repeats calls until they have a response.

A session is never ended for being slow. It is late then, and the dialer searches beside it (C4).
"""

import asyncio
import functools
import itertools
import logging
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from .._clock import now
from .._deadlines import Deadlines
from .._errors import ErrorCode, LockError
from .._options import VERSION, Settings, metadata_in
from ..v1 import lock_pb2 as wire
from . import connection
from .comparison import Comparison
from .dialer import Dialer
from .lease import Lease
from .move import Mover
from .origins import Origins
from .routes import Route
from .silence import Silence
from .stream import Stream
from .tasks import Backlog, Pulse, Until, as_lock_error, first, logger, race
from .timers import Timers

RETRIED_BY_KEEPER: tuple[ErrorCode, ...] = ("OVERLOADED", "QUOTA_EXCEEDED", "UNAUTHENTICATED")
"""The program learns of these errors. The keeper's own calls wait until they are over."""


@dataclass(eq=False)
class Caller:
    """The side of a call that waits for its response."""

    traceparent: str | None
    progress: Callable[[wire.Queued | LockError], None] = lambda _: None
    retried: tuple[ErrorCode, ...] = ()
    """Besides the transient errors."""
    on_sent: Callable[[], None] | None = None
    is_idle: bool = False
    """It is no waiting call (C4): the request has been queued, or the program does not wait for the response."""
    queued: wire.Queued | None = None
    """The latest queue position of the request, under any request id."""
    attempts: int = 0
    error: LockError | None = None
    """The latest error after which the call was retried."""


class Greeting(NamedTuple):
    """A welcome, with its lease and the time of its hello."""

    welcome: wire.Welcome
    lease: Lease
    sent: float


class Session:
    comparison: Comparison
    """Of `lease`."""

    def __init__(
        self, settings: Settings, pid: int, deadlines: Deadlines, tasks: asyncio.TaskGroup, follow: Callable[[], None]
    ) -> None:
        """`follow` returns only when the program runs. It is called before every renewal."""
        self.settings = settings
        self.lease: Lease | None = None
        self.stream: Stream | None = None
        self.timers = Timers(settings.ttl)
        self._begun, self._renewal_due = Pulse(), asyncio.Event()
        self.silence = Silence(self._renewal_due.set)
        self.dialer = Dialer(settings, self.timers, self.silence, self._use, lambda: self.lease)
        self.outage = self.dialer.outage
        self.mover = Mover(self.timers, self.dialer.routes, self._scout)
        self.detached_releases = Backlog()
        """The releases that the program does not wait for. Each ends with its response, or with its lease."""
        self._deadlines, self._tasks, self._follow = deadlines, tasks, follow
        host = socket.gethostname()
        about = metadata_in({"host": host, "pid": pid, "version": VERSION})
        self._opening = wire.OpenLeaseRequest(
            owner=settings.owner or f"{host}/{pid}",
            ttl_ms=round(settings.ttl * 1000),
            metadata=about if settings.metadata is None else settings.metadata,
        )
        self._opening_sent = 0.0
        self._cluster_uid = ""
        self.origins = Origins()
        self.cluster = 0
        """Counts how often the service was another cluster than before."""
        self._replaced: asyncio.Future[None] = asyncio.Future()
        self._late_renewal: float | None = None
        """While the session is late: when its renewal was first sent."""
        self._moves = 0

    async def live_lease(self) -> Lease:
        while not (self.stream and self.lease and self.lease.is_alive()):
            await self._begun.wait()
        return self.lease

    async def unless_rejected[Result](self, work: Awaitable[Result]) -> Result:
        with Until(rejection := self.outage.rejection):
            return await work
        raise LockError(*rejection.result().args)

    async def reach(self, cluster: int | None) -> Stream | None:
        """Waits for a stream, and returns it if it leads to this cluster. None stands for any cluster."""
        while not self.stream:
            await self._begun.wait()
        return self.stream if cluster in (None, self.cluster) else None

    async def back_off(self, failures: int) -> None:
        await asyncio.sleep(self.timers.retry_pause(failures))

    async def call(self, cluster: int | None, caller: Caller | None = None, **payload: Any) -> wire.ServerMessage:
        """Sends a message until it has a response or a lasting error.

        Only the given cluster gets the message. In another one, its numbers belong to other clients.
        """
        caller = caller or Caller(None, retried=RETRIED_BY_KEEPER, is_idle=True)
        try:
            return await self._repeat(cluster, caller, payload)
        finally:
            self.silence.forget(caller)

    async def _repeat(self, cluster: int | None, caller: Caller, payload: dict[str, Any]) -> wire.ServerMessage:
        failures, moves = 0, self._moves
        [fields] = payload.values()
        while True:
            if not caller.is_idle:
                self.silence.note_waiting(caller)
            if not (stream := await self.reach(cluster)):
                raise _other_cluster_error()
            caller.attempts += 1
            sent = now()
            with stream.send(caller.traceparent, **payload) as inbox:
                if caller.on_sent:
                    caller.on_sent()
                while (message := await inbox.get()) and message.HasField("queued"):
                    caller.is_idle = True
                    caller.queued = message.queued
                    self.silence.note_response(caller, sent)
                    caller.progress(caller.queued)
            if message is None:
                continue
            if connection.ends_silence(message):
                self.silence.note_response(caller, sent)
            if caller.attempts > 1 and message.released.already_released:
                message.released.already_released = False  # Perhaps by the first attempt (G4).
            if not message.HasField("error"):
                return message
            error = caller.error = self.note_error(message.error, fields.get("lease_id", 0))
            is_due_to_move = error.code == "OVERLOADED" and moves != self._moves  # M3
            if caller.queued and connection.is_overload(error):  # R8: it still counts as queued.
                caller.progress(caller.queued)
            elif not (connection.is_transient(error) or error.code in caller.retried or is_due_to_move):
                raise error
            elif not is_due_to_move:
                caller.progress(error)
            await self.back_off(failures)
            failures += 1

    def note_error(self, failure: wire.CallError, lease_id: int) -> LockError:
        """Applies what the error of a call with this lease id says about the node (L3) and the lease (L5)."""
        error = connection.call_error(failure)
        if failure.code == connection.UNAVAILABLE:
            self._renewal_due.set()
        if self.lease and self.lease.id == lease_id and connection.is_lease_gone(error):
            self.lease.set_ended()
        return error

    async def _use(self, stream: Stream) -> bool:
        """Returns whether the attempt has become the session (C9)."""
        self._follow()
        lease = self.lease if self.lease and not self.lease.is_lost() else None
        if lease and not self.stream and lease.is_omitted(self.timers.ttl):
            return await self._greet_without(stream, lease) and await self._use(stream)
        try:
            async with asyncio.timeout(self.timers.ttl):
                greeting = await (self._resume(stream, lease) if lease else self._open(stream))
        except LockError as error:
            if lease and not self.dialer.is_quiet and lease.explains(error):
                return False
            raise
        if not (greeting and greeting.lease.is_alive()):
            return False
        if lease and self.stream and (self._late_renewal is None or greeting.sent < self._late_renewal):
            return False
        self._begin(stream, greeting)
        return True

    async def _greet_without(self, stream: Stream, lease: Lease) -> bool:
        """Finds out whether responses arrive, without a renewal. True if the next hello names the lease (L11)."""
        hello, sent = wire.Hello(open=self._opening, without_lease=True, cluster_uid=self._cluster_uid), now()
        async with asyncio.timeout(self.timers.ttl):
            await race(stream.greet(hello), first(lease.lost))
        stream.cancel()
        return lease.name_again(sent)

    async def _scout(self, route: Route, leader: str) -> bool:
        """Has no effect but a renewal, unless the route leads to the leader."""
        assert self.lease
        stream = Stream(route, self.settings)
        try:
            async with asyncio.timeout(self.timers.patience):
                await stream.connect(self.timers.patience)
                self._follow()
                greeting = await self._resume(stream, self.lease)
            if greeting and greeting.lease.is_alive() and greeting.welcome.node_id == leader:
                self._begin(stream, greeting, moved_to=leader)
        except Exception as error:
            logger.debug("no session with the leader at %s: %r", route, error)
        finally:
            if stream is not self.stream:
                await stream.close()
        return stream is self.stream

    async def _open(self, stream: Stream) -> Greeting:
        sent = now()
        # L1: the response to an old request would be a lease with little time left.
        if not self._opening.request_id or sent - self._opening_sent > self.settings.ttl / 2:
            self._opening.request_id, self._opening_sent = connection.new_request_id(), sent
        hello, first_sent = wire.Hello(open=self._opening, cluster_uid=self._cluster_uid), self._opening_sent
        try:
            welcome = await race(stream.greet(hello))
        except LockError as error:
            if connection.is_lease_gone(error) and hello.open.request_id == self._opening.request_id:
                self._opening.request_id = ""
            raise
        cluster, usable = self.cluster + self._is_other_cluster(welcome), welcome.lease.usable_ms / 1000
        lease = Lease(welcome.lease.lease_id, first_sent + usable, self._deadlines, cluster)
        lease.renewed_at, lease.response_time = first_sent, now() - sent
        self.silence.note_response_time(sent)
        self.mover.note_node(stream.route, welcome.node_id)
        return Greeting(welcome, lease, sent)

    async def _resume(self, stream: Stream, lease: Lease) -> Greeting | None:
        """The welcome renews the lease, whatever becomes of its stream (L2). Returns None if the lease is lost."""
        for revision in (lease.revision, 0):
            if lease.is_lost():
                break
            hello, sent = wire.Hello(lease_id=lease.id, after_revision=revision, cluster_uid=self._cluster_uid), now()
            try:
                welcome = await race(stream.greet(hello), first(lease.lost))
            except LockError as error:
                if not (revision and error.code == "REVISION_GONE"):
                    raise
                lease.revision = 0
                continue
            if isinstance(welcome, wire.Welcome):
                if self._is_other_cluster(welcome):
                    raise _other_cluster_error()
                if not self.stream:  # A lapse ends the session, and only the next one ends the lapse (L10).
                    lease.resume(sent, welcome.lease.usable_ms)
                lease.confirm(sent, welcome.lease.usable_ms)
                self.silence.note_response_time(sent)
                self.mover.note_node(stream.route, welcome.node_id)
                return Greeting(welcome, lease, sent)
        return None

    def _is_other_cluster(self, welcome: wire.Welcome) -> bool:
        return self._cluster_uid not in ("", welcome.cluster_uid)

    def _begin(self, stream: Stream, greeting: Greeting, moved_to: str = "") -> None:
        welcome, lease, _ = greeting
        has_new_lease, is_quiet = lease is not self.lease, self.dialer.is_quiet and not moved_to
        if moved_to or is_quiet:
            self._moves += 1
        if has_new_lease:
            self.comparison = Comparison(lease, welcome.term, self.timers, functools.partial(self.call, lease.cluster))
            comparing = self._tasks.create_task(self.comparison.run())
            lease.lost.add_done_callback(lambda _: comparing.cancel())
            self.lease, self.cluster, self._opening.request_id = lease, lease.cluster, ""
        else:
            self.comparison.on_renewal(welcome.term, is_new_connection=True)
        self._cluster_uid = welcome.cluster_uid
        lease.revision = lease.revision or welcome.revision
        if self.stream:
            self.stream.end_calls()
        self._replaced.set_result(None)
        self.stream, self._late_renewal, self._replaced = stream, None, asyncio.Future()
        self._tasks.create_task(self._serve(stream, greeting, self._replaced))
        self.dialer.end_search(stream, has_new_lease=has_new_lease)
        self.silence.note_session()
        _log_session(greeting, is_quiet=is_quiet)
        self.mover.note_session(moved_to)
        self.mover.note_leader(welcome.leader_id)
        self._begun.send()

    async def _serve(self, stream: Stream, greeting: Greeting, replaced: asyncio.Future[None]) -> None:
        lease, cause = greeting.lease, None
        try:
            carrying = stream.run(lease.apply, self.silence.note_message)
            renewing = self._keep_renewing(stream, greeting)
            await race(carrying, renewing, lease.until_deadline(), first(lease.lost, replaced))
        except Exception as failure:
            cause = as_lock_error(failure)
        if stream is self.stream:
            self.stream = None
            stream.end_calls()
            self._search(stream, greeting, None if cause and lease.explains(cause) else cause)
        await stream.close()

    def _search(self, stream: Stream, greeting: Greeting, cause: LockError | None, *, is_quiet: bool = False) -> None:
        self.dialer.begin_search(stream.route, is_quiet=is_quiet)
        self.mover.note_leader("")
        if cause:
            self.outage.note(stream.route, greeting.sent, cause, greeting.lease)

    async def _keep_renewing(self, stream: Stream, greeting: Greeting) -> None:
        """Returns when the lease lapses or is lost, or the stream is replaced."""
        lease = greeting.lease
        while True:
            self._renewal_due.clear()
            interval = self.timers.renewal_interval()
            while not self._renewal_due.is_set() and (left := lease.renewed_at + interval - now()) > 0:
                with suppress(TimeoutError):
                    async with asyncio.timeout(left):
                        await self._renewal_due.wait()
            renewed = await self._renew(stream, greeting)
            if renewed is None or stream is not self.stream or not lease.is_alive():
                return
            if self._late_renewal is not None:
                self._late_renewal = None
                self.dialer.end_search(stream)
                _log_session(greeting, is_quiet=self.dialer.is_quiet)
            self.comparison.on_renewal(renewed.term)
            self.mover.note_leader(renewed.leader_id)

    async def _renew(self, stream: Stream, greeting: Greeting) -> wire.RenewLeaseResponse | None:
        """Has no timeout, and retries after every error. The session becomes late if it is overdue, or in a silence."""

        def set_late() -> None:
            if stream is self.stream:
                self._late_renewal = first_sent
                self._search(stream, greeting, cause)

        async def hurry() -> None:
            await self.silence.until_late(first_sent)
            if stream is self.stream and self._late_renewal is None:
                self._late_renewal = first_sent
                self._search(stream, greeting, None, is_quiet=True)

        self._follow()
        lease, cause, first_sent, failures = greeting.lease, stream.route.silence_error(), now(), itertools.count()
        overdue = asyncio.get_running_loop().call_later(self.timers.renewal_overdue(lease.response_time), set_late)
        hurrying = asyncio.create_task(hurry())
        try:
            while lease.is_alive():
                sent = now()
                with stream.send(None, renew={"lease_id": lease.id}) as inbox:
                    message = await inbox.get()
                if message is None:
                    break
                if message.HasField("renewed"):
                    lease.confirm(sent, message.renewed.usable_ms)
                    self.silence.note_response_time(sent)
                    return message.renewed
                cause = self.note_error(message.error, lease.id)
                await self.back_off(next(failures))
                self._follow()
        finally:
            overdue.cancel()
            hurrying.cancel()
        return None


def _log_session(greeting: Greeting, *, is_quiet: bool) -> None:
    level = logging.DEBUG if is_quiet else logging.INFO
    logger.log(level, "connected to %s with lease %d", greeting.welcome.node_id, greeting.lease.id)


def _other_cluster_error() -> LockError:
    return LockError("NOT_FOUND", "the service is another cluster now", {"service_reason": "lease-unknown"})
