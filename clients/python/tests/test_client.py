"""What only the Python client must get right: the GIL, signals, fork, the exit of the interpreter, and asyncio.

LOCKMGR_ENDPOINTS and LOCKMGR_HTTP name a running node. `npm run interop -- python` starts one.
"""

import asyncio
import contextvars
import ctypes
import functools
import gc
import itertools
import json
import logging
import math
import multiprocessing
import os
import pickle
import re
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
import unittest
import uuid
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AsyncExitStack, ExitStack, contextmanager, suppress
from datetime import datetime
from multiprocessing.pool import ThreadPool
from threading import Event, Timer
from typing import Any, get_args
from unittest.mock import patch
from urllib.request import ProxyHandler, Request, build_opener

import psutil

import lockmgr
from lockmgr._clock import EventLoop, now
from lockmgr._deadlines import Deadlines
from lockmgr._keeper.leaders import Leaders
from lockmgr._keeper.lease import Claim, Grant, Lease
from lockmgr._keeper.origins import REMEMBERED_MAX, Origins
from lockmgr._keeper.session import Session
from lockmgr._keeper.stream import Stream
from lockmgr._keeper.watch import BUFFERED_MAX, Watch
from lockmgr._options import settings_in
from lockmgr._stage import Stage, Wakeups
from lockmgr.v1 import lock_pb2 as wire
from lockmgr.v1 import types_pb2 as types

ENDPOINTS = os.environ["LOCKMGR_ENDPOINTS"]
PATIENCE = 150
"""Only ends tests that hang."""
LONG_TTL = 300
"""Longer than the patience, so a lock that becomes free was released."""

# The tests take each child for a keeper. With another method, even a ThreadPool starts a resource tracker process.
multiprocessing.set_start_method("fork")


def until(condition: Callable[[], object]) -> None:
    limit = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < limit, "the condition did not become true"
        time.sleep(0.02)


def has_ended(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return process.status() == psutil.STATUS_ZOMBIE
    return True


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.name = uuid.uuid4().hex

    def connect(self, ttl: float = LONG_TTL) -> lockmgr.Client:
        client = lockmgr.connect(ENDPOINTS, ttl=ttl, connect_timeout=PATIENCE, request_timeout=PATIENCE)
        return self.enterContext(client)

    def http(self, action: str = "", body: bytes | None = None) -> Any:
        url = f"{os.environ['LOCKMGR_HTTP']}/v1/locks/{self.name}{action}"
        with build_opener(ProxyHandler({})).open(Request(url, body, {"content-type": "application/json"})) as response:
            return json.load(response)

    def waiters(self) -> int:
        return len(self.http("/waiters")["waiters"])

    def is_held(self) -> bool:
        return bool(self.http()["lock"]["holders"])

    @contextmanager
    def raises(self, code: lockmgr.ErrorCode, text: str = "") -> Iterator[None]:
        with self.assertRaisesRegex(lockmgr.LockError, f"^{code}: .*{text}"):
            yield

    def start(self, source: str, ttl: float = LONG_TTL, before: str = "") -> psutil.Process:
        """Starts a program that has `client` and `name`. `before` runs before the import."""
        start = f"""
            import lockmgr, os, signal, sys
            signal.signal(signal.SIGINT, signal.default_int_handler)
            client = lockmgr.connect({ENDPOINTS!r}, ttl={ttl}, connect_timeout={PATIENCE})
            name = {self.name!r}
        """
        return self.run_program(before, start, source)

    def run_program(self, *parts: str) -> psutil.Process:
        command = [sys.executable, "-u", "-c", "".join(map(textwrap.dedent, parts))]
        program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0)
        self.program = self.enterContext(program)
        self.addCleanup(program.kill)
        return psutil.Process(program.pid)

    def expect(self, line: str) -> None:
        assert self.program.stdout
        self.assertEqual(self.program.stdout.readline().strip(), line)


