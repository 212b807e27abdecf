"""What only Python's `run_as_leader` and `share_partitions` must handle. Needs the node of `test_client`."""

import asyncio
import signal
import sys
import threading
import unittest
from collections.abc import AsyncIterator, Callable, Iterator
from functools import partial
from typing import Any

from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case, until

import lockmgr

LINGERING = """
    def work(*arguments):
        print("works")
        arguments[-1].wait()
        print("stops")
        input()
"""
MANY = 2000


def loops_of(client: lockmgr.Client | lockmgr.AsyncClient, name: str) -> list[Callable[[Any], Any]]:
    return [partial(client.run_as_leader, name), partial(client.share_partitions, name, 1)]


def generator(*_: object) -> Iterator[None]:
    yield


async def async_generator(*_: object) -> AsyncIterator[None]:
    yield


async def async_function(*_: object) -> None:
    pass


class Threads(Case):
    def finish(self, output: str) -> None:
        self.assertTrue(self.is_held())
        self.assertEqual(self.program.communicate("\n", timeout=PATIENCE)[0], output)

    def test_work_that_would_never_run_is_invalid(self) -> None:
        cases = [
            (None, "must be a function"),
            (async_function, "must not be an `async def`"),
            (lambda *_: async_function(), "must not be an `async def`"),
            (generator, "generator"),
            (async_generator, "generator"),
            (lambda *_: generator(), "generator"),
        ]
        for loop in loops_of(self.connect(), self.name):
            for work, text in cases:
                with self.subTest(loop=loop, work=work), self.raises("INVALID", text):
                    loop(work)

    def test_ctrl_c_stops_the_work_and_is_raised_after_its_end(self) -> None:
        program = self.start(f"""{LINGERING}
    try: client.run_as_leader(name, work)
    except KeyboardInterrupt: print(len(client.check(name).holders))
""")
        self.expect("works")
        program.send_signal(signal.SIGINT)
        self.expect("stops")
        self.finish("0\n")

    def test_a_second_ctrl_c_is_raised_immediately_and_the_work_keeps_its_lock(self) -> None:
        program = self.start(f"""{LINGERING}
    try: client.run_as_leader(name, work)
    except KeyboardInterrupt: print("interrupted")
""")
        self.expect("works")
        program.send_signal(signal.SIGINT)
        self.expect("stops")
        program.send_signal(signal.SIGINT)
        self.expect("interrupted")
        self.finish("")
        until(lambda: not self.is_held())

    def test_a_signal_handler_that_closes_waits_for_the_work(self) -> None:
        program = self.start(f"""{LINGERING}
    signal.signal(signal.SIGTERM, lambda *_: (client.close(), print("closed")))
    client.run_as_leader(name, work)
    print("returned")
""")
        self.expect("works")
        program.terminate()
        self.expect("stops")
        self.finish("closed\nreturned\n")
        self.assertFalse(self.is_held())

    def test_the_work_can_end_its_loop_by_exiting_or_closing(self) -> None:
        for loop in loops_of(self.connect(), self.name):
            with self.assertRaisesRegex(SystemExit, "3"):
                loop(lambda *_: sys.exit(3))
        client = self.connect()
        with self.assertNoLogs("lockmgr", "WARNING"):
            client.share_partitions(self.name, 4, lambda *_: client.close())

    def test_work_that_releases_its_own_lock_pauses_and_each_run_has_a_new_thread(self) -> None:
        cancel, threads = threading.Event(), []

        def work(leadership: lockmgr.Leadership, stop: lockmgr.Stop) -> None:
            threads.append(threading.current_thread())
            leadership.resign()
            if stop.is_set() and len(threads) == 2:
                cancel.set()

        with self.assertLogs("lockmgr", "WARNING") as logs:
            self.connect().run_as_leader(self.name, work, cancel=cancel)
        self.assertIn("returned before it was told to stop, and starts again in 1s", logs.output[0])
        self.assertEqual(len({*threads, threading.current_thread()}), 3)

    def test_a_worker_runs_thousands_of_partitions(self) -> None:
        client, cancel, started = self.connect(), threading.Event(), []

        def work(partition: int, _: lockmgr.Lock, stop: lockmgr.Stop) -> None:
            started.append(partition)
            if len(started) == MANY:
                cancel.set()
            stop.wait()

        client.share_partitions(self.name, MANY, work, cancel=cancel)
        self.assertEqual(sorted(started), list(range(MANY)))


