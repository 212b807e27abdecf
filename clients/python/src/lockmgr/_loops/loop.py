"""What both loops share: when they end, how their work runs, and what follows when it fails (S1 to S4).

All requests and all work run in jobs, which are threads or tasks of the loop. The caller only waits. So an interruption
never hits the work, and a signal handler that closes the client blocks nothing that closing waits for.
"""

import asyncio
import json
import logging
import math
from collections.abc import Callable, Container
from dataclasses import dataclass
from functools import partial
from threading import Event
from typing import NamedTuple

from .._base_client import BaseClient
from .._clock import RESUME_CHECK, now
from .._errors import ClosedError, ErrorCode, LockError, LostError
from .._link import Call
from .._lock import BaseLock
from .._options import check_cancel
from .._request import Request
from .._stage import Stage, first_of
from .runtimes import Job, Runtime, Work

PAUSE_MIN = 1
"""The pause after a request that has failed in an outage, and the first one after any other failure."""
_PAUSE_MAX = 30
_RECOVERY = 300
"""A failure this long after the last pause starts the count again."""
_END_CHECK = 0.1
"""Neither an Event nor closing has a callback."""

_PERMANENT: set[ErrorCode] = {"FORBIDDEN", "UNAUTHENTICATED", "INVALID", "UNSUPPORTED", "DEADLOCK"}
_OF_OUTAGE: set[ErrorCode] = {"UNREACHABLE", "NO_QUORUM", "LOST"}
"""The client reports these itself."""

_logger = logging.getLogger("lockmgr")
quoted = partial(json.dumps, ensure_ascii=False)


def format_pause(seconds: int) -> str:
    return f"{seconds}s" if seconds % 60 else f"{seconds // 60}m"


class Backoff:
    """A pause that doubles with each failure in a row."""

    def __init__(self, first: int = PAUSE_MIN, most: int = _PAUSE_MAX) -> None:
        self.failures = 0
        self._first, self._most = first, most
        self._pause, self._resumes_at = 0, -math.inf

    def recent_failures(self) -> int:
        """The failures in a row, unless the work has recovered since."""
        return 0 if now() - self._resumes_at >= _RECOVERY else self.failures

    def next(self) -> int:
        self.failures = self.recent_failures()
        self._pause = min(2 * self._pause, self._most) if self.failures else self._first
        self._resumes_at = now() + self._pause
        self.failures += 1
        return self._pause


@dataclass(frozen=True, kw_only=True)
class Turn:
    """One request for a lock, and the work under it."""

    name: str
    new_request: Callable[[], Request]
    busy_codes: Container[ErrorCode]
    """The errors of the request that the caller of `take` handles."""
    work: Work
    dismissal: Stage
    """Ends the request, or tells the work to stop."""
    backoff: Backoff


class Outcome(NamedTuple):
    has_begun: bool
    """False if the request has failed."""
    pause: int
    """0 if the work was told to stop."""
    failures: int
    """How many in a row. 0 after a stop, and if an outage is the cause."""


