"""Blocks inside the transactions of the real Django. Needs the node of `test_client`."""

import asyncio
import io
import tempfile
import unittest
from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import Any

import django.conf
import django.test
from asgiref.sync import async_to_sync
from django.db import connections, transaction
from django.http import HttpResponse
from django.urls import path
from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case

import lockmgr

REFUSAL = "before the open Django transaction.*protects_database=False"
folder = tempfile.TemporaryDirectory()


def setUpModule() -> None:
    databases = {
        alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{folder.name}/{alias}"}
        for alias in ("default", "other")
    }
    django.conf.settings.configure(DATABASES=databases, ALLOWED_HOSTS=["testserver"], LOGGING_CONFIG=None)
    django.setup()


def tearDownModule() -> None:
    connections.close_all()
    folder.cleanup()


class Transactions(Case):
    def setUp(self) -> None:
        super().setUp()
        self.client, self.runs = self.connect(), 0
        self.async_client = lockmgr.create_async_client(ENDPOINTS, ttl=LONG_TTL, request_timeout=PATIENCE)
        self.addCleanup(lambda: asyncio.run(self.async_client.close()))

    def work(self) -> None:
        self.runs += 1

    def blocks(self, **options: Any) -> list[Callable[[], object]]:
        """Each form of a block."""

        def enter(block: Callable[..., Any]) -> None:
            with block(self.name, **options):
                self.work()

        async def enter_async(block: Callable[..., Any]) -> None:
            async with block(self.name, **options):
                self.work()

        async def work_async() -> None:
            self.work()

        client, other = self.client, self.async_client
        return [
            *(partial(enter, block) for block in (client.lock, client.acquire, client.try_acquire, client.campaign)),
            *(partial(async_to_sync(enter_async), block) for block in (client.lock_async, other.lock, other.acquire)),
            client.lock(self.name, **options)(self.work),
            async_to_sync(other.lock(self.name, **options)(work_async)),
        ]

    def assert_all_run(self, around: Callable[[Callable[[], object]], object], **options: Any) -> None:
        self.runs, blocks = 0, self.blocks(**options)
        for block in blocks:
            around(block)
        self.assertEqual(self.runs, len(blocks))

    def test_a_block_inside_a_transaction_is_refused_before_it_runs(self) -> None:
        for alias in connections:
            for block in self.blocks():
                with self.subTest(block), transaction.atomic(alias), self.raises("INVALID", f"{alias!r} commits"):
                    block()
        self.assertEqual((self.runs, self.is_held()), (0, False))

    def test_the_refusal_does_not_wait_for_the_lock(self) -> None:
        self.connect().acquire(self.name)
        with transaction.atomic(), self.raises("INVALID", REFUSAL), self.client.lock(self.name, wait=0):
            self.work()

    def test_a_lock_on_something_else_passes_with_the_option(self) -> None:
        self.assert_all_run(lambda block: transaction.atomic(block)(), protects_database=False)

    def test_a_block_passes_after_a_transaction_and_in_an_on_commit_callback(self) -> None:
        self.assert_all_run(transaction.atomic(transaction.on_commit))
        self.assert_all_run(lambda block: block())

    def test_a_plain_acquire_can_be_released_after_the_commit(self) -> None:
        with transaction.atomic():
            transaction.on_commit(self.client.acquire(self.name).release)
            self.assertTrue(self.is_held())
        self.assertFalse(self.is_held())

    def test_only_the_transaction_of_a_test_case_is_ignored(self) -> None:
        def body(_: object) -> None:
            self.assert_all_run(lambda block: block())
            with transaction.atomic(), self.raises("INVALID", REFUSAL), self.client.lock(self.name):
                self.work()

        # In this module, its suite would run `setUpModule` again.
        case = type("Inner", (django.test.TestCase,), {"runTest": body, "__module__": "django.test"})
        result = unittest.TextTestRunner(io.StringIO()).run(unittest.TestSuite([case()]))
        self.assertEqual((result.testsRun, result.errors, result.failures), (1, [], []))

    def test_a_reentrant_block_passes_only_under_a_lock_that_encloses_the_transaction(self) -> None:
        client, name = self.client, self.name
        with client.lock(name) as outer, transaction.atomic():
            with client.lock(name, reentrant=True), client.lock(name, within=outer), client.acquire(name, within=outer):
                self.work()
            with self.raises("INVALID", REFUSAL), client.lock(name + "/other", within=outer):
                self.work()
        with transaction.atomic(), client.lock(name, protects_database=False):
            with self.raises("INVALID", REFUSAL), client.lock(name, reentrant=True):
                self.work()
            self.assertTrue(self.is_held())
        self.assertEqual((self.runs, self.is_held()), (1, False))

    def test_the_remedy_of_the_message_works_under_atomic_requests(self) -> None:
        def refused(_: object) -> Any:
            with self.client.lock(self.name):
                return HttpResponse()

        @transaction.non_atomic_requests(using="other")  # type: ignore[untyped-decorator]
        def corrected(_: object) -> Any:
            with self.client.lock(self.name), transaction.atomic("other"):
                transaction.on_commit(lambda: self.assertTrue(self.is_held()), "other")
                return HttpResponse()

        urls = ModuleType("urls")
        vars(urls)["urlpatterns"] = [path("refused", refused), path("corrected", corrected)]
        self.enterContext(django.test.override_settings(ROOT_URLCONF=urls))
        connections.settings["other"]["ATOMIC_REQUESTS"] = True
        self.addCleanup(connections.settings["other"].update, ATOMIC_REQUESTS=False)
        with self.assertLogs("django.request"), self.raises("INVALID", r"non_atomic_requests\(using='other'\)"):
            django.test.Client().get("/refused")
        self.assertEqual(django.test.Client().get("/corrected").status_code, 200)

    def test_the_client_neither_imports_django_nor_needs_its_settings(self) -> None:
        self.start("""
            with client.lock(name): print("django" in sys.modules)
            import django.db
            with client.lock(name): print("unconfigured")
        """)
        self.expect("False")
        self.expect("unconfigured")
