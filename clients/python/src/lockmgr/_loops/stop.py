"""How the work of a loop learns that it must stop (S1)."""

import math
from collections.abc import Callable, Iterator

from .._lock import BaseLock
from .._stage import Stage, first_of


class BaseStop:
    def __init__(self, lock: BaseLock, dismissal: Stage, is_loop_ending: Callable[[], bool]) -> None:
        self._lock, self._dismissal, self._is_loop_ending = lock, dismissal, is_loop_ending

    def is_set(self) -> bool:
        """Whether the work must stop, or has ended. It reads the clock, so it is correct immediately after a pause."""
        return not self._lock.remaining or self._was_requested()

    def _was_requested(self) -> bool:
        """A release by the work itself does not count. Otherwise such work would start again without a pause."""
        return bool(self._lock.lost or self._lock.yield_asked or self._dismissal.message or self._is_loop_ending())

    def _sleeps(self, timeout: float | None) -> Iterator[float]:
        """Without checks for a suspension: those of thousands of threads would saturate the GIL. The keeper checks."""
        return self._lock._sleeps(timeout, most=math.inf)


class Stop(BaseStop):
    """Tells the work of `run_as_leader` or `share_partitions` to return. Any thread may use it.

    It is set when the lock is lost or asked to yield, the partition moves, the call is cancelled, or the client closes.
    """

    def wait(self, timeout: float | None = None) -> bool:
        """Sleeps until the work must stop, for at most `timeout` seconds. Returns `is_set()`."""
        with first_of(self._dismissal, self._lock._entry.asked) as stage:
            for seconds in self._sleeps(timeout):
                if self.is_set() or stage.wait(seconds):
                    break
        return self.is_set()


class AsyncStop(BaseStop):
    """As `Stop`, for asyncio."""

    async def wait(self, timeout: float | None = None) -> bool:
        """Sleeps until the work must stop, for at most `timeout` seconds. Returns `is_set()`."""
        with first_of(self._dismissal, self._lock._entry.asked) as stage:
            for seconds in self._sleeps(timeout):
                if self.is_set() or await stage.wait_async(seconds):
                    break
        return self.is_set()
