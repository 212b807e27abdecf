"""A granted lock. Every reading of its state checks the clock, so no thread or process must have run before."""

import asyncio
import math
import sys
from collections.abc import Iterator
from contextlib import suppress
from types import TracebackType
from typing import Any, Literal, Self

from ._blocks import enter
from ._clock import RESUME_CHECK, now
from ._django import CommitGuard, await_transactions, collect_transactions, open_transactions, refuse_block_in
from ._errors import Ending, LockError, LossReason
from ._link import Call, Entry, Transaction
from ._options import Metadata, metadata_in
from ._trace import traceparent
from ._views import YieldRequest

_EXPLANATIONS: dict[LossReason, str] = {
    "expired": "its lease was not renewed in time",
    "unreachable": "its lease could not be renewed, because the service did not respond",
    "revoked": "its lease was revoked, or the service no longer has it",
    "forced": (
        "it was force-released, another request has released it with its token, the service no longer has it, "
        "or it can no longer be verified"
    ),
    "closed": "the client was closed, its keeper process ended, or this process was forked from the holder",
}
_REJECTED = "its lease could not be renewed, because the service rejected the credentials of this client"


class BaseLock:
    """The members of a lock that never wait."""

    def __init__(self, entry: Entry, waits_for_release: bool = True) -> None:
        self._waits_for_release = waits_for_release
        self._entry, call = entry, entry.call
        grant = call.result()
        self.names: tuple[str, ...] = tuple(grant["names"])
        self.name = self.names[0]
        self.token: int = grant["token"]
        """The fencing token: higher than that of every earlier holder."""
        self.lease_id: int = grant["lease_id"]
        self._slot: int = grant["slot"]
        self._metadata: str = grant["metadata"]
        self._call = call
        self._risk_margin = call.link.settings.ttl / 3
        self._acquirer_guard: CommitGuard | None = None

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {', '.join(map(repr, self.names))} token={self.token} {self.state}>"

    @property
    def remaining(self) -> float:
        """The seconds until the lock is lost unless it is renewed; 0 if it has ended."""
        return self._entry.remaining

    @property
    def state(self) -> Literal["held", "at-risk", "lost", "released"]:
        """A lock is at risk when less than a third of the ttl remains. A lost lock never becomes held again."""
        until_risk = self._until_risk()
        if self.remaining:
            return "at-risk" if until_risk < 0 else "held"
        return "lost" if self.lost else "released"

    @property
    def loss_reason(self) -> LossReason | None:
        """Why the lock was lost; None if it is held or released."""
        ending = None if self.remaining else self._entry.endings[0]
        return None if ending == "released" else ending

    @property
    def lost(self) -> bool:
        """Becomes true before the service can let the lock expire."""
        return self.loss_reason is not None

    @property
    def yield_asked(self) -> YieldRequest | None:
        """The last request to release the lock, if there was one. The lock stays held."""
        if self._call.yield_request is None:
            return None
        lock, reason, grace_ms = self._call.yield_request
        return YieldRequest(lock=lock, reason=reason, grace=grace_ms / 1000)

    def raise_if_lost(self) -> None:
        """Raises LOST if the lock was lost, and NOT_HELD if it was released."""
        if self.remaining:
            return
        if reason := self.loss_reason:
            explanation = _REJECTED if self._call.is_rejected else _EXPLANATIONS[reason]
            overdue = f"hold_at_most ({self._call.granted.message['hold_at_most']:g}s) is over"
            message = f"{self.name!r} was lost: {overdue if self._call.is_overdue else explanation}"
            raise LockError("LOST", message, {"lock": self.name, "reason": reason})
        raise LockError("NOT_HELD", f"{self.name!r} has already been released", {"lock": self.name})

    def _until_risk(self) -> float:
        """Only the lease puts a lock at risk, and not its longest hold."""
        needed = now() + self._risk_margin
        return self._call.link.deadlines.read(self._slot)[0] - needed

    def _refuse_block_in(self, transactions: set[Transaction]) -> None:
        if transactions:
            refuse_block_in(transactions, self.name, self._call.entries - {self._entry})

    def _guard(self) -> CommitGuard | None:
        """A block takes over from the thread or task that has acquired the lock, which may be another one."""
        if self._acquirer_guard:
            self._acquirer_guard.end()
        if not self._entry.protects_database or "django.db" not in sys.modules:
            return None
        return CommitGuard(self, self._entry, self.name, BaseLock(self._entry).raise_if_lost)

    def _enter_block(self) -> bool:
        """Returns whether the block may run. If closing has overtaken it, an unseen grant stays unseen (E3)."""
        self._entry.enter_block()
        was_seen, self._call.is_seen = self._call.is_seen, True
        if self.remaining:
            enter(self._entry)
            return True
        self._call.is_seen = was_seen or self.loss_reason != "closed"
        return False

    def _finishes_closing(self) -> bool:
        """A `close` inside a block has returned early, so the end of the last block waits in its place."""
        return self._entry.has_closed and not self._call.link.blocks()

    def _sleeps(
        self, timeout: float | None, *, until_risk: bool = False, most: float = RESUME_CHECK
    ) -> Iterator[float]:
        """How long to sleep before each next look at the clock, until the lock has ended or the timeout is over."""
        end = math.inf if timeout is None else now() + timeout
        while (seconds := min(self.remaining, self._until_risk() if until_risk else math.inf, end - now())) > 0:
            yield min(seconds, most)

    def _begin_release(self, *, is_detached: bool = False) -> float:
        """Returns how long to wait for the service."""
        remaining = self.remaining
        if self._entry.needs_transaction_check and self._entry.is_open:
            collect_transactions(self._entry.transactions)
        self._entry.note_release()
        return remaining if self._entry.end(traceparent(), is_detached=is_detached and remaining > 0) else 0

    def _raise_after_block(self) -> None:
        """A loss that an unawaited release reveals is no error of the block, even if the response is already here."""
        if self.lost and self._call.sent.message.get("type") != "sent":
            self.raise_if_lost()

    def _proclamation(self, value: Metadata) -> dict[str, Any]:
        text = metadata_in(value, "value")
        self.raise_if_lost()
        return {"type": "proclaim", "grant": self._call.number, "metadata": text}


