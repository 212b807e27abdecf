"""What concerns only Python's guard or one of its libraries. ../scripts.ts has the rules of all languages."""

import asyncio
import os
import signal
import uuid
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import asyncpg
import django.db
import psycopg
import psycopg2
import pytest
from django.conf import settings
from django.db import transaction
from django.test import TestCase as DjangoCase
from notes import Note, store_note
from sqlalchemy import Engine, create_engine
from sqlalchemy.orm import Session

from lockmgr import LockError, StaleTokenError
from lockmgr.guards import fenced_postgres_transaction, raise_postgres_fence

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
django.setup()

DRIVERS: dict[str, Any] = {
    "psycopg": psycopg.connect,
    "psycopg with scalars": lambda: psycopg.connect(row_factory=psycopg.rows.scalar_row),
    "psycopg with dicts": lambda: psycopg.connect(row_factory=psycopg.rows.dict_row),
    "psycopg with bytes": lambda: psycopg.connect(client_encoding="SQL_ASCII"),
    "psycopg with scalar bytes": lambda: psycopg.connect(
        client_encoding="SQL_ASCII", row_factory=psycopg.rows.scalar_row
    ),
    "psycopg2": lambda: psycopg2.connect(""),
    "django": lambda: django.db.connection,
}


def only(*drivers: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("db", drivers, indirect=True)


@pytest.fixture(params=DRIVERS)
def db(request: pytest.FixtureRequest) -> Iterator[Any]:
    with closing(DRIVERS[request.param]()) as connection:
        yield connection


@pytest.fixture
def name() -> str:
    return f"it's 100%s {uuid.uuid4()}"


def write(db: Any, name: str, body: str) -> None:
    statement = "INSERT INTO notes VALUES (%s, %s) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body"
    db.cursor().execute(statement, (name, body))


def committed(name: str) -> object:
    """The fence and the note, as another connection sees them."""
    with psycopg.connect() as other:
        query = "SELECT token, body FROM lock_fences FULL JOIN notes ON name = resource WHERE %s IN (name, resource)"
        return other.execute(query, (name,)).fetchone()


def test_system_exit_rolls_back_and_rows_may_have_any_form(db: Any, name: str) -> None:
    with pytest.raises(SystemExit), fenced_postgres_transaction(db, name, 2):
        write(db, name, "half")
        raise SystemExit
    with fenced_postgres_transaction(db, name, 1):
        pass
    assert committed(name) == (1, None)


@only("psycopg2")
def test_a_with_block_of_psycopg2_commits_nothing_inside_the_guard(db: Any, name: str) -> None:
    with pytest.raises(LockError, match="has ended"), fenced_postgres_transaction(db, name, 1), db:
        write(db, name, "half")
    assert committed(name) is None


@only("psycopg")
def test_a_transaction_block_of_psycopg_is_a_savepoint_inside_the_guard(db: Any, name: str) -> None:
    with fenced_postgres_transaction(db, name, 1), db.transaction():
        write(db, name, "kept")
    assert committed(name) == (1, "kept")


@only("psycopg")
def test_an_alarm_during_a_statement_closes_the_connection(
    db: Any, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    def interrupt(*_: object) -> None:
        if db.info.transaction_status == psycopg.pq.TransactionStatus.ACTIVE:
            signal.setitimer(signal.ITIMER_REAL, 0)
            raise TimeoutError

    signal.signal(signal.SIGALRM, interrupt)
    with psycopg.connect() as other:
        other.execute("SELECT pg_advisory_lock(hashtext(%s))", (name,))
        with pytest.raises(TimeoutError), fenced_postgres_transaction(db, name, 1):
            # psycopg handles signals only after 0.1 s without one.
            signal.setitimer(signal.ITIMER_REAL, 0.02, 0.5)
            db.execute("SELECT pg_advisory_lock(hashtext(%s))", (name,))
    assert db.closed
    assert "could not roll back, and has closed the connection" in caplog.text


def test_a_connection_whose_autocommit_cannot_be_restored_is_closed(name: str) -> None:
    class Shared(psycopg.Connection[Any]):
        def commit(self) -> None:
            super().commit()
            self.execute("SELECT 'a statement of another thread'")

    db = Shared.connect(autocommit=True)
    with fenced_postgres_transaction(db, name, 1):
        write(db, name, "kept")
    assert (db.closed, committed(name)) == (True, (1, "kept"))


@only("django")
def test_a_server_side_cursor_of_django_survives_the_guard(db: Any, name: str) -> None:
    with db.chunked_cursor() as cursor:
        cursor.execute("SELECT 'row'")
        with fenced_postgres_transaction(db, name, 1):
            pass
        assert cursor.fetchone() == ("row",)


@only("django")
def test_django_sees_an_outermost_atomic_block(db: Any, name: str) -> None:
    seen = []
    with fenced_postgres_transaction(db, name, 1), transaction.atomic():
        transaction.on_commit(lambda: seen.append(committed(name)))
    with transaction.atomic():
        with pytest.raises(LockError, match="already in a transaction"), fenced_postgres_transaction(db, name, 3):
            pass
        raise_postgres_fence(db, name, 2)
    assert [*seen, committed(name)] == [(1, None), (2, None)]


class TestOfAnApplication(DjangoCase):  # type: ignore[misc]
    def test_the_transaction_of_a_test_case_does_not_count_as_open(self) -> None:
        with fenced_postgres_transaction(django.db.connection, "test case", 2):
            pass
        with pytest.raises(LockError, match="STALE_TOKEN"):
            raise_postgres_fence(django.db.connection, "test case", 1)


@pytest.fixture(params=["psycopg", "psycopg2"])
def engine(request: pytest.FixtureRequest) -> Iterator[Engine]:
    # With one connection, each transaction gets what the one before it has left.
    engine = create_engine(f"postgresql+{request.param}://", pool_size=1, max_overflow=0)
    yield engine
    engine.dispose()


def test_sqlalchemy_commits_nothing_with_a_stale_token(engine: Engine, name: str) -> None:
    store_note(engine, name, "new", 2)
    with pytest.raises(StaleTokenError):
        store_note(engine, name, "outdated", 1)
    assert committed(name) == (2, "new")
    store_note(engine, name, "newer", 3)
    assert committed(name) == (3, "newer")


def test_the_fence_is_in_the_transaction_of_the_session_of_sqlalchemy(engine: Engine, name: str) -> None:
    with Session(engine) as session:
        raise_postgres_fence(session.connection().connection, name, 2)
        session.add(Note(name=name, body="half"))
        session.flush()
        session.rollback()
    assert committed(name) is None


def test_an_engine_of_sqlalchemy_with_autocommit_is_invalid(engine: Engine, name: str) -> None:
    with pytest.raises(LockError, match=r"INVALID.*autocommit"):
        store_note(engine.execution_options(isolation_level="AUTOCOMMIT"), name, "unfenced", 1)
    assert committed(name) is None


def test_both_functions_name_a_connection_of_asyncpg_as_the_cause() -> None:
    def check(connection: Any) -> None:
        with pytest.raises(LockError, match=r"INVALID.*synchronous"), fenced_postgres_transaction(connection, "a", 1):
            pass
        with pytest.raises(LockError, match=r"INVALID.*synchronous"):
            raise_postgres_fence(connection, "a", 1)

    async def main() -> None:
        plain = await asyncpg.connect()
        check(plain)
        await plain.close()
        async with asyncpg.create_pool(min_size=1) as pool, pool.acquire() as pooled:
            check(pooled)

    asyncio.run(main())


@only("psycopg")
def test_bad_arguments_are_invalid(db: Any) -> None:
    asynchronous = asyncio.run(psycopg.AsyncConnection.connect())
    cases: dict[str, list[Any]] = {
        "connection": [object(), asynchronous],
        "resource": ["", None],
        "token": [0, -1, 2**63, 1.0, True, "1", None],
        "idle_max": [0, -1, float("nan"), float("inf"), "1"],
    }
    for key, values in cases.items():
        for value in values:
            arguments = {"connection": db, "resource": "bad", "token": 1, key: value}
            with pytest.raises(LockError, match=f"INVALID.*{key}"), fenced_postgres_transaction(**arguments):
                pass
            with pytest.raises(LockError, match=f"INVALID.*{key}"):
                raise_postgres_fence(**arguments)
    asyncio.run(asynchronous.close())