class Processes(Case):
    def test_the_state_is_current_directly_after_a_c_call_that_keeps_the_gil_longer_than_the_ttl(self) -> None:
        with self.connect(ttl=10).lock(self.name) as lock:
            ctypes.PyDLL(None).sleep(11)
            self.assertFalse(lock.lost)
            self.assertTrue(self.is_held())

    def test_the_lock_of_a_killed_program_expires_although_a_fork_of_a_c_library_lives_on(self) -> None:
        source = """
            import ctypes
            client.acquire(name, lock_delay=600)
            if ctypes.PyDLL(None).fork(): print("forked")
            ctypes.PyDLL(None).getchar()
            os._exit(0)
        """
        program = self.start(source, ttl=3)
        self.expect("forked")
        [keeper] = [child for child in program.children() if "lockmgr._keeper" in child.cmdline()]
        program.kill()
        until(lambda: has_ended(keeper) and self.http()["lock"]["delays"])

    def test_ctrl_c_ends_a_wait_and_leaves_no_waiter_and_keeps_the_other_locks(self) -> None:
        self.connect().acquire(self.name)
        program = self.start("""
            with client.lock(name + "-outer"):
                try: client.acquire(name)
                except KeyboardInterrupt: print("interrupted")
                input()
            print("released")
        """)
        until(self.waiters)
        os.killpg(program.pid, signal.SIGINT)
        self.expect("interrupted")
        until(lambda: not self.waiters())
        self.assertEqual(self.program.communicate("\n")[0], "released\n")

    def test_ctrl_c_at_any_point_of_a_block_frees_the_lock_and_leaves_the_client_usable(self) -> None:
        self.start("""
            def interrupt(frame, event, argument):
                global steps
                # Python runs signal handlers when a function begins, and when a C function has returned.
                if event in ("call", "c_return") and (steps := steps - 1) == 0: raise KeyboardInterrupt
            with client.lock(name) as lock: point = steps = 0
            while steps == 0:
                point = steps = point + 1
                try:
                    sys.setprofile(interrupt)
                    with client.lock(name) as lock: pass
                    sys.setprofile(None)
                except KeyboardInterrupt: pass
                assert lock.state == "released"
                client.acquire(name).release()
            print(point > 50)
        """)
        self.assertEqual(self.program.communicate(timeout=PATIENCE)[0], "True\n")

    def test_a_signal_handler_can_close_the_client_during_a_wait(self) -> None:
        self.connect().acquire(self.name)
        program = self.start("""
            signal.signal(signal.SIGTERM, lambda *_: client.close())
            try: client.acquire(name)
            except lockmgr.LockError as error: print(error.code)
        """)
        until(self.waiters)
        program.terminate()
        self.expect("CLOSED")

    def test_the_keeper_outlasts_the_sigterm_of_a_service_manager(self) -> None:
        client = self.connect()
        with client.lock(self.name):
            psutil.Process().children()[0].terminate()
            self.assertIsNone(client.try_acquire(self.name))

    def test_the_exit_of_the_interpreter_releases_locks_and_ends_the_keeper(self) -> None:
        program = self.start("client.acquire(name, lock_delay=600); print('grpc' in sys.modules); input(); sys.exit(3)")
        self.expect("False")
        [keeper] = program.children()
        self.program.communicate("\n")
        self.assertEqual(self.program.returncode, 3)
        self.assertTrue(has_ended(keeper))
        self.connect().acquire(self.name, wait=PATIENCE)

    def test_an_exit_handler_from_before_the_import_can_use_locks_and_they_are_released_afterwards(self) -> None:
        before = """
            import atexit
            atexit.register(lambda: print(lock.state, lock.release(), client.acquire(name).state))
        """
        self.start("lock = client.acquire(name)", before=before)
        self.expect("held released held")
        self.program.wait()
        self.assertFalse(self.is_held())

    def test_a_daemon_can_close_its_standard_streams_before_it_connects_and_open_them_afterwards(self) -> None:
        before = """
            import os
            out = open(os.dup(1), "w", buffering=1)
            os.closerange(0, 3)
        """
        source = """
            print([os.path.samestat(os.fstat(number), os.stat(os.devnull)) for number in range(3)], file=out)
            for number in range(3): os.dup2(out.fileno(), number)
            print(client.acquire(name).release(), file=out)
        """
        self.start(source, before=before)
        self.expect("[True, True, True]")
        self.expect("released")

    def test_a_lack_of_descriptors_is_named_and_does_not_affect_a_connected_client(self) -> None:
        source = f"""
            import contextlib, resource
            resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
            files, errors = [], set()
            with contextlib.suppress(OSError):
                while True: files.append(os.open(os.devnull, os.O_RDONLY))
            print(client.acquire(name).release())
            for _ in range(3):
                try: lockmgr.connect({ENDPOINTS!r})
                except lockmgr.LockError as error: errors.add((error.code, "Too many open files" in error.message))
                os.close(files.pop())
            print(errors)
        """
        self.start(source)
        self.expect("released")
        self.expect("{('INTERNAL', True)}")

    def test_the_keeper_of_a_dropped_client_ends_but_only_after_its_last_lock(self) -> None:
        for has_lock in (False, True):
            others = set(psutil.Process().children())
            client = lockmgr.connect(ENDPOINTS, ttl=LONG_TTL, connect_timeout=PATIENCE, request_timeout=PATIENCE)
            [keeper] = set(psutil.Process().children()) - others
            lock = client.acquire(self.name) if has_lock else None
            del client
            gc.collect()
            if lock:
                self.assertTrue(self.is_held())
                self.assertEqual(lock.release(), "released")
            until(functools.partial(has_ended, keeper))

    def test_pickling_a_client_or_a_lock_fails_with_the_remedy(self) -> None:
        client = self.connect()
        for value in (client, client.acquire(self.name)):
            with self.assertRaisesRegex(TypeError, "call connect in the other process"):
                pickle.dumps(value)

    def test_threads_and_tasks_can_share_and_reuse_the_result_of_lock(self) -> None:
        client = self.connect()
        shared, shared_async = client.lock(self.name, shared=True), client.lock_async(self.name)

        def use() -> str:
            with shared as lock:
                pass
            return lock.state

        async def use_async() -> int:
            async with shared_async as lock:
                await asyncio.sleep(0)
                lock.raise_if_lost()
                return lock.token

        async def take_turns() -> set[int]:
            return set(await asyncio.gather(use_async(), use_async(), use_async()))

        with ThreadPoolExecutor(1) as pool, shared as outer:
            self.assertEqual([pool.submit(use).result(), pool.submit(use).result()], ["released", "released"])
            self.assertEqual(outer.state, "held")
        self.assertEqual(len(asyncio.run(take_turns())), 3)
        self.assertFalse(self.is_held())

    def test_a_block_does_not_run_with_a_lock_that_has_ended(self) -> None:
        client = self.connect()
        released = client.acquire(self.name)
        released.release()
        with self.raises("NOT_HELD"), released:
            self.fail("the block runs after the release")
        lost = client.acquire(self.name)
        client.close()
        with self.raises("LOST"), lost:
            self.fail("the block runs after the loss")

    def test_a_forked_child_is_a_client_of_its_own_and_releases_nothing_of_its_parent(self) -> None:
        self.start("""
            with client, client.lock(name) as lock:
                if os.fork() == 0:
                    print(lock.state, client.try_acquire(name), client.acquire(name + "-child").state)
                    sys.exit()
                print(os.wait()[1], lock.state, client.try_acquire(name), client.acquire(name + "-child").state)
        """)
        self.expect("lost None held")
        self.expect("0 held None held")

    def test_the_child_of_a_fork_in_c_does_not_hold_the_locks_of_its_parent(self) -> None:
        self.start("""
            import ctypes
            lock = client.acquire(name)
            if (child := ctypes.PyDLL(None).fork()) == 0:
                print(lock.state, lock.release())
                client.close()
                os._exit(0)
            print(os.waitpid(child, 0)[1], lock.state, client.try_acquire(name))
        """)
        self.expect("lost closed")
        self.expect("0 held None")

    def test_the_keeper_keeps_no_descriptor_of_the_program_open(self) -> None:
        reading, writing = os.pipe()
        self.addCleanup(os.close, reading)
        os.set_inheritable(writing, True)
        self.connect()
        os.close(writing)
        os.set_blocking(reading, False)
        self.assertEqual(os.read(reading, 1), b"")

    def test_a_killed_keeper_loses_its_locks_and_fails_its_waits_and_is_replaced(self) -> None:
        client = self.connect()
        lock = client.acquire(self.name)
        with ThreadPoolExecutor() as threads, self.assertLogs("lockmgr", "ERROR"), self.raises("INTERNAL", "status -9"):
            waiting = threads.submit(client.acquire, self.name)
            until(self.waiters)
            psutil.Process().children()[0].kill()
            waiting.result()
        self.assertEqual(lock.loss_reason, "closed")
        self.assertEqual(client.acquire(self.name + "-next").state, "held")

    def test_a_lock_is_lost_in_time_although_its_keeper_hangs(self) -> None:
        lock = self.connect(ttl=3).acquire(self.name)
        [keeper] = psutil.Process().children()
        keeper.suspend()
        self.addCleanup(keeper.resume)
        until(lambda: not self.is_held())
        self.assertTrue(lock.lost)

    def test_a_log_filter_that_raises_and_a_full_memory_end_no_thread(self) -> None:
        self.start("""
            import json, logging
            client.acquire(name)
            sys.stderr = sys.stdout
            logging.getLogger("lockmgr").setLevel("DEBUG")
            logging.getLogger("lockmgr").addFilter(lambda record: "waiting" in record.msg and sys.exit())
            loads, json.loads = json.loads, lambda _: (setattr(json, "loads", loads), bytes(1 << 60))
            try: client.acquire(name, wait=0.01)
            except lockmgr.LockError as error: print(error.code)
        """)
        self.expect(f"lockmgr: waiting for '{self.name}': number 1 in line (logging this has failed: SystemExit())")
        self.expect("WAIT_TIMEOUT")

    def test_a_thread_that_cannot_start_is_named_and_leaves_no_keeper(self) -> None:
        failing = patch("lockmgr._link.start_native_thread", side_effect=RuntimeError("can't start new thread"))
        with failing, self.raises("INTERNAL", "cannot start the two threads"):
            self.connect()
        self.assertEqual(psutil.Process().children(), [])

    def test_close_kills_the_keeper_only_after_a_wait_in_which_no_call_has_ended(self) -> None:
        client = self.connect()
        locks = [client.acquire(f"{self.name}/{number}") for number in range(3)]
        link, left = locks[0]._call.link, []

        def wait(*_: object) -> None:
            if len(locks) > 1:
                locks.pop().release()
                until(lambda: len(link._calls) == len(locks))

        with patch.object(link._process, "kill", lambda: left.append(len(locks))):
            link.join(wait)
        self.assertEqual(left, [1])

    def test_close_names_all_locks_of_a_keeper_that_hangs_and_counts_the_minimum_hold_in(self) -> None:
        client, names = self.connect(), [f"{self.name}/{number}" for number in range(128)]
        client.acquire(names[:64])
        client.acquire(names[64:], hold_at_least=7200)
        [keeper] = psutil.Process().children()
        keeper.suspend()
        with patch("lockmgr._link._CLOSE_MAX", 0.01), self.assertLogs("lockmgr", logging.WARNING) as logs:
            client.close()
            until(lambda: len(logs.output) == 64)
        self.assertCountEqual(re.findall('"(.*?)"', "".join(logs.output)), names)
        ends = [datetime.fromisoformat(end).timestamp() for end in re.findall(r"until (\S+Z)", "".join(logs.output))]
        self.assertEqual([end > time.time() + 3600 for end in ends], [False] * 32 + [True] * 32)


