"""The results that decorators and asyncio blocks record. Needs the node of `test_client`."""

import asyncio
import json
import os
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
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
