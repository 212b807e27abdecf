"""Keeps one session and its lease alive across all endpoints, and resends open calls on every new stream."""

import asyncio
import itertools
import logging
import random
import socket
import uuid
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, NoReturn, TypeAlias, TypeVar

import grpc

from .._clock import now
from .._deadlines import Deadlines
from .._errors import LockError, LossReason
from .._options import VERSION, Settings, metadata_in
from ..v1 import lock_pb2 as wire
from ..v1 import types_pb2 as types
from . import connection
from .lease import Lease
from .origins import Origins
from .routes import Route, Routes

logger = logging.getLogger("lockmgr")
Stream: TypeAlias = "grpc.aio.StreamStreamCall[Any, wire.SessionResponse]"
Inbox = asyncio.Queue[wire.ServerMessage | None]
"""The responses to one message, and None when its stream has ended."""
Result = TypeVar("Result")

_TUNNEL_LIMIT_MAX = 20
_LEASE_LOSSES: dict[int, LossReason] = {types.EVENT_KIND_EXPIRED: "expired", types.EVENT_KIND_REVOKED: "revoked"}


@dataclass
class Caller:
    """The program's side of a call. The program learns of an overload; the keeper's own calls wait until it is over."""

    traceparent: str | None
    progress: Callable[[wire.Queued | LockError], None] = lambda _: None
    accepts_overload: bool = True
    attempts: int = 0
    error: LockError | None = None
    """The latest error after which the call was retried."""


def new_request_id() -> str:
    return uuid.uuid4().hex