class Blocks(Case):
    def test_a_lock_that_was_entered_by_hand_outlives_its_context_manager_and_its_event_loop(self) -> None:
        def enter_after_a_with() -> lockmgr.Lock:
            with (locking := client.lock(self.name)):
                pass
            return locking.__enter__()

        options: Any = {"ttl": LONG_TTL, "request_timeout": PATIENCE, "close_at_once": True}
        client = self.enterContext(lockmgr.create_client(ENDPOINTS, **options))
        ways: list[Callable[[], lockmgr.Lock]] = [
            lambda: client.lock(self.name).__enter__(),
            lambda: ExitStack().enter_context(client.lock(self.name)),
            enter_after_a_with,
            lambda: asyncio.run(client.lock_async(self.name).__aenter__()),
            lambda: asyncio.run(AsyncExitStack().enter_async_context(client.lock_async(self.name))),
        ]
        for enter in ways:
            lock = enter()
            gc.collect()
            self.assertEqual((lock.state, self.is_held()), ("held", True))
            self.assertEqual(lock.release(), "released")
        client.lock(self.name).__enter__()
        gc.collect()
        self.assertTrue(client.check(self.name).holders, "the program need not keep the lock either")

    def test_a_dropped_generator_leaves_its_with_and_releases_the_lock(self) -> None:
        def rows() -> Iterator[bool]:
            with self.connect().lock(self.name):
                yield self.is_held()

        self.assertTrue(next(rows()))
        self.assertFalse(self.is_held())

    def test_with_a_minimum_hold_a_request_waits_only_if_it_says_so(self) -> None:
        client, pool = self.connect(), self.enterContext(ThreadPoolExecutor())
        blocker = self.connect().acquire(self.name)
        for request in (client.acquire, client.campaign):
            self.assertRaises(lockmgr.LockedError, request, self.name, hold_at_least=LONG_TTL)
        waiting = pool.submit(client.acquire, self.name, hold_at_least=LONG_TTL, wait=math.inf)
        until(lambda: waiting.done() or self.waiters())
        blocker.release()
        waiting.result().release()
        self.assertRaises(lockmgr.LockDelayedError, client.lock(self.name, hold_at_least=LONG_TTL)(self.fail))

    def test_an_uncontended_pair_does_not_wake_the_writer(self) -> None:
        link = (client := self.connect())._current_link()
        client.check(self.name)
        until(lambda: not link._outbox)
        with patch.object(link, "_writer_calls", wraps=link._writer_calls) as calls, client.lock(self.name):
            pass
        calls.put.assert_not_called()

    def test_a_loss_that_an_unawaited_release_reveals_is_no_error_however_early_the_response_is(self) -> None:
        def respond(**_: object) -> None:
            lock._call.receive({"type": "sent"})
            lock._call.receive({"type": "done", "ending": "forced"})

        client = self.connect()
        with patch.object(client._link, "send", wraps=client._current_link().send) as send:
            with client.lock(self.name, wait_for_release=False) as lock:
                send.side_effect = respond
            self.assertEqual(lock.loss_reason, "forced")

    def test_a_wait_for_a_request_to_yield_ends_with_the_timeout_the_request_or_the_lock(self) -> None:
        client = self.connect()
        with client.lock(self.name) as lock:
            self.assertIsNone(lock.wait_yield_asked(0.01))
            self.http(":yield", b'{"reason": "deploy", "graceMs": 2500}')
            asked = lockmgr.YieldRequest(lock=self.name, reason="deploy", grace=2.5)
            self.assertEqual((lock.wait_yield_asked(), lock.yield_asked), (asked, asked))
        lock = client.acquire(self.name)
        Timer(0.01, lock.release).start()
        self.assertIsNone(lock.wait_yield_asked())

    def test_an_exception_of_the_block_releases_the_lock_and_is_not_hidden_by_a_loss(self) -> None:
        client = self.connect()
        with self.assertRaises(KeyError), client.lock(self.name) as lock:
            raise KeyError
        self.assertFalse(self.is_held())
        with self.raises("NOT_HELD"):
            lock.raise_if_lost()
        with self.assertLogs("lockmgr") as logs, self.assertRaises(KeyError), client.lock(self.name) as lock:
            self.assertFalse(lock.wait_lost(0.01))
            self.http(":forceRelease", b'{"reason": "stuck"}')
            until(lambda: "was force-released: stuck" in str(logs.output) and lock.lost)
            raise KeyError
        self.assertEqual(lock.release(), "forced")

    def test_a_pool_thread_that_entered_a_block_for_another_request_is_no_deadlock(self) -> None:
        client = self.connect()
        block = client.lock(self.name)
        contextvars.copy_context().run(block.__enter__)
        with self.raises("WAIT_TIMEOUT"):
            client.acquire(self.name, wait=0.01)
        block.__exit__(None, None, None)
        self.assertFalse(self.is_held())

    def test_every_with_on_a_lock_is_a_block_for_deadlocks(self) -> None:
        client = self.connect()
        takers: list[Callable[[str], Any]] = [client.acquire, client.try_acquire, client.campaign]
        for take in takers:
            with self.subTest(take), take(self.name), self.raises("DEADLOCK"):
                client.acquire(self.name, wait=5)
        first, second = client.acquire(self.name, shared=True), client.acquire(f"{self.name}/second")
        with client.lock(f"{self.name}/outer") as outer, first, second, client.lock(f"{self.name}/inner") as inner:
            for lock in outer, first, second, inner:
                with self.subTest(lock.name), self.raises("DEADLOCK"):
                    client.acquire(lock.name, wait=5)

    def test_a_lock_is_a_block_of_the_thread_that_enters_it_and_not_of_the_one_that_acquired_it(self) -> None:
        client = self.connect()
        with ThreadPoolExecutor(1) as pool, pool.submit(client.acquire, self.name).result():
            with self.raises("DEADLOCK"):
                client.acquire(self.name, wait=5)
            with self.raises("WAIT_TIMEOUT"):
                pool.submit(client.acquire, self.name, wait=0.01).result()
            with self.raises("WAIT_TIMEOUT"):
                self.connect().acquire(self.name, wait=0.01)

    def test_a_leader_may_wait_for_a_permit_that_it_has_passed_to_a_worker(self) -> None:
        client = self.connect()
        with client.campaign(f"{self.name}/election"), ThreadPoolExecutor(1) as pool:
            permit = client.acquire(self.name, limit=1)

            def work() -> None:
                with permit:
                    until(lambda: self.waiters() == 1)

            worker = pool.submit(work)
            client.acquire(self.name, limit=1, wait=PATIENCE).release()
            worker.result()

    def test_a_worker_may_wait_for_another_lock_of_the_block_that_has_passed_it_one(self) -> None:
        client = self.connect()

        def work(passed: lockmgr.Lock) -> None:
            with passed:
                client.acquire(self.name, wait=0.01)

        with client.lock(self.name), ThreadPoolExecutor(1) as pool, self.raises("WAIT_TIMEOUT"):
            pool.submit(work, client.acquire(f"{self.name}/passed")).result()

    def test_an_error_can_be_sent_to_another_process(self) -> None:
        error = pickle.loads(pickle.dumps(lockmgr.LockError("LOST", "text", {"reason": "forced"})))
        self.assertEqual((error.code, error.message, error.details), ("LOST", "text", {"reason": "forced"}))
        self.assertIs(type(error), lockmgr.LostError)

    def test_an_error_has_the_class_of_its_code_unless_the_program_has_its_own(self) -> None:
        class OwnError(lockmgr.LockError):
            def __init__(self) -> None:
                super().__init__("LOST", "text")

        for code in get_args(lockmgr.ErrorCode):
            is_plain = code in ("NOT_FOUND", "INVALID", "UNSUPPORTED", "INTERNAL")
            name = "LockError" if is_plain else f"{code.title().replace('_', '')}Error"
            self.assertIs(type(lockmgr.LockError(code=code, message="text")), getattr(lockmgr, name))
        self.assertIs(type(OwnError()), OwnError)
        with self.connect().lock(self.name), self.assertRaises(lockmgr.LockedError):
            self.connect().acquire(self.name, wait=0)

    def test_an_invalid_argument_is_named(self) -> None:
        client = self.connect()
        cases: list[tuple[Callable[..., object], object, dict[str, object], str]] = [
            (client.acquire, "", {}, "lock name must have 1 to 512 bytes of UTF-8, not 0"),
            (client.acquire, b"a", {}, "lock name must be a string, not bytes"),
            (client.acquire, "\ud800", {}, "well-formed"),
            (client.acquire, [], {}, "number of locks .* 1 to 64, not 0"),
            (client.acquire, ["a", "a"], {}, "'a' is listed twice"),
            (client.acquire, "a", {"timeout": 1}, "unknown option timeout; use wait"),
            (client.release_ticket, "", {}, "ticket must have 1 to 64 bytes"),
            (client.acquire, "a", {"ticket": ""}, "ticket must have 1 to 64 bytes"),
            (client.acquire, "a", {"wait": True}, "wait must be a number of seconds"),
            (client.acquire, "a", {"lock_delay": float("nan")}, "lock_delay .* 0 to 3600, not nan"),
            (client.acquire, "a", {"limit": 2, "permits": 3}, "permits .* 1 to 2, not 3"),
            (client.acquire, "a", {"metadata": {"a": {1}}}, "metadata cannot be stored as JSON"),
            (client.acquire, lockmgr.Demand("a"), {"shared": True}, "in the Demand"),
            (client.campaign, "a", {"shared": True}, "unknown option shared"),
            (client.campaign, ["a"], {}, "lock name must be a string, not list"),
            (client.campaign, "a", {"value": 1}, "value must be a string, not int"),
            (client.verify, "a", {"token": "1"}, "token must be a whole number"),
            (client.observe, None, {}, "lock name must be a string, not NoneType"),
            (lambda lock: client.watch(lock=lock, prefix=""), "a", {}, "exactly one of prefix, lock and lease_id"),
            (lambda _: client.watch(), None, {}, "exactly one of prefix, lock and lease_id"),
            (client.acquire, "a", {"hold_at_most": 0}, "hold_at_most .* 0.001 to 86400, not 0"),
            (client.campaign, "a", {"hold_at_most": 1, "hold_at_least": 2}, "must not be below hold_at_least"),
            (lockmgr.create_client, ENDPOINTS, {"close_timeout": -1}, "close_timeout must be a number of seconds"),
            (lockmgr.create_client, ENDPOINTS, {"connect_timeout": 1}, "unknown option connect_timeout"),
            (lockmgr.create_client, ENDPOINTS, {"token_file": self.name}, "cannot read token_file"),
            (lockmgr.create_async_client, ENDPOINTS, {"tls": lockmgr.Tls(ca_file=__file__)}, "ca_file must contain"),
            (lockmgr.connect, "localhost", {}, "must be host:port"),
            (lockmgr.connect, "127.0.0.1.example:1", {"token": "a"}, "without encryption"),
            (lockmgr.connect, ENDPOINTS, {"token": "a b"}, "token must contain one token"),
            (lockmgr.connect, ENDPOINTS, {"token_file": self.name}, "cannot read token_file"),
            (lockmgr.connect, ENDPOINTS, {"tls": lockmgr.Tls(ca_file=__file__)}, "ca_file must contain a certificate"),
        ]
        for call, argument, options, text in cases:
            with self.subTest(text), self.raises("INVALID", text):
                call(argument, **options)
        self.assertEqual(len(psutil.Process().children()), 1, "a failed connect leaves no keeper")


