"""Keeps one session and its lease alive across all endpoints, and resends open calls on every new stream."""

import asyncio
import functools
import gc
import itertools
import random
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, NoReturn, TypeAlias

import grpc

from .._clock import now
from .._deadlines import Deadlines
from .._errors import LockError, LossReason
from .._options import VERSION, Settings, metadata_in
from ..v1 import lock_pb2 as wire
from ..v1 import types_pb2 as types
from . import connection
from .comparison import Comparison
from .dialer import Attempt, Dialer
from .lease import Lease
from .origins import Origins
from .routes import Route
from .search import LeaderSearch
from .tasks import back_off, first, logger, race

Stream: TypeAlias = "grpc.aio.StreamStreamCall[Any, wire.SessionResponse]"
Inbox = asyncio.Queue[wire.ServerMessage | None]
"""The responses to one message, and None when its stream has ended."""

_LEASE_LOSSES: dict[int, LossReason] = {types.EVENT_KIND_EXPIRED: "expired", types.EVENT_KIND_REVOKED: "revoked"}


@dataclass
class Caller:
    """The program's side of a call. The program learns of an overload; the keeper's own calls wait until it is over."""

    traceparent: str | None
    progress: Callable[[wire.Queued | LockError], None] = lambda _: None
    accepts_overload: bool = True
    on_sent: Callable[[], None] | None = None
    attempts: int = 0
    error: LockError | None = None
    """The latest error after which the call was retried."""


@dataclass
class Greeted:
    """A stream whose hello has its welcome."""

    route: Route
    channel: grpc.aio.Channel
    stream: Stream
    hello_id: int
    sent: float
    """The deadline of the lease counts from here."""
    welcome: wire.Welcome
    further: Sequence[wire.ServerMessage]
    """The messages that have arrived with the welcome."""


