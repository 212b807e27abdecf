"""The results of `lock` and `lock_async`: context managers that are also decorators.

A function may return its work instead of doing it. A decorator holds the lock for work that has started, and refuses
work that would run after the release.
"""

import asyncio
import functools
import inspect
import logging
import math
import sys
import weakref
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    contextmanager,
    suppress,
)
from opcode import opmap
from types import MethodType, TracebackType
from typing import TYPE_CHECKING, Any, cast

from ._blocks import current_task
from ._clock import now
from ._errors import LockError
from ._lock import BaseLock, Lock
from ._naming import NameFunction, names_of_call
from ._options import Names, require
from ._returned_work import Late, Work, work_so_far
from ._stage import Stage

_POLL_SECONDS = 0.005
_SLOW_SECONDS = 10
_LOAD_SPECIAL = opmap.get("LOAD_SPECIAL")
"""The instruction with which a `with` statement binds `__exit__`. Without it, every block counts as entered by hand."""
_LATE_WORK: dict[Late, tuple[str, str]] = {
    "generator": ("a generator or another lazy iterator", "return a list, or take the lock around the caller's loop"),
    "context manager": ("a @contextmanager", "take the lock with a `with` statement inside it"),
    "observable": ("an Observable", "run it to its end in the function"),
    "coroutine": ("a coroutine", "await it in an `async def` with @client.lock_async"),
    "task": ("an asyncio task or future", "use @client.lock_async"),
}
"""What the lock cannot cover, and the remedy."""
_CONTEXT_MANAGER_CODES = [wrap(cast(Any, iter)).__code__ for wrap in (contextmanager, asynccontextmanager)]
"""All functions that one of these decorators returns share their code."""

_logger = logging.getLogger("lockmgr")


class OnlyAsyncWith:
    """Names the remedy for a plain `with`, which type checkers still reject."""

    if not TYPE_CHECKING:

        def __enter__(self):
            raise TypeError("use `async with` in place of `with`; for blocking code, there is `lockmgr.connect`")

        def __exit__(self, *_):
            """Python looks for it before it calls `__enter__`."""


class _Reusable[Block]:
    """Every `with` is a new request, so threads and tasks can share one object, as they share a `threading.Lock`."""

    def __init__(
        self, names: Names | NameFunction, new_block: Callable[[Names], Block], covers_returned_work: bool
    ) -> None:
        self._names, self._new_block = names, new_block
        self._covers_returned_work = covers_returned_work
        self._entered: list[tuple[object, Block]] = []

    def _block_of_with(self) -> Block:
        if callable(self._names):
            raise LockError("INVALID", "a function for the name needs a decorator; give a `with` the name itself")
        return self._new_block(self._names)

    def _refuse_lazy(self, function: Callable[..., object]) -> None:
        """Does not unwrap the function, because another decorator may read its generator under the lock."""
        if not self._covers_returned_work:
            return
        subject = f"the decorated function {getattr(function, '__name__', type(function).__name__)!r}"
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            remedy = f"{_LATE_WORK['generator'][1]}; in a @contextmanager, take it with a `with` statement"
            raise _refusal(subject, "a generator", remedy)
        if getattr(function, "__code__", None) in _CONTEXT_MANAGER_CODES:
            raise _refusal(subject, *_LATE_WORK["context manager"])

    def _leave(self) -> Block:
        """The innermost block of this task, or the oldest one: frameworks leave a block in another thread."""
        task = current_task()
        while True:
            entered = self._entered.copy()
            entry = ([one for one in entered if one[0] is task] or entered[:1])[-1]
            with suppress(ValueError):  # Another thread has taken it.
                self._entered.remove(entry)
                return entry[1]


class _ExitOfWith:
    """Tells a `with` statement from a call of `__enter__`: only the statement has already bound `__exit__`.

    A KeyboardInterrupt can end a `with` before the first line of `__exit__`, so a dropped block releases its lock.
    A block that the program has entered by hand must not do that. Neither must a block in an `ExitStack`, which also
    binds `__exit__` first, but with another instruction.
    """

    def __init__(self, method: Callable[..., None]) -> None:
        self._method = method

    def __get__(self, locking: Locking | None, owner: type | None = None) -> Callable[..., None]:
        if locking is None:
            return self._method
        bound = MethodType(self._method, locking)
        caller = sys._getframe().f_back
        if caller and caller.f_code.co_code[caller.f_lasti] == _LOAD_SPECIAL:
            locking._bound_exit = weakref.ref(bound)
        return bound