class Tasks(Case, unittest.IsolatedAsyncioTestCase):
    async def hold(self, client: lockmgr.Client) -> int:
        async with client.lock_async(self.name) as lock:
            return lock.token

    async def test_a_task_deadlocks_with_itself_but_the_tasks_that_it_starts_wait_in_line(self) -> None:
        client = self.connect()
        async with client.lock_async(self.name) as lock:
            with self.raises("DEADLOCK", "not reentrant.*`context`"):
                await self.hold(client)
            others = asyncio.gather(self.hold(client), self.hold(client))
            await asyncio.to_thread(until, lambda: others.done() or self.waiters() == 2)
        first, second = await others
        self.assertTrue(lock.token < first < second)

    async def test_the_block_of_a_leader_deadlocks_with_itself_but_not_with_its_tasks(self) -> None:
        async with lockmgr.connect_async(ENDPOINTS, ttl=LONG_TTL) as client, client.campaign(self.name):
            with self.raises("DEADLOCK"):
                await client.acquire(self.name, wait=5)
            with self.raises("WAIT_TIMEOUT"):
                await asyncio.ensure_future(client.acquire(self.name, wait=0.01))

    async def test_a_cancelled_task_leaves_no_waiter(self) -> None:
        client = self.connect()
        async with client.lock_async(self.name):
            waiting = asyncio.create_task(self.hold(client))
            await asyncio.to_thread(until, self.waiters)
            waiting.cancel()
            await asyncio.to_thread(until, lambda: not self.waiters())
        self.assertTrue(waiting.cancelled())

    async def unseen_grant(self, client: lockmgr.Client) -> asyncio.Task[lockmgr.Lock]:
        waiting = asyncio.create_task(self.enterAsyncContext(client.lock_async(self.name, hold_at_least=3600)))
        await asyncio.sleep(0)
        until(self.is_held)
        client.acquire(self.name + "-later")  # The keeper now has the earlier grant, too.
        return waiting

    async def test_a_grant_that_a_cancelled_task_has_not_seen_leaves_no_minimum_hold(self) -> None:
        (await self.unseen_grant(self.connect())).cancel()
        await asyncio.to_thread(until, lambda: not self.is_held())
        self.assertEqual(self.http()["lock"]["delays"], [])

    async def test_closing_ends_the_minimum_hold_only_of_a_grant_that_was_not_seen(self) -> None:
        client = self.connect()
        client.acquire(self.name + "-seen", hold_at_least=3600)
        waiting = await self.unseen_grant(client)
        client.close()
        with self.raises("CLOSED"):
            await waiting
        await asyncio.to_thread(until, lambda: not self.is_held())
        self.assertEqual(self.http()["lock"]["delays"], [])
        self.assertIsNone(self.connect().try_acquire(self.name + "-seen"))

    async def test_a_loss_cancels_the_block(self) -> None:
        with self.raises("LOST", "force-released"):
            async with self.connect().lock_async(self.name):
                self.http(":forceRelease", b'{"reason": "stuck"}')
                await asyncio.sleep(PATIENCE)
                self.fail("the block was not cancelled")

    async def test_a_loss_cancels_the_block_after_an_error_in_the_wait_for_it(self) -> None:
        lock = self.connect().lock_async(self.name)
        with self.raises("LOST"):
            async with lock:
                with patch("lockmgr._lock.AsyncLock.wait_lost", side_effect=MemoryError) as failing:
                    await asyncio.to_thread(until, lambda: failing.called)
                self.http(":forceRelease", b'{"reason": "stuck"}')
                await asyncio.sleep(PATIENCE)
                self.fail("the block was not cancelled")

    async def test_a_loss_raises_lost_if_tasks_start_eagerly(self) -> None:
        asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
        with self.raises("LOST"):
            async with self.connect().lock_async(self.name) as lock:
                self.http(":forceRelease", b'{"reason": "stuck"}')
                until(lambda: lock.lost)
                await asyncio.sleep(PATIENCE)
                self.fail("the block was not cancelled")

    async def test_a_loss_does_not_hide_another_cancellation_of_the_block(self) -> None:
        async def work() -> None:
            async with self.connect().lock_async(self.name):
                self.http(":forceRelease", b'{"reason": "stuck"}')
                with suppress(asyncio.CancelledError):
                    await asyncio.sleep(PATIENCE)
                task.cancel()
                await asyncio.sleep(PATIENCE)

        task = asyncio.create_task(work())
        await asyncio.wait([task])
        self.assertTrue(task.cancelled())

    async def test_a_batch_of_messages_wakes_the_event_loop_once(self) -> None:
        loop, stages, wakeups = asyncio.get_running_loop(), [Stage(), Stage()], Wakeups()
        waiting = asyncio.gather(*(stage.wait_async() for stage in stages))
        await asyncio.sleep(0)
        with patch.object(loop, "call_soon_threadsafe", wraps=loop.call_soon_threadsafe) as wake:
            for stage in stages:
                stage.reach({"type": "done"}, wakeups)
            wakeups.deliver()
        await waiting
        self.assertEqual(wake.call_count, 1)

    async def test_a_timeout_of_the_block_is_not_a_loss(self) -> None:
        with self.assertRaises(TimeoutError):
            async with self.connect().lock_async(self.name):
                raise TimeoutError
        self.assertFalse(self.is_held())


