"""Knows the `with` blocks around a request, for deadlocks with their locks, and for re-entrance."""

import asyncio
import itertools
import os
import threading
from collections.abc import Iterator
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple

from ._green import current_greenlet

if TYPE_CHECKING:
    from ._lock import BaseLock

_PARTIES_MAX = 64
"""The limit of `within` in a request."""


class Party(NamedTuple):
    """On whose behalf a lock was requested."""

    client: int
    """The `id` of the settings of the client, which live as long as its locks."""
    context: str
    task: object
    """The task that may have other requests with this context. None if the context belongs to this grant alone."""
    is_block: bool
    """Whether it was requested for a block, as by `lock`. Otherwise the program may pass it to another task."""


class _Block(NamedTuple):
    task: object
    lock: "BaseLock"
    party: Party


_blocks: ContextVar[tuple[_Block, ...]] = ContextVar("lockmgr", default=())
_contexts = itertools.count(int.from_bytes(os.urandom(8)))


def current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        greenlet = current_greenlet()
        return threading.current_thread() if greenlet is None else greenlet


def enter(lock: "BaseLock") -> None:
    """Notes that the current task is in a block with this lock, until the lock ends."""
    task, party = current_task(), lock._entry.party
    # A worker does not block the other locks of the task that has passed this one to it.
    if party.task is None or party.task is task:
        # The variable is never reset, because frameworks leave a block in another thread than they entered it.
        _blocks.set((*(block for block in _blocks.get() if block.lock._entry.is_open), _Block(task, lock, party)))


def place_request(client: int, named: str | None, *, is_block: bool) -> tuple[Party, list[dict[str, Any]]]:
    """Returns the party of a new request of the current task, and the parties that it is nested in.

    It shares the context of the innermost `lock` block. In other blocks it is only nested: a leader may acquire permit
    after permit for its workers, which would be a deadlock within one context.
    """
    task = current_task()
    if named is not None:
        return Party(client, named, task, is_block), []
    context = None
    within: list[dict[str, Any]] = []
    for _, lock, party in reversed(_blocks_of(task)):
        if party.is_block:
            context = party.context if context is None else context
        elif party.client == client and (outer := {"lease_id": lock.lease_id, "context": party.context}) not in within:
            within.append(outer)
    owner = task if is_block or context is not None else None
    return Party(client, _new_context() if context is None else context, owner, is_block), within[:_PARTIES_MAX]


def enclosing_locks(request: Party, *, is_named: bool) -> Iterator["BaseLock"]:
    """The locks that a request would deadlock with, from the inside, and those that it would if they were not lost."""
    for task, lock, party in reversed(_blocks.get()):
        if party.client == request.client and lock._entry.is_open and lock._call.link.is_ours:
            is_nested = task is current_task() and not is_named and (not party.is_block or lock.lost)
            if is_nested or party.context == request.context:
                yield lock


def _blocks_of(task: object) -> list[_Block]:
    """A new asyncio task inherits the variable, but runs in parallel to its creator and its siblings."""
    return [block for block in _blocks.get() if block.task is task and block.lock.remaining]


def _new_context() -> str:
    """Unique within a lease, which a fork does not share. `urandom` for each would hand the GIL to another thread."""
    return f"#{next(_contexts):016x}"
