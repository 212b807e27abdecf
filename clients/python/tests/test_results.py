"""The results that decorators and asyncio blocks record. Needs the node of `test_client`."""

import asyncio
import json
import os
import subprocess
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass, make_dataclass
from datetime import date
from multiprocessing.pool import ThreadPool
from typing import Any, NamedTuple
from urllib.request import ProxyHandler, build_opener

from test_client import Case, until


class Results(Case):
    def assert_results(self, *expected: object) -> None:
        def ended() -> list[Any]:
            url = f"{os.environ['LOCKMGR_HTTP']}/v1/history?lock={self.name}"
            with build_opener(ProxyHandler({})).open(url) as response:
                holds = [record["hold"] for record in reversed(json.load(response)["records"])]
            return [hold for hold in holds if "released" in str(hold.get("how")).lower()]

        until(lambda: len(ended()) == len(expected))
        self.assertEqual([hold.get("error_type") or hold.get("returned") for hold in ended()], [*expected])

    def test_a_decorator_records_the_result_of_all_work_and_none_if_that_is_unknown(self) -> None:
        def fail() -> None:
            raise type("x" + "é" * 100, (ValueError,), {})("secret")

        def thread() -> threading.Thread:
            (started := threading.Thread()).start()
            return started

        client, pool = self.connect(), self.enterContext(ThreadPoolExecutor(1))
        cases: list[tuple[Callable[[], object], object]] = [
            (lambda: [pool.submit(int), subprocess.Popen(["true"])], True),
            (lambda: [thread(), pool.submit(int, "secret")], "ValueError"),
            (lambda: subprocess.Popen(["false"]), "Popen"),
            (fail, "x" + "é" * 63),
            (thread, None),
            (lambda: (row for row in "a"), None),
        ]
        for function, _ in cases:
            with suppress(ValueError):
                client.lock(self.name, record_result=True)(function)()
        self.assert_results(*(result for _, result in cases))

    def test_work_that_is_not_covered_has_a_result_only_if_it_has_ended(self) -> None:
        client, pool, gate = self.connect(), self.enterContext(ThreadPool(1)), threading.Event()
        self.addCleanup(gate.set)
        good, bad = pool.apply_async(int), pool.apply_async(int, ["secret"])
        thread = threading.Thread(target=gate.wait)
        thread.start()
        with_thread = pool.apply_async(lambda: thread)
        with_thread.wait()
        nested: Future[object] = Future()
        nested.set_result([Future()])
        cases: list[tuple[object, bool, object]] = [
            (good, True, True),
            (bad, True, "ValueError"),
            (with_thread, True, None),
            (pool.apply_async(gate.wait), True, None),
            (pool.imap(int, "a"), True, None),
            ([1, good], False, True),
            (Future(), False, None),
            (nested, False, None),
            ((row for row in "a"), False, None),
        ]
        for work, covers, _ in cases:
            client.lock(self.name, record_result=True, cover_returned_work=covers)(lambda it: it)(work)
        locked = client.lock_async(self.name, record_result=True, cover_returned_work=False)
        asyncio.run(locked(asyncio.sleep)(0, Future[None]()))
        gate.set()
        self.assert_results(*(result for _, _, result in cases), None)

    def test_only_plain_data_is_a_success_and_the_first_other_value_causes_a_warning(self) -> None:
        @dataclass(slots=True)
        class Row:
            cell: object = None

        @dataclass
        class Wide(Row):
            other: int = 0

        class Fetching(Row):
            cell = property(print, lambda *_: None)

        class Pair(NamedTuple):
            cell: object

        class Deferred:
            pass

        class Signature(dict[str, int]):
            pass

        def done(value: object) -> Future[object]:
            future: Future[object] = Future()
            future.set_result(value)
            return future

        circle: list[object] = []
        circle.append(circle)
        data = [None, circle, {"a": [Row(Pair(date.min))]}, make_dataclass("Open", ["cell"])(1), done(Row())]
        lazy = [make_dataclass("Job", [], namespace={name: print})() for name in ("run", "__await__")]
        data.append(Wide())
        lazy.append(Fetching())
        opaque = [Deferred(), Signature(), *lazy, iter([1]), Pair(print), Row(Future()), {1: print}, done(Deferred())]
        for covers in (True, False):
            locked = self.connect().lock(self.name, record_result=True, cover_returned_work=covers)(lambda it: it)
            with self.assertLogs("lockmgr") as logs:
                for value in [*data, *opaque]:
                    locked(value)
            self.assertEqual(len(logs.output), 1)
            self.assertIn("is not recorded: the function returns an instance of Deferred,", logs.output[0])
        self.assert_results(*([True] * len(data) + [None] * len(opaque)) * 2)

    def test_another_thread_can_change_a_returned_collection(self) -> None:
        queue, stop = deque([1]), threading.Event()

        def rotate() -> None:
            while not stop.is_set():
                queue.append(queue.popleft())

        pool = self.enterContext(ThreadPoolExecutor(1))
        self.addCleanup(stop.set)
        pool.submit(rotate)
        value = [queue, *([row] for row in range(9_000))]  # The rows give the other thread time to run.
        self.assertIs(self.connect().lock(self.name, record_result=True)(lambda: value)(), value)
        self.assert_results(True)

    def test_an_entry_that_outlives_the_first_block_and_releases_itself_leaves_no_result(self) -> None:
        client = self.connect()
        with suppress(KeyError), ExitStack() as later:
            with client.lock(self.name, record_result=True) as first:
                entry = later.enter_context(client.lock(self.name, within=first, reentrant=True))
            entry.release()
            raise KeyError
        self.assert_results(None)

    def test_a_block_that_has_released_its_lock_has_no_result(self) -> None:
        client = self.connect()
        with client.lock(self.name, record_result=True) as lock:
            lock.release()
        with client.lock(self.name, record_result=True) as lock, lock:
            pass
        self.assert_results(None, None)

    def test_a_cancellation_and_a_returned_task_that_fails_are_errors(self) -> None:
        locked = self.connect().lock_async(self.name, record_result=True)

        async def fail() -> None:
            raise KeyError("secret")

        async def start() -> asyncio.Task[None]:
            return asyncio.create_task(fail())

        async def main() -> None:
            await locked(asyncio.sleep)(0)
            await locked(start)()
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as limit, locked:
                    limit.reschedule(0)
                    await asyncio.Future()

        asyncio.run(main())
        self.assert_results(True, "KeyError", "CancelledError")