class Watches(Case):
    def test_a_watch_outlasts_its_loops_only_inside_a_block(self) -> None:
        client = self.connect()
        lock = client.acquire(self.name)
        with client.watch(lock=self.name) as kept, client.observe(self.name) as leaders:
            self.assertEqual(kept.revision, next(iter(kept)).resume_after)
            self.assertFalse(kept.wait(0.01))
            left = client.watch(lock=self.name)
            self.assertEqual(next(iter(left)).kind, "present")
            lock.release()
            self.assertEqual((next(kept).kind, list(left)), ("released", []))
        self.assertEqual(list(leaders), [])

    def test_threads_that_share_a_watch_get_each_event_once(self) -> None:
        client, seen = self.connect(), deque[str]()
        names = [f"{self.name}/{number:02}" for number in range(50)]
        with ThreadPoolExecutor() as pool, client.watch(prefix=self.name) as events:
            for _ in range(4):
                pool.submit(seen.extend, (event.lock for event in events))
            for name in names:
                client.acquire(name)
            until(lambda: len(seen) >= len(names))
        self.assertEqual(sorted(seen), names)

    def test_a_dropped_client_lives_until_its_watch_is_dropped(self) -> None:
        events = lockmgr.connect(ENDPOINTS, ttl=LONG_TTL, connect_timeout=PATIENCE).observe(self.name)
        [keeper] = psutil.Process().children()
        gc.collect()
        self.assertIsNone(next(events))
        del events
        until(lambda: not keeper.is_running())

    def test_a_killed_keeper_fails_its_watches(self) -> None:
        with self.connect().watch(lock=self.name) as events, self.assertLogs("lockmgr", "ERROR") as logs:
            psutil.Process().children()[0].kill()
            with self.raises("INTERNAL", "status -9"):
                next(events)
            until(lambda: logs.output)

    def test_a_watch_stays_with_the_parent_of_a_fork(self) -> None:
        self.start("""
            with client.watch(lock=name) as events:
                if os.fork() == 0:
                    try: next(events)
                    except lockmgr.LockError as error: print(error.code, client.acquire(name).release())
                    sys.exit()
                print(os.wait()[1], next(events).kind, next(events).kind)
        """)
        self.expect("INTERNAL released")
        self.expect("0 granted released")

    def test_reports_have_seconds_and_dates(self) -> None:
        client = self.connect()
        with client.watch(lock=self.name) as events:
            lock = client.acquire(self.name, limit=3, permits=2, lock_delay=1.5, context="job")
            self.http(":yield", b'{"reason": "deploy", "graceMs": 2500}')
            granted, asked = next(events), next(events)
        [holder] = client.check(self.name).holders
        self.assertEqual((asked.kind, asked.text, asked.span), ("yield-asked", "deploy", 2.5))
        self.assertEqual((holder.ttl, holder.lock_delay, holder.context), (LONG_TTL, 1.5, "job"))
        self.assertEqual(holder.yielding, lockmgr.Yielding(reason="deploy", grace=2.5, force=False))
        for date in (granted.at, holder.granted_at):
            self.assertAlmostEqual(date.timestamp(), time.time(), delta=3600)
        self.assertEqual([bool(client.verify(self.name, lock.token + more)) for more in (0, 1)], [True, False])