class Loop:
    def __init__(self, client: BaseClient, runtime: Runtime, cancel: Event | None = None) -> None:
        if cancel is not None:
            check_cancel(cancel)
        self.client, self.runtime, self._cancel = client, runtime, cancel
        self.ending = Stage()
        """Wakes the jobs. It follows `is_ending` with a delay."""
        self._jobs: set[Stage] = set()
        self._errors: list[BaseException] = []

    def is_ending(self) -> bool:
        return bool(self.ending.message or (self._cancel and self._cancel.is_set()) or self.client._has_closed())

    async def run(self, name: str, job: Job) -> None:
        """Waits for all jobs. Raises the error that has ended the loop, if one has."""
        try:
            self.spawn(name, job)
            await self._join()
        except BaseException as error:
            self._end()
            if isinstance(error, GeneratorExit):  # The task was dropped, and cannot wait.
                raise
            try:
                await self._join()
            except asyncio.CancelledError:
                self.runtime.cancel_jobs()
                raise
            raise
        if self._errors:
            raise self._errors[0]

    def spawn(self, name: str, job: Job) -> Stage:
        """Returns the end of the job. An exception of the job ends the loop."""
        done = Stage()

        async def guarded() -> None:
            try:
                await job()
            except GeneratorExit:
                raise
            except BaseException as error:
                self._fail(error)

        def on_end() -> None:
            self._jobs.discard(done)
            done.reach({"type": "done"})

        try:
            self._jobs.add(done)
            self.runtime.spawn(f"lockmgr {name}", guarded, on_end)
        except BaseException:
            on_end()
            raise
        return done

    async def until(self, dismissal: Stage, response: Stage) -> None:
        """Waits for the response to a call. Raises ABORTED if the dismissal comes first."""
        with first_of(dismissal, response) as stage:
            await self.runtime.wait(stage)
        if not response.message:
            raise LockError("ABORTED", "the request was cancelled")

    def pause_after(self, name: str, error: LockError, backoff: Backoff) -> int:
        """Returns the pause before the next attempt of a failed request, or ends the loop (S3)."""
        if error.code in _PERMANENT and not self.is_ending():
            self._fail(error)
        if self.is_ending() or error.code in _OF_OUTAGE:
            return PAUSE_MIN
        pause = backoff.next()
        _logger.warning("a request for %s failed, and is repeated in %s: %s", quoted(name), format_pause(pause), error)
        return pause

    async def take(self, turn: Turn) -> Outcome:
        """Ends with the grant, which its re-entrant holders can keep. Raises a LockError only for a busy lock."""
        has_begun = was_stopped = False
        error: BaseException | None = None

        async def use(lock: BaseLock) -> None:
            nonlocal has_begun, was_stopped
            has_begun, stop = True, self.runtime.new_stop(lock, turn.dismissal, self.is_ending)
            try:
                if not stop.is_set() and (refusal := await self.runtime.call(turn.work, lock, stop)):
                    self._fail(LockError("INVALID", refusal))
            finally:
                was_stopped = stop._was_requested()

        try:
            with turn.new_request() as request:
                entry = await self.runtime.acquire(request, partial(self.until, turn.dismissal))
                await self.runtime.hold(entry, use)
        except (Exception, asyncio.CancelledError) as raised:
            if isinstance(raised, asyncio.CancelledError) and self.runtime.is_job_cancelled():
                raise
            if not has_begun:
                if not isinstance(raised, LockError) or raised.code in turn.busy_codes:
                    raise
                pause = 0 if turn.dismissal.message else self.pause_after(turn.name, raised, turn.backoff)
                return Outcome(False, pause, 0 if raised.code in _OF_OUTAGE else turn.backoff.failures)
            error = raised
        outcome = self._report(turn, error, was_stopped=was_stopped)
        await self._wait_for_end_of(entry.call)
        return outcome

    def _report(self, turn: Turn, error: BaseException | None, *, was_stopped: bool) -> Outcome:
        """S4."""
        subject = f"the work for {quoted(turn.name)}"
        # The release can reveal a loss.
        is_loss = isinstance(error, LostError) and error.details.get("lock") == turn.name
        if was_stopped or is_loss:
            if not (error is None or is_loss or (isinstance(error, ClosedError) and self.client._has_closed())):
                _logger.warning("%s failed while it stopped: %r", subject, error, exc_info=error)
            return Outcome(True, 0, 0)
        pause = turn.backoff.next()
        again = f"and starts again in {format_pause(pause)}"
        if error is None:
            _logger.warning("%s returned before it was told to stop, %s", subject, again)
        else:
            _logger.warning("%s failed, %s: %r", subject, again, error, exc_info=error)
        return Outcome(True, pause, turn.backoff.failures)

    async def _wait_for_end_of(self, grant: Call) -> None:
        """Until it is lost, or the service has confirmed its release. An earlier request could overtake that (S5)."""
        while not grant.done.message and grant.endings[:1] in ([], ["released"]) and now() < grant.deadline()[0]:
            await self.runtime.wait(grant.done, RESUME_CHECK)

    async def _join(self) -> None:
        while jobs := self._jobs.copy():
            for done in jobs:
                while not done.message:
                    await self.runtime.wait(done, _END_CHECK)
                    if self.is_ending():
                        self._end()

    def _end(self) -> None:
        self.ending.reach({"type": "ended"})

    def _fail(self, error: BaseException) -> None:
        self._errors.append(error)
        self._end()
