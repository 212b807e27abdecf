"""Fencing for PostgreSQL: a transaction with a stale fencing token is rolled back.

The guard uses the driver of the program, and shares its table with the guards of the other languages. The numbers
in comments are rules of docs/internals/GUARDS.md.

Prefer `CALL lockmgr_fence` in your own transaction (docs/use/FENCING.md), which works with every library.
"""

import importlib
import inspect
import json
import logging
import math
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from typing import Any, Protocol

from ._errors import LockError
from ._fence_sql import POSTGRES_FENCE_SQL

__all__ = [
    "POSTGRES_FENCE_SQL",
    "POSTGRES_FENCE_TABLE",
    "PostgresConnection",
    "fenced_postgres_transaction",
    "raise_postgres_fence",
]

POSTGRES_FENCE_TABLE = "CREATE TABLE IF NOT EXISTS lock_fences (resource text PRIMARY KEY, token bigint NOT NULL)"
"""Creates the table with the highest token of each resource. Without its row, a resource accepts any token."""

_TOKEN_MAX = 2**63 - 1
_IDLE_SECONDS_MAX = 24 * 24 * 3600  # PostgreSQL counts milliseconds in 31 bits.
_STATUSES_IN_TRANSACTION = (1, 2, 3)  # PQTRANS_ACTIVE, PQTRANS_INTRANS and PQTRANS_INERROR of libpq.
_STATUS_CLOSED = 4  # PQTRANS_UNKNOWN
_ALREADY_OPEN = "the connection is already in a transaction: end it first, or call raise_postgres_fence in it"
_ENDED = "the block has ended the fenced transaction: it must not commit or roll back"
_TRANSACTION_ID = "SELECT txid_current()::text"

# F6: a COMMIT runs the query of an open cursor WITH HOLD. This one fails, because no setting has that name.
_NO_COMMIT = "lockmgr: only the guard may commit a fenced transaction"
_FORBID_COMMIT = f"DECLARE lockmgr_guard CURSOR WITH HOLD FOR SELECT current_setting('{_NO_COMMIT}')"

# The row stays locked until the transaction ends, so other holders wait here.
_RAISE = """
    INSERT INTO lock_fences AS fence (resource, token) SELECT %s::text, %s::bigint WHERE txid_current()::text = %s
    ON CONFLICT (resource) DO UPDATE SET token = GREATEST(fence.token, EXCLUDED.token) RETURNING token::text
"""

# The attributes of psycopg2 that it keeps as settings of the session while autocommit is on.
_SESSION_DEFAULTS = {
    "isolation_level": "default_transaction_isolation",
    "readonly": "default_transaction_read_only",
    "deferrable": "default_transaction_deferrable",
}

_logger = logging.getLogger("lockmgr")

# The ids of the connections that a guard is using.
_in_use: set[int] = set()
_in_use_lock = threading.Lock()


class PostgresConnection(Protocol):
    """One synchronous connection of a DB-API driver with `%s` as its placeholder, or `django.db.connection`."""

    def cursor(self) -> Any: ...


@contextmanager
def fenced_postgres_transaction(
    connection: PostgresConnection, resource: str, token: int, *, idle_max: float | None = None
) -> Iterator[None]:
    """Runs the block in a new transaction, unless a greater token has been used: that raises STALE_TOKEN.

    It protects what the block reads and writes on this connection, which is one of psycopg 3, psycopg2 or Django. The
    block must neither commit nor roll back. An exception rolls back, and so does a failed statement that it has caught.
    If the rollback fails, or autocommit cannot be restored, the guard closes the connection and logs the cause.

    PostgreSQL ends a transaction that is idle for `idle_max` seconds, and its connection. Without that limit, a holder
    that is paused in the block blocks the next one.
    """
    _check(connection, resource, token, idle_max)
    is_django = hasattr(connection, "in_atomic_block")
    with ExitStack() as stack:
        # Django gives each thread its own connection behind the same object.
        if not is_django:
            stack.enter_context(_use_alone(connection))
            stack.enter_context(_without_autocommit(connection))
        with _django_transaction(connection) if is_django else _psycopg_transaction(connection):
            transaction_id = _raise_fence(connection, resource, token, idle_max)
            _execute(connection, _FORBID_COMMIT)
            try:
                yield
            except Exception as error:
                if _NO_COMMIT in str(error):
                    raise LockError("INVALID", _ENDED) from error
                raise
            _allow_commit(connection, transaction_id)
        if not is_django:
            _confirm_commit(connection, transaction_id)


