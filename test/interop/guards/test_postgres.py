"""The rules of the Python guard, with each driver and a real PostgreSQL."""

import asyncio
import os
import uuid
from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Any

import django.db
import psycopg
import psycopg2.extras
import pytest
from django.conf import settings
from django.db import transaction
from django.test import TestCase as DjangoCase

from lockmgr import LockError
from lockmgr.guards import POSTGRES_FENCE_TABLE, fenced_postgres_transaction, raise_postgres_fence

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
django.setup()
DRIVER_ERRORS = (psycopg.Error, psycopg2.Error, django.db.Error)


def psycopg2_with_autocommit() -> Any:
    connection = psycopg2.connect("", cursor_factory=psycopg2.extras.RealDictCursor)
    connection.autocommit = True
    return connection


MANUAL = {
    "psycopg": psycopg.connect,
    "psycopg with scalars": lambda: psycopg.connect(row_factory=psycopg.rows.scalar_row),
    "psycopg2": lambda: psycopg2.connect(""),
}
AUTOCOMMIT = {
    "psycopg with autocommit and dicts": lambda: psycopg.connect(autocommit=True, row_factory=psycopg.rows.dict_row),
    "psycopg2 with autocommit and dicts": psycopg2_with_autocommit,
    "django": lambda: django.db.connection,
}
DRIVERS: dict[str, Any] = {**MANUAL, **AUTOCOMMIT}


def only(*drivers: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("db", drivers, indirect=True)


@pytest.fixture(params=DRIVERS)
def db(request: pytest.FixtureRequest) -> Iterator[Any]:
    with closing(DRIVERS[request.param]()) as connection:
        yield connection


@pytest.fixture
def name() -> str:
    return f"it's 100%s {uuid.uuid4()}"


def write(db: Any, name: str, body: str | None) -> None:
    statement = "INSERT INTO notes VALUES (%s, %s) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body"
    db.cursor().execute(statement, (name, body))


def committed(name: str) -> object:
    """The fence and the note, as another connection sees them."""
    with psycopg.connect() as other:
        query = "SELECT token, body FROM lock_fences FULL JOIN notes ON name = resource WHERE %s IN (name, resource)"
        return other.execute(query, (name,)).fetchone()


def test_the_table_is_that_of_the_other_languages() -> None:
    assert os.environ["FENCE_TABLE"] == POSTGRES_FENCE_TABLE


def test_only_a_smaller_token_is_rejected(db: Any, name: str) -> None:
    top = 2**63 - 1
    for token, body in [(9, "first"), (top, "greater"), (top, "equal")]:
        with fenced_postgres_transaction(db, name, token):
            write(db, name, body)
        assert committed(name) == (token, body)
    with pytest.raises(LockError, match=f"STALE_TOKEN.*accepted token {top}"):
        with fenced_postgres_transaction(db, name, top - 1):
            pytest.fail("the block has run")


def test_an_exception_rolls_back_and_autocommit_stays_as_it_was(db: Any, name: str) -> None:
    db.cursor()  # Django connects here.
    autocommit = db.autocommit
    with pytest.raises(SystemExit), fenced_postgres_transaction(db, name, 2):
        write(db, name, "half")
        raise SystemExit
    with fenced_postgres_transaction(db, name, 1):
        pass
    assert (committed(name), db.autocommit) == ((1, None), autocommit)


def test_a_swallowed_failure_is_reported(db: Any, name: str) -> None:
    with pytest.raises(DRIVER_ERRORS, match="aborted"), fenced_postgres_transaction(db, name, 1):
        with suppress(*DRIVER_ERRORS):
            write(db, name, None)
    assert committed(name) is None


def test_a_failure_behind_a_savepoint_does_no_harm(db: Any, name: str) -> None:
    with fenced_postgres_transaction(db, name, 1):
        db.cursor().execute("SAVEPOINT attempt")
        with suppress(*DRIVER_ERRORS):
            write(db, name, None)
        db.cursor().execute("ROLLBACK TO attempt")
        write(db, name, "kept")
    assert committed(name) == (1, "kept")


@only(*(driver for driver in DRIVERS if driver != "django"))
def test_writes_after_a_rollback_in_the_block_are_not_committed(db: Any, name: str) -> None:
    with pytest.raises(LockError, match="has ended"), fenced_postgres_transaction(db, name, 1):
        db.rollback()
        write(db, name, "without a fence")
    assert committed(name) is None


@only(*MANUAL, "django")
def test_an_open_transaction_is_left_to_its_owner(db: Any, name: str) -> None:
    if db is django.db.connection:
        db.set_autocommit(False)
    write(db, name, "own")
    with pytest.raises(LockError, match="already in a transaction"), fenced_postgres_transaction(db, name, 1):
        pass
    raise_postgres_fence(db, name, 2)
    assert committed(name) is None
    db.commit()
    assert committed(name) == (2, "own")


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


@only(*AUTOCOMMIT)
def test_no_fence_is_raised_outside_a_transaction(db: Any, name: str) -> None:
    with pytest.raises(LockError, match="inside a transaction"):
        raise_postgres_fence(db, name, 1)
    assert committed(name) is None


def test_the_idle_limit_lets_the_next_holder_in(db: Any, name: str) -> None:
    with pytest.raises(DRIVER_ERRORS), fenced_postgres_transaction(db, name, 1, idle_max=0.2):
        write(db, name, "paused")
        with psycopg.connect() as other:
            raise_postgres_fence(other, name, 2)
    # On a busy machine, the limit can pass before the next holder has come.
    assert committed(name) in [(2, None), None]


@only("psycopg with scalars")
def test_the_idle_limit_is_rounded_up_and_ends_with_the_transaction(db: Any, name: str) -> None:
    show = "SHOW idle_in_transaction_session_timeout"
    with fenced_postgres_transaction(db, name, 1, idle_max=599.9991):
        assert db.execute(show).fetchone() == "10min"
    assert db.execute(show).fetchone() == "0"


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
