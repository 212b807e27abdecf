"""A request for locks in the program: waits for the keeper, and knows which task the request belongs to."""

import asyncio
import itertools
import os
import threading
from collections.abc import Callable
from contextvars import ContextVar
from typing import NamedTuple, Self

from ._clock import now
from ._errors import LockError
from ._green import current_greenlet
from ._link import Call
from ._lock import BaseLock
from ._options import LockOptions, Names, longest_hold_in, request_in, require, seconds_in


class Block(NamedTuple):
    """A `with` block. Requests that its thread, greenlet or asyncio task makes inside it have the same context."""

    task: object
    lock: BaseLock
    context: str


_blocks: ContextVar[tuple[Block, ...]] = ContextVar("lockmgr", default=())
_contexts = itertools.count(int.from_bytes(os.urandom(8)))


class Request:
    """`with` undoes the request on any exception, such as KeyboardInterrupt or CancelledError."""

    def __init__(
        self,
        new_call: Callable[[], Call],
        names: Names,
        wait: float | None,
        options: LockOptions,
        *,
        is_election: bool = False,
    ) -> None:
        self._task = current_task()
        # A new asyncio task inherits the variable, but runs in parallel to its creator and its siblings.
        self._outer = [block for block in _blocks.get() if block.task is self._task and block.lock.remaining]
        self._fields = request_in(names, options, self._outer[-1].context if self._outer else _new_context())
        self._hold_at_most = longest_hold_in(options)
        if is_election:
            self._fields["election"] = True
        self._wait = None if wait is None else seconds_in("wait", wait)
        self._wait_end = now() + (wait or 0)
        self._cancel = options.get("cancel")
        self._new_call = new_call
        self._call = new_call()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type:
            self._call.end()

    def wait(self, *, is_block: bool = False) -> Call:
        """Returns the call that has the grant."""
        while True:
            self._send()
            while self._cancel and not self._call.granted.message:
                if self._cancel.is_set():
                    raise LockError("ABORTED", f"the request for {self._fields['demands'][0]['lock']!r} was cancelled")
                self._call.granted.wait(0.05)  # An Event has no callbacks.
            if self._accept(is_block):
                return self._call

    async def wait_async(self, *, is_block: bool = False) -> Call:
        require(self._cancel is None, "an async call has no option cancel; cancel the task instead")
        while True:
            self._send()
            await self._call.granted.wait_async()
            if self._accept(is_block):
                return self._call

    def enter_block(self, lock: BaseLock) -> None:
        # The variable is never reset, because frameworks leave a block in another thread than they entered it.
        _blocks.set((*self._outer, Block(self._task, lock, self._fields["context"])))

    def _send(self) -> None:
        self._call.link.start(
            self._call, type="acquire", request=self._fields, wait=self._wait, hold_at_most=self._hold_at_most
        )

    def _accept(self, is_block: bool) -> bool:
        """Prepares a retry if the lease was lost before the program saw the grant, for example while it was stopped."""
        lock = BaseLock(self._call)
        # Before the check, because another thread may close the client directly after it. A block has its own check.
        self._call.is_seen = not is_block
        if (reason := lock.loss_reason) is None or self._call.is_overdue:
            return True
        self._call.is_seen = False
        if reason == "forced":
            lock.raise_if_lost()
        self._call.end()
        self._call = self._new_call()
        if self._wait:
            self._wait = max(self._wait_end - now(), 0.001)
        return False


def _new_context() -> str:
    """Unique within a lease, which a fork does not share. `urandom` for each would hand the GIL to another thread."""
    return f"#{next(_contexts):016x}"


def current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        greenlet = current_greenlet()
        return threading.current_thread() if greenlet is None else greenlet
