"""`share_partitions`: one worker of a group (P1 to P7).

Only the locks of the partitions exclude. All else balances, so a worker whose view is late cannot cause two owners.
One job reads the watch and balances, and only that job changes the worker's state. So the threads need no mutex.
"""

import logging
import math
from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial
from itertools import islice

from .._base_client import check_command, watch_command
from .._clock import now
from .._errors import LockError, RevisionGoneError
from .._lock import BaseLock
from .._options import LockOptions, bool_in, name_in, require, whole_in
from .._stage import Stage
from .._views import EventKind, LockEvent, event_from, lock_from
from .._watch import BaseWatch
from .loop import PAUSE_MIN, Backoff, Loop, Turn, format_pause, quoted
from .runtimes import Work

_PARTITIONS_MAX = 8192
"""A worker may request all of them at the same time, and a client has at most 9,000 open requests."""
_BALANCE_SECONDS = 0.1
_FAILURES_MAX = 3
_ABSENCE_MIN, _ABSENCE_MAX = 30, 120
_FREEING: set[EventKind] = {"released", "expired", "revoked", "forced", "available", "unqueued"}

_logger = logging.getLogger("lockmgr")


@dataclass
class _Attempt:
    """A request for a partition, its work, and the pause after that. Its job writes the last two fields."""

    dismissal: Stage = field(default_factory=Stage)
    failures: int = 0
    """How often the partition has failed in a row, during the pause. Otherwise 0."""
    has_request_failed: bool = False