class Lock(BaseLock):
    """One or several locks that were granted together. Any thread may use it. `with` releases it."""

    def __init__(self, entry: Entry, waits_for_release: bool = True) -> None:
        super().__init__(entry, waits_for_release)
        if entry.needs_transaction_check:
            self._acquirer_guard = self._guard()

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Sleeps until the lock is lost or released, for at most `timeout` seconds. Returns whether it has ended."""
        for seconds in self._sleeps(timeout):
            self._entry.ended.wait(seconds)
        return not self.remaining

    def wait_at_risk(self, timeout: float | None = None) -> bool:
        """Sleeps until the lock is at risk or has ended, for at most `timeout` seconds. Returns whether it is so."""
        for seconds in self._sleeps(timeout, until_risk=True):
            self._entry.ended.wait(seconds)
        return self.state != "held"

    def wait_yield_asked(self, timeout: float | None = None) -> YieldRequest | None:
        """Sleeps until the holder is asked to yield or the lock ends, for at most `timeout` seconds."""
        for seconds in self._sleeps(timeout):
            if self._call.yield_request or self._entry.asked.wait(seconds):
                break
        return self.yield_asked

    def proclaim(self, value: Metadata) -> None:
        """Changes the metadata that other clients see, which in an election is the value of the leader."""
        command = self._proclamation(value)
        Call(self._call.link).run(**command)
        self._metadata = command["metadata"]

    def release(self) -> Ending:
        """Releases the lock, and returns how it ended. Waits for the service at most until the lock's deadline."""
        if seconds := self._begin_release():
            self._entry.endings[0] = self._call.done.wait(seconds).get("ending", "released")
        return self._entry.endings[0]

    def __enter__(self) -> Self:
        if self._entry.needs_transaction_check:
            try:
                self._refuse_block_in(open_transactions())
            except BaseException:
                self.release()
                raise
        if not self._enter_block():
            self.release()
            self.raise_if_lost()
        self._guard()
        return self

    def __exit__(self, error_type: type[BaseException] | None, error: object = None, *_: object) -> None:
        self._entry.leave_block(error_type, error)
        if self._waits_for_release:
            self.release()
        elif seconds := self._begin_release(is_detached=True):
            self._call.sent.wait(seconds)
        if self._finishes_closing():
            self._call.link.join()
        if error_type is None:
            self._raise_after_block()


