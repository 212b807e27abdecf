"""Exchanges lines of JSON with a keeper process: a line to it is one command, and a line from it lists messages.

The two threads of a link do all that can wait for its socket. So a KeyboardInterrupt cannot cut a message in half, a
signal handler may call the client, and sending never blocks an event loop. They are native threads, also under gevent
and eventlet.
"""

import _socket
import asyncio
import itertools
import json
import logging
import math
import os
import sys
from _queue import SimpleQueue
from _thread import get_native_id
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple, NoReturn, Self

from ._clock import now
from ._deadlines import Cause, reason_of
from ._errors import Ending, LockError
from ._exit import Exit
from ._green import Hub, current_hub, is_patched, start_native_thread
from ._observer import Report, flush_at_exit
from ._options import Settings
from ._process import KeeperProcess
from ._results import RETURNED, WorkResult, combined, ended_by, is_success
from ._stage import Stage, Wakeups
from ._trace import traceparent

_logger = logging.getLogger("lockmgr")
_links: set[Link] = set()
_enclosing: ContextVar[tuple[Entry, ...]] = ContextVar("lockmgr-blocks", default=())
"""The blocks around the running code. Tasks and callbacks inherit them, because their block may wait for them."""
_numbers = itertools.count()
_STAGES = {"granted": 1, "asked": 2, "ended": 3, "sent": 4, "done": 5}
"""How many stages of its call a message reaches."""
_NO_SIGNAL = getattr(_socket, "MSG_NOSIGNAL", 0)
_DIRECT_BYTES_MAX = 1024
"""A local socket takes a line of this size whole, or not at all."""
_HAND_OVER_MESSAGES = 2
"""A release and the next grant. More messages wake several tasks, whose commands should stay in one batch."""
_CLOSE_MAX = 10
"""Without progress, the keeper gives up much earlier, unless it hangs."""
_WARNINGS_MAX = 100
"""If `close` leaves more locks behind, a warning names several."""


