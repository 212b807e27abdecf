"""One connection to a route, and its stream. Carries calls and their responses, and never decides to retry one."""

import asyncio
import gc
import itertools
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, ClassVar, NoReturn, Self

import grpc

from .._credentials import authorization
from .._errors import LockError
from .._options import Settings
from ..v1 import lock_pb2 as wire
from . import connection
from .outbox import Outbox, encode
from .routes import Route
from .tasks import race

_HELLO_ID = 1
_METHOD = "/lockmgr.v1.LockService/Session"


class Inbox:
    """The responses to one message, and None when its stream has ended. One task reads it, inside `with`."""

    def __init__(self, number: int, forget: Callable[[int], None]) -> None:
        self._number, self._forget = number, forget
        self._messages: deque[wire.ServerMessage | None] = deque()
        self._filled: asyncio.Future[None] | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._forget(self._number)

    def put(self, message: wire.ServerMessage | None) -> None:
        self._messages.append(message)
        if self._filled and not self._filled.done():
            self._filled.set_result(None)

    async def get(self) -> wire.ServerMessage | None:
        if not self._messages:
            self._filled = asyncio.Future()
            await self._filled
        return self._messages.popleft()


class Stream:
    _collection: ClassVar[asyncio.TimerHandle | None] = None
    _call: grpc.aio.StreamStreamCall[Any, wire.SessionResponse]

    def __init__(self, route: Route, settings: Settings) -> None:
        self.route = route
        self.is_accepted = False
        """Whether the other side has answered on the transport."""
        self._settings = settings
        self._channel: grpc.aio.Channel | None = None
        self._ids = itertools.count(_HELLO_ID + 1)
        self._inboxes: dict[int, Inbox] = {}
        self._outbox = Outbox()
        self._unread: deque[wire.ServerMessage] = deque()

    async def connect(self, limit: float) -> None:
        """Also returns if the connection has failed, because gRPC tells only a call why. `greet` then raises."""
        if self.route.address is None:
            raise self.route.lookup_error()
        self._metadata = authorization(self._settings)
        channel = self._channel = connection.open_channel(self.route, self.route.address, self._settings, limit)
        pending = (grpc.ChannelConnectivity.IDLE, grpc.ChannelConnectivity.CONNECTING)
        async with asyncio.timeout(limit):
            while (state := channel.get_state(try_to_connect=True)) in pending:
                await channel.wait_for_state_change(state)
        self.is_accepted = state == grpc.ChannelConnectivity.READY

    async def greet(self, hello: wire.Hello) -> wire.Welcome:
        """May be repeated after an error or `cancel`. Needs a task of its own, because gRPC can hide a cancellation."""
        assert self._channel
        self._call = self._channel.stream_stream(_METHOD, None, wire.SessionResponse.FromString)(
            metadata=self._metadata
        )
        await self._write(encode({"id": _HELLO_ID, "hello": hello}))
        if self._call.done() and await self._call.code() == grpc.StatusCode.INTERNAL:
            await self._raise_if_unserved()
        while not (message := await self._read()).HasField("welcome"):
            if message.HasField("ping"):
                await self._write(encode({"pong": wire.Pong()}))
        self._outbox.bytes_max = message.welcome.request_bytes_max
        return message.welcome

    def cancel(self) -> None:
        """Ends the stream of the last hello, and keeps the connection."""
        with suppress(AttributeError):
            self._call.cancel()
            del self._call

    async def run(self, on_events: Callable[[wire.WatchResponse], None], end_silence: Callable[[], None]) -> None:
        """Carries the calls and the events of the lease after the welcome, until it raises the error of the stream."""
        await race(self._read_all(on_events, end_silence), self._write_all())

    def send(self, traceparent: str | None, **payload: Any) -> Inbox:
        """At the end of the block of the inbox, the node forgets a call that is still open."""
        number = next(self._ids)
        self._outbox.put(id=number, traceparent=traceparent, **payload)
        inbox = self._inboxes[number] = Inbox(number, self._forget)
        return inbox

    def end_calls(self) -> None:
        for inbox in self._inboxes.values():
            inbox.put(None)
        self._inboxes.clear()

    async def close(self) -> None:
        """gRPC keeps the socket of a closed channel until its call is freed, but cancelled tasks leave that in a cycle.

        The keeper has its own process, so the collection does not pause the program.
        """
        if channel := self._channel:
            self._channel = None
            self.cancel()
            await channel.close()
            loop = asyncio.get_running_loop()
            if Stream._collection is None or Stream._collection.when() <= loop.time() + 0.1:
                Stream._collection = loop.call_later(0.5, gc.collect)

    async def _raise_if_unserved(self) -> None:
        """If a proxy rejects a stream before its first write, gRPC loses the status. An empty unary call shows it."""
        assert self._channel
        call: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = self._channel.unary_unary(_METHOD)
        try:
            await call(b"", metadata=self._metadata, timeout=1)
        except grpc.aio.AioRpcError as error:
            if error.code() == grpc.StatusCode.UNIMPLEMENTED:
                raise connection.stream_error(self.route, error) from None

    def _forget(self, number: int) -> None:
        if self._inboxes.pop(number, None):
            self._outbox.put(id=next(self._ids), forget=number)

    async def _write_all(self) -> NoReturn:
        while True:
            await self._write(await self._outbox.take())

    async def _read_all(
        self, on_events: Callable[[wire.WatchResponse], None], end_silence: Callable[[], None]
    ) -> NoReturn:
        while True:
            message = await self._read()
            if connection.ends_silence(message):
                end_silence()
            kind = message.WhichOneof("message")
            if kind == "events" and message.id == _HELLO_ID:
                on_events(message.events)
            elif kind == "ping":
                self._outbox.put(pong=wire.Pong())
            elif inbox := self._inboxes.get(message.id):
                inbox.put(message)
                if kind not in ("queued", "events"):
                    del self._inboxes[message.id]

    async def _write(self, request: bytes) -> None:
        """Waits for flow control, so a backlog stays in the outbox, where a renewal can pass it."""
        with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):  # The reader reports the end of the stream.
            await self._call.write(request)

    async def _read(self) -> wire.ServerMessage:
        while not self._unread:
            try:
                response = await self._call.read()
            except grpc.aio.AioRpcError as error:
                raise connection.stream_error(self.route, error) from None
            if not isinstance(response, wire.SessionResponse):
                raise LockError("UNREACHABLE", "the node closed the session")
            self._unread += response.messages
        return self._unread.popleft()