class PartitionWorker:
    def __init__(self, loop: Loop, group: str, count: int, work: Work, *, protects_database: bool) -> None:
        loop.runtime.check_work(work)
        self._loop, self._client, self._runtime = loop, loop.client, loop.runtime
        self._group, self._work = name_in(group), work
        self._count = whole_in("the number of partitions", count, 1, _PARTITIONS_MAX)
        self._options: LockOptions = {"protects_database": bool_in("protects_database", protects_database)}
        self._members_lock = f"{group}/members"
        self._partitions = {self._lock_of(partition): partition for partition in range(count)}
        self._events: BaseWatch[LockEvent] | None = None
        self._members: dict[int, str] = {}
        """From the watch: the number of partitions that each member has, by its token."""
        self._free: set[int] = set()
        self._kept: dict[int, _Attempt] = {}
        """The partitions that count towards the share."""
        self._running: dict[int, tuple[_Attempt, Stage]] = {}
        """Also those that are stopping, each with the end of its job."""
        self._backoffs: defaultdict[int, Backoff] = defaultdict(Backoff)
        self._paused: set[int] = set()
        """Those that have been in their pause in this round (P7)."""
        self._absences = Backoff(_ABSENCE_MIN, _ABSENCE_MAX)
        self._member: BaseLock | None = None
        self._joins_at = now() + self._client._settings.ttl
        """Until then, it joins only an empty group, and does not leave again."""

    async def run(self) -> None:
        await self._loop.run(self._group, self._repeat)

    def _lock_of(self, partition: int) -> str:
        return f"{self._group}/partitions/{partition}"

    async def _repeat(self) -> None:
        loop = self._loop
        steps = (f"{self._group}/", self._follow, Backoff()), (self._members_lock, self._balance, Backoff())
        try:
            while True:
                for name, step, backoff in steps:
                    if loop.is_ending():
                        return
                    try:
                        await step()
                    except LockError as error:
                        await self._runtime.wait(loop.ending, loop.pause_after(name, error, backoff))
        finally:
            self._end_watch()
            await self._leave()  # The others must not count on this worker while it waits for its work.

    async def _follow(self) -> None:
        """Applies events until it is time to balance (P1)."""
        if self._events is None:
            command = watch_command(f"{self._group}/", None, None, 0)
            self._events = BaseWatch(self._client._current_link(), event_from, command)
            self._free.update(range(self._count))
        end = now() + _BALANCE_SECONDS
        try:
            while (seconds := end - now()) > 0:
                if taken := self._events._take(StopAsyncIteration):
                    self._apply(taken[0])
                elif changed := self._events._request_items():
                    await self._runtime.wait(changed, seconds)
        except StopAsyncIteration, RevisionGoneError:  # The first means that the client has closed.
            self._end_watch()
        except LockError:
            self._end_watch()
            raise

    def _end_watch(self) -> None:
        if self._events:
            self._events.close()
        self._events = None
        self._members.clear()

    def _apply(self, event: LockEvent) -> None:
        partition = self._partitions.get(event.lock)
        if event.kind in ("present", "granted"):
            if event.lock == self._members_lock:
                self._members[event.token] = event.text
            elif partition is not None:
                self._free.discard(partition)
        elif event.kind in _FREEING:
            if event.lock == self._members_lock:
                self._members.pop(event.token, None)
            elif partition is not None:
                self._free.add(partition)

    async def _balance(self) -> None:
        self._forget_ended()
        if self._member is None or self._member.lost:
            return await self._join()
        if self._member.token not in self._members:  # The watch is behind.
            return
        older = [theirs for token, theirs in self._members.items() if token < self._member.token]
        for theirs in older:
            require(theirs == str(self._count), f"the group {self._group} has {theirs} partitions, not {self._count}")
        if self._is_broken():
            return await self._step_out()
        share = math.ceil((self._count - len(older)) / len(self._members))
        self._keep_at_most(share)
        candidates = (partition for partition in self._free if partition not in self._running)
        for partition in list(islice(candidates, share - len(self._kept))):
            self._request(partition)

    def _forget_ended(self) -> None:
        for partition in [partition for partition, (_, done) in self._running.items() if done.message]:
            attempt, _ = self._running.pop(partition)
            self._kept.pop(partition, None)
            if attempt.has_request_failed:  # No event follows that.
                self._free.add(partition)

    async def _join(self) -> None:
        """P2. A view without members may only mean that the watch has had no events yet."""
        if self._member is not None:
            await self._runtime.release(self._member._entry)
        elif now() < self._joins_at and (self._members or await self._has_members()):
            return
        options: LockOptions = {"shared": True, "metadata": str(self._count), "protects_database": False}
        with self._client._request(self._members_lock, None, options) as request:
            self._member = BaseLock(await self._runtime.acquire(request, partial(self._loop.until, self._loop.ending)))

    async def _has_members(self) -> bool:
        with self._client._new_call() as call:
            call.link.start(call, **check_command(self._members_lock))
            await self._loop.until(self._loop.ending, call.granted)
            return bool(lock_from(call.result()).holders)

    def _is_broken(self) -> bool:
        """P7."""
        return self._has_failed_round() and len(self._members) > 1 and now() >= self._joins_at

    def _has_failed_round(self) -> bool:
        """Whether each partition has been in its pause since all have failed repeatedly. A new round then begins."""
        kept, paused = self._kept, self._paused
        if not kept or any(self._backoffs[partition].recent_failures() < _FAILURES_MAX for partition in kept):
            paused.clear()
            return False
        paused.update(partition for partition, attempt in kept.items() if attempt.failures >= _FAILURES_MAX)
        if not paused.issuperset(kept):
            return False
        paused.clear()
        return True

    async def _step_out(self) -> None:
        absence = self._absences.next()
        text = "all work of this worker keeps failing, so it leaves %s for %s"
        _logger.warning(text, quoted(self._group), format_pause(absence))
        self._joins_at = now() + absence
        await self._leave()

    async def _leave(self) -> None:
        self._keep_at_most(0)
        member, self._member = self._member, None
        if member is not None:
            await self._runtime.release(member._entry)

    def _keep_at_most(self, share: int) -> None:
        """P4: partitions that fail go first, so that one of them never displaces work that runs."""
        if (excess := len(self._kept) - share) > 0:
            worst_first = sorted(self._kept, key=lambda partition: -self._backoffs[partition].recent_failures())
            for partition in worst_first[:excess]:
                self._kept.pop(partition).dismissal.reach({"type": "ended"})

    def _request(self, partition: int) -> None:
        name, attempt = self._lock_of(partition), _Attempt()
        turn = Turn(
            name=name,
            new_request=partial(self._client._request, name, 0, self._options, is_block=True),
            # Without WAIT_TIMEOUT: here that comes from the check for a Django transaction, and no event follows.
            busy_codes=("LOCKED", "LOCK_DELAYED"),
            work=partial(self._work, partition),
            dismissal=attempt.dismissal,
            backoff=self._backoffs[partition],
        )
        self._free.remove(partition)
        self._kept[partition] = attempt
        self._running[partition] = attempt, self._loop.spawn(name, partial(self._own, turn, attempt))

    async def _own(self, turn: Turn, attempt: _Attempt) -> None:
        try:
            outcome = await self._loop.take(turn)
        except LockError:  # It is busy, and the watch reports when it is free.
            return
        attempt.failures, attempt.has_request_failed = outcome.failures, not outcome.has_begun
        await self._runtime.wait(attempt.dismissal, outcome.pause or PAUSE_MIN)