def raise_postgres_fence(
    connection: PostgresConnection, resource: str, token: int, *, idle_max: float | None = None
) -> None:
    """Records the token in a transaction of the caller. Call it before the first read, and roll back on STALE_TOKEN.

    The arguments are those of `fenced_postgres_transaction`. Without a transaction it raises INVALID, because a pause
    could then separate the check from the write.
    """
    _check(connection, resource, token, idle_max)
    _raise_fence(connection, resource, token, idle_max)


def _check(connection: object, resource: object, token: object, idle_max: object) -> None:
    if not hasattr(connection, "cursor") or _is_asynchronous(connection):
        kind = type(connection).__name__
        raise LockError("INVALID", f"invalid connection: {kind} (expected one synchronous DB-API connection)")
    if not isinstance(resource, str) or not resource:
        raise LockError("INVALID", f"invalid resource: {resource!r} (expected a text that is not empty)")
    if type(token) is not int or not 1 <= token <= _TOKEN_MAX:
        raise LockError("INVALID", f"invalid fencing token: {token!r} (expected a whole number from 1 to {_TOKEN_MAX})")
    if idle_max is not None and not (isinstance(idle_max, int | float) and 0 < idle_max <= _IDLE_SECONDS_MAX):
        raise LockError("INVALID", f"invalid idle_max: {idle_max!r} (expected seconds above 0, at most 24 days)")


def _is_asynchronous(connection: object) -> bool:
    """A connection of asyncpg is no context manager, and its pool wraps the methods."""
    execute: Any = getattr(connection, "execute", None)
    return hasattr(connection, "__aenter__") or inspect.iscoroutinefunction(inspect.unwrap(execute))


def _raise_fence(connection: PostgresConnection, resource: str, token: int, idle_max: float | None) -> str | None:
    """Returns the id of the transaction. With autocommit each statement has another id, and nothing is inserted."""
    if idle_max is not None:
        idle_ms = str(math.ceil(idle_max * 1000))
        _query(connection, "SELECT set_config('idle_in_transaction_session_timeout', %s, true)", idle_ms)
    transaction_id = _query(connection, _TRANSACTION_ID)
    latest = _query(connection, _RAISE, resource, token, transaction_id)
    if latest is None:
        raise LockError("INVALID", "the fence must be raised inside a transaction, but the connection has autocommit")
    if int(latest) != token:
        name = json.dumps(resource, ensure_ascii=False)
        message = f"fencing token {token} for {name} is stale: the store has already accepted token {latest}"
        raise LockError("STALE_TOKEN", message)
    return transaction_id


def _allow_commit(connection: PostgresConnection, transaction_id: str | None) -> None:
    """After a failed statement these queries fail, whereas a commit would roll back without an error."""
    if _query(connection, f"{_TRANSACTION_ID} FROM pg_cursors WHERE name = 'lockmgr_guard'") == transaction_id:
        _execute(connection, "CLOSE lockmgr_guard")
    # The cursor is also gone after CLOSE ALL.
    elif _query(connection, _TRANSACTION_ID) != transaction_id:
        raise LockError("INVALID", _ENDED)


def _confirm_commit(connection: Any, transaction_id: str | None) -> None:
    """F7: after a rollback by another thread, a commit succeeds too."""
    try:
        status = _query_between_transactions(connection, "SELECT txid_status(%s::bigint)", transaction_id)
    except connection.Error as error:
        raise LockError("UNKNOWN_OUTCOME", "the commit was sent, but could not be confirmed: check the data") from error
    if status == "aborted":
        raise LockError("INVALID", _ENDED)


def _execute(connection: PostgresConnection, statement: str) -> None:
    with closing(connection.cursor()) as cursor:
        cursor.execute(statement, ())


