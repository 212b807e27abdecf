"""The clock of the program and of its keeper. On Linux, unlike `time.monotonic`, it counts a suspension."""

import asyncio
import time

RESUME_CHECK = 0.25
"""Timeouts stand still while the machine is suspended, so a wait for a deadline reads the clock this often."""
_CLOCK: int | None = getattr(time, "CLOCK_BOOTTIME", None)


def now() -> float:
    return time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)


class EventLoop(asyncio.SelectorEventLoop):
    """Its timers count the time in which the machine is suspended."""

    def __init__(self) -> None:
        super().__init__()
        self._wake_up()

    def time(self) -> float:
        return now()

    def _wake_up(self) -> None:
        self.call_later(RESUME_CHECK, self._wake_up)