async def first(*futures: asyncio.Future[Any], timeout: float | None = None) -> bool:
    """Waits until one of the futures is done, and cancels none of them. Returns False after the timeout."""
    done, _ = await asyncio.wait(futures, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    return bool(done)


async def race(*coroutines: Coroutine[Any, Any, Result]) -> Result:
    """Returns or raises as the first of them that ends, after it has cancelled the others."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        await first(*tasks)
        return next(task for task in tasks if task.done()).result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _back_off(attempts: int, most: float) -> float:
    return min(0.05 * 2.0 ** min(attempts, 10), most, 2) * random.uniform(0.5, 1)


class Session:
    def __init__(
        self, settings: Settings, pid: int, deadlines: Deadlines, tasks: asyncio.TaskGroup, follow: Callable[[], None]
    ) -> None:
        """`follow` returns only when the program runs. It is called before every renewal."""
        self.settings = settings
        self.lease: Lease | None = None
        self.refused_at = 0.0
        """When the last round began in which all endpoints refused the session."""
        self.rejection: asyncio.Future[LockError] = asyncio.Future()
        """The next time that the service rejects a client whose lease is lost, for example because of its token."""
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
        self.routes = Routes(settings)
        self._errors: dict[Route, LockError] = {}
        self._response_limit = min(max(settings.ttl / 4, 0.4), 3)
        self._tunnel_limits: dict[Route, float] = {}
        self._has_connected = False
        """Whether the current attempt has reached a node, if it has a proxy or follows one."""
        self._failed_rounds = 0
        self._ids = itertools.count(1)
        self._calls: dict[int, Inbox] = {}
        self._outbox: asyncio.Queue[wire.ClientMessage] = asyncio.Queue()

    def outage(self) -> LockError | None:
        """Why there is no session. A node that responds says most, then a name without an address."""
        ranks = {
            route: (error.code == "UNREACHABLE", route.address is not None, connection.is_unroutable(error))
            for route, error in self._errors.items()
        }
        if not ranks:
            return None
        # The error of a direct connection is shown together with those of the proxies.
        route = min(ranks, key=lambda route: (ranks[route][0], bool(route.way.cause), ranks[route]))
        error, causes = self._errors[route], self.routes.causes(route)
        if causes and error.code == "UNREACHABLE":
            return LockError("UNREACHABLE", "; ".join([*causes, error.message]))
        return error

    async def live_lease(self) -> Lease:
        while not (self._up.is_set() and self.lease and self.lease.is_alive()):
            self._up.clear()  # The stream of a lost lease is about to be replaced.
            await self._up.wait()
        return self.lease

    async def until_rejected(self) -> NoReturn:
        await first(rejection := self.rejection)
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
        await asyncio.sleep(_back_off(failures, self.settings.ttl / 10))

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

    async def run(self) -> None:
        while True:
            started = now()
            async for route in self.routes.round():
                self._has_connected = False
                error = await self._use(route, route.address) if route.address else self.routes.lookup_error(route)
                if error.code == "UNREACHABLE" and not self._has_connected:
                    self.routes.fail(route, error)
                is_news = self.lease and not self._errors
                logger.log(logging.WARNING if is_news else logging.DEBUG, "not connected: %s", error.message)
                self._errors[route] = error
                current = self.routes.current()
                self._errors = {key: each for key, each in self._errors.items() if key in current or key == route}
                if self.lease:
                    self.lease.set_unreachable()
            if all(map(self._has_refused, self.settings.endpoints)):
                self.refused_at = started
                # While the lease lives, there is time to replace a token or a certificate.
                cause = self.outage() or error
                if cause.code != "UNREACHABLE" and not (self.lease and self.lease.is_alive()):
                    self.rejection.set_result(cause)
                    self.rejection = asyncio.Future()
            await self.routes.pause(_back_off(self._failed_rounds, self.settings.ttl / 10))
            self._failed_rounds += 1

    def _has_refused(self, endpoint: str) -> bool:
        """Whether all addresses of the endpoint that this machine can use have refused the session."""
        errors = [self._errors.get(route) for route in self.routes.current() if route.endpoint == endpoint]
        usable = [error for error in errors if not (error and connection.is_unroutable(error))]
        return bool(usable) and all(error and connection.is_refusal(error) for error in usable)

    async def _use(self, route: Route, address: str) -> LockError:
        """Stays with one node until it fails. A lost lease and missed events only need a different hello."""
        while True:
            self._follow()
            try:
                await self._serve(route, address)
            except LockError as error:
                if connection.is_lease_gone(error):
                    self._opening.request_id = ""
                    if self.lease:
                        self.lease.set_ended()
                elif self.lease and error.code == "REVISION_GONE":
                    self.lease.revision = 0
                else:
                    return error

    async def _serve(self, route: Route, address: str) -> None:
        """Runs one stream. Returns when the lease is lost, and raises when the stream fails."""
        async with connection.open_channel(route, address, self.settings) as channel:
            if route.proxy or self.routes.causes(route):
                await self._open_tunnel(route, channel)
                self._has_connected = channel.get_state() == grpc.ChannelConnectivity.READY
                if self._has_connected and (warning := self.routes.settle(route)):
                    logger.warning("%s", warning)
            stream: Stream = channel.stream_stream(
                "/lockmgr.v1.LockService/Session",
                wire.SessionRequest.SerializeToString,
                wire.SessionResponse.FromString,
            )(metadata=connection.authorization(self.settings))
            hello, sent = self._hello()
            self._outbox = asyncio.Queue()
            self._outbox.put_nowait(wire.ClientMessage(id=(hello_id := next(self._ids)), hello=hello))
            welcomed: asyncio.Future[Lease] = asyncio.Future()
            reading = asyncio.create_task(self._read(stream, hello_id, sent, welcomed))
            renewing = asyncio.create_task(self._renew(sent, welcomed))
            writing = self._tasks.create_task(self._write(stream))
            try:
                await first(reading, renewing)
                await (reading if reading.done() else renewing)
            except grpc.aio.AioRpcError as error:
                raise connection.stream_error(route, error) from None
            except TimeoutError:
                if not welcomed.done() and channel.get_state() == grpc.ChannelConnectivity.READY:
                    raise LockError("NO_QUORUM", f"{route} responds, but has no leader or no quorum") from None
                raise LockError("UNREACHABLE", f"{route} does not respond") from None
            finally:
                self._up.clear()
                for task in (reading, renewing, writing):
                    task.cancel()
                for inbox in self._calls.values():
                    inbox.put_nowait(None)

    async def _open_tunnel(self, route: Route, channel: grpc.aio.Channel) -> None:
        """Returns when the proxy has responded. Its own look-up may be slow, so each timeout doubles the next limit."""
        limit = self._tunnel_limits.get(route, self._response_limit)
        pending = (grpc.ChannelConnectivity.IDLE, grpc.ChannelConnectivity.CONNECTING)
        try:
            async with asyncio.timeout(limit):
                while (state := channel.get_state(try_to_connect=True)) in pending:
                    await channel.wait_for_state_change(state)
        except TimeoutError:
            self._tunnel_limits[route] = min(2 * limit, _TUNNEL_LIMIT_MAX)
            raise LockError("UNREACHABLE", f"{route} does not respond") from None

    def _hello(self) -> tuple[wire.Hello, float]:
        """Returns the first message of a stream, and the time from which the deadline of its lease counts."""
        moment, uid = now(), self._cluster_uid
        if self.lease and self.lease.is_alive():
            return wire.Hello(lease_id=self.lease.id, after_revision=self.lease.revision, cluster_uid=uid), moment
        # The response to an old request would be a lease with little time left.
        if not self._opening.request_id or moment - self._opening_sent > self.settings.ttl / 2:
            self._opening.request_id, self._opening_sent = new_request_id(), moment
        return wire.Hello(open=self._opening, cluster_uid=uid), self._opening_sent

    async def _write(self, stream: Stream) -> None:
        with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):  # The reader reports the end of the stream.
            while True:
                await stream.write(wire.SessionRequest(messages=[await self._outbox.get()]))

    async def _read(self, stream: Stream, hello_id: int, sent: float, welcomed: asyncio.Future[Lease]) -> None:
        async for response in stream:
            for message in response.messages:
                if message.HasField("welcome"):
                    welcomed.set_result(self._welcome(message.welcome, sent))
                elif message.HasField("events") and message.id == hello_id:
                    self._apply(message.events, welcomed.result())
                elif message.HasField("ping"):
                    self._outbox.put_nowait(wire.ClientMessage(pong=wire.Pong()))
                elif inbox := self._calls.get(message.id):
                    inbox.put_nowait(message)
                    if message.WhichOneof("message") not in ("queued", "events"):
                        del self._calls[message.id]
        raise LockError("UNREACHABLE", "the node closed the session")

    def _welcome(self, welcome: wire.Welcome, sent: float) -> Lease:
        deadline = sent + welcome.lease.usable_ms / 1000
        if welcome.cluster_uid:  # A node of release 9e4d005c does not name its cluster.
            if self._cluster_uid not in ("", welcome.cluster_uid):
                self.cluster += 1
            self._cluster_uid = welcome.cluster_uid
        if self.lease and not self._opening.request_id:
            self.lease.extend(deadline)
        else:
            self._opening.request_id = ""
            self.lease = Lease(welcome.lease.lease_id, deadline, self._deadlines, self.cluster)
        if not self.lease.revision:
            self.lease.revision = welcome.revision
            for grant in self.lease.grants.values():
                for name in grant.names:
                    self._tasks.create_task(self._verify(self.lease, name, grant.token))
        logger.info("connected to %s with lease %d", welcome.node_id, self.lease.id)
        self._errors.clear()
        self._failed_rounds = 0
        self._up.set()
        return self.lease

    def _apply(self, page: wire.WatchResponse, lease: Lease) -> None:
        for event in page.events:
            if event.kind == types.EVENT_KIND_FORCED:
                logger.warning("%r was force-released: %s", event.lock, event.text)
                lease.lose_grant(event.token, "forced")
            elif event.kind == types.EVENT_KIND_RELEASED:
                lease.on_released(event.token)
            elif event.kind in _LEASE_LOSSES:
                lease.lose(_LEASE_LOSSES[event.kind])
        lease.revision = max(lease.revision, page.revision)

    async def _verify(self, lease: Lease, name: str, token: int) -> None:
        try:
            if not (await self.call(lease.cluster, verify={"lock": name, "token": token})).verified.current:
                lease.lose_grant(token, "forced")
        except LockError as error:
            logger.warning("cannot verify %r after missed events: %s", name, error.message)

    async def _renew(self, sent: float, welcomed: asyncio.Future[Lease]) -> None:
        """Renews the lease until it is lost. Renewals are also the keepalive: a node that hangs is a TimeoutError."""
        ttl = self.settings.ttl
        if not await first(welcomed, timeout=self._response_limit):
            raise TimeoutError
        lease = welcomed.result()
        while True:
            await first(lease.lost, timeout=sent + min(ttl / 3, 5) * random.uniform(0.9, 1) - now())
            self._follow()
            if not lease.is_alive():
                return
            sent = now()
            async with asyncio.timeout(min(max(ttl / 6, 0.3), 3)):
                response = await self.call(lease.cluster, renew={"lease_id": lease.id})
            lease.extend(sent + response.renewed.usable_ms / 1000)
