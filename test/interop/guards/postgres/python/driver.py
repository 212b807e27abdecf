"""The driver for Python's guard, as ../driver.ts describes it."""

import os
import queue
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from typing import Any
from urllib.parse import parse_qs, urlsplit

import django.db
import psycopg
import psycopg2.extras
import psycopg2.pool
import psycopg_pool
from django.conf import settings
from django.utils.connection import ConnectionProxy

from lockmgr import LockError
from lockmgr.guards import POSTGRES_FENCE_TABLE, fenced_postgres_transaction, raise_postgres_fence

settings.configure()
django.setup()


class Pausable:
    """Calls `pauses[point]` once, before the first statement, before the commit, after it, or before the rollback."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.pauses: dict[str, Callable[[], None]] = {}

    def cursor(self, *args: Any, **options: Any) -> Any:
        self.pauses.pop("begin", lambda: None)()
        return super().cursor(*args, **options)  # type: ignore[misc]

    def commit(self) -> None:
        self.pauses.pop("commit", lambda: None)()
        super().commit()  # type: ignore[misc]
        self.pauses.pop("confirm", lambda: None)()

    def rollback(self) -> None:
        self.pauses.pop("rollback", lambda: None)()
        super().rollback()  # type: ignore[misc]


class Psycopg(Pausable, psycopg.Connection[Any]):
    pass


class Psycopg2(Pausable, psycopg2.extensions.connection):  # type: ignore[misc]
    pass


def connect(name: str, stack: ExitStack, library: str, url: str, route: str) -> Any:
    if library == "django":
        address = urlsplit(url)
        database = {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": address.hostname,
            "PORT": address.port,
            "NAME": address.path[1:],
            "USER": parse_qs(address.query)["user"][0],
            "OPTIONS": {"application_name": parse_qs(address.query)["application_name"][0]},
        }
        alias = f"{name} {route}"
        django.db.connections.settings[alias] = django.db.connections.configure_settings({"default": database})[
            "default"
        ]
        return ConnectionProxy(django.db.connections, alias)
    has_autocommit = "autocommit" in library
    connection: Any
    if library == "psycopg from its pool":
        pool = stack.enter_context(
            psycopg_pool.ConnectionPool(url, connection_class=Psycopg, min_size=1, num_workers=1)
        )
        connection = pool.getconn()
    elif library.startswith("psycopg2"):
        cursors = psycopg2.extras.RealDictCursor if has_autocommit else None
        connection = psycopg2.pool.SimpleConnectionPool(
            0, 1, url, connection_factory=Psycopg2, cursor_factory=cursors
        ).getconn()
    else:
        connection = Psycopg.connect(url, prepare_threshold=0 if route == "direct" else None)
    connection.autocommit = has_autocommit
    if library.endswith("inside with"):
        # This level behaves like the default, so only the setting shows it.
        connection.set_session(isolation_level="READ UNCOMMITTED")
        in_with.add(connection)
    return connection


def surroundings(connection: Any) -> AbstractContextManager[object]:
    """`with connection` cannot be nested, and would end a transaction of the script."""
    if connection in in_with and connection.info.transaction_status == psycopg2.extensions.TRANSACTION_STATUS_IDLE:
        return entered(connection)
    return nullcontext()


@contextmanager
def entered(connection: Any) -> Iterator[None]:
    in_with.remove(connection)
    try:
        with ExitStack() as stack:
            stack.enter_context(connection)
            try:
                yield
            finally:
                # On a closed connection, the exit would replace the error of the guard with its own.
                if connection.closed:
                    stack.pop_all()
    finally:
        in_with.add(connection)


def query(connection: Any, statement: str) -> object:
    with closing(connection.cursor()) as cursor:
        # Several statements in one text cannot be prepared.
        cursor.execute(statement, **({"prepare": False} if isinstance(connection, Psycopg) else {}))
        row = cursor.fetchone() if cursor.description else [""]
    return next(iter(row.values() if isinstance(row, Mapping) else row))


def hurry(connection: Any, statement: str) -> object:
    """psycopg has no time limit, so a program cancels from another thread. Only a running statement is cancelled."""
    cancel = (connection.connection if isinstance(connection, ConnectionProxy) else connection).cancel
    has_ended = threading.Event()

    def cancel_until_ended() -> None:
        while not has_ended.wait(0.02):
            cancel()

    timer = threading.Thread(target=cancel_until_ended)
    timer.start()
    try:
        return query(connection, statement)
    finally:
        has_ended.set()
        timer.join()


def sabotage(connection: Any) -> None:
    raise connection.OperationalError("sabotaged")


def set_autocommit(connection: Any, value: bool) -> None:
    if isinstance(connection, ConnectionProxy):
        connection.set_autocommit(value)
    elif isinstance(connection, Psycopg2):
        connection.set_session(isolation_level=connection.isolation_level, autocommit=value)
    else:
        connection.autocommit = value


connections: dict[str, Any] = {}
pools: dict[str, ExitStack] = {}
in_with: set[Any] = set()


class Job:
    def __init__(self, name: str) -> None:
        self.name = name
        self.commands: queue.Queue[list[str]] = queue.Queue()
        self.last_error: Exception | None = None
        self.has_suspended_autocommit = False
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        """Runs commands until one ends the block."""
        while (command := self.commands.get())[0] != "leave":
            if command[0] == "throw":
                raise self.last_error or RuntimeError("thrown")
            try:
                self.respond("ok", self.run(*command))
            except Exception as error:
                self.last_error = error
                self.respond(error.code if isinstance(error, LockError) else "error", error)

    def respond(self, outcome: str, text: object) -> None:
        os.write(1, f"{self.name}\t{outcome}\t{' '.join(str(text).split())}\n".encode())

    def block(self, outcome: str) -> None:
        self.last_error = None
        self.respond(outcome, "")
        self.serve()

    def run(self, operation: str, name: str, *args: str) -> object:
        if operation == "open":
            pools[name] = ExitStack()
            connections[name] = connect(name, pools[name], *args)
            self.has_suspended_autocommit = False
            return ""
        connection = connections[name]
        is_django = isinstance(connection, ConnectionProxy)
        match operation, args:
            case "close", _:
                connection.close()
                pools[name].close()
                if is_django:
                    del django.db.connections[connection.alias]
            case "sql", [statement]:
                return query(connection, statement)
            case "unread", [statement]:
                # A cursor with a name stays open in PostgreSQL.
                self.unread = (connection.connection if is_django else connection).cursor("unread")
                self.unread.execute(statement)
                self.unread.fetchone()
            case "hurry", [statement]:
                return hurry(connection, statement)
            case "autocommit", _:
                return connection.get_autocommit() if is_django else connection.autocommit
            case "begin", _:
                self.has_suspended_autocommit = is_django or connection.autocommit
                set_autocommit(connection, False)
            case "commit" | "rollback", _:
                # Django itself refuses both in an atomic block.
                getattr(connection.connection if is_django else connection, operation)()
                if self.has_suspended_autocommit:
                    self.has_suspended_autocommit = False
                    set_autocommit(connection, True)
            case "raise", [resource, token, idle]:
                raise_postgres_fence(connection, resource, int(token), idle_max=seconds(idle))
            case "guard", [resource, token, idle]:
                guard = fenced_postgres_transaction(connection, resource, int(token), idle_max=seconds(idle))
                with nullcontext() if is_django else surroundings(connection), guard:
                    self.block("inside")
            case "pause", [point]:
                connection.pauses[point] = lambda: self.block("paused")
            case "sabotage", [verb]:
                connection.pauses[verb] = lambda: sabotage(connection)
            case "table", _:
                return POSTGRES_FENCE_TABLE
            case _:
                raise ValueError(f"unknown operation: {operation}")
        return ""


def seconds(microseconds: str) -> float | None:
    return int(microseconds) / 1e6 if microseconds else None


jobs: dict[str, Job] = {}
for line in sys.stdin:
    job, *words = line.rstrip("\n").split("\t")
    if job not in jobs:
        jobs[job] = Job(job)
    jobs[job].commands.put(words)
