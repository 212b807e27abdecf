"""Measures how long the service leaves the calls of the program without any message (C4). Sends nothing.

A machine that vanishes closes no connection, so only silence reveals it. But a saturated cluster is silent at times
too, and would collapse if all its clients searched. So a silence must last much longer than the recent responses took.
"""

import asyncio
import math
from collections.abc import Callable

from .._clock import now
from .tasks import first
from .timers import ACTIVE_FACTOR, ACTIVE_SPAN, INACTIVE_FACTOR, RESPONSE_TIME_FADING, SILENCE_LIMIT_MIN


class Silence:
    def __init__(self, renew: Callable[[], None]) -> None:
        """`renew` makes the renewal due."""
        self.exceeded: asyncio.Future[None] = asyncio.Future()
        """Is done while a silence has lasted for its limit. The end of that silence replaces it."""
        self._renew = renew
        self._waiting: set[object] = set()
        self._since: float | None = None
        self._response_time = 0.0
        self._answered = self._active_until = -math.inf
        self._timer: asyncio.TimerHandle | None = None
        """Outlasts its silence, so that calls in quick succession share it."""

    def limit(self) -> float:
        is_active = self._since is not None and self._since < self._active_until
        return max(SILENCE_LIMIT_MIN, (ACTIVE_FACTOR if is_active else INACTIVE_FACTOR) * self._response_time)

    def begin(self) -> None:
        """Changes nothing during a silence."""
        if self._since is None:
            self._since = now()
            self._timer = self._timer or asyncio.get_running_loop().call_later(SILENCE_LIMIT_MIN / 2, self._check)

    def note_waiting(self, call: object) -> None:
        self._waiting.add(call)
        self.begin()

    def forget(self, call: object) -> None:
        """The silence continues, so that calls with short timeouts reveal a silent node too."""
        self._waiting.discard(call)

    def note_response(self, call: object, sent: float) -> None:
        if call in self._waiting:
            self._waiting.remove(call)
            self.note_response_time(sent)
            former, self._answered = self._answered, now()
            # The first response after a pause of the program does not make the client active.
            if self._answered - former < ACTIVE_SPAN:
                self._active_until = self._answered + ACTIVE_SPAN
            self.note_message()

    def note_session(self) -> None:
        self._answered = now()
        self._active_until = self._answered + ACTIVE_SPAN
        self.note_message()

    def note_response_time(self, sent: float) -> None:
        self._response_time = max(now() - sent, RESPONSE_TIME_FADING * self._response_time)

    def note_message(self) -> None:
        self._since = None
        if self.exceeded.done():
            self.exceeded = asyncio.Future()
        if self._waiting:
            self.begin()

    async def until_late(self, renewal_sent: float) -> None:
        """The renewal gets time too, because a call can be slow for its own reasons, or the client may have paused."""
        while True:
            if not self.exceeded.done():
                await first(self.exceeded)
            elif (left := renewal_sent + self.limit() / 2 - now()) > 0:
                await asyncio.sleep(left)
            else:
                return

    def _check(self) -> None:
        self._timer = None
        if self._since is None:
            return
        limit, lasted = self.limit(), now() - self._since
        if lasted >= limit / 2:
            self._renew()
        if lasted >= limit:
            self.exceeded.set_result(None)
        else:
            # The next silence may have a shorter limit, and uses this timer too.
            left = min((limit / 2 if lasted < limit / 2 else limit) - lasted, SILENCE_LIMIT_MIN / 2)
            self._timer = asyncio.get_running_loop().call_later(left, self._check)
