"""Which `with` blocks count for deadlocks and re-entrance, and hand-over. Needs the same node as `test_client`."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from threading import Event
from typing import Any
from unittest import IsolatedAsyncioTestCase
from unittest.mock import patch

from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case, until

import lockmgr
from lockmgr._link import Entry


class OnlyLockBlocks(Case):
    def test_a_thread_waits_for_a_lock_that_it_has_entered_and_passed_on_but_not_for_a_lock_block(self) -> None:
        with patch.dict(os.environ, LOCKMGR_ONLY_LOCK_BLOCKS="true"):
            client = self.connect()

        def work(passed: ExitStack) -> None:
            with passed:
                until(lambda: self.waiters() == 1)

        with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
            stack.enter_context(client.acquire(self.name))
            worker = pool.submit(work, stack.pop_all())
            client.acquire(self.name, wait=PATIENCE).release()
            worker.result()
        with client.lock(self.name), self.raises("DEADLOCK"):
            client.acquire(self.name, wait=5)


class Reentrance(Case):
    def test_a_release_ends_only_its_entry_and_only_open_blocks_of_the_same_client_are_entered(self) -> None:
        client = self.connect()
        with client.acquire(self.name) as outer:
            first, last = (client.acquire(self.name, reentrant=True) for _ in range(2))
            self.assertEqual([first.release(), first.release(), outer.state], ["released", "released", "held"])
            self.assertIsNone(self.connect().try_acquire(self.name, reentrant=True))
        self.assertIsNone(client.try_acquire(self.name, reentrant=True))
        last.proclaim("still held")
        self.http(":forceRelease", b'{"reason": "test"}')
        last.wait_lost()
        self.assertEqual([outer.state, first.state, last.state], ["released", "released", "lost"])

    def test_a_request_does_not_enter_a_grant_that_ends_meanwhile_or_is_over_its_longest_hold(self) -> None:
        def release_first(*arguments: Any) -> Entry:
            outer.release()
            return Entry(*arguments)

        client = self.connect()
        with client.lock(self.name) as outer, patch("lockmgr._request.Entry", release_first):
            with client.lock(self.name, reentrant=True) as inner:
                self.assertGreater(inner.token, outer.token)
        with self.raises("LOST"), client.lock(self.name, hold_at_most=PATIENCE) as outer:
            with patch("lockmgr._lock.now", return_value=float("inf")):
                self.assertTrue(outer.lost)
            with client.lock(f"{self.name}/other"), self.raises("LOST", "hold_at_most"):
                client.try_acquire(self.name, reentrant=True)

    def test_a_close_inside_an_entry_waits_only_for_the_entries_of_other_threads(self) -> None:
        client, entered, closed = self.connect(), Event(), Event()

        def work(lock: lockmgr.Lock) -> None:
            with self.raises("LOST"), lock:
                entered.set()
                lock.wait_lost()
                self.assertFalse(closed.wait(0.2))

        with ThreadPoolExecutor(1) as pool, self.raises("LOST"), client.lock(self.name):
            worker = pool.submit(work, client.acquire(self.name, reentrant=True))
            entered.wait()
            with self.raises("LOST"), client.lock(self.name, reentrant=True):
                client.close()
                closed.set()
            worker.result()
            with self.raises("CLOSED"):
                client.acquire(self.name, reentrant=True)
            self.assertTrue(self.is_held())
        self.assertFalse(self.is_held())

    def test_the_child_of_a_fork_does_not_enter(self) -> None:
        self.start("""
            with client.lock(name):
                if os.fork() == 0:
                    print(client.try_acquire(name, reentrant=True))
                    client.close()
                    os._exit(0)
                os.wait()
        """)
        self.assertEqual(self.program.communicate(timeout=PATIENCE)[0], "None\n")


class Tasks(Case, IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        client = lockmgr.create_async_client(ENDPOINTS, ttl=LONG_TTL, request_timeout=PATIENCE, reentrant=True)
        self.client = await self.enterAsyncContext(client)

    async def test_a_worker_enters_only_with_the_context_and_may_outlive_the_outer_block(self) -> None:
        async def work() -> None:
            self.assertIsNone(await self.client.try_acquire(self.name))
            async with self.client.lock(self.name, context="job"), self.client.lock(self.name):
                entered.set()
                await asyncio.Future()

        entered = asyncio.Event()
        async with self.client.lock(self.name, context="job", wait_for_release=False):
            worker = asyncio.create_task(work())
            await asyncio.wait_for(entered.wait(), PATIENCE)
        self.assertTrue((await self.client.check(self.name)).holders)
        self.http(":forceRelease", b'{"reason": "test"}')
        with self.raises("LOST"):
            await worker

    async def test_a_missing_ticket_is_invalid(self) -> None:
        job: dict[str, Any] = {"ticket": None}
        with self.raises("INVALID", "ticket must be a string"):
            await self.client.try_acquire(self.name, **job)

    async def test_a_ticket_that_the_program_has_not_seen_leaves_no_lock(self) -> None:
        link = self.client._current_link()

        async def unseen() -> asyncio.Task[str]:
            task = asyncio.create_task(self.client.acquire_detached(self.name, LONG_TTL))
            await asyncio.sleep(0)
            until(lambda: link._calls[max(link._calls.copy())].granted.message)
            return task

        (await unseen()).cancel()
        task = await unseen()
        await self.client.close()
        with self.raises("CLOSED"):
            await task
        self.assertFalse(self.is_held())