class AsyncClients(Case, unittest.IsolatedAsyncioTestCase):
    def open(self, endpoints: str = ENDPOINTS) -> Any:
        return lockmgr.connect_async(endpoints, ttl=LONG_TTL, connect_timeout=PATIENCE, request_timeout=PATIENCE)

    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.client: lockmgr.AsyncClient = await self.enterAsyncContext(self.open())
        [self.keeper] = psutil.Process().children()

    async def until(self, condition: Callable[[], object]) -> None:
        async with asyncio.timeout(PATIENCE):
            while not condition():
                await asyncio.sleep(0.01)

    async def test_acquire_opens_a_block_and_a_wrong_form_names_the_remedy(self) -> None:
        async with self.client.acquire(self.name):
            self.assertTrue(self.is_held())
        self.assertFalse(self.is_held())
        locking: Any = self.client.lock(self.name)
        with self.assertRaisesRegex(TypeError, "use `async with`"), locking:
            self.fail("the block has run without the lock")
        with self.assertRaisesRegex(TypeError, "await `acquire`"):
            await locking

    async def test_a_wait_for_the_risk_ends_in_the_last_third_of_the_ttl_or_with_the_lock(self) -> None:
        lock = await self.client.acquire(self.name)
        self.assertFalse(await lock.wait_at_risk(0.01))
        self.keeper.suspend()
        self.addCleanup(self.keeper.resume)
        with patch("lockmgr._lock.now", return_value=now() + lock.remaining - LONG_TTL / 4):
            self.assertEqual((await asyncio.wait_for(lock.wait_at_risk(), PATIENCE), lock.state), (True, "at-risk"))
        self.keeper.resume()
        await lock.release()
        self.assertTrue(await lock.wait_at_risk())

    async def test_calls_that_wait_for_a_stopped_keeper_take_no_thread_and_do_not_block_the_loop(self) -> None:
        client, threads = self.client, psutil.Process().num_threads()
        leadership, released = await client.campaign(self.name, "a"), await client.acquire(self.name + "-released")
        self.keeper.suspend()
        try:
            calls = asyncio.gather(
                leadership.proclaim("b"),
                released.release(),
                client.check(self.name),
                client.verify(self.name, 1),
                anext(client.observe(self.name)),
                *(client.try_acquire(self.name) for _ in range(50)),
            )
            await asyncio.sleep(0.05)
            self.assertFalse(calls.done())
            self.assertLessEqual(psutil.Process().num_threads(), threads)
        finally:
            self.keeper.resume()
        await calls
        self.assertEqual(leadership.value, "b")

    async def test_a_cancellation_after_any_step_leaves_no_waiter_and_no_grant(self) -> None:
        async def lead() -> None:
            async with self.client.campaign(self.name) as leadership:
                await leadership.proclaim("value")

        async def hold() -> None:
            async with self.client.lock(self.name):
                await asyncio.sleep(0)

        async def attempt() -> None:
            if lock := await self.client.try_acquire(self.name):
                await lock.release()

        for use in (lead, hold, attempt):
            for steps in range(1, 12):
                task = asyncio.create_task(use())
                for _ in range(steps):
                    await asyncio.sleep(0)
                    time.sleep(0.002)
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task
                await (await self.client.acquire(self.name, wait=PATIENCE)).release()
        await self.until(lambda: not (self.is_held() or self.waiters()))

    async def test_a_cancelled_connect_leaves_no_keeper(self) -> None:
        connecting = asyncio.create_task(self.open())
        await asyncio.sleep(0)
        [keeper] = set(psutil.Process().children()) - {self.keeper}
        connecting.cancel()
        await self.until(lambda: not keeper.is_running())
        self.assertTrue(connecting.cancelled())

    async def test_a_cancelled_close_still_releases_the_locks(self) -> None:
        await self.client.acquire(self.name)
        closing = asyncio.create_task(self.client.close())
        await asyncio.sleep(0)
        closing.cancel()
        await self.until(lambda: not self.is_held())

    async def test_a_cancelled_loop_ends_its_watch_but_a_cancelled_read_loses_nothing(self) -> None:
        looped, read = self.client.watch(lock=self.name), self.client.watch(lock=self.name)

        async def loop() -> list[lockmgr.LockEvent]:
            return [event async for event in looped]

        await self.until(lambda: looped.revision and read.revision)
        for waiting in (loop(), anext(read)):
            with self.assertRaises(TimeoutError):
                async with asyncio.timeout(0.01):
                    await waiting
        await self.client.acquire(self.name)
        self.assertEqual(((await anext(read)).kind, await anext(looped, None)), ("granted", None))

    async def test_a_loss_cancels_the_block_of_a_leader_and_keeps_another_from_running(self) -> None:
        with self.raises("LOST", "force-released"):
            async with self.client.campaign(self.name) as leadership:
                self.http(":forceRelease", b'{"reason": "stuck"}')
                await asyncio.sleep(PATIENCE)
                self.fail("the block was not cancelled")
        with self.raises("LOST"):
            async with leadership:
                self.fail("the block runs after the loss")

    async def test_a_block_continues_after_its_own_resignation(self) -> None:
        async with self.client.campaign(self.name) as leadership:
            self.assertEqual(await leadership.resign(), "released")
            await asyncio.sleep(0.01)
        self.assertEqual(leadership.state, "released")

    async def test_the_option_cancel_is_refused(self) -> None:
        with self.raises("INVALID", "cancel the task instead"):
            await self.client.acquire(self.name, cancel=Event())


