"""Decides which locks a request is inside: the one that it names with `within`, or the `with` blocks of its task."""

import asyncio
import itertools
import os
import threading
from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from typing import Any, NamedTuple

from ._green import current_greenlet
from ._link import Entry, Party
from ._options import Settings

_PARTIES_MAX = 64
"""The limit of `within` in a request."""


class Place(NamedTuple):
    """Where a request stands among the locks of the program."""

    party: Party
    parties: list[dict[str, Any]]
    """Those that it is nested in, as the service gets them."""
    outer: dict[Entry, bool]
    """The enclosing locks of all clients, the innermost first, also lost ones. True for those that `within` names."""
    enterable: dict[Entry, Party]
    """Those of them that it may enter, each with the party of that new entry."""


class _Block(NamedTuple):
    task: object
    entry: Entry
    shares_context: bool
    is_enterable: bool = True


_blocks: ContextVar[tuple[_Block, ...]] = ContextVar("lockmgr", default=())
_contexts = itertools.count(int.from_bytes(os.urandom(8)))


def current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        greenlet = current_greenlet()
        return threading.current_thread() if greenlet is None else greenlet


def enter(entry: Entry) -> None:
    """Notes that the current task is in a block with this entry, until the entry ends."""
    task, party = current_task(), entry.party
    # A worker does not block the other locks of the task that has passed this one to it.
    if party.task is None or party.task is task:
        # The variable is never reset, because frameworks leave a block in another thread than they entered it.
        kept = (block for block in _blocks.get() if block.entry.is_open)
        _blocks.set((*kept, _Block(task, entry, party.shares_context)))


def place_within(lock: Entry, client: Settings, named: str | None, *, is_block: bool) -> Place:
    """Takes nothing from the blocks of the current task, which may belong to another job (N5)."""
    chain = {entry: is_named for entry, is_named in lock.chain().items() if named in (None, entry.party.context)}
    parties = [] if named is not None else _parties_of(chain, client)
    context = _new_context() if named is None else named
    if len(parties) > _PARTIES_MAX:
        context = parties.pop(0)["context"]  # So the service still sees a cycle through each of the others.
    task = current_task() if is_block or named is not None else None
    party = Party(context, task, is_block, shares_context=is_block, has_within=True)
    # Workers that have entered one grant must not share its context, or they could not wait for each other.
    entrant = party._replace(task=None, shares_context=False)
    enterable = {entry: entrant._replace(context=entry.party.context) for entry in chain if chain[entry]}
    return Place(party, parties[:_PARTIES_MAX], chain, enterable)


def place_in_task(client: Settings, named: str | None, *, is_block: bool) -> Place:
    """A request shares the context of the innermost `lock` block of its task. In other blocks it is only nested.

    A leader may acquire permit after permit for its workers, which would be a deadlock within one context.
    """
    task, blocks = current_task(), list(_open_blocks())
    # A new asyncio task inherits the variable, but runs in parallel to its creator and its siblings.
    own = [block for block in blocks if block.task is task and block.entry.remaining] if named is None else []
    context = next((block.entry.party.context for block in own if block.shares_context), named)
    owner = task if is_block or context is not None else None
    party = Party(_new_context() if context is None else context, owner, is_block, shares_context=is_block)
    outer: dict[Entry, bool] = {}
    enterable: dict[Entry, Party] = {}
    for block_task, entry, shares_context, is_enterable in blocks:
        is_nested = block_task is task and named is None and not (shares_context and entry.remaining)
        if (is_nested or entry.party.context == party.context) and entry.call.link.is_ours:
            outer[entry] = False
            if is_enterable and entry not in enterable:
                holder = None if entry.party.task is None else task
                enterable[entry] = Party(entry.party.context, holder, is_block, shares_context and is_block)
    nested_in = [block.entry for block in own if not block.shares_context and block.entry.party.context != context]
    return Place(party, _parties_of(nested_in, client)[:_PARTIES_MAX], outer, enterable)


def _open_blocks() -> Iterator[_Block]:
    """The innermost first. Around a block with `within` are the locks of that option, and no other blocks."""
    for block in reversed(_blocks.get()):
        if block.entry.is_open:
            yield block
            if block.entry.party.has_within:
                for entry, is_named in list(block.entry.chain().items())[1:]:
                    yield _Block(block.task, entry, shares_context=False, is_enterable=is_named)
                return


def _parties_of(entries: Iterable[Entry], client: Settings) -> list[dict[str, Any]]:
    held = (entry for entry in entries if entry.call.link.settings is client and entry.remaining)
    parties = dict.fromkeys((entry.call.granted.message["lease_id"], entry.party.context) for entry in held)
    return [{"lease_id": lease_id, "context": context} for lease_id, context in parties]


def _new_context() -> str:
    """Unique within a lease, which a fork does not share. `urandom` for each would hand the GIL to another thread."""
    return f"#{next(_contexts):016x}"
