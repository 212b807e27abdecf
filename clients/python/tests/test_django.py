"""Locks and the transactions of the real Django. Needs the node of `test_client`."""

import asyncio
import io
import os
import tempfile
import time
import unittest
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from threading import Event
from types import ModuleType
from typing import Any

import django.conf
import django.test
from asgiref.sync import async_to_sync, sync_to_async
from django.db import connections, models, transaction
from django.http import HttpResponse
from django.urls import path
from django.views.generic import UpdateView
from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case, until

import lockmgr

REFUSAL = "before the open Django transaction.*load the rows inside the lock.*protects_database=False"
EARLY_RELEASE = "was released before the commit.*load the rows inside the lock.*protects_database=False"
folder = tempfile.TemporaryDirectory()


def setUpModule() -> None:
    databases = {
        alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{folder.name}/{alias}"}
        for alias in ("default", "other")
    }
    django.conf.settings.configure(DATABASES=databases, ALLOWED_HOSTS=["testserver"], LOGGING_CONFIG=None)
    django.setup()
    for alias in databases:
        execute("CREATE TABLE notes (text)", alias)


def tearDownModule() -> None:
    connections.close_all()
    folder.cleanup()


def execute(sql: str, alias: str = "default") -> list[Any]:
    with connections[alias].cursor() as cursor:
        return [value for (value,) in cursor.execute(sql).fetchall()]


def write(text: str, alias: str = "default") -> None:
    execute(f"INSERT INTO notes VALUES ({text!r})", alias)


def commit(text: str) -> None:
    with transaction.atomic():
        write(text)


def committed() -> list[str]:
    return execute("SELECT text FROM notes")


class DjangoCase(Case):
    def setUp(self) -> None:
        super().setUp()
        self.client, self.runs = self.connect(), 0
        self.async_client = lockmgr.create_async_client(ENDPOINTS, ttl=LONG_TTL, request_timeout=PATIENCE)
        self.addCleanup(lambda: asyncio.run(self.async_client.close()))
        execute("DELETE FROM notes")

    def lose(self, lock: lockmgr.Lock | lockmgr.AsyncLock) -> None:
        self.http(":forceRelease", b'{"reason": "test"}')
        until(lambda: lock.lost)

    def run_in_test_case(self, body: Callable[[Any], None]) -> None:
        # In this module, its suite would run `setUpModule` again.
        case = type("Inner", (django.test.TestCase,), {"runTest": body, "__module__": "django.test"})
        result = unittest.TextTestRunner(io.StringIO()).run(unittest.TestSuite([case()]))
        self.assertEqual((result.testsRun, result.errors, result.failures), (1, [], []))


class Blocks(DjangoCase):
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

        self.run_in_test_case(body)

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