class AsyncLock(BaseLock):
    """As `Lock`, for asyncio. `async with` releases it. If it is lost, that cancels the block and raises LOST."""

    def __init__(self, entry: Entry, waits_for_release: bool = True) -> None:
        super().__init__(entry, waits_for_release)
        self._blocks: dict[object, list[tuple[_Interruption, CommitGuard | None]]] = {}
        if entry.needs_transaction_check:
            self._acquirer_guard = self._guard()

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Sleeps until the lock is lost or released, for at most `timeout` seconds. Returns whether it has ended."""
        for seconds in self._sleeps(timeout):
            await self._entry.ended.wait_async(seconds)
        return not self.remaining

    async def wait_at_risk(self, timeout: float | None = None) -> bool:
        """Sleeps until the lock is at risk or has ended, for at most `timeout` seconds. Returns whether it is so."""
        for seconds in self._sleeps(timeout, until_risk=True):
            await self._entry.ended.wait_async(seconds)
        return self.state != "held"

    async def wait_yield_asked(self, timeout: float | None = None) -> YieldRequest | None:
        """Sleeps until the holder is asked to yield or the lock ends, for at most `timeout` seconds."""
        for seconds in self._sleeps(timeout):
            if self._call.yield_request or await self._entry.asked.wait_async(seconds):
                break
        return self.yield_asked

    async def proclaim(self, value: Metadata) -> None:
        """Changes the metadata that other clients see, which in an election is the value of the leader."""
        command = self._proclamation(value)
        await Call(self._call.link).run_async(**command)
        self._metadata = command["metadata"]

    async def release(self) -> Ending:
        """Releases the lock, and returns how it ended. A cancellation ends only the wait for the service."""
        if seconds := self._begin_release():
            self._entry.endings[0] = (await self._call.done.wait_async(seconds)).get("ending", "released")
        return self._entry.endings[0]

    async def __aenter__(self) -> Self:
        try:
            if self._entry.needs_transaction_check:
                transactions: set[Transaction] = set()
                if collected := collect_transactions(transactions):
                    await await_transactions(collected, self.name, self._entry.wait_end)
                self._refuse_block_in(transactions)
            if not self._enter_block():
                self.raise_if_lost()
            guard, block = self._guard(), _Interruption(self, self._entry)
        except BaseException:
            await self._leave()
            raise
        self._blocks.setdefault(block.task, []).append((block, guard))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        # Frameworks leave a block in another task than they entered it.
        blocks = self._blocks.get(asyncio.current_task()) or next(filter(None, self._blocks.values()))
        block, guard = blocks.pop()
        is_interrupted = block.end() and kind in (asyncio.CancelledError, TimeoutError)
        if guard and self.lost and block.task is asyncio.current_task():
            guard.outlast_block()
        self._entry.leave_block(kind, error)
        await self._leave()
        if kind is None or is_interrupted:
            self._raise_after_block()

    async def _leave(self) -> None:
        if self._waits_for_release:
            await self.release()
        elif seconds := self._begin_release(is_detached=True):
            await self._call.sent.wait_async(seconds)
        if self._finishes_closing():
            await self._call.link.join_async()


class _Interruption:
    """Cancels the current task when the lock is lost. A short block needs no task that watches the lock."""

    def __init__(self, lock: AsyncLock, entry: Entry) -> None:
        if (task := asyncio.current_task()) is None:
            raise RuntimeError("`async with` a lock needs an asyncio task")
        self.task, self._lock, self._entry = task, lock, entry
        self._loop, self._earlier_cancellations = task.get_loop(), task.cancelling()
        self._state: Literal["new", "watching", "cancelled", "ended"] = "new"
        self._pending: asyncio.Handle | asyncio.Task[None]
        self._pending = self._loop.call_later(min(lock.remaining, RESUME_CHECK), self._begin_watch)
        entry.ended.add_waker(self._wake)

    def end(self) -> bool:
        """Returns whether the loss has cancelled the task, and nothing else has."""
        state, self._state = self._state, "ended"
        self._pending.cancel()
        self._entry.ended.remove_waker(self._wake)
        return state == "cancelled" and self.task.uncancel() <= self._earlier_cancellations

    def _wake(self) -> None:
        self._loop.call_soon_threadsafe(self._begin_watch)

    def _begin_watch(self) -> None:
        if self._state == "new":
            self._state = "watching"  # With an eager task factory, the task can end inside `create_task`.
            try:
                self._pending = self._loop.create_task(self._watch())
            except MemoryError:
                self._state = "new"
                self._loop.call_later(RESUME_CHECK, self._begin_watch)

    async def _watch(self) -> None:
        while True:
            with suppress(Exception):  # Such as a lack of memory. The block must still learn of a loss.
                await self._lock.wait_lost()
                if closed := self._entry.call.link.closers.get(
                    self.task
                ):  # The block's own `close` must not cancel itself.
                    await closed.wait_async()
                if self._lock.lost:
                    self.task.cancel()
                    self._state = "cancelled"
                return
            await asyncio.sleep(RESUME_CHECK)


class Leadership(Lock):
    """The lead in an election: an exclusive lock that publishes a value. `with` resigns."""

    @property
    def value(self) -> str:
        """The published value."""
        return self._metadata

    def resign(self) -> Ending:
        """Steps down, so that the next candidate leads. The same as `release`."""
        return self.release()


class AsyncLeadership(AsyncLock):
    """As `Leadership`, for asyncio."""

    @property
    def value(self) -> str:
        """The published value."""
        return self._metadata

    async def resign(self) -> Ending:
        """Steps down, so that the next candidate leads. The same as `release`."""
        return await self.release()
