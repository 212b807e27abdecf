"""Searches for a node: decides when to connect, by which route, and how long an attempt stays open (C5 to C8).

An unanswered attempt delays the next one, and the oldest stays open beside it: its node may only be slow.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from .._clock import now
from .._errors import LockError
from .._options import Settings
from .lease import Lease
from .outage import Outage
from .routes import Name, Route, Routes
from .silence import Silence
from .stream import Stream
from .tasks import as_lock_error, first, logger
from .timers import TRANSPORT_LIMIT, Timers

ATTEMPTS_MAX = 8
GRACE = 1.0
"""With a short ttl, attempts follow each other faster than a healthy node can answer."""


class Attempt(NamedTuple):
    task: asyncio.Task[None]
    started: float
    is_replacement: bool
    """A look-up has closed the previous attempt for its name."""


class Dialer:
    def __init__(
        self,
        settings: Settings,
        timers: Timers,
        silence: Silence,
        use: Callable[[Stream], Awaitable[bool]],
        lease: Callable[[], Lease | None],
    ) -> None:
        """`use` sends the hello, and returns whether the stream has become the session, or raises `TimeoutError`."""
        self.routes = Routes(settings, self._close_outdated)
        self.outage = Outage(self.routes, timers.patience)
        self.is_quiet = False
        """Whether the program learns nothing of the latest search (C4). Its attempts can outlast it."""
        self._settings, self._timers, self._silence, self._use, self._lease = settings, timers, silence, use, lease
        self._attempts: dict[Stream, Attempt] = {}
        """The oldest comes first."""
        self._search: asyncio.Task[None] | None = None
        self._next_search = 0.0
        self._has_had_session = False
        self._changed_names: set[Name] = set()
        """Their next attempt is a replacement."""

    def begin_search(self, last: Route | None = None, *, is_quiet: bool = False) -> None:
        self.is_quiet = is_quiet
        self._search = self._search or asyncio.create_task(self._run(last))

    def end_search(self, session: Stream, *, has_new_lease: bool = False) -> None:
        """Keeps the attempts whose welcome could still renew the lease."""
        if self._search:
            self._search.cancel()
        self._search, self._has_had_session = None, True
        self._attempts.pop(session, None)
        self._close(lambda stream: has_new_lease or not stream.is_accepted)
        self._changed_names.clear()
        self.outage.end()

    async def _run(self, last: Route | None) -> None:
        await asyncio.sleep(self._next_search - now())  # A node may end each session directly after its welcome.
        self._next_search = now() + self._timers.retry_pause(0)
        attempts = failed_rounds = 0
        while True:
            newest = None
            try:
                async for route in self.routes.round(last):
                    if now() >= self._free_at(route):
                        newest = await self._dial(route, self._timers.gap(attempts))
                        attempts += route.address is not None
                if newest is None:
                    await self._until_a_route_is_free()
                elif newest.done():
                    await self.routes.pause(min(self._timers.retry_pause(failed_rounds), self._gap_max()))
                    failed_rounds += 1
            except Exception as error:
                logger.warning("not connected: %s", as_lock_error(error).message)
                await asyncio.sleep(self._timers.gap(0))

    def _deadline(self) -> float:
        lease = self._lease()
        return lease.deadline if lease and lease.is_alive() else math.inf

    def _gap_max(self) -> float:
        left, ttl = self._deadline() - now(), self._timers.ttl
        return max(left - ttl / 4, left / 4, ttl / 40)  # C7

    def _hurried_gap(self) -> float:
        return self._silence.limit() * max(len(self._attempts), 1) if self._silence.exceeded.done() else math.inf  # C5

    def _free_at(self, route: Route) -> float:
        """When the route may be dialled again (C6, C7)."""
        for stream, attempt in reversed(self._attempts.items()):
            if stream.route == route:
                patience = self._timers.patience * (3 if stream.is_accepted else 1)
                return min(attempt.started + patience, self._deadline() - self._timers.ttl / 4)
        return 0

    async def _until_a_route_is_free(self) -> None:
        """Returns after the patience at the latest, because a name may have new addresses."""
        seconds = min(min(map(self._free_at, self.routes.current())) - now(), self._timers.patience)
        if seconds > 0:
            await first(*(attempt.task for attempt in self._attempts.values()), timeout=seconds)

    def _make_room(self) -> None:
        """If all nodes are slow, the oldest attempt is the first to get its welcome (C8)."""
        if self._has_had_session:
            later = [stream for stream in self._attempts if not stream.is_accepted][1:]
            self._close(lambda stream: stream in later and now() - self._attempts[stream].started >= GRACE)
        if len(self._attempts) >= ATTEMPTS_MAX:
            replaced = min([*self._attempts][1:], key=lambda stream: stream.is_accepted)
            self._close(lambda stream: stream is replaced)

    async def _dial(self, route: Route, gap: float) -> asyncio.Task[None]:
        """Begins an attempt, and returns its task when the next one is due."""
        if route.address:
            self._make_room()
        accepted_gap = self._timers.long_gap if self._has_had_session else self._timers.patience
        if self._has_had_session and not route.proxy:  # A silent proxy must not delay the way around it.
            gap = accepted_gap
        stream, gap_max = Stream(route, self._settings), self._gap_max()
        silence = asyncio.get_running_loop().call_later(self._timers.patience, self._note_silence, stream)
        task, started = asyncio.create_task(self._try(stream)), now()
        self._attempts[stream] = Attempt(task, started, is_replacement=route.way.name in self._changed_names)
        self._changed_names.discard(route.way.name)
        task.add_done_callback(lambda _: silence.cancel())
        while not task.done():
            left = started + min(accepted_gap if stream.is_accepted else gap, gap_max, self._hurried_gap()) - now()
            if left <= 0:
                break
            # The gap shrinks when the silence reaches its limit, and then with each attempt that ends.
            exceeded = self._silence.exceeded
            changes = [attempt.task for attempt in self._attempts.values()] if exceeded.done() else [exceeded]
            await first(task, *changes, timeout=left)
        return task

    async def _try(self, stream: Stream) -> None:
        is_session = False
        try:
            await stream.connect(TRANSPORT_LIMIT)
            if stream.is_accepted:
                self._settle(stream.route)
            is_session = await self._use(stream)
        except TimeoutError:
            self._note_silence(stream)
        except Exception as error:
            self._note_failure(stream, as_lock_error(error))
        finally:
            self._attempts.pop(stream, None)
            if not is_session:
                await stream.close()

    def _settle(self, route: Route) -> None:
        """The first way that reaches a node decides which proxy the client uses."""
        if route.proxy or self.routes.causes(route):
            if warning := self.routes.settle(route):
                logger.warning("%s", warning)
            ways = {each.way for each in self.routes.current()}
            self._close(lambda stream: stream.route.way not in ways)

    def _close_outdated(self, name: Name) -> None:
        """Closes the attempts to addresses that the name has lost (C8).

        A replacement stays. Otherwise a name whose answer changes at every look-up might never be connected.
        """
        for stream, attempt in [*self._attempts.items()]:
            is_outdated = stream.route.way.name is name and stream.route.address not in name.addresses
            if is_outdated and stream.route.address and not (stream.is_accepted or attempt.is_replacement):
                self._attempts.pop(stream).task.cancel()
                self._changed_names.add(name)

    def _close(self, is_useless: Callable[[Stream], bool]) -> None:
        for stream in [*filter(is_useless, self._attempts)]:
            self._attempts.pop(stream).task.cancel()

    def _note_silence(self, stream: Stream) -> None:
        no_quorum = LockError("NO_QUORUM", f"{stream.route} responds, but has no leader or no quorum")
        self._note_failure(stream, no_quorum if stream.is_accepted else stream.route.silence_error())

    def _note_failure(self, stream: Stream, error: LockError) -> None:
        if self.is_quiet:
            logger.debug("no other session: %s", error.message)
        elif self._search and (attempt := self._attempts.get(stream)):
            if error.code == "UNREACHABLE" and not stream.is_accepted:
                self.routes.fail(stream.route, error)
            self.outage.note(stream.route, attempt.started, error, self._lease())