class Session:
    comparison: Comparison
    """Of `lease`."""

    def __init__(
        self, settings: Settings, pid: int, deadlines: Deadlines, tasks: asyncio.TaskGroup, follow: Callable[[], None]
    ) -> None:
        """`follow` returns only when the program runs. It is called before every renewal."""
        self.settings = settings
        self.lease: Lease | None = None
        self.dialer = Dialer(settings, self._use, lambda: self.lease)
        self.detached_releases: set[asyncio.Task[bool]] = set()
        """The releases that the program does not wait for. Each ends with its response, or with its lease."""
        self._search = LeaderSearch(settings, self.dialer.routes)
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
        self._up = asyncio.Event()
        self._ids = itertools.count(1)
        self._calls: dict[int, Inbox] = {}
        self._outbox: asyncio.Queue[wire.ClientMessage] = asyncio.Queue()
        self._collection: asyncio.TimerHandle | None = None

    async def live_lease(self) -> Lease:
        while not (self._up.is_set() and self.lease and self.lease.is_alive()):
            self._up.clear()  # The stream of a lost lease is about to be replaced.
            await self._up.wait()
        return self.lease

    async def until_rejected(self) -> NoReturn:
        await first(rejection := self.dialer.rejection)
        raise LockError(*rejection.result().args)

    async def reach(self, cluster: int | None) -> bool:
        """Waits for a stream, and returns whether it leads to this cluster. None stands for any cluster."""
        while not self._up.is_set():
            await self._up.wait()
        return cluster in (None, self.cluster)

    @contextmanager
    def send(self, traceparent: str | None, **payload: Any) -> Iterator[Inbox]:
        """Sends a message on the stream that `reach` has just found. At the end, the node forgets an open call."""
        number, outbox = next(self._ids), self._outbox
        inbox = self._calls[number] = Inbox()
        outbox.put_nowait(wire.ClientMessage(id=number, traceparent=traceparent, **payload))
        try:
            yield inbox
        finally:
            if self._calls.pop(number, None):
                outbox.put_nowait(wire.ClientMessage(id=next(self._ids), forget=number))

    async def back_off(self, failures: int) -> None:
        await asyncio.sleep(back_off(failures, self.settings.ttl))

    async def call(self, cluster: int | None, caller: Caller | None = None, **payload: Any) -> wire.ServerMessage:
        """Sends a message until it has a response or a lasting error.

        Only the given cluster gets the message. In another one, its numbers belong to other clients.
        """
        caller, failures = caller or Caller(None, accepts_overload=False), 0
        while True:
            if not await self.reach(cluster):
                raise LockError("NOT_FOUND", "the service is another cluster now", {"service_reason": "lease-unknown"})
            caller.attempts += 1
            with self.send(caller.traceparent, **payload) as inbox:
                if caller.on_sent:
                    caller.on_sent()
                while (message := await inbox.get()) and message.HasField("queued"):
                    caller.progress(message.queued)
            if message is None:
                continue
            if caller.attempts > 1 and message.released.already_released:
                message.released.already_released = False  # The other request may have been the first attempt.
            if not message.HasField("error"):
                return message
            error = caller.error = connection.call_error(message.error)
            if not (connection.is_transient(error) or (error.code == "OVERLOADED" and not caller.accepts_overload)):
                raise error
            caller.progress(error)
            await self.back_off(failures)
            failures += 1

    async def _use(self, attempt: Attempt, address: str) -> LockError:
        """Stays with one node until it fails. A lost lease and missed events only need a different hello."""
        while True:
            self._follow()
            address = attempt.route.address or address  # The session may have moved.
            hello, limit = wire.Hello(), self.dialer.connect_limit(attempt.route)
            try:
                async with connection.open_channel(attempt.route, address, self.settings, limit) as channel:
                    await self.dialer.open_tunnel(attempt, channel)
                    hello, sent = self._hello()
                    await self._serve(attempt, channel, hello, sent)
            except LockError as error:
                if connection.is_lease_gone(error):
                    if hello.open.request_id == self._opening.request_id:  # Another attempt may have a newer one.
                        self._opening.request_id = ""
                    if self.lease:
                        self.lease.set_ended()
                elif self.lease and error.code == "REVISION_GONE":
                    self.lease.revision = 0
                else:
                    return error
            finally:
                self._free_sockets()

    async def _serve(self, attempt: Attempt, channel: grpc.aio.Channel, hello: wire.Hello, sent: float) -> None:
        """Runs one session. Returns when the lease is lost, and raises when the stream fails."""
        resumed, greeted = self.lease if hello.lease_id else None, None
        try:
            greeted = await self._open_stream(attempt.route, channel, hello, sent)
            if resumed is None or resumed.is_alive():
                with self._serving(attempt):
                    await self._run_streams(attempt, greeted, self._welcome(greeted, resumed))
        except grpc.aio.AioRpcError as error:
            raise connection.stream_error(attempt.route, error) from None
        except TimeoutError:
            if greeted is None and channel.get_state() == grpc.ChannelConnectivity.READY:
                raise LockError("NO_QUORUM", f"{attempt.route} responds, but has no leader or no quorum") from None
            raise LockError("UNREACHABLE", f"{attempt.route} does not respond") from None

    async def _open_stream(self, route: Route, channel: grpc.aio.Channel, hello: wire.Hello, sent: float) -> Greeted:
        stream: Stream = channel.stream_stream(
            "/lockmgr.v1.LockService/Session",
            wire.SessionRequest.SerializeToString,
            wire.SessionResponse.FromString,
        )(metadata=connection.authorization(self.settings))
        greeting = wire.ClientMessage(id=next(self._ids), hello=hello)
        async with asyncio.timeout(self.dialer.response_limit):
            messages = await race(_greet(stream, greeting))  # In another task, gRPC cannot hide a cancellation.
        return Greeted(route, channel, stream, greeting.id, sent, messages[0].welcome, messages[1:])

    async def _run_streams(self, attempt: Attempt, current: Greeted, lease: Lease) -> None:
        """Runs the stream, and each stream to a leader that replaces it. The dialer sees one session."""
        channels = {current.channel}
        try:
            while True:
                found = await race(
                    self._read(current.stream, current.hello_id, lease, current.further),
                    self._renew(lease, current.sent),
                    self._write(current.stream),
                    self._search.run(functools.partial(self._scout, lease, channels)),
                )
                if found is None or not lease.is_alive():
                    return
                self._end_calls()
                self._outbox = asyncio.Queue()
                self._welcome(found, lease)
                attempt.route, attempt.has_connected = found.route, True
                del current.stream  # The caller still has `current`.
                await self._discard(current.channel, channels)
                current = found
        finally:
            for channel in channels:
                await channel.close()

    async def _scout(self, lease: Lease, channels: set[grpc.aio.Channel], route: Route, leader: str) -> Greeted | None:
        """Has no effect unless the route leads to the leader. A channel that may still be open is in `channels`."""
        if route.address is None:
            return None
        channel, limit = None, self.dialer.connect_limit(route)
        try:
            channels.add(channel := connection.open_channel(route, route.address, self.settings, limit))
            if route.proxy:
                await asyncio.wait_for(channel.channel_ready(), limit)
            self._follow()
            if lease.is_alive():
                # The events begin now, because older ones may be gone. The comparison covers what the old node owes.
                hello = wire.Hello(lease_id=lease.id, cluster_uid=self._cluster_uid)
                greeted = await self._open_stream(route, channel, hello, now())
                self._search.note_node(route, greeted.welcome.node_id)
                if (greeted.welcome.node_id, greeted.welcome.cluster_uid) == (leader, self._cluster_uid):
                    return greeted
        except Exception as error:
            logger.debug("no session with the leader at %s: %r", route, error)
        if channel:
            await self._discard(channel, channels)
        return None

    async def _discard(self, channel: grpc.aio.Channel, channels: set[grpc.aio.Channel]) -> None:
        channels.remove(channel)
        await channel.close()
        self._free_sockets()

    def _free_sockets(self) -> None:
        """gRPC keeps the socket of a closed channel until its stream is freed, but cancelled tasks leave it in a cycle.

        The keeper has its own process, so the collection does not pause the program.
        """
        if self._collection:
            self._collection.cancel()
        self._collection = asyncio.get_running_loop().call_later(1, gc.collect)

    @contextmanager
    def _serving(self, attempt: Attempt) -> Iterator[None]:
        self._outbox = asyncio.Queue()
        end = self.dialer.begin_session(attempt)
        try:
            yield
        finally:
            end.set_result(None)
            self._up.clear()
            self._end_calls()

    def _end_calls(self) -> None:
        for inbox in self._calls.values():
            inbox.put_nowait(None)

    def _hello(self) -> tuple[wire.Hello, float]:
        """Returns the first message of a stream, and the time from which the deadline of its lease counts."""
        moment, uid = now(), self._cluster_uid
        if self.lease and self.lease.is_alive():
            return wire.Hello(lease_id=self.lease.id, after_revision=self.lease.revision, cluster_uid=uid), moment
        # The response to an old request would be a lease with little time left.
        if not self._opening.request_id or moment - self._opening_sent > self.settings.ttl / 2:
            self._opening.request_id, self._opening_sent = connection.new_request_id(), moment
        return wire.Hello(open=self._opening, cluster_uid=uid), self._opening_sent

    async def _write(self, stream: Stream) -> None:
        while True:
            await _send(stream, await self._outbox.get())

    async def _read(self, stream: Stream, hello_id: int, lease: Lease, messages: Sequence[wire.ServerMessage]) -> None:
        while True:
            for message in messages:
                if message.HasField("events") and message.id == hello_id:
                    self._apply(message.events, lease)
                elif message.HasField("ping"):
                    self._outbox.put_nowait(wire.ClientMessage(pong=wire.Pong()))
                elif inbox := self._calls.get(message.id):
                    inbox.put_nowait(message)
                    if message.WhichOneof("message") not in ("queued", "events"):
                        del self._calls[message.id]
            messages = await _receive(stream)

    def _welcome(self, greeted: Greeted, lease: Lease | None) -> Lease:
        """`lease` is the one that the hello has resumed."""
        welcome = greeted.welcome
        deadline = greeted.sent + welcome.lease.usable_ms / 1000
        if welcome.cluster_uid:  # A node of release 9e4d005c does not name its cluster.
            if self._cluster_uid not in ("", welcome.cluster_uid):
                self.cluster += 1
            self._cluster_uid = welcome.cluster_uid
        if lease:
            lease.extend(deadline)
            self.comparison.on_renewal(welcome.term, is_new_connection=True)
        else:
            lease = Lease(welcome.lease.lease_id, deadline, self._deadlines, self.cluster)
            self.comparison = Comparison(lease, welcome.term, functools.partial(self.call, lease.cluster))
            comparing = self._tasks.create_task(self.comparison.run())
            lease.lost.add_done_callback(lambda _: comparing.cancel())
            self.lease, self._opening.request_id = lease, ""
        lease.revision = lease.revision or welcome.revision
        logger.info("connected to %s with lease %d", welcome.node_id, lease.id)
        self._search.note_node(greeted.route, welcome.node_id)
        self._search.note_leader(welcome.leader_id, welcome.term)
        self._up.set()
        return lease

    def _apply(self, page: wire.WatchResponse, lease: Lease) -> None:
        for event in page.events:
            if event.kind == types.EVENT_KIND_FORCED:
                logger.warning("%r was force-released: %s", event.lock, event.text)
                lease.lose_grant(event.token, "forced")
            elif event.kind == types.EVENT_KIND_RELEASED:
                lease.on_released(event.token)
            elif event.kind == types.EVENT_KIND_YIELD_ASKED:
                lease.ask_to_yield(event.token, event.lock, event.text, event.span_ms)
            elif event.kind in _LEASE_LOSSES:
                lease.lose(_LEASE_LOSSES[event.kind])
        # Not the maximum: a service that has returned from an old copy uses revisions again.
        lease.revision = page.revision or lease.revision

    async def _renew(self, lease: Lease, sent: float) -> None:
        """Renews the lease until it is lost. Renewals are also the keepalive: a node that hangs is a TimeoutError."""
        ttl = self.settings.ttl
        while True:
            await first(lease.lost, timeout=sent + min(ttl / 3, 5) * random.uniform(0.9, 1) - now())
            self._follow()
            if not lease.is_alive():
                return
            sent = now()
            async with asyncio.timeout(min(max(ttl / 6, 0.3), 3)):
                renewed = (await self.call(lease.cluster, renew={"lease_id": lease.id})).renewed
            lease.extend(sent + renewed.usable_ms / 1000)
            self.comparison.on_renewal(renewed.term)
            self._search.note_leader(renewed.leader_id, renewed.term)


async def _send(stream: Stream, message: wire.ClientMessage) -> None:
    with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):  # The reader reports the end of the stream.
        await stream.write(wire.SessionRequest(messages=[message]))


async def _receive(stream: Stream) -> Sequence[wire.ServerMessage]:
    response = await stream.read()
    if not isinstance(response, wire.SessionResponse):
        raise LockError("UNREACHABLE", "the node closed the session")
    return response.messages


async def _greet(stream: Stream, hello: wire.ClientMessage) -> list[wire.ServerMessage]:
    """Returns the welcome, and the messages that have arrived with it."""
    await _send(stream, hello)
    while True:
        if messages := [*itertools.dropwhile(lambda one: not one.HasField("welcome"), await _receive(stream))]:
            return messages
