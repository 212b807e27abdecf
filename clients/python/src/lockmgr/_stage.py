"""How a thread, a greenlet or an asyncio task waits for a message that another thread receives."""

import asyncio
from _queue import Empty, SimpleQueue
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from ._green import current_hub

_DAY = 86_400


class Wakeups:
    """The asyncio tasks that a batch of messages wakes. Waking a loop takes a system call, so they share one."""

    def __init__(self) -> None:
        self._futures: dict[asyncio.AbstractEventLoop, list[asyncio.Future[None]]] = {}

    def add(self, future: asyncio.Future[None]) -> None:
        self._futures.setdefault(future.get_loop(), []).append(future)

    def deliver(self) -> None:
        """May be repeated."""
        for loop, futures in self._futures.items():
            with suppress(RuntimeError):  # The event loop is closed.
                loop.call_soon_threadsafe(_resolve, *futures)
        self._futures.clear()


def _resolve(*futures: asyncio.Future[None]) -> None:
    for future in futures:
        if not future.done():
            future.set_result(None)


class Stage:
    """A message to wait for. A KeyboardInterrupt can leave the mutex of a Future or an Event locked; this has none."""

    def __init__(self) -> None:
        self.message: dict[str, Any] = {}
        self._wakers: list[Callable[[], object] | asyncio.Future[None]] = []

    def reach(self, message: dict[str, Any], wakeups: Wakeups | None = None) -> None:
        """A caller that gives `wakeups` must deliver them."""
        self.message = self.message or message
        for waker in self._wakers.copy():
            with suppress(RuntimeError):  # The event loop of the waiting task is closed.
                if callable(waker):
                    waker()
                elif wakeups:
                    wakeups.add(waker)
                else:
                    waker.get_loop().call_soon_threadsafe(_resolve, waker)

    def wait(self, timeout: float | None = None) -> dict[str, Any]:
        """Returns the message, or an empty one after the timeout. Other greenlets run meanwhile."""
        if self.message:
            return self.message
        if (hub := current_hub()) is None:
            return self.wait_natively(timeout)
        woken = hub.new_queue()
        with self._waking(lambda: hub.spawn(lambda: woken.put(None))):
            while not self.message:
                with suppress(Empty):  # Without a timer, gevent takes the wait for a deadlock.
                    woken.get(timeout=_DAY if timeout is None else timeout)
                if timeout is not None:
                    break
        return self.message

    def wait_natively(self, timeout: float | None = None) -> dict[str, Any]:
        woken: SimpleQueue[None] = SimpleQueue()
        with self._waking(lambda: woken.put(None)), suppress(Empty):
            woken.get(timeout=timeout)
        return self.message

    async def wait_async(self, timeout: float | None = None) -> dict[str, Any]:
        loop = asyncio.get_running_loop()
        woken = loop.create_future()
        timer = None if timeout is None else loop.call_later(timeout, _resolve, woken)
        self._wakers.append(woken)
        try:
            if self.message:
                loop.call_soon(_resolve, woken)
            await woken
        finally:
            self._wakers.remove(woken)
            if timer:
                timer.cancel()
        return self.message

    def add_waker(self, wake: Callable[[], object]) -> None:
        """Any thread may call `wake`, also several times."""
        self._wakers.append(wake)
        if self.message:
            wake()

    def remove_waker(self, wake: Callable[[], object]) -> None:
        self._wakers.remove(wake)

    @contextmanager
    def _waking(self, wake: Callable[[], object]) -> Iterator[None]:
        self.add_waker(wake)
        try:
            yield
        finally:
            self.remove_waker(wake)


@contextmanager
def first_of(one: Stage, other: Stage) -> Iterator[Stage]:
    """A stage that is reached with either of the two."""
    first = Stage()
    wake = partial(first.reach, {"type": "changed"})
    with one._waking(wake), other._waking(wake):
        yield first