class Losses(DjangoCase):
    @contextmanager
    def acquired(self, name: str, **options: Any) -> Iterator[lockmgr.Lock]:
        lock = self.client.acquire(name, **options)
        try:
            yield lock
        finally:
            lock.release()

    def test_a_statement_in_a_transaction_fails_after_a_known_loss(self) -> None:
        forms: list[Callable[..., Any]] = [self.client.lock, self.client.acquire, self.client.campaign, self.acquired]
        for form in forms:
            with self.subTest(form), suppress(lockmgr.LostError), form(self.name) as lock, transaction.atomic():
                write("held")
                self.lose(lock)
                with self.raises("LOST"), transaction.atomic("other"):
                    write("stale", "other")
                write("stale")
                self.fail("the statement has run")
        self.assertEqual(committed(), [])

    def test_a_transaction_does_not_commit_if_it_ignores_the_error_or_has_no_further_statement(self) -> None:
        for texts in ([], ["stale"]):
            with self.acquired(self.name) as lock, self.raises("LOST"), transaction.atomic():
                write("held")
                self.lose(lock)
                for text in texts:
                    with self.raises("LOST"):
                        commit(text)
        self.assertEqual(committed(), [])

    def test_rollbacks_after_a_loss_keep_the_exception_of_the_program(self) -> None:
        with self.acquired(self.name) as lock, self.assertRaises(KeyError), transaction.atomic(), transaction.atomic():
            write("held")
            self.lose(lock)
            raise KeyError
        self.assertEqual(committed(), [])

    def test_the_failure_can_be_recorded_outside_a_transaction_or_after_the_release(self) -> None:
        with self.raises("LOST"), self.client.lock(self.name) as lock:
            self.lose(lock)
            write("outside")
        commit("afterwards")
        self.assertEqual(committed(), ["outside", "afterwards"])

    def test_a_lost_lock_on_something_else_lets_transactions_commit(self) -> None:
        with self.raises("LOST"), self.client.lock(self.name, protects_database=False) as lock:
            self.lose(lock)
            commit("unrelated")
        self.assertEqual(committed(), ["unrelated"])

    def test_the_transaction_of_a_test_case_outlasts_a_loss(self) -> None:
        def body(_: object) -> None:
            with self.acquired(self.name) as lock:
                self.lose(lock)
                with self.raises("LOST"):
                    commit("stale")
                write("failure")
            self.assertEqual(committed(), ["failure"])

        self.run_in_test_case(body)

    def test_a_lost_lock_does_not_affect_a_thread_that_has_dropped_it_or_passed_it_to_a_block(self) -> None:
        self.lose(self.client.acquire(self.name))
        commit("dropped")
        lock = self.client.acquire(self.name)
        with ThreadPoolExecutor(1) as worker:
            worker.submit(lock.__enter__).result()
        self.lose(lock)
        commit("passed")
        lock.release()
        self.assertEqual(committed(), ["dropped", "passed"])

    def test_the_child_of_a_fork_commits(self) -> None:
        connections.close_all()
        with self.client.lock(self.name), warnings.catch_warnings(action="ignore"):
            if (child := os.fork()) == 0:
                try:
                    commit("child")
                finally:
                    os._exit(0)
            os.waitpid(child, 0)
        self.assertEqual(committed(), ["child"])

    def test_the_thread_of_a_cancelled_block_cannot_commit_but_other_tasks_can(self) -> None:
        async def scene() -> None:
            has_ended = Event()

            def work(lock: lockmgr.AsyncLock) -> None:
                self.lose(lock)
                has_ended.wait(PATIENCE)
                commit("stale")

            await sync_to_async(write)("connected")
            with self.raises("LOST"):
                async with self.async_client.lock(self.name) as lock:
                    await sync_to_async(work)(lock)
            has_ended.set()
            await sync_to_async(commit)("afterwards")
            await sync_to_async(connections.close_all)()

        # As under WSGI, and as under ASGI.
        async_to_sync(scene)()
        asyncio.run(scene())
        self.assertEqual(committed(), ["connected", "afterwards"] * 2)

    def test_a_loss_affects_only_the_task_that_has_acquired_the_lock(self) -> None:
        async def hold() -> lockmgr.AsyncLock:
            lock = await self.async_client.acquire(self.name)
            self.lose(lock)
            with self.raises("LOST"):
                await sync_to_async(commit)("stale")
            return lock

        async def scene() -> None:
            lock = await asyncio.create_task(hold())
            await sync_to_async(commit)("unrelated")
            await lock.release()

        async_to_sync(scene)()
        self.assertEqual(committed(), ["unrelated"])