def _query(connection: PostgresConnection, statement: str, *values: object) -> str | None:
    """Returns the only value of the result. The program decides whether rows are tuples, dicts or scalars."""
    with closing(connection.cursor()) as cursor:
        cursor.execute(statement, values)
        row = cursor.fetchone()
    if row is None:
        return None
    if not isinstance(row, str | bytes):
        (row,) = row.values() if isinstance(row, Mapping) else row
    # With the encoding SQL_ASCII, psycopg 3 returns text as bytes.
    return row.decode() if isinstance(row, bytes) else str(row)


def _query_between_transactions(connection: Any, statement: str, *values: object) -> str | None:
    """Ends the transaction that the query begins. Inside `with connection`, psycopg2 begins one despite autocommit."""
    if _status_of(connection) in _STATUSES_IN_TRANSACTION:
        # F3: another thread has begun this one.
        return _query(connection, statement, *values)
    with _psycopg_transaction(connection):
        return _query(connection, statement, *values)


def _status_of(connection: object) -> object:
    return getattr(getattr(connection, "info", None), "transaction_status", None)


@contextmanager
def _use_alone(connection: object) -> Iterator[None]:
    """F4: psycopg begins a transaction only with its first statement, so two threads can both find none."""
    with _in_use_lock:
        if id(connection) in _in_use:
            raise LockError("INVALID", _ALREADY_OPEN)
        _in_use.add(id(connection))
    try:
        yield
    finally:
        _in_use.remove(id(connection))


@contextmanager
def _without_autocommit(connection: Any) -> Iterator[None]:
    """After a plain BEGIN, a block that ends the transaction would commit its further statements without a fence."""
    status = _status_of(connection)
    if status is None:
        message = "only psycopg and Django show whether a transaction is open: begin one, and call raise_postgres_fence"
        raise LockError("UNSUPPORTED", message)
    if status in _STATUSES_IN_TRANSACTION:
        raise LockError("INVALID", _ALREADY_OPEN)
    autocommit = connection.autocommit
    # psycopg2 resets these settings when autocommit is turned off, and does not set them when it is turned on.
    settings = {
        name: _query_between_transactions(connection, f"SHOW {name}")
        for attribute, name in _SESSION_DEFAULTS.items()
        if autocommit and hasattr(connection, "set_session") and getattr(connection, attribute) is not None
    }
    connection.autocommit = False
    try:
        yield
    finally:
        if _status_of(connection) != _STATUS_CLOSED:
            with _closing_on_failure(connection, "restore autocommit"):
                if connection.autocommit != autocommit:
                    connection.autocommit = autocommit
                for name, value in settings.items():
                    _query_between_transactions(connection, "SELECT set_config(%s, %s, false)", name, value)


@contextmanager
def _psycopg_transaction(connection: Any) -> Iterator[None]:
    try:
        yield
        connection.commit()
    except BaseException:
        with _closing_on_failure(connection, "roll back"):
            connection.rollback()
        raise


@contextmanager
def _closing_on_failure(connection: Any, step: str) -> Iterator[None]:
    """F8. The error is logged, because the caller must get the outcome of the transaction."""
    try:
        yield
    except BaseException as error:
        connection.close()
        if not isinstance(error, connection.Error):
            raise
        _logger.warning("the guard could not %s, and has closed the connection: %s", step, error)


@contextmanager
def _django_transaction(connection: Any) -> Iterator[None]:
    # With manual transaction management, `atomic` only makes a savepoint, and never commits. Django does not notice a
    # BEGIN statement, but its driver does.
    if not connection.in_atomic_block and (
        not connection.get_autocommit() or _status_of(connection.connection) in _STATUSES_IN_TRANSACTION
    ):
        raise LockError("INVALID", _ALREADY_OPEN)
    # A durable block refuses to be nested, except in the transaction of a TestCase.
    atomic = importlib.import_module("django.db.transaction").atomic(using=connection.alias, durable=True)
    with ExitStack() as stack:
        try:
            stack.enter_context(atomic)
        except RuntimeError as error:
            raise LockError("INVALID", _ALREADY_OPEN) from error
        yield
