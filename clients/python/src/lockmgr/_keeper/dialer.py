"""Decides when to connect, and by which route. Knows why there is no session.

An unanswered attempt does not hold up the next one, because one address may lead to a dead machine only some of the
time. The first attempt that is welcomed becomes the session, and the others are closed.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import grpc

from .._clock import now
from .._errors import LockError
from .._options import Settings
from . import connection
from .lease import Lease
from .routes import Route, Routes
from .tasks import as_lock_error, back_off, first, logger

ATTEMPTS_MAX = 8
_TUNNEL_LIMIT_MAX = 20


@dataclass(eq=False)
class Attempt:
    route: Route
    started: float = field(default_factory=now)
    has_connected: bool = False
    """Whether it has reached a node, if it has a proxy or follows one."""


class Dialer:
    def __init__(
        self, settings: Settings, use: Callable[[Attempt, str], Awaitable[LockError]], lease: Callable[[], Lease | None]
    ) -> None:
        """`use` connects to an address, and returns the error that has ended the attempt or its session."""
        self.routes = Routes(settings)
        self.response_limit = min(max(settings.ttl / 4, 0.4), 3)
        self.refused_at = 0.0
        """When the last attempts began with which all endpoints refused the session."""
        self.rejection: asyncio.Future[LockError] = asyncio.Future()
        """The next time that the service rejects a client whose lease is lost, for example because of its token."""
        self._settings, self._use, self._lease = settings, use, lease
        self._attempts: dict[Attempt, asyncio.Task[None]] = {}
        self._session_end: asyncio.Future[None] | None = None
        self._errors: dict[Route, LockError] = {}
        self._tried_at: dict[Route, float] = {}
        """When the attempt began that has ended with the error."""
        self._refusal_seen = 0.0
        self._tunnel_limits: dict[Route, float] = {}
        self._failed_rounds = 0
        self._must_back_off = False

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

    async def run(self) -> None:
        while True:
            try:
                await self._run_round()
            except Exception as error:
                logger.warning("not connected: %s", as_lock_error(error).message)
                self._must_back_off = True
            if self._must_back_off:
                self._must_back_off = False
                await self.routes.pause(back_off(self._failed_rounds, self._settings.ttl))
                self._failed_rounds += 1

    def begin_session(self, winner: Attempt) -> asyncio.Future[None]:
        """No attempt begins until the returned future is done."""
        self._close(lambda attempt: attempt is not winner)
        self._errors.clear()
        self._failed_rounds, self._must_back_off = 0, False
        self._session_end = asyncio.Future()
        return self._session_end

    def connect_limit(self, route: Route) -> float:
        return self._tunnel_limits.get(route, self.response_limit)

    async def open_tunnel(self, attempt: Attempt, channel: grpc.aio.Channel) -> None:
        """Returns when the proxy has responded. Its own look-up may be slow, so each timeout doubles the next limit."""
        route = attempt.route
        if not (route.proxy or self.routes.causes(route)):
            return
        limit = self.connect_limit(route)
        pending = (grpc.ChannelConnectivity.IDLE, grpc.ChannelConnectivity.CONNECTING)
        try:
            async with asyncio.timeout(limit):
                while (state := channel.get_state(try_to_connect=True)) in pending:
                    await channel.wait_for_state_change(state)
        except TimeoutError:
            self._tunnel_limits[route] = max(min(2 * limit, _TUNNEL_LIMIT_MAX), self.connect_limit(route))
            raise LockError("UNREACHABLE", f"{route} does not respond") from None
        if state == grpc.ChannelConnectivity.READY:
            attempt.has_connected = True
            if warning := self.routes.settle(route):
                logger.warning("%s", warning)
            ways = {route.way for route in self.routes.current()}
            self._close(lambda other: other.route.way not in ways)

    async def _run_round(self) -> None:
        async for route in self.routes.round():
            if not self._is_busy():
                attempt = Attempt(route)
                task = self._attempts[attempt] = asyncio.create_task(self._try(attempt))
                await first(task, timeout=self._interval())
            while self._is_busy():
                if self._session_end and not self._session_end.done():
                    await first(self._session_end)
                    # The winner may try again with another hello.
                    if self._attempts:
                        await first(*self._attempts.values(), timeout=self._interval())
                else:
                    await first(*self._attempts.values())

    def _is_busy(self) -> bool:
        return len(self._attempts) >= ATTEMPTS_MAX or bool(self._session_end and not self._session_end.done())

    def _has_live_lease(self) -> bool:
        lease = self._lease()
        return lease is not None and lease.is_alive()

    def _interval(self) -> float:
        return min(self.response_limit, max(0.1, self._settings.ttl / (40 if self._has_live_lease() else 10)))

    def _close(self, is_useless: Callable[[Attempt], bool]) -> None:
        for attempt in [*filter(is_useless, self._attempts)]:
            self._attempts.pop(attempt).cancel()

    async def _try(self, attempt: Attempt) -> None:
        route = attempt.route
        try:
            error = await self._use(attempt, route.address) if route.address else self.routes.lookup_error(route)
        except Exception as unexpected:
            error = as_lock_error(unexpected)
        finally:
            is_open = self._attempts.pop(attempt, None) is not None
        if is_open:
            self._note_failure(attempt, error)

    def _note_failure(self, attempt: Attempt, error: LockError) -> None:
        route, lease = attempt.route, self._lease()
        # A timeout has been a pause already.
        self._must_back_off |= now() - attempt.started < self.response_limit
        if error.code == "UNREACHABLE" and not attempt.has_connected:
            self.routes.fail(route, error)
        logger.log(logging.WARNING if lease and not self._errors else logging.DEBUG, "not connected: %s", error.message)
        self._errors[route], self._tried_at[route] = error, attempt.started
        current = self.routes.current()
        self._errors = {key: each for key, each in self._errors.items() if key in current or key == route}
        self._tried_at = {key: self._tried_at[key] for key in self._errors}
        if lease:
            lease.set_unreachable()
        since = min(self._tried_at.values())
        if since > self._refusal_seen and all(map(self._has_refused, self._settings.endpoints)):
            self.refused_at, self._refusal_seen = since, now()
            # While the lease lives, there is time to replace a token or a certificate.
            cause = self.outage() or error
            if cause.code != "UNREACHABLE" and not self._has_live_lease():
                self.rejection.set_result(cause)
                self.rejection = asyncio.Future()

    def _has_refused(self, endpoint: str) -> bool:
        """Whether all addresses of the endpoint that this machine can use have refused the session."""
        errors = [self._errors.get(route) for route in self.routes.current() if route.endpoint == endpoint]
        usable = [error for error in errors if not (error and connection.is_unroutable(error))]
        return bool(usable) and all(error and connection.is_refusal(error) for error in usable)