class Locking(_Reusable[AbstractContextManager[Lock]], AbstractContextManager[Lock]):
    _bound_exit: weakref.ref[MethodType] | None = None

    def __enter__(self) -> Lock:
        is_with = self._bound_exit and self._bound_exit()
        block = self._block_of_with()
        lock = block.__enter__()
        if not is_with:
            lock._entry.hand_entered = block
        self._entered.append((current_task(), block))
        return lock

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        self._leave().__exit__(kind, error, trace)

    if not TYPE_CHECKING:
        __exit__ = _ExitOfWith(__exit__)

    def __call__[**Arguments, Result](self, function: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
        # Such a function would run no line under the lock, and that is known before its first call.
        require(
            not (self._covers_returned_work and inspect.iscoroutinefunction(function)),
            "@client.lock cannot hold the lock for an `async def`; use @client.lock_async",
        )
        self._refuse_lazy(function)
        names_of = names_of_call(self._names, function)

        @functools.wraps(function)
        def locked(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            with self._new_block(names_of(args, kwargs)) as lock:
                result = function(*args, **kwargs)
                if self._covers_returned_work:
                    _finish(result, lock)
                elif lock._call.terms["record_result"]:
                    _note_result(work_so_far(result), lock)
                return result

        return locked


class AsyncLocking[AnyLock: BaseLock](
    _Reusable[AbstractAsyncContextManager[AnyLock]], AbstractAsyncContextManager[AnyLock], OnlyAsyncWith
):
    if not TYPE_CHECKING:

        def __await__(self):
            raise TypeError("this lock is for `async with`; without a block, await `acquire` of the asyncio client")

    async def __aenter__(self) -> AnyLock:
        block = self._block_of_with()
        lock = await block.__aenter__()
        self._entered.append((current_task(), block))
        return lock

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        await self._leave().__aexit__(kind, error, trace)

    def __call__[**Arguments, Result](
        self, function: Callable[Arguments, Awaitable[Result]]
    ) -> Callable[Arguments, Coroutine[Any, Any, Result]]:
        self._refuse_lazy(function)
        names_of = names_of_call(self._names, function)

        @functools.wraps(function)
        async def locked(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            async with self._new_block(names_of(args, kwargs)) as lock:
                result: object = function(*args, **kwargs)
                if inspect.isawaitable(result):
                    result = await result
                if self._covers_returned_work:
                    await _finish_async(result, lock)
                elif lock._call.terms["record_result"]:
                    _note_result(work_so_far(result), lock)
                return cast(Result, result)

        return locked


def _finish(result: object, lock: BaseLock) -> None:
    """Waits for threads, processes and their futures. Their results and errors are left to the caller."""
    work, slow_at = Work(can_await=False), now() + _SLOW_SECONDS

    def pause() -> None:
        nonlocal slow_at
        if now() >= slow_at:
            slow_at = math.inf
            _warn_of_wait(work, lock)
        Stage().wait(_POLL_SECONDS)  # Unlike `time.sleep`, this lets greenlets run without a patch, too.

    work.search(result)
    for future, depth in work.futures:  # The list grows with the work in their results.
        while not future.done():
            pause()
        if not future.cancelled() and future.exception() is None:
            work.search(future.result(), depth + 1)
    while work.is_running():
        pause()
    _refuse_late_work(work, lock)
    _note_result(work, lock)


async def _finish_async(result: object, lock: BaseLock) -> None:
    """Waits for tasks and futures, and cancels them with the block. Their results and errors are left to the caller."""
    work, finished = Work(can_await=True), 0
    work.search(result)
    timer = asyncio.get_running_loop().call_later(_SLOW_SECONDS, _warn_of_wait, work, lock)
    try:
        while started := work.futures[finished:]:
            finished += len(started)
            pending = [asyncio.wrap_future(future) for future, _ in started if not future.done()]
            await asyncio.gather(*pending, return_exceptions=True)
            for future, depth in started:
                if future.done() and not future.cancelled() and future.exception() is None:
                    work.search(future.result(), depth + 1)
        while work.is_running():
            await asyncio.sleep(_POLL_SECONDS)
    except asyncio.CancelledError:
        # A cancellation stops no thread and no process. Closing and the notice of a longest hold wait for them.
        is_kept = lock.loss_reason == "closed" or lock._call.is_overdue
        while is_kept and not lock._call.done.message and [*work.unfinished()]:
            await asyncio.sleep(_POLL_SECONDS)
        raise
    finally:
        timer.cancel()
    _refuse_late_work(work, lock)
    _note_result(work, lock)


def _note_result(work: Work, lock: BaseLock) -> None:
    if lock._call.terms["record_result"]:
        lock._entry.work_result = work.result()


def _warn_of_wait(work: Work, lock: BaseLock) -> None:
    # Not `repr`, which shows the arguments of a process, and so perhaps a password.
    kinds = dict.fromkeys(
        f"process {pid}" if (pid := getattr(part, "pid", None)) else f"a {type(part).__name__}"
        for part in work.unfinished()
    )
    if kinds:
        _logger.warning(
            "the decorator for %s has waited %s s for work that its function returned: %s. "
            "To release the lock when the function ends, set cover_returned_work=False.",
            ", ".join(map(repr, lock.names)),
            _SLOW_SECONDS,
            ", ".join(kinds),
        )


def _refuse_late_work(work: Work, lock: BaseLock) -> None:
    if work.late:
        work.stop_late_work()
        subject = f"the function under {', '.join(map(repr, lock.names))}"
        note = ". The function has already run, so a retry repeats its effects"
        raise _refusal(subject, *_LATE_WORK[work.late[0][0]], note)


def _refusal(subject: str, late_work: str, remedy: str, note: str = "") -> LockError:
    return LockError(
        "INVALID",
        f"{subject} returns {late_work}, which would run after the release: {remedy}. "
        f"If it needs no lock, set cover_returned_work=False{note}",
    )
