"""Decorators refuse work that would run after the release. Needs the node of `test_client`."""

import asyncio
import functools
import inspect
import itertools
import time
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from multiprocessing.pool import ThreadPool
from typing import Any
from unittest import IsolatedAsyncioTestCase

import reactivex
from test_client import ENDPOINTS, LONG_TTL, PATIENCE, Case

import lockmgr


async def call(function: Callable[[], Any]) -> Any:
    return await function() if inspect.iscoroutinefunction(function) else function()


class LateWork(Case, IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.client = self.connect()
        async_client = lockmgr.create_async_client(ENDPOINTS, ttl=LONG_TTL, request_timeout=PATIENCE)
        self.addAsyncCleanup(async_client.close)
        self.decorators: list[Any] = [self.client.lock, self.client.lock_async, async_client.lock]
        self.steps: list[bool] = []
        """For each step of the work, whether the lock was held."""

    def step(self, *_: object) -> None:
        self.steps.append(self.is_held())

    def rows(self) -> Iterator[int]:
        self.step()
        yield 1

    async def async_rows(self) -> AsyncIterator[int]:
        self.step()
        yield 1

    async def job(self) -> None:
        self.step()

    def test_a_generator_function_and_a_context_manager_are_refused_when_they_are_decorated(self) -> None:
        cases: list[tuple[object, str]] = [
            (self.rows, "'rows' returns a generator.*caller's loop; in a @contextmanager, take it with"),
            (self.async_rows, "'async_rows' returns a generator"),
            (functools.partial(self.rows), "returns a generator"),
            (contextmanager(self.rows), "'rows' returns a @contextmanager.*`with` statement inside it"),
            (asynccontextmanager(self.async_rows), "returns a @contextmanager"),
        ]
        for decorator, (function, text) in itertools.product(self.decorators, cases):
            with self.subTest(text), self.raises("INVALID", f"{text}.*cover_returned_work=False$"):
                decorator(self.name)(function)

    async def test_returned_lazy_work_is_refused_and_does_not_run(self) -> None:
        pool = self.enterContext(ThreadPool(1))
        cases: list[tuple[Callable[[], object], str]] = [
            (lambda: self.rows(), "a generator"),
            (lambda: self.async_rows(), "a generator"),
            (lambda: map(self.step, [1]), "a generator"),
            (lambda: filter(self.step, [1]), "a generator"),
            (lambda: enumerate(self.rows()), "a generator"),
            (lambda: {"rows": itertools.chain([0], self.rows())}, "a generator"),
            (lambda: pool.imap(int, "1"), "a generator"),
            (lambda: contextmanager(self.rows)(), "a @contextmanager"),
            (lambda: asynccontextmanager(self.async_rows)(), "a @contextmanager"),
            (lambda: [reactivex.from_callable(self.step)], "an Observable"),
            (lambda: [self.job()], "a coroutine"),
        ]
        for decorator, (function, what) in itertools.product(self.decorators, cases):
            locked = decorator(self.name)(function)
            text = f"'{self.name}' returns {what}.*cover_returned_work=False. The function has already run"
            with self.subTest(what), self.raises("INVALID", text):
                await call(locked)
        self.assertEqual((self.steps, self.is_held()), ([], False))

    async def test_a_coroutine_or_task_that_the_decorator_cannot_await_is_refused_and_never_starts(self) -> None:
        async def forgets_await() -> Any:
            return self.job()

        locked = self.client.lock(self.name)
        with self.raises("INVALID", "use @client.lock_async"):
            locked(self.job)
        coroutine = self.job()
        with self.raises("INVALID", "a coroutine.*await it"):
            await locked(lambda: coroutine)()
        self.assertEqual(inspect.getcoroutinestate(coroutine), inspect.CORO_CLOSED)
        with self.raises("INVALID", "an asyncio task.*use @client.lock_async"):
            await locked(lambda: asyncio.create_task(self.job()))()
        with self.raises("INVALID", "a coroutine"):
            await self.client.lock_async(self.name)(forgets_await)()
        await asyncio.create_task(asyncio.sleep(0))  # Earlier tasks have had their turn.
        self.assertEqual(self.steps, [])

    async def test_a_refusal_waits_for_the_work_that_has_started(self) -> None:
        def slow_step() -> None:
            time.sleep(0.1)  # Time for a release that comes too early.
            self.step()

        pool = self.enterContext(ThreadPoolExecutor())
        for decorator in self.decorators:
            with self.raises("INVALID", "a generator"):
                await call(decorator(self.name)(lambda: (self.rows(), pool.submit(slow_step))))
        self.assertEqual(self.steps, [True] * 3)

    async def test_a_generator_that_an_inner_decorator_reads_runs_under_the_lock(self) -> None:
        collecting = functools.wraps(self.rows)(lambda: list(self.rows()))
        for decorator in self.decorators:
            self.assertEqual(await call(decorator(self.name)(collecting)), [1])
        self.assertEqual(self.steps, [True] * 3)

    async def test_a_stream_a_response_and_a_finished_generator_are_returned(self) -> None:
        class Response:
            body = self.rows()

        list(finished := self.rows())
        with open(__file__) as stream:
            for decorator, value in itertools.product(self.decorators, (stream, Response(), finished)):
                self.assertIs(await call(decorator(self.name)(lambda value=value: value)), value)

    async def test_lazy_work_runs_after_the_release_if_the_program_says_so(self) -> None:
        for decorator in self.decorators:
            locked = decorator(self.name, cover_returned_work=False)
            self.assertEqual(list(await call(locked(self.rows))), [1])
            with await call(locked(contextmanager(self.rows))):
                pass
        await self.client.lock(self.name, cover_returned_work=False)(self.job)()
        self.assertEqual(self.steps, [False] * 7)
