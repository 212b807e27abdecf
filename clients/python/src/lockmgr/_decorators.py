"""The results of `Client.lock` and `Client.lock_async`: context managers that are also decorators.

A function may return its work instead of doing it. A decorator holds the lock until that work is done, or refuses it.
"""

import asyncio
import concurrent.futures
import functools
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncContextDecorator, ContextDecorator
from types import TracebackType
from typing import Any, ParamSpec, TypeVar, cast

from ._lock import Lock
from ._options import require

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")

_LAZY = (Generator, AsyncIterator, map, filter, ContextDecorator, AsyncContextDecorator)
_LAZY_REFUSAL = (
    "a decorator cannot hold the lock for a generator, which would run after the release; "
    "use `with client.lock(…)` or `async with client.lock_async(…)` inside the generator"
)
_ASYNC_REFUSAL = "@client.lock cannot hold the lock for a coroutine or an awaitable; use @client.lock_async"


class Locking(AbstractContextManager[Lock]):
    def __init__(self, new_block: Callable[[], AbstractContextManager[Lock]]) -> None:
        self._new_block, self._block = new_block, new_block()

    def __enter__(self) -> Lock:
        return self._block.__enter__()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        self._block.__exit__(kind, error, trace)

    def __call__(self, function: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
        _refuse_generator_function(function)
        require(not inspect.iscoroutinefunction(function), _ASYNC_REFUSAL)

        @functools.wraps(function)
        def locked(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            with self._new_block():
                result = function(*args, **kwargs)
                _finish(result)
                return result

        return locked


class AsyncLocking(AbstractAsyncContextManager[Lock]):
    def __init__(self, new_block: Callable[[], AbstractAsyncContextManager[Lock]]) -> None:
        self._new_block, self._block = new_block, new_block()

    async def __aenter__(self) -> Lock:
        return await self._block.__aenter__()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        await self._block.__aexit__(kind, error, trace)

    def __call__(
        self, function: Callable[Arguments, Awaitable[Result]]
    ) -> Callable[Arguments, Coroutine[Any, Any, Result]]:
        _refuse_generator_function(function)

        @functools.wraps(function)
        async def locked(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            async with self._new_block():
                result: object = function(*args, **kwargs)
                if inspect.isawaitable(result):
                    result = await result
                await _finish_async(result)
                return cast(Result, result)

        return locked


def _refuse_generator_function(function: object) -> None:
    require(not (inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)), _LAZY_REFUSAL)


def _parts(result: object) -> list[object]:
    return list(result) if isinstance(result, list | tuple | set) else [result]


def _finish(result: object) -> None:
    """Waits for futures of threads. Their results and errors are left to the caller."""
    parts = _parts(result)
    futures = [part for part in parts if isinstance(part, concurrent.futures.Future)]
    awaitables = [part for part in parts if inspect.isawaitable(part)]
    for awaitable in awaitables:
        if inspect.iscoroutine(awaitable):
            awaitable.close()
        elif asyncio.isfuture(awaitable):
            awaitable.cancel()
    concurrent.futures.wait(futures)
    require(not awaitables, _ASYNC_REFUSAL)
    require(not any(isinstance(part, _LAZY) for part in parts), _LAZY_REFUSAL)
    for future in futures:
        if not future.cancelled() and not future.exception():
            _finish(future.result())


async def _finish_async(result: object) -> None:
    """Waits for tasks and futures, and cancels them with the block. Their results and errors are left to the caller."""
    parts = _parts(result)
    futures = [asyncio.wrap_future(part) for part in parts if isinstance(part, concurrent.futures.Future)]
    futures += [part for part in parts if isinstance(part, asyncio.Future)]
    unstarted = [part for part in parts if inspect.isawaitable(part) and not isinstance(part, asyncio.Future)]
    for coroutine in filter(inspect.iscoroutine, unstarted):
        coroutine.close()
    await asyncio.gather(*futures, return_exceptions=True)
    require(not unstarted, "@client.lock_async cannot hold the lock for a returned awaitable; await it in the function")
    require(not any(isinstance(part, _LAZY) for part in parts), _LAZY_REFUSAL)
    for future in futures:
        if not future.cancelled() and not future.exception():
            await _finish_async(future.result())