class Releases(DjangoCase):
    def forms(self, **options: Any) -> list[Callable[[], None]]:
        """Each acquires the lock, writes, and releases it."""

        def blocking(acquire: Callable[..., Any]) -> None:
            lock = acquire(self.name, **options)
            write("locked")
            lock.release()

        async def in_task(acquire: Callable[..., Any]) -> None:
            lock = await acquire(self.name, **options)
            await sync_to_async(write)("locked")
            await lock.release()

        client, other = self.client, self.async_client
        return [
            *(partial(blocking, acquire) for acquire in (client.acquire, client.try_acquire, client.campaign)),
            *(partial(async_to_sync(in_task), acquire) for acquire in (other.acquire, other.try_acquire)),
        ]

    def test_a_transaction_does_not_commit_after_the_release_of_its_lock(self) -> None:
        for form in self.forms():
            for around in (form, transaction.atomic(form)):
                with self.subTest(form), self.raises("INVALID", EARLY_RELEASE), transaction.atomic():
                    transaction.on_commit(self.fail)
                    around()
        self.assertEqual((committed(), self.is_held()), ([], False))

    def test_the_first_lock_of_a_process_is_checked(self) -> None:
        self.start("""
            from django.conf import settings
            from django.db import connection, transaction
            settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
            import django; django.setup()
            try:
                with transaction.atomic():
                    lock = client.acquire(name)
                    connection.cursor().execute("SELECT 1")
                    lock.release()
            except lockmgr.LockError as error: print(error.code)
        """)
        self.expect("INVALID")

    def test_a_lock_from_before_the_transaction_must_not_be_released_inside_it(self) -> None:
        async def acquire() -> Callable[[], object]:
            return async_to_sync((await self.async_client.acquire(self.name)).release)

        for get_release in (lambda: self.client.acquire(self.name).release, async_to_sync(acquire)):
            release = get_release()
            with self.raises("INVALID", EARLY_RELEASE), transaction.atomic():
                write("locked")
                release()
        self.assertEqual(committed(), [])

    def test_a_release_by_another_thread_fails_only_the_transaction_that_has_acquired_the_lock(self) -> None:
        @transaction.atomic  # type: ignore[untyped-decorator]
        def view(text: str, lock: lockmgr.Lock | None = None, *, releases: bool = True) -> lockmgr.Lock:
            lock = lock or self.client.acquire(self.name)
            write(text)
            if releases:
                with ThreadPoolExecutor(1) as worker:
                    worker.submit(lock.release).result()
            return lock

        with self.raises("INVALID", EARLY_RELEASE):
            view("early")
        view("unrelated", view("held", releases=False))
        self.assertEqual(committed(), ["held", "unrelated"])

    def test_the_remedies_of_the_message_work(self) -> None:
        lock = self.client.acquire(self.name)
        commit("around")
        lock.release()
        with transaction.atomic():
            transaction.on_commit(self.client.acquire(self.name).release)
            write("callback")
        for form in self.forms(protects_database=False):
            transaction.atomic(form)()
        self.assertEqual(committed(), ["around", "callback", *["locked"] * 5])

    def test_a_transaction_commits_without_a_lasting_statement_under_the_lock(self) -> None:
        with transaction.atomic():
            write("before")
            lock = self.client.acquire(self.name)
            write("autocommit", "other")
            with suppress(KeyError), transaction.atomic():
                write("undone")
                raise KeyError
            lock.release()
            write("after")
        self.assertEqual(committed(), ["before", "after"])

    def test_a_reentrant_acquire_may_end_before_the_commit(self) -> None:
        with self.client.lock(self.name) as outer, transaction.atomic():
            self.forms(within=outer)[0]()
        self.assertEqual(committed(), ["locked"])

    def test_the_exception_of_the_program_is_not_replaced_and_catching_it_allows_no_commit(self) -> None:
        def fail() -> None:
            lock = self.client.acquire(self.name)
            try:
                write("locked")
                raise KeyError
            finally:
                lock.release()

        self.assertRaises(KeyError, transaction.atomic(fail))
        with self.raises("INVALID", EARLY_RELEASE), transaction.atomic():
            self.assertRaises(KeyError, fail)
        commit("next")
        self.assertEqual(committed(), ["next"])

    def test_a_test_case_sees_the_refusal_only_for_a_transaction_of_the_program(self) -> None:
        def body(case: Any) -> None:
            form = self.forms()[0]
            with case.captureOnCommitCallbacks() as callbacks:
                form()
                with self.raises("INVALID", EARLY_RELEASE):
                    transaction.atomic(form)()
                with self.client.lock(self.name):
                    commit("savepoint")
                    transaction.atomic(savepoint=False)(write)("no savepoint")
            self.assertEqual((committed(), callbacks), (["locked", "savepoint", "no savepoint"], []))

        self.run_in_test_case(body)


class Costs(DjangoCase):
    def test_a_statement_under_a_lock_does_not_read_the_callbacks_of_earlier_rows(self) -> None:
        reads, rows = [], 100

        class Hooks(list[object]):
            def __iter__(self) -> Iterator[object]:
                for hook in super().__iter__():
                    reads.append(hook)
                    yield hook

        with self.client.lock(self.name), transaction.atomic():
            connections["default"].run_on_commit = Hooks()
            for _ in range(rows):
                write("row")
                transaction.on_commit(lambda: None)
        self.assertLess(len(reads), 5 * rows)


class BusyThread(DjangoCase):
    def beside_a_slow_call(self, scene: Callable[[], Any]) -> None:
        """The call ends only after the scene."""

        async def view() -> None:
            has_ended = Event()
            slow = asyncio.create_task(sync_to_async(has_ended.wait)(PATIENCE))
            await asyncio.sleep(0)
            try:
                await scene()
            finally:
                has_ended.set()
            self.assertTrue(await slow)

        async_to_sync(view)()

    def test_only_a_block_that_protects_the_database_waits_for_the_thread(self) -> None:
        async def scene() -> None:
            client = self.async_client
            for block in (client.lock, client.acquire):
                async with block(self.name, protects_database=False):
                    pass
            await (await client.acquire(self.name)).release()
            await client.acquire_detached(self.name, LONG_TTL)

        self.beside_a_slow_call(scene)

    def test_a_block_waits_for_the_thread_no_longer_than_its_wait(self) -> None:
        async def scene() -> None:
            for block in (self.async_client.lock, self.async_client.acquire):
                for wait in (0, 0.5):
                    began = time.monotonic()
                    with self.raises("WAIT_TIMEOUT", "thread is busy.*protects_database=False"):
                        async with block(self.name, wait=wait):
                            self.fail("the block has run unchecked")
                    self.assertGreaterEqual(time.monotonic() - began, 0.9 * wait)

        self.beside_a_slow_call(scene)
        self.assertFalse(self.is_held())

    def test_an_idle_thread_needs_no_wait_and_a_longer_wait_outlasts_a_busy_one(self) -> None:
        async def enter(wait: float) -> None:
            async with self.async_client.lock(self.name, wait=wait):
                pass

        async def beside_a_call() -> None:
            await asyncio.gather(sync_to_async(time.sleep)(0.5), enter(PATIENCE))

        async_to_sync(enter)(0)
        async_to_sync(beside_a_call)()
        with transaction.atomic(), self.raises("INVALID", REFUSAL):
            async_to_sync(enter)(0)

    def test_a_block_may_enter_a_lock_on_something_else_only_if_that_encloses_the_transaction(self) -> None:
        async def enter(outer: lockmgr.AsyncLock) -> None:
            async with self.async_client.lock(self.name, within=outer):
                pass

        async def scene() -> None:
            async with self.async_client.lock(self.name, protects_database=False) as outer:
                await sync_to_async(transaction.atomic(lambda: async_to_sync(enter)(outer)))()

        async_to_sync(scene)()
        with transaction.atomic(), self.raises("INVALID", REFUSAL):
            async_to_sync(scene)()


