"""The start and the end of a Python program, and jobs that hang. Needs the same node as `test_client`."""

import asyncio
import os
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Event
from unittest.mock import patch

import psutil
from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case, until

import lockmgr
from lockmgr._clock import now
from lockmgr._link import Entry

PATIENT: lockmgr.ClientOptions = {"ttl": LONG_TTL, "request_timeout": PATIENCE, "close_timeout": LONG_TTL}


class Programs(Case):
    def start_lazily(self, source: str) -> psutil.Process:
        start = f"""
            import lockmgr, multiprocessing, os, psutil, signal, sys, threading
            client, name = lockmgr.create_client({ENDPOINTS!r}, **{PATIENT}), {self.name!r}
        """
        return self.run_program(start, source)

    def finish(self, output: str) -> None:
        self.assertEqual(self.program.communicate("\n", timeout=PATIENCE)[0], output)
        until(lambda: not self.is_held())

    def test_an_unused_client_starts_nothing_and_works_in_each_child_of_a_fork(self) -> None:
        self.start_lazily("""
            @client.lock(name)
            def job(): print("ran")
            for _ in range(2):
                if not os.fork(): sys.exit(job())
                os.wait()
            client.close()
            try: job()
            except lockmgr.ClosedError: print(psutil.Process().children(), psutil.Process().num_threads())
        """)
        self.finish("ran\nran\n[] 1\n")

    def test_a_signal_handler_that_closes_inside_a_block_keeps_the_lock_until_its_end(self) -> None:
        program = self.start_lazily("""
            signal.signal(signal.SIGTERM, lambda *_: client.close())
            try:
                with client.lock(name) as lock:
                    print("inside")
                    lock.wait_lost()
                    print(lock.loss_reason)
                    input()
            except lockmgr.LostError: print(psutil.Process().children())
            os._exit(0)
        """)
        self.expect("inside")
        program.terminate()
        self.expect("closed")
        self.assertTrue(self.is_held())
        self.finish("[]\n")

    def test_if_threads_inherit_the_context_only_the_thread_of_a_block_is_inside_it(self) -> None:
        self.enterContext(patch.dict(os.environ, PYTHON_THREAD_INHERIT_CONTEXT="1"))
        self.start_lazily("""
            closer = threading.Thread(target=client.close)
            try:
                with client.lock(name) as lock:
                    closer.start()
                    lock.wait_lost()
                    closer.join(0.5)
                    print(sys.flags.thread_inherit_context, closer.is_alive())
                    client.close()
            except lockmgr.LostError: closer.join()
        """)
        self.finish("1 True\n")

    def test_the_exit_waits_for_the_block_of_a_daemon_thread_but_not_for_a_suspended_generator(self) -> None:
        self.start_lazily("""
            def suspended():
                with client.lock(name + "/generator"): yield
            def job():
                with client.lock(name) as lock:
                    inside.set()
                    lock.wait_lost()
                    print("signalled")
                    sys.exit(os.read(0, 1))
            next(generator := suspended())
            inside = threading.Event()
            threading.Thread(target=job, daemon=True).start()
            inside.wait()
        """)
        self.expect("signalled")
        self.connect().acquire(self.name + "/generator", wait=PATIENCE)
        self.assertTrue(self.is_held())
        self.finish("")

    def test_a_worker_of_multiprocessing_reaps_its_keeper_but_only_after_its_threads(self) -> None:
        self.start_lazily("""
            def late(lock):
                threading.main_thread().join()
                print(client.verify(name, lock.token).current)
            def work(has_thread):
                lock = client.acquire(name, wait=0)
                keeper.value = psutil.Process().children()[0].pid
                if has_thread: threading.Thread(target=late, args=[lock]).start()
            forking = multiprocessing.get_context("fork")
            keeper = forking.Value("i")
            for has_thread in (False, True):
                (worker := forking.Process(target=work, args=[has_thread])).start()
                worker.join()
                print(psutil.pid_exists(keeper.value))
                client.check(name)  # The next worker inherits a used client.
        """)
        self.finish("False\nTrue\nFalse\n")


