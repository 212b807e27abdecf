"""Keeps the commit of a Django transaction under its lock. It does nothing unless the program has imported Django.

A block inside a transaction is refused before it runs. All other checks happen at a statement or at the commit.
"""

import asyncio
import functools
import math
import sys
import weakref
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from importlib import import_module
from typing import Any, NamedTuple

from ._clock import now
from ._errors import LockError, LostError
from ._link import Entry, Transaction

_REMEDY = "take the lock first, begin transaction.atomic inside it, and load the rows inside the lock"
_WAY_OUT = "If the lock protects no data in that database, set protects_database=False"
_SAVEPOINT_STATEMENTS = ("SAVEPOINT", "RELEASE SAVEPOINT", "ROLLBACK")
_THREAD_SECONDS_MIN = 0.25
"""Even an idle thread needs some time to respond, and `wait=0` must work with it."""
_THREAD_WAIT_PARTS = 5
"""A pause of the whole process uses up only one part of the wait."""

_guards: ContextVar[tuple[CommitGuard, ...]] = ContextVar("lockmgr-guards", default=())
"""`sync_to_async` copies the variable to its thread, so unrelated tasks that share this thread stay unaffected."""


def open_transactions() -> set[Transaction]:
    """Those of this thread."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    # Reading `settings` first would load the settings of the program, or fail if it has none.
    if connections is None or "settings" not in vars(connections):
        return set()
    return {found for connection in connections.all(initialized_only=True) if (found := _transaction_on(connection))}


def _transaction_on(connection: Any) -> Transaction | None:
    """The transactions of a `TestCase` never commit, so they do not count."""
    block = next((block for block in connection.atomic_blocks if not block._from_testcase), None)
    return None if block is None else Transaction(connection.alias, connection, block)


def collect_transactions(found: set[Transaction]) -> Future[None] | None:
    """Adds the open transactions of a task, without waiting.

    Under `async_to_sync`, the queries of a task run in the thread that waits for it, and in its transactions. That
    thread adds them before any later query, and then completes the returned future.
    """
    found.update(open_transactions())
    bridge = getattr(sys.modules.get("asgiref.sync"), "AsyncToSync", None)
    if bridge is None or "django.db" not in sys.modules or not (caller := getattr(bridge.executors, "current", None)):
        return None
    try:
        collected: Future[None] = caller.submit(lambda: found.update(open_transactions()))
    except RuntimeError:  # The task has outlived that call, or this is that thread.
        return None
    return collected


async def await_transactions(collected: Future[None], name: str, wait_end: float) -> None:
    """Waits for the result of `collect_transactions`, while the thread may be busy with another call."""
    part = max(wait_end - now(), _THREAD_SECONDS_MIN) / _THREAD_WAIT_PARTS
    response = asyncio.wrap_future(collected)
    try:
        for _ in range(_THREAD_WAIT_PARTS):
            await asyncio.wait([response], timeout=None if part == math.inf else part)
            if collected.done():
                return collected.result()
    finally:
        response.cancel()
    raise LockError(
        "WAIT_TIMEOUT",
        f"timed out waiting for {name!r}: Django's thread is busy with a sync_to_async call, so the client cannot "
        "check for an open transaction. Raise wait, or set protects_database=False if the lock protects no database",
        {"lock": name},
    )


def refuse_block_in(transactions: set[Transaction], name: str, others: Iterable[Entry]) -> None:
    """`others` are the other entries of the grant. One from before a transaction keeps the lock beyond its commit."""
    if not (enclosing := transactions.intersection(*(entry.transactions for entry in others))):
        return
    alias = min(transaction.alias for transaction in enclosing)
    raise LockError(
        "INVALID",
        f"the block would release {name!r} before the open Django transaction on the database {alias!r} commits, "
        f"which loses updates: {_REMEDY}. With ATOMIC_REQUESTS, also "
        f"mark the view with @transaction.non_atomic_requests(using={alias!r}), "
        "on a class-based view inside @method_decorator with name='dispatch'. "
        f"Django also begins transactions itself, as in get_or_create and the admin. {_WAY_OUT}",
        {"lock": name},
    )


class CommitGuard:
    """Puts the statements of the current thread or task under a lock, until the program releases or drops `holder`."""

    def __init__(self, holder: object, entry: Entry, name: str, raise_if_lost: Callable[[], None]) -> None:
        self._holder: weakref.ref[object] | None = weakref.ref(holder)
        self._entry, self._name, self._raise_if_lost = entry, name, raise_if_lost
        self._outlasts_block = False
        _hook_into_django()
        _guards.set((*(guard for guard in _guards.get() if guard._is_open), self))

    @property
    def _is_open(self) -> bool:
        return self._entry.is_open and self._holder is not None and self._holder() is not None

    @property
    def applies(self) -> bool:
        """In the child of a fork, the lock looks lost although the parent holds it."""
        return (self._outlasts_block or self._is_open) and self._entry.call.link.is_ours

    def end(self) -> None:
        self._holder = None

    def outlast_block(self) -> None:
        """A loss cancels a block, but not the threads that it has started. Only their copies keep this guard."""
        self._outlasts_block = True
        _guards.set(tuple(guard for guard in _guards.get() if guard is not self))

    def refuse_if_lost(self, alias: str) -> None:
        try:
            self._raise_if_lost()
        except LostError as error:
            error.add_note(
                f"A Django transaction on the database {alias!r} cannot continue under a lost lock. "
                f"Record the failure outside transaction.atomic, or after the release. {_WAY_OUT}."
            )
            raise
        except LockError:  # It was released.
            return

    def check_commit(self, transaction: Transaction) -> None:
        entry, alias = self._entry, transaction.alias
        self.refuse_if_lost(alias)
        # Another transaction may only overlap with a lock that its thread has passed on.
        is_own = entry.needs_transaction_check and transaction in entry.transactions
        entry.transactions.discard(transaction)  # A decorator uses the same block for its next transaction.
        if is_own and not any(other.remaining for other in entry.call.entries.copy()):
            raise LockError(
                "INVALID",
                f"{self._name!r} was released before the commit of the Django transaction on the database {alias!r}, "
                f"which loses updates, so that transaction is rolled back: {_REMEDY}. "
                f"Release it after the transaction has ended. {_WAY_OUT}",
                {"lock": self._name},
            )


class _Use(NamedTuple):
    """Marks a transaction that has a statement under a lock. As an `on_commit` callback, it ends with a rollback."""

    guard: CommitGuard
    transaction: Transaction

    def __call__(self) -> None:
        """Never runs: `_check_commit` removes it."""


def _uses_on(connection: Any) -> Iterator[_Use]:
    return (callback for _, callback, _ in connection.run_on_commit if isinstance(callback, _Use))


def _mark(connection: Any, transaction: Transaction, guards: list[CommitGuard]) -> None:
    """Reads no further than the last marker, because an import may add a callback for each of its rows."""
    unmarked = dict.fromkeys(guards)
    for use in _uses_on(connection):
        unmarked.pop(use.guard, None)
        if not unmarked:
            return
    for guard in unmarked:
        connection.on_commit(_Use(guard, transaction))


def _check_statement(connection: Any, sql: object) -> None:
    guards = [guard for guard in _guards.get() if guard.applies]
    if not guards or not (transaction := _transaction_on(connection)):
        return
    if isinstance(sql, str) and sql.startswith(_SAVEPOINT_STATEMENTS):
        return
    # Inside a `TestCase`, only a savepoint has an end that stands for the commit.
    if transaction.outermost_block is connection.atomic_blocks[0] or transaction.outermost_block.savepoint:
        _mark(connection, transaction, guards)
    for guard in guards:
        guard.refuse_if_lost(transaction.alias)


def _check_commit(connection: Any, roll_back: Callable[[], None]) -> None:
    if _transaction_on(connection) or not (uses := list(_uses_on(connection))):
        return
    connection.run_on_commit = [hook for hook in connection.run_on_commit if not isinstance(hook[1], _Use)]
    try:
        for guard, transaction in uses:
            guard.check_commit(transaction)
    except LockError:
        roll_back()  # `atomic` does that only after an error of the database.
        raise


@functools.cache
def _hook_into_django() -> None:
    """Wraps three methods, because Django has no hook before a commit, and `execute_wrapper` covers only one thread."""
    cursors = import_module("django.db.backends.utils").CursorWrapper
    connections = import_module("django.db.backends.base.base").BaseDatabaseWrapper
    _precede(cursors, "_execute_with_wrappers", lambda cursor, sql, *_, **__: _check_statement(cursor.db, sql))
    _precede(connections, "commit", lambda db: _check_commit(db, db.rollback))
    # Inside a `TestCase`, the program's transaction is a savepoint. So its tests see the same refusals.
    _precede(connections, "savepoint_commit", lambda db, sid: _check_commit(db, lambda: db.savepoint_rollback(sid)))


def _precede(owner: type, name: str, check: Callable[..., None]) -> None:
    method = getattr(owner, name)

    @functools.wraps(method)
    def checked(*args: object, **kwargs: object) -> object:
        check(*args, **kwargs)
        return method(*args, **kwargs)

    setattr(owner, name, checked)
