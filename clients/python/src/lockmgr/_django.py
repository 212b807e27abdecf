"""Refuses a block that would release its lock before a Django transaction commits. It never imports Django."""

import asyncio
import sys
from collections.abc import Iterable
from concurrent.futures import Future

from ._errors import LockError
from ._link import Entry, Transaction


def open_transactions() -> frozenset[Transaction]:
    """Those of this thread. The transactions of a `TestCase` never commit, so they do not count."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    # Reading `settings` first would load the settings of the program, or fail if it has none.
    if connections is None or "settings" not in vars(connections):
        return frozenset()
    found = []
    for connection in connections.all(initialized_only=True):
        if blocks := [block for block in connection.atomic_blocks if not block._from_testcase]:
            found.append(Transaction(connection.alias, connection, blocks[0]))
    return frozenset(found)


async def open_transactions_async() -> frozenset[Transaction]:
    """Under `async_to_sync`, the queries of a task run in the thread that waits for it, and in its transactions."""
    own = open_transactions()
    bridge = getattr(sys.modules.get("asgiref.sync"), "AsyncToSync", None)
    if bridge is None or "django.db" not in sys.modules or not (caller := getattr(bridge.executors, "current", None)):
        return own
    try:
        of_caller: Future[frozenset[Transaction]] = caller.submit(open_transactions)
    except RuntimeError:  # The task has outlived that call.
        return own
    return own | await asyncio.wrap_future(of_caller)


def refuse_block_in(transactions: frozenset[Transaction], name: str, others: Iterable[Entry]) -> None:
    """`others` are the other entries of the grant. One from before a transaction keeps the lock beyond its commit."""
    for entry in others:
        transactions &= entry.transactions
    if not transactions:
        return
    alias = min(transaction.alias for transaction in transactions)
    raise LockError(
        "INVALID",
        f"the block would release {name!r} before the open Django transaction on the database {alias!r} commits, "
        "which loses updates: take the lock first, and begin transaction.atomic inside it. With ATOMIC_REQUESTS, also "
        f"mark the view with @transaction.non_atomic_requests(using={alias!r}), "
        "on a class-based view inside @method_decorator with name='dispatch'. "
        "If the lock protects no data in that database, set protects_database=False",
        {"lock": name},
    )