class Closing(Case, unittest.IsolatedAsyncioTestCase):
    def test_the_block_of_a_leadership_counts_and_its_resignation_finishes_the_closing(self) -> None:
        client = lockmgr.create_client(ENDPOINTS, **PATIENT)
        with self.raises("LOST"), client.campaign(self.name) as leadership:
            client.close()
            self.assertTrue(self.is_held())
            leadership.resign()
            until(lambda: not (self.is_held() or psutil.Process().children()))

    async def test_a_blocking_close_does_not_wait_for_the_tasks_that_it_blocks(self) -> None:
        client, inside = lockmgr.create_client(ENDPOINTS, **PATIENT), asyncio.Event()

        async def job() -> None:
            async with client.lock_async(self.name):
                inside.set()
                await asyncio.Future()

        task = asyncio.create_task(job())
        await inside.wait()
        client.close()
        self.assertTrue(self.is_held())
        with self.raises("LOST"):
            await task
        until(lambda: not self.is_held())

    async def test_a_cancelled_decorator_keeps_the_lock_for_the_thread_that_it_has_returned(self) -> None:
        client, started, done = lockmgr.create_async_client(ENDPOINTS, **PATIENT), Event(), Event()
        pool = self.enterContext(ThreadPoolExecutor())
        self.addCleanup(done.set)

        def work() -> None:
            started.set()
            done.wait()

        @client.lock(self.name)
        async def job() -> Future[None]:
            return pool.submit(work)

        task = asyncio.create_task(job())
        await asyncio.to_thread(started.wait)
        closing = asyncio.create_task(client.close())
        await asyncio.to_thread(until, lambda: task.cancelling() or task.done())
        await asyncio.sleep(0.1)
        self.assertEqual((task.done(), closing.done(), self.is_held()), (False, False, True))
        done.set()
        await closing
        with self.raises("LOST"):
            await task

    def test_a_block_that_closing_overtakes_leaves_no_minimum_hold(self) -> None:
        client, enter = self.connect(), Entry.enter_block

        def close_and_enter(entry: Entry) -> None:
            client.close()
            enter(entry)

        with patch.object(Entry, "enter_block", close_and_enter), self.raises("LOST"):
            with client.lock(self.name, hold_at_least=LONG_TTL):
                self.fail("the block runs after the loss")
        self.assertFalse(self.connect().check(self.name).delays)


class LongestHolds(Case, unittest.IsolatedAsyncioTestCase):
    async def test_the_thread_that_a_cancelled_decorator_has_returned_gets_the_notice(self) -> None:
        client = await self.enterAsyncContext(lockmgr.create_async_client(ENDPOINTS, **PATIENT))
        work, inside = Future[None](), asyncio.Event()
        work.set_running_or_notify_cancel()

        @client.lock(self.name, hold_at_most=PATIENCE)
        async def job() -> Future[None]:
            inside.set()
            return work

        task = asyncio.create_task(job())
        await inside.wait()
        with patch("lockmgr._link.now", lambda: now() + PATIENCE):
            await asyncio.to_thread(until, lambda: task.cancelling() or task.done())
        await asyncio.sleep(0.1)
        self.assertEqual((task.done(), self.is_held()), (False, True))
        work.set_result(None)
        with self.raises("LOST", "hold_at_most"):
            await task

    def test_the_program_sees_the_end_without_its_keeper_and_no_risk_before_it(self) -> None:
        lock = self.connect(ttl=3 * LONG_TTL).acquire(self.name, hold_at_most=PATIENCE)
        self.assertEqual(lock.state, "held")
        self.assertLessEqual(lock.remaining, PATIENCE)
        with patch("lockmgr._link.now", return_value=now() + PATIENCE), self.raises("LOST", r"hold_at_most \(150s\)"):
            lock.raise_if_lost()

    def test_a_hold_that_ends_before_the_program_sees_the_grant_is_not_requested_again(self) -> None:
        client = self.connect()
        with patch("lockmgr._link.now", lambda: now() + 1), self.raises("LOST", "hold_at_most"):
            with client.lock(self.name, hold_at_most=0.001):
                self.fail("the block runs after the loss")

    def test_the_reason_stays_when_another_grant_takes_the_place_in_the_shared_memory(self) -> None:
        client = self.connect()
        first = client.acquire(self.name, hold_at_most=0.2)
        second = client.acquire(self.name)
        self.http(":forceRelease", b'{"reason": "stuck"}')
        second.wait_lost()
        self.assertEqual((first.loss_reason, second.loss_reason), ("expired", "forced"))
