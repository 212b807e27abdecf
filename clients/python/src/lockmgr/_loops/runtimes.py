"""What differs between the loops of the two clients: how they wait, and how they run work concurrently.

The loops are written once, as coroutines. With `Threads`, each wait blocks its thread. Those coroutines therefore never
suspend, and need no event loop.
"""

import asyncio
import contextvars
import inspect
import threading
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from .._link import Entry
from .._lock import AsyncLeadership, AsyncLock, BaseLock, Leadership, Lock
from .._options import require
from .._request import Request
from .._stage import Stage
from .stop import AsyncStop, Stop

type Work = Callable[..., object]
type Job = Callable[[], Coroutine[Any, Any, None]]
type Until = Callable[[Stage], Coroutine[Any, Any, None]]
type Runtime = Threads | Tasks

_NEEDS_BLOCKING = "the work of a blocking client must not be an `async def`; use the client of `connect_async`"
_NEEDS_ASYNC = "the work of an asyncio client must be an `async def`; for blocking work, use the client of `connect`"
_NO_GENERATOR = "the work must not be a generator, because nothing would iterate over it; remove its `yield`"


def complete(coroutine: Coroutine[Any, Any, None]) -> None:
    """Runs a coroutine whose runtime is `Threads`."""
    for _ in coroutine.__await__():
        raise AssertionError("a coroutine of the blocking client has suspended")


class Threads:
    new_stop = Stop

    def check_work(self, work: Work) -> None:
        _check_function(work)
        require(not _is_async(work), _NEEDS_BLOCKING)

    async def call(self, work: Work, *arguments: object) -> str | None:
        """Returns why the work is invalid, if only its result shows that."""
        result = work(*arguments)
        if inspect.iscoroutine(result):
            result.close()
        return _NEEDS_BLOCKING if inspect.isawaitable(result) else _refusal_of(result)

    async def wait(self, stage: Stage, seconds: float | None = None) -> None:
        stage.wait(seconds)

    async def acquire(self, request: Request, until: Until) -> Entry:
        return request.wait(lambda stage: complete(until(stage)))

    async def hold(self, entry: Entry, use: Callable[[BaseLock], Awaitable[None]]) -> None:
        with (Leadership if "election" in entry.call.terms else Lock)(entry) as lock:
            await use(lock)

    async def release(self, entry: Entry) -> None:
        Lock(entry).release()

    def spawn(self, name: str, job: Job, on_end: Callable[[], None]) -> None:
        def run() -> None:
            try:
                complete(job())
            finally:
                on_end()

        # As a daemon, work that hangs delays the exit only for the close timeout.
        threading.Thread(target=contextvars.copy_context().run, args=[run], name=name, daemon=True).start()

    def cancel_jobs(self) -> None:
        """Nothing can interrupt a thread."""

    def is_job_cancelled(self) -> bool:
        return False


class Tasks:
    new_stop = AsyncStop

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()

    def check_work(self, work: Work) -> None:
        """Blocking work would never give the event loop back. A lambda or a decorator may return a coroutine."""
        _check_function(work)
        is_lambda = getattr(work, "__name__", None) == "<lambda>"
        require(is_lambda or _is_async(inspect.unwrap(work, stop=_is_async)), _NEEDS_ASYNC)

    async def call(self, work: Work, *arguments: object) -> str | None:
        """Returns why the work is invalid, if only its result shows that."""
        result = work(*arguments)
        if not inspect.isawaitable(result):
            return _refusal_of(result) or _NEEDS_ASYNC
        await result
        return None

    async def wait(self, stage: Stage, seconds: float | None = None) -> None:
        await stage.wait_async(seconds)

    async def acquire(self, request: Request, until: Until) -> Entry:
        return await request.wait_async(until)

    async def hold(self, entry: Entry, use: Callable[[BaseLock], Awaitable[None]]) -> None:
        async with (AsyncLeadership if "election" in entry.call.terms else AsyncLock)(entry) as lock:
            await use(lock)

    async def release(self, entry: Entry) -> None:
        await AsyncLock(entry).release()

    def spawn(self, name: str, job: Job, on_end: Callable[[], None]) -> None:
        task = asyncio.create_task(job(), name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: on_end())

    def cancel_jobs(self) -> None:
        for task in self._tasks:
            task.cancel()

    def is_job_cancelled(self) -> bool:
        """Otherwise a CancelledError comes from something that the work has awaited."""
        task = asyncio.current_task()
        return task is not None and task.cancelling() > 0


def _check_function(work: Work) -> None:
    require(callable(work), f"the work must be a function, not {type(work).__name__}")
    require(not (inspect.isgeneratorfunction(work) or inspect.isasyncgenfunction(work)), _NO_GENERATOR)


def _is_async(work: Work) -> bool:
    return inspect.iscoroutinefunction(work) or inspect.iscoroutinefunction(type(work).__call__)


def _refusal_of(result: object) -> str | None:
    return _NO_GENERATOR if inspect.isgenerator(result) or inspect.isasyncgen(result) else None
