"""How the tasks of the keeper wait for each other, and what they make of an unexpected error."""

import asyncio
import logging
from collections.abc import Collection, Coroutine
from typing import Any, Literal, TypeVar

from .._errors import LockError

logger = logging.getLogger("lockmgr")
Result = TypeVar("Result")


class Until:
    """Leaves its `with` block, by a cancellation, when one of the futures is done.

    Unlike `race`, it starts no task. So commands reach the stream in their first step, in the order of the program.
    """

    def __init__(self, *futures: asyncio.Future[Any]) -> None:
        self._futures = futures
        self._state: Literal["running", "cancelled", "left"] = "running"

    def __enter__(self) -> None:
        task = asyncio.current_task()
        assert task
        self._task = task
        for future in self._futures:
            future.add_done_callback(self._cancel)

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> bool:
        state, self._state = self._state, "left"
        for future in self._futures:
            future.remove_done_callback(self._cancel)
        return state == "cancelled" and self._task.uncancel() == 0 and error_type is asyncio.CancelledError

    def _cancel(self, _: object) -> None:
        if self._state == "running":
            self._state = "cancelled"
            self._task.cancel()


async def first(*futures: asyncio.Future[Any], timeout: float | None = None) -> bool:
    """Waits until one of the futures is done, and cancels none of them. Returns False after the timeout."""
    done, _ = await asyncio.wait(futures, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    return bool(done)


async def every(futures: Collection[asyncio.Future[Any]]) -> None:
    """Waits until all futures that are in the collection now are done, and cancels none of them."""
    if pending := [future for future in futures if not future.done()]:
        await asyncio.wait(pending)


async def race(*coroutines: Coroutine[Any, Any, Result]) -> Result:
    """Returns or raises as the first of them that ends, after it has cancelled the others."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        await first(*tasks)
        return next(task for task in tasks if task.done()).result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def as_lock_error(error: Exception) -> LockError:
    """An unexpected error, such as a lack of memory, fails one step. The keeper continues."""
    return error if isinstance(error, LockError) else LockError("INTERNAL", f"error in the keeper process: {error!r}")