class Loops(DjangoCase):
    def test_the_work_is_outside_the_transaction_of_its_caller_and_commits_only_under_its_lock(self) -> None:
        def work(lock: lockmgr.Lock, _: lockmgr.Stop) -> None:
            try:
                commit("held")
                self.lose(lock)
                commit("stale")
            finally:
                connections.close_all()
                cancel.set()

        cancel = Event()
        with transaction.atomic("other"):
            self.client.run_as_leader(self.name, work, cancel=cancel)
        self.assertEqual(committed(), ["held"])

    def test_async_work_that_would_run_in_the_transaction_of_its_caller_is_invalid(self) -> None:
        async def work(*_: object) -> None:
            self.fail("the work has run")

        client = self.async_client
        for loop in (partial(client.run_as_leader, self.name), partial(client.share_partitions, self.name, 1)):
            with transaction.atomic(), self.raises("INVALID", REFUSAL):
                async_to_sync(loop)(work)

    def test_a_partition_is_requested_again_after_the_thread_was_busy(self) -> None:
        async def work(*_: object) -> None:
            await self.async_client.close()

        async def command() -> None:
            has_ended = Event()
            slow = asyncio.create_task(sync_to_async(has_ended.wait)(PATIENCE))
            with self.assertLogs("lockmgr", "WARNING") as logs:
                sharing = asyncio.create_task(self.async_client.share_partitions(self.name, 1, work))
                await asyncio.to_thread(until, lambda: logs.output)
                has_ended.set()
                await asyncio.gather(slow, sharing)
            self.assertIn("is repeated in 1s: WAIT_TIMEOUT", logs.output[0])

        async_to_sync(command)()


class EarlyLoads(DjangoCase):
    def test_an_update_view_loses_an_update_unless_it_loads_under_the_lock_or_checks_a_version(self) -> None:
        class Invoice(models.Model):  # type: ignore[misc]
            address = models.TextField()
            is_billed = models.BooleanField(default=False)
            version = models.IntegerField(default=0)

            class Meta:
                app_label = "shop"

        with connections["default"].schema_editor() as editor:
            editor.create_model(Invoice)

        @contextmanager
        def after_another_holder() -> Iterator[None]:
            Invoice.objects.update(is_billed=True, version=1)
            with self.client.lock(self.name), transaction.atomic():
                yield

        class EditInvoice(UpdateView):  # type: ignore[misc]
            model, fields, success_url = Invoice, ("address",), "/"

        class LocksLate(EditInvoice):
            def form_valid(self, form: Any) -> Any:
                with after_another_holder():
                    return super().form_valid(form)

        class LocksFirst(EditInvoice):
            def post(self, request: Any, pk: int) -> Any:
                with after_another_holder():
                    return super().post(request, pk=pk)

        class ChecksVersion(EditInvoice):
            def form_valid(self, form: Any) -> Any:
                with after_another_holder():
                    unchanged = Invoice.objects.filter(pk=self.object.pk, version=self.object.version)
                    is_saved = unchanged.update(**form.cleaned_data, version=self.object.version + 1)
                    return HttpResponse(status=302 if is_saved else 409)

        outcomes = {LocksLate: (302, "new", False), LocksFirst: (302, "new", True), ChecksVersion: (409, "old", True)}
        for view, outcome in outcomes.items():
            invoice = Invoice.objects.create(address="old")
            response = view.as_view()(django.test.RequestFactory().post("/", {"address": "new"}), pk=invoice.pk)
            invoice.refresh_from_db()
            self.assertEqual((response.status_code, invoice.address, invoice.is_billed), outcome)