class Decorators(Case, unittest.IsolatedAsyncioTestCase):
    def is_still_held(self) -> bool:
        time.sleep(0.1)  # Time for a release that comes too early.
        return self.is_held()

    def test_a_function_and_the_futures_that_it_returns_are_covered(self) -> None:
        locked, pool = self.connect().lock(self.name), self.enterContext(ThreadPoolExecutor())
        self.assertTrue(locked(self.is_held)())
        self.assertTrue(locked(lambda: pool.submit(self.is_still_held))().result())
        self.assertTrue(locked(lambda: [pool.submit(self.is_still_held)])()[0].result())
        self.assertFalse(self.is_held())

    async def test_a_coroutine_and_the_tasks_and_futures_that_it_returns_are_covered(self) -> None:
        locked, pool = self.connect().lock_async(self.name), self.enterContext(ThreadPoolExecutor())

        async def start_task() -> asyncio.Task[bool]:
            return asyncio.create_task(asyncio.to_thread(self.is_still_held))

        async def start_thread() -> Future[bool]:
            return pool.submit(self.is_still_held)

        self.assertTrue(await locked(lambda: asyncio.to_thread(self.is_still_held))())
        self.assertTrue(await (await locked(start_task)()))
        self.assertTrue((await locked(start_thread)()).result())
        self.assertFalse(self.is_held())

    async def test_returned_threads_and_processes_are_covered(self) -> None:
        def start() -> tuple[Timer, subprocess.Popen[bytes]]:
            timer = Timer(0.1, int)
            timer.start()
            return timer, subprocess.Popen(["sleep", "0.05"])

        async def start_async() -> tuple[Timer, subprocess.Popen[bytes]]:
            return start()

        client = self.connect()
        timer, process = client.lock(self.name)(start)()
        self.assertEqual((timer.is_alive(), process.returncode), (False, 0))
        timer, process = await client.lock_async(self.name)(start_async)()
        self.assertEqual((timer.is_alive(), process.returncode), (False, 0))
        child = await client.lock_async(self.name)(lambda: asyncio.create_subprocess_exec("sleep", "0.05"))()
        self.assertEqual(child.returncode, 0)

    async def test_futures_in_nested_collections_are_covered(self) -> None:
        client, pool = self.connect(), self.enterContext(ThreadPoolExecutor())
        started: list[Future[bool]] = []

        def start() -> Future[bool]:
            started.append(pool.submit(self.is_still_held))
            return started[-1]

        shapes: list[Callable[[], Any]] = [lambda: {start(): 1}, lambda: {"a": [(start(),)]}, lambda: iter([start()])]
        for shape in shapes:
            client.lock(self.name)(shape)()
            self.assertTrue(started[-1].done() and started[-1].result())
            await client.lock_async(self.name)(shape)()
            self.assertTrue(started[-1].done() and started[-1].result())
        finished: Future[None] = Future()
        finished.set_result(None)
        client.lock(self.name)(lambda: [*([finished] for _ in range(10_001)), [start()]])()
        self.assertTrue(started[-1].done() and started[-1].result(), "the limit does not end a search that finds work")

    def test_a_returned_job_of_a_multiprocessing_pool_is_covered(self) -> None:
        pool = self.enterContext(ThreadPool(1))
        self.assertTrue(self.connect().lock(self.name)(lambda: pool.apply_async(self.is_still_held))().get())

    async def test_resources_and_data_are_returned(self) -> None:
        class Pool:
            def __await__(self) -> Any:
                raise AssertionError("the pool was awaited")

        async def init(value: object) -> object:
            return value

        client, done = self.connect(), asyncio.create_task(init(1))
        await done
        cycle: list[object] = []
        cycle.append(cycle)
        rows = [{"id": number} for number in range(20_000)]
        for value in (
            Pool(),
            (asyncio.StreamReader(), 1),
            enumerate([1]),
            zip("a", "b", strict=True),
            done,
            cycle,
            rows,
        ):
            self.assertIs(await client.lock_async(self.name)(init)(value), value)
            self.assertIs(client.lock(self.name)(lambda given: given)(value), value)

    async def test_a_long_wait_warns_once_with_the_work_the_lock_and_the_option(self) -> None:
        client = self.connect()
        for decorator in (client.lock, client.lock_async):
            future: Future[None] = Future()
            child = self.enterContext(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
            warnings: list[str] = []

            def warn(text: str, *values: object, work: Any = (future, child), seen: list[str] = warnings) -> None:
                seen.append(text % values)
                Timer(0.05, lambda: (work[0].set_result(None), work[1].stdin.close())).start()

            locked: Any = decorator(self.name)
            with patch("lockmgr._decorators._SLOW_SECONDS", 0), patch("lockmgr._decorators._logger", warning=warn):
                result = locked(lambda *work: work)(future, child)
                if decorator == client.lock_async:
                    await result
            expected = (
                f"the decorator for '{self.name}' has waited 0 s for work that its function returned: "
                f"a Future, process {child.pid}. "
                "To release the lock when the function ends, set cover_returned_work=False."
            )
            self.assertEqual((warnings, child.returncode), ([expected], 0))

    def test_a_wait_is_long_after_ten_seconds(self) -> None:
        locked = self.connect().lock(self.name)
        future: Future[None] = Future()

        def clock() -> Iterator[float]:
            yield from (100, 109.9)
            self.assertEqual(logs.output, [])
            yield 110
            future.set_result(None)
            yield 111

        with patch("lockmgr._decorators.now", clock().__next__), self.assertLogs("lockmgr", "WARNING") as logs:
            locked(lambda: future)()
        self.assertIn("has waited 10 s", logs.output[0])

    async def test_cover_returned_work_of_a_decorator_overrides_that_of_the_client(self) -> None:
        pool = self.enterContext(ThreadPoolExecutor())
        for of_client in (True, False):
            options: Any = {"ttl": LONG_TTL, "connect_timeout": PATIENCE, "cover_returned_work": of_client}
            client = self.enterContext(lockmgr.connect(ENDPOINTS, **options))
            async_client = await self.enterAsyncContext(lockmgr.connect_async(ENDPOINTS, **options))
            decorators: list[Any] = [client.lock, client.lock_async, async_client.lock]
            for decorator, of_call in itertools.product(decorators, (None, not of_client)):
                covers = of_client if of_call is None else of_call
                locked = decorator(self.name, cover_returned_work=of_call)
                endless: list[object] = [Future(), map(str, [1])]
                function = (lambda _: [pool.submit(self.is_still_held)]) if covers else (lambda given: given)
                with self.assertNoLogs("lockmgr", "WARNING"):
                    result = locked(function)(endless)
                    result = await result if asyncio.iscoroutine(result) else result
                self.assertTrue(result[0].result() if covers else result is endless)
                self.assertFalse(self.is_held())

    async def test_cover_returned_work_must_be_a_bool(self) -> None:
        wrong: Any = "false"
        refusal = functools.partial(self.raises, "INVALID", "cover_returned_work must be True or False, not 'false'")
        with refusal():
            lockmgr.connect(ENDPOINTS, cover_returned_work=wrong)
        with refusal():
            await lockmgr.connect_async(ENDPOINTS, cover_returned_work=wrong)
        with refusal():
            self.connect().lock(self.name, cover_returned_work=wrong)


@unittest.skipUnless(sys.platform == "linux", "only Linux has CLOCK_BOOTTIME")
class Suspensions(Case):
    """The time since the boot jumps, and no other clock does."""

    def test_the_program_sees_the_loss_at_once(self) -> None:
        lock = self.connect().acquire(self.name)
        with patch("time.clock_gettime", {time.CLOCK_BOOTTIME: now() + LONG_TTL}.get):
            self.assertTrue(lock.lost)

    def test_the_timers_of_the_keeper_expire_after_the_resume(self) -> None:
        loop = EventLoop()
        self.addCleanup(loop.close)
        sleeping = loop.create_task(asyncio.sleep(LONG_TTL))
        resume = patch("time.clock_gettime", {time.CLOCK_BOOTTIME: now() + 2 * LONG_TTL}.get)
        self.addCleanup(resume.stop)
        Timer(0.5, resume.start).start()
        started = time.monotonic()
        loop.run_until_complete(sleeping)
        self.assertLess(time.monotonic() - started, PATIENCE)


class Buffers(unittest.IsolatedAsyncioTestCase):
    """A watch of the keeper, with the test in place of the stream and the program."""

    async def asyncSetUp(self) -> None:
        unused: Any = None
        self.session = Session(settings_in(ENDPOINTS, None, 10, None, None, 10, False, None, None), 0, *[unused] * 3)
        self.stream = self.session.stream = Stream(unused, unused)
        self.items: list[Any] = []
        self.unread: list[wire.ClientMessage] = []
        command = {"type": "watch", "request": {"prefix": ""}, "traceparent": None}
        self.watch = Watch(self.session, command, lambda items=(), **_: self.items.extend(items))
        self.running = asyncio.create_task(self.watch.run())
        self.addCleanup(self.running.cancel)

    async def sent(self) -> wire.ClientMessage:
        if not self.unread:
            batch = await asyncio.wait_for(self.stream._outbox.take(), PATIENCE)
            self.unread += wire.SessionRequest.FromString(batch).messages
        return self.unread.pop(0)

    def respond(self, call: wire.ClientMessage, revision: int, count: int) -> None:
        events = [types.Event(token=token) for token in range(count)]
        self.stream._inboxes[call.id].put(wire.ServerMessage(events={"events": events, "revision": revision}))

    def read_all(self) -> int:
        before = None
        while before != (before := len(self.items)):
            self.watch.read()
        return len(self.items)

    async def test_a_full_buffer_stops_the_watch_until_the_program_has_read_it(self) -> None:
        call = await self.sent()
        for revision in (5, 6, 7):
            self.respond(call, revision, BUFFERED_MAX)
        self.assertEqual((await self.sent()).forget, call.id)
        self.assertEqual((self.items, len(self.stream._outbox) + len(self.unread)), ([], 0))
        self.assertEqual(self.read_all(), 2 * BUFFERED_MAX)
        self.assertEqual((await self.sent()).watch.after_revision, 6)

    async def test_initial_grants_are_not_repeated_if_the_stream_breaks_between_them(self) -> None:
        self.respond(call := await self.sent(), 0, 3)
        self.stream._inboxes.pop(call.id).put(None)
        self.respond(call := await self.sent(), 0, 3)
        self.respond(call, 5, 1)
        self.stream._inboxes.pop(call.id).put(wire.ServerMessage(error={"code": 8, "reason": "unread"}))
        self.assertEqual(((await self.sent()).watch.after_revision, self.read_all()), (5, 4))

    def respond_with(self, call: wire.ClientMessage, revision: int, *revisions: int) -> None:
        events = [types.Event(revision=each) for each in revisions]
        self.stream._inboxes[call.id].put(wire.ServerMessage(events={"events": events, "revision": revision}))

    async def break_stream(self, call: wire.ClientMessage) -> wire.ClientMessage:
        self.stream._inboxes.pop(call.id).put(None)
        return await self.sent()

    def positions(self) -> list[tuple[int, int]]:
        self.read_all()
        return [(item["revision"], item["resume_after"]) for item in self.items]

    async def test_the_first_events_of_a_change_are_not_repeated_if_the_stream_breaks_inside_it(self) -> None:
        self.respond_with(call := await self.sent(), 5)
        self.respond_with(call, 6, 6, 7)
        call = await self.break_stream(call)
        self.assertEqual(call.watch.after_revision, 6)
        self.respond_with(call, 6, 7, 7)
        self.respond_with(call, 7)
        await self.break_stream(call)
        self.assertEqual(self.positions(), [(6, 6), (7, 6), (7, 7)])

    async def test_no_event_between_the_initial_grants_is_a_point_to_resume(self) -> None:
        self.respond_with(call := await self.sent(), 0, 3, 4)
        self.respond_with(call, 5, 5)
        await self.break_stream(call)
        self.assertEqual(self.positions(), [(3, 0), (4, 0), (5, 5)])


class Histories(unittest.TestCase):
    def test_an_observer_skips_the_old_leaders_of_a_node_that_is_behind(self) -> None:
        leaders = Leaders(is_resumed=False)
        leaders.skip_before(2)
        self.assertEqual(leaders.changes([types.Event(kind="EVENT_KIND_PRESENT", token=1)]), [])
        self.assertEqual(leaders.changes([types.Event(kind="EVENT_KIND_RELEASED", token=1)]), [])
        [leader] = leaders.changes([types.Event(kind="EVENT_KIND_GRANTED", token=2, text="b")])
        self.assertEqual(leader, {"owner": "", "lease_id": 0, "token": 2, "value": "b"})

    def test_a_resumed_observer_gets_only_changes(self) -> None:
        leaders = Leaders(is_resumed=True)
        self.assertEqual(leaders.changes([]), [])
        self.assertEqual(leaders.changes([types.Event(kind="EVENT_KIND_EXPIRED", token=1)]), [None])

    def test_reports_neither_displace_nor_rebind_an_own_token_and_are_forgotten(self) -> None:
        origins = Origins()
        origins.note(0, "token", 1, is_own=True)
        for token in (2, *range(3, REMEMBERED_MAX + 2), 1):
            origins.note(1, "token", token)
        self.assertEqual([origins.cluster_of("token", token, 2) for token in (1, 2, 3)], [0, 2, 1])


class Leases(unittest.IsolatedAsyncioTestCase):
    """Orders of events that a real node cannot be made to produce."""

    async def asyncSetUp(self) -> None:
        with tempfile.TemporaryFile() as memory:
            self.deadlines = Deadlines(memory.fileno())
        self.deadline = now() + LONG_TTL
        self.lease = Lease(1, self.deadline, self.deadlines)

    async def test_a_loss_that_overtakes_its_grant_counts_and_no_renewal_undoes_it(self) -> None:
        self.lease.claims["r"] = Claim("task", ["a"])
        self.lease.lose_grant(7, "forced")
        self.lease.add(Grant(["a"], token=7, request_id="r", slot=0))
        self.lease.confirm(self.deadline, 1000)
        self.assertEqual(self.deadlines.read(0), (0, "forced"))

    async def test_a_renewal_does_not_move_a_deadline_that_has_passed(self) -> None:
        self.lease.add(Grant(["a"], token=7, request_id="r", slot=0))
        with patch("lockmgr._keeper.lease.now", return_value=self.deadline):
            self.lease.resume(self.deadline, 1000)
            self.lease.confirm(self.deadline, 1000)
        self.assertEqual(self.deadlines.read(0), (0, "expired"))

    async def test_a_lease_without_a_lock_lapses_until_a_timely_welcome(self) -> None:
        with patch("lockmgr._keeper.lease.now", return_value=self.deadline):
            self.lease.confirm(self.deadline, 10_000)
            self.lease.resume(self.deadline - 6, 10_000)
            self.assertEqual((self.lease.is_alive(), self.lease.is_lost()), (False, False))
            self.lease.resume(self.deadline - 4, 10_000)
            self.assertTrue(self.lease.is_alive())
        self.assertAlmostEqual(self.lease.deadline, self.deadline + 6)

    async def test_an_open_release_counts_as_a_lock_at_the_deadline(self) -> None:
        self.lease.releasing.add(7)
        with patch("lockmgr._keeper.lease.now", return_value=self.deadline):
            self.assertTrue(self.lease.is_lost())