class Tasks(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        client = lockmgr.create_async_client(ENDPOINTS, ttl=LONG_TTL, request_timeout=PATIENCE)
        self.client = await self.enterAsyncContext(client)
        self.steps: asyncio.Queue[str] = asyncio.Queue()

    async def linger(self, _: lockmgr.AsyncLock, stop: lockmgr.AsyncStop) -> None:
        try:
            self.steps.put_nowait("works")
            await stop.wait()
            self.steps.put_nowait("stops")
            await asyncio.Future()
        except asyncio.CancelledError:
            self.steps.put_nowait(f"cancelled with stop {stop.is_set()}")
            raise

    async def test_work_that_would_block_or_never_run_is_invalid(self) -> None:
        def blocking(*_: object) -> None:
            self.fail("it has run")

        cases = [
            (blocking, "must be an `async def`"),
            (lambda *_: None, "must be an `async def`"),
            (generator, "generator"),
            (async_generator, "generator"),
            (lambda *_: async_generator(), "generator"),
        ]
        for loop in loops_of(self.client, self.name):
            for work, text in cases:
                with self.subTest(loop=loop, work=work), self.raises("INVALID", text):
                    await loop(work)
        with self.raises("INVALID", "cancel the task instead"):
            await self.client.run_as_leader(self.name, async_function, cancel=threading.Event())

    async def test_the_first_cancellation_stops_the_work_and_the_second_cancels_it(self) -> None:
        task = asyncio.create_task(self.client.run_as_leader(self.name, lambda lock, stop: self.linger(lock, stop)))
        self.assertEqual(await self.steps.get(), "works")
        task.cancel()
        self.assertEqual(await self.steps.get(), "stops")
        await asyncio.sleep(0.3)
        self.assertEqual((task.done(), self.steps.qsize(), self.is_held()), (False, 0, True))
        task.cancel()
        self.assertEqual(await self.steps.get(), "cancelled with stop True")
        await asyncio.wait([task])
        self.assertTrue(task.cancelled())
        await asyncio.to_thread(until, lambda: not self.is_held())

    async def test_a_loss_and_closing_cancel_the_work(self) -> None:
        task = asyncio.create_task(self.client.run_as_leader(self.name, self.linger))
        for end in (partial(asyncio.to_thread, self.http, ":forceRelease", b'{"reason": "test"}'), self.client.close):
            self.assertEqual(await self.steps.get(), "works")
            await end()
            while (step := await self.steps.get()) == "stops":
                pass
            self.assertEqual(step, "cancelled with stop True")
        await task

    async def test_work_that_awaits_something_cancelled_has_failed(self) -> None:
        async def work(*_: object) -> None:
            self.steps.put_nowait("works")
            (future := asyncio.get_running_loop().create_future()).cancel()
            await future

        with self.assertLogs("lockmgr", "WARNING") as logs:
            task = asyncio.create_task(self.client.run_as_leader(self.name, work))
            await self.steps.get()
            await self.steps.get()
            await self.client.close()
            await task
        self.assertIn("failed, and starts again in 1s: CancelledError()", logs.output[0])

    async def test_a_worker_runs_thousands_of_partitions(self) -> None:
        started = []

        async def work(partition: int, _: lockmgr.AsyncLock, stop: lockmgr.AsyncStop) -> None:
            started.append(partition)
            if len(started) == MANY:
                task.cancel()
            await stop.wait()

        task = asyncio.create_task(self.client.share_partitions(self.name, MANY, work))
        await asyncio.wait([task])
        self.assertEqual((task.cancelled(), sorted(started)), (True, list(range(MANY))))

    def test_the_end_of_the_event_loop_ends_a_loop_that_nothing_awaits(self) -> None:
        self.start(f"""
            import asyncio
            async def main():
                client, works = lockmgr.create_async_client({ENDPOINTS!r}, ttl={LONG_TTL}), asyncio.Event()
                async def work(leadership, stop):
                    works.set()
                    await stop.wait()
                task = asyncio.create_task(client.run_as_leader(name, work))
                await works.wait()
            asyncio.run(main())
            print("ended")
        """)
        self.assertEqual(self.program.communicate(timeout=PATIENCE)[0], "ended\n")
        self.assertFalse(self.is_held())