class Call:
    """A command, and the messages that the keeper sends about it. A message implies the earlier ones.

    `with` ends the call on any exception, such as KeyboardInterrupt or CancelledError.
    """

    report: Report | None = None
    """Only that of a request for locks, and only with an observer."""
    holdings: Holdings | None = None
    """Those of the `lock` block that has made this grant, or that has requested it."""
    held_before: Sequence[Call] = ()
    """The grants in `Holdings` that its request was nested in."""

    def __init__(self, link: Link) -> None:
        self.link, self.number = link, next(_numbers)
        self.granted, self.sent, self.done = Stage(), Stage(), Stage()
        self.yield_request: tuple[str, str, int] | None = None
        self.terms: dict[str, Any]
        """What was requested. Set before the program gets the grant."""
        self.context: str
        """The task that the service knows the request by."""
        self.is_detached = False
        """Whether the program has released the grant without waiting for the response."""
        self.is_seen = False
        """Whether the program has the grant. Otherwise the keeper cancels it, which also ends its minimum hold."""
        self.endings: list[Ending] = []
        """The first entry counts. Unlike a mutex, appending is safe in signal handlers and after a fork."""
        self.is_overdue = False
        """Whether the grant was lost to its longest hold."""
        self.is_rejected = False
        """Whether it was lost while a node rejected the credentials (L9)."""
        self.entries: set[Entry] = set()
        """The uses of the grant that have not ended."""
        self.work_result: WorkResult = None
        """Goes with the release, unless the grant is lost by then (G7)."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type:
            self.end()

    def run(self, **command: object) -> dict[str, Any]:
        with self:
            self.link.start(self, **command)
            return self.result()

    async def run_async(self, **command: object) -> dict[str, Any]:
        with self:
            self.link.start(self, **command)
            return await self.result_async()

    async def result_async(self) -> dict[str, Any]:
        await self.granted.wait_async()
        return self.result()

    def result(self) -> dict[str, Any]:
        message = self.granted.wait()
        if "error" in message:
            raise LockError(*message["error"])
        return message

    def blocks(self) -> list[Entry]:
        return [entry for entry in self.entries.copy() if entry.threads]

    def is_seen_at_close(self) -> bool:
        return self.is_seen

    def deadline(self) -> tuple[float, Cause]:
        grant = self.granted.message
        deadline, cause = self.link.deadlines.read(grant["slot"])
        return (grant["hold_limit"], "hold_at_most") if grant["hold_limit"] <= deadline else (deadline, cause)

    def lose(self, cause: Cause) -> None:
        if not self.endings:
            self.is_overdue, self.is_rejected = cause == "hold_at_most", cause == "rejected"
            self.endings.append(reason_of(cause))
            if self.link.is_ours:
                self.report_end()

    def report_end(self, done: dict[str, Any] | None = None) -> None:
        """Reports a loss at once, and a release with its response. May be repeated."""
        if self.report is None:
            return
        if self.endings and self.endings[0] != "released":
            self.report.end_hold(self.endings[0])
        elif done and not self.endings:
            self.report.end_hold("closed")
        elif done:  # A lease that only runs out during the release has cost the holder nothing.
            self.report.end_hold(done["ending"] if done.get("ending") in ("forced", "revoked") else "released")

    def receive(self, message: dict[str, Any]) -> None:
        if cause := message.get("cause"):  # After the longest hold, the keeper gives the slot to another grant.
            self.lose(cause)
        if message["type"] == "asked":
            self.yield_request = message["request"]
        if self.report and message["type"] == "done":
            if "error" in message and not (self.granted.message or self.endings):  # Before `close` can return.
                self.report.fail(LockError(*message["error"]))
            self.report_end(message)
        if self.is_detached and "ending" in message and self.endings[:1] == ["released"]:
            self.endings[0] = message["ending"]
        entries = self.entries.copy()
        asked, ended = (entry.asked for entry in entries), (entry.ended for entry in entries)
        for stages in ([self.granted], asked, ended, [self.sent], [self.done])[: _STAGES[message["type"]]]:
            for stage in stages:
                stage.reach(message, self.link.wakeups)

    def end(self, traceparent: str | None = None) -> None:
        """Cancels the request, or releases its grant. May be repeated."""
        if self.report and not self.endings:
            self.report.released_at = now()
        self.endings.append("released")
        self.holdings, self.held_before = None, ()
        entries = self.entries.copy()
        self.entries.clear()
        fields = {"is_seen": self.is_seen, "traceparent": traceparent, "is_detached": self.is_detached}
        result = {"result": self.work_result} if self.work_result and self.endings[0] == "released" else {}
        self.link.send(type="end", number=self.number, **fields, **result)
        for entry in entries:
            entry.wake()


class Holdings:
    """The grants of a `lock` block, and of the requests inside it. Only the task of the block uses them."""

    def __init__(self, task: object) -> None:
        self.task = task
        self._grants: dict[tuple[Link, str], list[Call]] = {}

    def add(self, call: Call) -> None:
        call.holdings = self
        self._grants.setdefault((call.link, call.context), []).append(call)

    def held(self) -> list[Call]:
        """One grant for each context that holds any, the newest first."""
        for key, calls in list(self._grants.items()):
            while calls and (calls[-1].endings or calls[-1].link.error):
                calls.pop()
            if not calls:
                del self._grants[key]
        return [calls[-1] for calls in reversed(self._grants.values())]


class Party(NamedTuple):
    """On whose behalf a lock was requested."""

    context: str
    """Decides what it may enter. Unless it is named, a request inside a block has another one on the service."""
    task: object
    """The task that may have other requests with this context. None if any task may run a block with the lock."""
    shares_context: bool
    """Whether the requests of its block have the same context. Otherwise they are nested in it."""
    has_within: bool = False
    is_named: bool = False
    """Whether the program has chosen the context."""


class Transaction(NamedTuple):
    """An open transaction of Django."""

    alias: str
    connection: object
    outermost_block: Any


class Entry:
    """One use of a grant: by the request that has got it, or by a re-entrant one. The last one releases it (N2)."""

    def __init__(self, call: Call, party: Party, outer: dict[Entry, bool]) -> None:
        self.call, self.party = call, party
        self._outer = outer
        """The locks that it was requested inside, the innermost first. True for those that `within` has named."""
        self.endings = call.endings
        """Those of the grant, unless this entry has ended before it."""
        self.asked, self.ended = Stage(), Stage()
        """Its own, so that the end of one entry does not wake the waiters of all others."""
        self.threads: list[int] = []
        """The native threads that have entered a block with it."""
        self.has_closed = False
        """Whether its block has called `close`."""
        self.records_result = False
        """Whether its request has made the grant, with `record_result`."""
        self.transactions: set[Transaction] = set()
        """Those that were open at its request or at its release."""
        self.protects_database = False
        self.needs_transaction_check = False
        """Whether a `with` or a release must look for a transaction. The request of a block has already done that."""
        self.wait_end = math.inf
        """When the wait of its request is over."""
        self.work_result = RETURNED
        """That of the work which its function has returned."""
        self.hand_entered: object = None
        """Its context manager, if no `with` statement keeps that alive. Collecting it would end this entry."""
        self._has_left_block = False

    @property
    def is_open(self) -> bool:
        return self in self.call.entries

    @property
    def remaining(self) -> float:
        if self.endings:
            return 0
        deadline, reason = self.call.deadline()
        while (remaining := deadline - now()) <= 0:
            # Another thread may have kept the GIL between the two readings.
            passed, (deadline, reason) = deadline, self.call.deadline()
            if deadline == passed:
                break
        if remaining <= 0 or self.call.link.error:
            self.call.lose(reason if remaining <= 0 else "closed")
        return 0 if self.endings else remaining

    def chain(self) -> dict[Entry, bool]:
        """This entry and the open ones around it, as in `_outer`. Empty if it has ended."""
        outer = {entry: is_named for entry, is_named in self._outer.items() if entry.is_open}
        return {self: True, **outer} if self.is_open else {}

    def enter_block(self) -> None:
        """Comes before the check of the lock. So either `close` sees the block, or the block sees the loss."""
        _enclosing.set((*(entry for entry in _enclosing.get() if entry.is_open), self))
        self.threads.append(get_native_id())

    def leave_block(self, error_type: type[BaseException] | None, error: object) -> None:
        """Notes the result. That of a re-entrant block only counts after the block that has made the grant (G7)."""
        call = self.call
        # A further `with` on the same lock releases it before the end of the first.
        self._has_left_block = len(self.threads) == 1
        is_first = self.records_result and self._has_left_block
        if self.is_open and (is_first or call.work_result):
            result = self.work_result if error_type is None else ended_by(error_type, error)
            call.work_result = result if is_first else combined(call.work_result, result)

    def note_release(self) -> None:
        """Unless the end of its block releases it, the work of this entry ends unseen, which is no success (G7)."""
        if self.is_open and not self._has_left_block and is_success(self.call.work_result):
            self.call.work_result = None

    def end(self, traceparent: str | None = None, *, is_detached: bool = False) -> bool:
        """Returns whether this ends the grant. May be repeated."""
        call = self.call
        call.entries.discard(self)
        self._outer = {}  # Otherwise hand-over-hand locking would keep all its locks in memory.
        if call.entries and call.link.error and not call.blocks():  # Closing keeps a grant only for blocks (E3).
            call.lose("closed")
        elif call.entries:
            self.endings = self.endings[:1] or ["released"]
            self.wake()
            if call.link.error and any(entry.has_closed for entry in call.blocks()):
                call.link.send_close()
            return False
        call.is_detached |= is_detached
        call.end(traceparent)
        self.wake()
        return True

    def wake(self) -> None:
        self.asked.reach({"type": "ended"})
        self.ended.reach({"type": "ended"})


class Link:
    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._pid = os.getpid()
        self._error: LockError | None = None
        self._calls: dict[int, Call] = {}
        self._outbox: deque[bytes] = deque()
        """A line stays here until it is written."""
        self._writer_calls: SimpleQueue[bool] = SimpleQueue()
        """True wakes the writer, and False ends it."""
        self._is_our_turn = False
        """Whether the keeper has sent a short line since the last command."""
        self._records: deque[tuple[int, str]] = deque(maxlen=1000)
        self._hub: Hub | None = None
        self._is_abandoned = False
        self._written, self._finished = Stage(), Stage()
        self._others_closed = Stage()
        """Closing only waits for blocks that have called `close`."""
        self._cancellations = 0
        """Grows when the service confirms a cancellation during closing (E2)."""
        self.closers: dict[object, Stage] = {}
        """For each asyncio task that is inside `close`, the end of that call."""
        self._reader = 0
        self.wakeups = Wakeups()
        """Only for the reader."""
        _exit.watch_worker()
        self._process = KeeperProcess()
        self._socket, self.deadlines = self._process.socket, self._process.deadlines
        _links.add(self)
        self.send(**vars(settings) | {"observations": None})
        try:
            start_native_thread(self._write)
            start_native_thread(self._read)
        except (RuntimeError, MemoryError) as error:
            _links.remove(self)
            self._writer_calls.put(False)
            self._process.kill()
            self._process.wait()
            raise LockError("INTERNAL", f"cannot start the two threads of a client: {error!r}") from error

    @property
    def is_ours(self) -> bool:
        return self._pid == os.getpid()

    @property
    def error(self) -> LockError | None:
        """Why this process cannot use the link any more. It compares the pid, because a fork in C runs no hooks."""
        if self._error is None and not self.is_ours:
            return LockError("INTERNAL", "the keeper belongs to the parent process")
        return self._error

    def start(self, call: Call, **command: object) -> None:
        self._calls[call.number] = call
        if self.error:
            raise LockError(*self.error.args)
        if hub := current_hub():
            self._hub = hub
            if self._records:  # They arrived between the patch and the first request after it.
                hub.spawn(self._write_records)
        if _logger.getEffectiveLevel() <= logging.DEBUG:  # `isEnabledFor` may take a mutex.
            command["is_debugged"] = True
        self.send(number=call.number, traceparent=traceparent(), **command)

    def send(self, **message: object) -> None:
        """The first command after a response needs no other thread. The writer collects further ones in batches."""
        if not self.is_ours or self._finished.message:
            return
        line = json.dumps(message).encode() + b"\n"
        is_first, self._is_our_turn = self._is_our_turn, False
        if is_first and len(line) < _DIRECT_BYTES_MAX and not (self._outbox or self._error):
            # No mutex keeps it out of a long line that the writer begins just now, so a mark lets the keeper find it.
            try:
                line = line[self._socket.send(b"\r" + line, _NO_SIGNAL | _socket.MSG_DONTWAIT) - 1 :]
            except OSError as error:
                if error.__traceback__ and error.__traceback__.tb_next:  # A signal handler has raised it.
                    raise
        if line:
            self._outbox.append(line)
            self._writer_calls.put(True)

    def blocks(self) -> list[Call]:
        """The grants that closing keeps until their blocks end."""
        return [] if self.settings.close_at_once else [call for call in self._calls.copy().values() if call.blocks()]

    def close(self, *, blocks_thread: bool = False) -> Stage:
        """Does not wait for the keeper. Returns the goal for `join`, which leaves out the blocks around the caller."""
        # The locks count as lost from here on, before the keeper releases them.
        self._error = LockError("CLOSED", "the client is closed")
        goal, around = self._finished, {entry for block in _blocks_around_caller() for entry in block.chain()}
        for call in self.blocks():
            deadline, cause = call.deadline()
            call.lose("closed" if now() < deadline else cause)
            for entry in call.blocks():
                if entry in around or (blocks_thread and get_native_id() in entry.threads):
                    entry.has_closed, goal = True, self._others_closed
        self.send_close()
        return goal

    def send_close(self) -> None:
        """Is repeated when `close` has one block less to wait for, although its grant stays (E5)."""
        seen = [number for number, call in self._calls.copy().items() if call.is_seen_at_close()]
        blocks = self.blocks()
        enclosing = [call.number for call in blocks if all(entry.has_closed for entry in call.blocks())]
        self.send(type="close", seen=seen, blocks=[call.number for call in blocks], enclosing=enclosing)

    def abandon(self) -> None:
        """The program has dropped its client. Locks are never taken from it, so the link closes after the last one."""
        self._is_abandoned = True
        if not self._calls and not self.error:
            self.close()

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "a client or a lock of lockmgr cannot be pickled: call connect in the other process, "
            "for example in the initializer of a pool, or send it the token of the lock"
        )

    def join(self, wait: Callable[[Stage, float], object] = Stage.wait, goal: Stage | None = None) -> None:
        if not self.is_ours or get_native_id() == self._reader:  # A log handler runs in the reader.
            return
        if not any(wait(goal or self._finished, seconds) for seconds in self._closing_waits()):
            self._process.kill()
            wait(self._finished, 1)
        self._write_records()  # At the exit, no hub does it.
        if self.settings.observations and wait is Stage.wait:
            self.settings.observations.events().flush()

    async def join_async(self, goal: Stage | None = None) -> None:
        if not self.is_ours:
            return
        task = asyncio.current_task()
        self.closers[task] = Stage()
        try:
            for seconds in self._closing_waits():
                if await (goal or self._finished).wait_async(seconds):
                    break
            else:
                self._process.kill()
                await self._finished.wait_async(1)
            if self.settings.observations:
                await self.settings.observations.events().flush_async()
        finally:
            self.closers.pop(task).reach({"type": "done"})

    def _closing_waits(self) -> Iterator[float]:
        """The keeper gets more time as long as it ends calls, or the service confirms cancellations."""
        if self.blocks():
            yield self.settings.close_timeout
        before = math.inf
        while (count := len(self._calls) - self._cancellations) < before:
            before = count
            yield _CLOSE_MAX

    def disown(self) -> None:
        """Leaves the keeper and the locks to the parent, in the child of a fork."""
        self._error = self.error  # A descendant may get the pid of the parent.
        self._records.clear()
        self._socket.close()

    def _write(self) -> None:
        with suppress(OSError):  # The reader reports the end of the keeper.
            while _despite_full_memory(self._writer_calls.get):
                if self._outbox:
                    lines = _despite_full_memory(self._outbox.copy)
                    self._socket.sendall(_despite_full_memory(b"".join, lines), _NO_SIGNAL)
                    while lines:
                        lines.pop()
                        self._outbox.popleft()
        self._written.reach({"type": "done"})

    def _read(self) -> None:
        self._reader, unread = get_native_id(), bytearray()
        with suppress(OSError):
            while chunk := _despite_full_memory(self._socket.recv, 65_536):
                _despite_full_memory(unread.extend, chunk)
                while messages := _despite_full_memory(_take_messages, unread):
                    self._is_our_turn = len(messages) <= _HAND_OVER_MESSAGES
                    for message in messages:
                        _despite_full_memory(self._receive, message)
                _despite_full_memory(self.wakeups.deliver)
        ending = self._process.wait()
        if not self._error:
            self._error = LockError("INTERNAL", f"the keeper process ({self._process.interpreter}) {ending}")
            self._log(logging.ERROR, self._error.message)
        else:
            self._warn_of_open_grants()
        for number in list(self._calls):
            self._receive({"type": "done", "number": number, "error": self._error.args})
        self.wakeups.deliver()
        self._writer_calls.put(False)
        self._written.wait_natively()
        _links.remove(self)
        self._socket.close()
        self._others_closed.reach({"type": "done"})
        self._finished.reach({"type": "done"})

    def _warn_of_open_grants(self) -> None:
        """A renewal may have arrived without its response, so the lease counts from now."""
        grants = [call.granted.message for call in self._calls.copy().values() if "names" in call.granted.message]
        locks = sorted(
            (max(self.settings.ttl + grant["lock_delay"], grant["hold_end"] - now()), name)
            for grant in grants
            for name in grant["names"]
        )
        size = math.ceil(len(locks) / _WARNINGS_MAX) or 1
        for part in (locks[start : start + size] for start in range(0, len(locks), size)):
            names = ", ".join(json.dumps(name, ensure_ascii=False) for _, name in part)
            end = datetime.now(UTC) + timedelta(seconds=part[-1][0])
            until = end.isoformat(timespec="milliseconds").replace("+00:00", "Z")
            what = f"{'lock' if len(part) == 1 else 'locks'} {names} may stay held until {until}"
            self._log(logging.WARNING, f"{what}: the client was closed, and the service has not confirmed the release")

    def _log(self, level: int, text: str) -> None:
        """After a patch, log handlers have green mutexes and sockets, which only work in the hub of the program."""
        self._records.append((level, text))
        if not is_patched():
            self._write_records(BaseException)
        elif self._hub:
            self._hub.spawn(self._write_records)

    def _write_records(self, survived: type[BaseException] = Exception) -> None:
        """Handlers and filters are code of the program. Outside the threads of the link, Ctrl-C must get through."""
        with suppress(IndexError):
            while True:
                level, text = self._records.popleft()
                try:
                    _logger.log(level, text)
                except survived as error:
                    with suppress(Exception):
                        print(f"lockmgr: {text} (logging this has failed: {error!r})", file=sys.stderr)

    def _receive(self, message: dict[str, Any]) -> None:
        """May be repeated."""
        if message["type"] == "log":
            self.wakeups.deliver()  # A log handler may be slow.
            self._log(message["level"], message["text"])
        elif message["type"] == "others-closed":
            self._others_closed.reach(message, self.wakeups)
        elif message["type"] == "cancelled":
            self._cancellations += 1
        elif call := self._calls.get(message["number"]):
            call.receive(message)
            if message["type"] == "done":
                del self._calls[call.number]
                if self._is_abandoned:
                    self.abandon()


def _blocks_around_caller() -> list[Entry]:
    """If every new thread inherits the variable, it does not show that a block of another thread waits for this one."""
    is_inherited = sys.flags.thread_inherit_context
    return [block for block in _enclosing.get() if not is_inherited or get_native_id() in block.threads]


def _despite_full_memory[Result](step: Callable[..., Result], *arguments: object) -> Result:
    """Another thread may fill the memory for a moment."""
    while True:
        try:
            return step(*arguments)
        except MemoryError:
            with suppress(MemoryError):
                Stage().wait_natively(0.05)


def _take_messages(unread: bytearray) -> Any:
    """Removes the first line if it is complete."""
    end = unread.find(b"\n") + 1
    messages = json.loads(unread[:end]) if end else None
    del unread[:end]
    return messages


def _close_all() -> None:
    links = [link for link in list(_links) if link.is_ours]
    for link in links:
        link.close()
        for call in link.blocks():
            for entry in call.blocks():
                if set(entry.threads) == {get_native_id()}:  # Its generator, task or greenlet will not continue.
                    entry.end()
    for link in links:
        link.join(Stage.wait_natively)  # Other greenlets shall not continue without their locks.
    flush_at_exit()


_exit = Exit(_close_all)


def _disown_all() -> None:
    while _links:
        _links.pop().disown()


if os.name == "posix":
    os.register_at_fork(after_in_child=_disown_all)
