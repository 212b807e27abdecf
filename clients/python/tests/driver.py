"""Runs the commands of the scenarios in test/interop/clients with the Python client.

Each command runs in its own thread with the blocking client, or with the argument `asyncio` in its own task.
"""

import asyncio
import contextvars
import ctypes
import json
import logging
import os
import re
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from queue import SimpleQueue
from threading import Event, Thread
from typing import Any

import lockmgr

Json = dict[str, Any]


def options(command: Json, names: str) -> Json:
    """Converts fields such as `lockDelayMs` into arguments such as `lock_delay`."""
    return {
        name: value / 1000 if key.endswith("Ms") else value
        for key, value in command.items()
        for name in names.split()
        if key.removesuffix("Ms").lower() == name.replace("_", "")
    }


def fields(source: object, names: str) -> Json:
    """Converts attributes such as `lease_id` into fields such as `leaseId`."""
    return {re.sub("_(.)", lambda match: match[1].upper(), name): getattr(source, name) for name in names.split()}


def connect_options(command: Json) -> Json:
    files = options(command, "ca_file cert_file key_file")
    known = "endpoints profile owner ttl request_timeout token token_file follow_leader close_timeout close_at_once"
    known += " reentrant"
    given = options(command, known if command.get("isLazy") else f"{known} connect_timeout")
    if command.get("hasObserver"):
        given["observer"] = observer_for(command)
    return {"tls": lockmgr.Tls(**files) if files else False, **given}


observations: SimpleQueue[lockmgr.Observation] = SimpleQueue()


def observer_for(command: Json) -> lockmgr.Observer:
    def observe(event: lockmgr.Observation) -> None:
        observations.put(event)
        time.sleep(command.pop("observerMs", 0) / 1000)
        if command.get("observerThrows"):
            raise SystemExit("a broken callback")

    return observe


def observed(count: int) -> Json:
    events = [observations.get() for _ in range(count)]
    events += [observations.get() for _ in range(observations.qsize())]
    return {
        "observed": [
            fields(event, f"kind names mode {'ending' if event.kind == 'hold' else 'outcome'}")
            | {"durationMs": event.duration * 1000}
            for event in events
        ]
    }


class JobFailed(Exception):
    """Ends the blocks in `failing`."""


class BrokenHandler(logging.Handler):
    """Besides the observer, log handlers are the only callbacks of the client."""

    def emit(self, record: logging.LogRecord) -> None:
        raise SystemExit("a broken callback")


class Disconnections(logging.Filter):
    """The client reports them as warnings."""

    count = 0

    def filter(self, record: logging.LogRecord) -> bool:
        self.count += record.levelno == logging.WARNING and record.getMessage().startswith("not connected")
        if record.levelno >= logging.WARNING:
            warnings.put(record.getMessage())
        return True


warnings: SimpleQueue[str] = SimpleQueue()
logging.getLogger("lockmgr").addFilter(disconnections := Disconnections())
unawaited: set[int] = set()
"""The locks that may still be lost after their blocks."""
failing: set[int] = set()


def lock_options(command: Json) -> Json:
    if command.get("waitForRelease") is False:
        unawaited.add(command["id"])
    if command.get("hasBrokenCallbacks"):
        logging.getLogger("lockmgr").addHandler(BrokenHandler())
        logging.getLogger("lockmgr").setLevel(logging.DEBUG)
    names = [one if isinstance(one, str) else lockmgr.Demand(**one) for one in command["names"]]
    known = "shared limit permits wait priority lock_delay hold_at_least hold_at_most metadata wait_for_release"
    return {"names": names, **options(command, f"{known} reentrant ticket within record_result")}


def campaign_options(command: Json) -> Json:
    return options(command, "name value wait priority hold_at_least hold_at_most within")


def watch_options(command: Json) -> Json:
    return {"lock": command.get("name"), **options(command, "prefix lease_id after_revision")}


def shown(result: object) -> Json:
    match result:
        case lockmgr.LockEvent():
            return {"event": fields(result, "kind lock owner lease_id token text queue_length revision resume_after")}
        case lockmgr.Leader() | None:
            return {"leader": result and fields(result, "owner lease_id token value")}
        case lockmgr.LockInfo():
            holders = [fields(holder, "owner lease_id token mode permits metadata") for holder in result.holders]
            delays = [fields(delay, "owner token") for delay in result.delays]
            return {"holders": holders, "delays": delays, **fields(result, "queue_length limit")}
        case lockmgr.Verdict():
            return {"current": result.current, **({"holder": result.holder.owner} if result.holder else {})}
        case lockmgr.LockError():
            details = {key: value for key in ("reason", "holder") if (value := result.details.get(key))}
            return {"error": result.code, "message": result.message, **details}
        case lockmgr.YieldRequest():
            return {"yielding": {**fields(result, "lock reason"), "graceMs": round(result.grace * 1000)}}
        case "ended":
            return {"ended": True}
    raise ValueError(f"unknown result {result}")


def loss(command: Json, lock: lockmgr.Lock | lockmgr.AsyncLock) -> Json:
    try:
        if command.get("withMessage"):
            lock.raise_if_lost()
    except lockmgr.LockError as error:
        return {"reason": lock.loss_reason, "message": error.message}
    return {"reason": lock.loss_reason}


@contextmanager
def traced(command: Json) -> Iterator[None]:
    if "traceparent" not in command:
        yield
        return
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    with trace.use_span(trace.get_current_span(TraceContextTextMapPropagator().extract(command))):
        yield


def keep_busy(command: Json) -> None:
    ctypes.PyDLL(None).usleep(command["ms"] * 1000)  # PyDLL keeps the GIL during the call.


def write(command: Json, response: Json) -> None:
    os.write(1, json.dumps({"id": command["id"], **response}).encode() + b"\n")


@dataclass
class Run:
    partition: int
    token: int
    stop: lockmgr.Stop | lockmgr.AsyncStop
    has_ended: bool = False


class Loop:
    """The behaviour and the runs of a `lead` or `share` command."""

    def __init__(self, command: Json) -> None:
        self.behaviour = command
        self.runs: list[Run] = []

    @contextmanager
    def running(self, run: Run) -> Iterator[None]:
        self.runs.append(run)
        try:
            yield
        finally:
            run.has_ended = True

    def returns_early(self, partition: int) -> bool:
        if partition in self.behaviour.get("fails", ()):
            raise JobFailed("broken work")
        return bool(self.behaviour.get("returns"))

    def shown(self) -> Json:
        runs = self.runs.copy()
        return {"runs": [fields(run, "partition token has_ended") | {"mustStop": run.stop.is_set()} for run in runs]}


loops: dict[int, Loop] = {}


def read_command(line: str) -> Json:
    """Adds a loop immediately, because the next command may refer to it."""
    command: Json = json.loads(line)
    if command["op"] in ("lead", "share"):
        loops[command["id"]] = Loop(command)
    return command


class Threads:
    client: lockmgr.Client

    def __init__(self) -> None:
        self.cancels: dict[int, Event] = {}
        self.locks: dict[int, lockmgr.Lock] = {}
        self.blocks: dict[int, tuple[SimpleQueue[Json | None], Future[Json]]] = {}
        """A block runs the commands in its queue, and None ends it."""
        self.watches: dict[int, lockmgr.Watch[Any]] = {}
        self.followers: dict[int, SimpleQueue[Json]] = {}
        """The thread of a plain acquire waits here for a command that comes `after` it."""

    def run(self) -> None:
        for command in map(read_command, sys.stdin):
            self.cancels[command["id"]] = Event()
            if "inside" in command:
                self.blocks[command["inside"]][0].put(command)
            elif "after" in command:
                self.followers[command["after"]].put(command)
            else:
                Thread(target=self.begin, args=[command]).start()

    def begin(self, command: Json) -> None:
        if not command.get("isPlain"):
            return self.respond(command)
        follower = self.followers[command["id"]] = SimpleQueue()
        self.respond(command)
        self.begin(follower.get())

    def respond(self, command: Json) -> None:
        try:
            with traced(command):
                response = self.execute(command)
        except lockmgr.LockError as error:
            response = shown(error)
        if command["id"] in self.blocks:
            self.blocks[command["id"]][1].set_result(response)
        else:
            write(command, response)

    def run_workers(self, command: Json) -> None:
        def work(name: str) -> None:
            with self.client.lock(name):
                pass

        if workers := command.get("workers"):
            with ThreadPoolExecutor(workers["count"]) as pool:
                names = [workers["name"]] * workers["count"]
                for future in [pool.submit(contextvars.copy_context().run, work, name) for name in names]:
                    future.result()

    def work(self, number: int, partition: int, lock: lockmgr.Lock, stop: lockmgr.Stop) -> None:
        loop, self.locks[number] = loops[number], lock
        with loop.running(Run(partition, lock.token, stop)):
            while not stop.is_set():
                if loop.returns_early(partition):
                    return
                stop.wait(0.02)
            while loop.behaviour.get("lingers"):
                time.sleep(0.02)

    def execute(self, command: Json) -> Json:
        number = command["id"]
        if "within" in command:
            command["within"] = self.locks[command["within"]]
        match command["op"]:
            case "connect" if command.get("isLazy"):
                self.client = lockmgr.create_client(**connect_options(command))
            case "connect":
                self.client = lockmgr.connect(**connect_options(command))
            case "lock" if command.get("isPlain"):
                self.locks[number] = self.client.acquire(cancel=self.cancels[number], **lock_options(command))
                return {"token": self.locks[number].token}
            case "lock":
                with (
                    suppress(JobFailed),
                    self.client.lock(cancel=self.cancels[number], **lock_options(command)) as outer,
                    self.client.lock(command["nested"]) if "nested" in command else nullcontext(outer) as lock,
                ):
                    self.run_workers(command)
                    self.locks[number], self.blocks[number] = lock, (SimpleQueue(), Future())
                    write(command, {"token": lock.token})
                    while inner := self.blocks[number][0].get():
                        if inner.get("isWorker"):
                            Thread(target=contextvars.copy_context().run, args=[self.begin, inner]).start()
                        else:
                            self.respond(inner)
                    if number in failing:
                        raise JobFailed("secret")
            case "detach":
                given = {"ttl": command["forMs"] / 1000, **lock_options(command)}
                return {"ticket": self.client.acquire_detached(cancel=self.cancels[number], **given)}
            case "releaseTicket":
                self.client.release_ticket(command["ticket"])
            case "unlock" if command["lock"] not in self.blocks:
                self.locks[command["lock"]].release()
            case "unlock":
                steps, left = self.blocks[command["lock"]]
                if command.get("throws"):
                    failing.add(command["lock"])
                steps.put(None)
                return left.result()
            case "cancel":
                self.cancels[command["lock"]].set()
            case "state":
                return {"held": self.locks[command["lock"]].state in ("held", "at-risk")}
            case "atRisk":
                self.locks[command["lock"]].wait_at_risk()
            case "lost":
                self.locks[command["lock"]].wait_lost()
                while command["lock"] in unawaited and not self.locks[command["lock"]].lost:
                    time.sleep(0.01)
                return loss(command, self.locks[command["lock"]])
            case "disconnections":
                return {"disconnections": disconnections.count}
            case "warnings":
                return {"warnings": [warnings.get() for _ in range(warnings.qsize())]}
            case "observed":
                return observed(command["count"])
            case "asked":
                return shown(self.locks[command["lock"]].wait_yield_asked() or "ended")
            case "campaign":
                self.locks[number] = self.client.campaign(cancel=self.cancels[number], **campaign_options(command))
                self.run_workers(command)
                return {"token": self.locks[number].token}
            case "lead":
                given = campaign_options(command)
                self.client.run_as_leader(work=partial(self.work, number, 0), cancel=self.cancels[number], **given)
            case "share":
                given = options(command, "group count")
                self.client.share_partitions(work=partial(self.work, number), cancel=self.cancels[number], **given)
            case "behave":
                loops[command["lock"]].behaviour = command
            case "runs":
                return loops[command["lock"]].shown()
            case "proclaim":
                self.locks[command["lock"]].proclaim(command["value"])
            case "resign":
                leadership = self.locks[command["lock"]]
                assert isinstance(leadership, lockmgr.Leadership)
                leadership.resign()
            case "watch":
                self.watches[number] = self.client.watch(**watch_options(command))
            case "observe":
                self.watches[number] = self.client.observe(command["name"])
            case "next":
                return shown(next(self.watches[command["watch"]], "ended"))
            case "stop":
                self.watches[command["watch"]].close()
            case "check":
                return shown(self.client.check(command["name"]))
            case "verify":
                return shown(self.client.verify(command["name"], command["token"]))
            case "block":
                keep_busy(command)
            case "close":
                self.client.close()
            case unknown:
                raise ValueError(f"unknown op {unknown}")
        return {}


class Tasks:
    client: lockmgr.AsyncClient
    group: asyncio.TaskGroup

    def __init__(self) -> None:
        self.tasks: dict[int, asyncio.Task[None]] = {}
        self.results: dict[int, asyncio.Future[Json]] = {}
        self.locks: dict[int, lockmgr.AsyncLock] = {}
        self.blocks: dict[int, asyncio.Queue[Json | None]] = {}
        """A block runs the commands in its queue, and None ends it."""
        self.watches: dict[int, lockmgr.AsyncWatch[Any]] = {}
        self.followers: dict[int, asyncio.Future[Json]] = {}
        """The task of a plain acquire waits here for a command that comes `after` it."""

    async def run(self) -> None:
        async with asyncio.TaskGroup() as self.group:
            while line := await asyncio.to_thread(sys.stdin.readline):
                command = read_command(line)
                if "inside" in command:
                    self.blocks[command["inside"]].put_nowait(command)
                elif "after" in command:
                    self.tasks[command["id"]] = self.tasks[command["after"]]
                    self.followers[command["after"]].set_result(command)
                else:
                    self.tasks[command["id"]] = self.group.create_task(self.begin(command))
            os._exit(0)

    async def begin(self, command: Json) -> None:
        if not command.get("isPlain"):
            return await self.respond(command)
        follower = self.followers[command["id"]] = asyncio.Future()
        await self.respond(command)
        await self.begin(await follower)

    async def respond(self, command: Json) -> None:
        result = self.results[command["id"]] = asyncio.Future()
        try:
            with traced(command):
                response = await self.execute(command)
        except lockmgr.LockError as error:
            response = shown(error)
        except JobFailed:
            response = {}
        except asyncio.CancelledError:
            response = {} if command["id"] in loops else {"error": "ABORTED"}
        if command["id"] not in self.blocks:
            write(command, response)
        result.set_result(response)

    async def run_workers(self, command: Json) -> None:
        async def work(name: str) -> None:
            async with self.client.lock(name):
                pass

        if workers := command.get("workers"):
            await asyncio.gather(*(work(workers["name"]) for _ in range(workers["count"])))

    async def stay_in_block(self, steps: asyncio.Queue[Json | None]) -> None:
        while True:
            with suppress(asyncio.CancelledError):  # A loss cancels the block, but only the scenario ends it.
                while inner := await steps.get():
                    if inner.get("isWorker"):
                        self.tasks[inner["id"]] = self.group.create_task(self.begin(inner))
                    else:
                        await self.respond(inner)
                return

    async def work(self, number: int, partition: int, lock: lockmgr.AsyncLock, stop: lockmgr.AsyncStop) -> None:
        loop, self.locks[number] = loops[number], lock
        with loop.running(Run(partition, lock.token, stop)):
            while not stop.is_set() or loop.behaviour.get("lingers"):
                try:
                    if stop.is_set():
                        await asyncio.sleep(0.02)
                    elif loop.returns_early(partition):
                        return
                    else:
                        await stop.wait(0.02)
                except asyncio.CancelledError:  # A loss cancels the block, but only the scenario ends its lingering.
                    if not loop.behaviour.get("lingers"):
                        raise

    async def execute(self, command: Json) -> Json:
        number = command["id"]
        if "within" in command:
            command["within"] = self.locks[command["within"]]
        match command["op"]:
            case "connect" if command.get("isLazy"):
                self.client = lockmgr.create_async_client(**connect_options(command))
            case "connect":
                self.client = await lockmgr.connect_async(**connect_options(command))
            case "lock" if command.get("isPlain"):
                self.locks[number] = await self.client.acquire(**lock_options(command))
                return {"token": self.locks[number].token}
            case "lock":
                async with (
                    self.client.lock(**lock_options(command)) as outer,
                    self.client.lock(command["nested"]) if "nested" in command else nullcontext(outer) as lock,
                ):
                    await self.run_workers(command)
                    self.locks[number], self.blocks[number] = lock, asyncio.Queue()
                    write(command, {"token": lock.token})
                    await self.stay_in_block(self.blocks[number])
                    if number in failing:
                        raise JobFailed("secret")
            case "detach":
                return {
                    "ticket": await self.client.acquire_detached(ttl=command["forMs"] / 1000, **lock_options(command))
                }
            case "releaseTicket":
                await self.client.release_ticket(command["ticket"])
            case "unlock" if command["lock"] not in self.blocks:
                await self.locks[command["lock"]].release()
            case "unlock":
                if command.get("throws"):
                    failing.add(command["lock"])
                self.blocks[command["lock"]].put_nowait(None)
                return await self.results[command["lock"]]
            case "cancel":
                if command["lock"] in loops or command["lock"] not in self.locks:
                    self.tasks[command["lock"]].cancel()
            case "state":
                return {"held": self.locks[command["lock"]].state in ("held", "at-risk")}
            case "atRisk":
                await self.locks[command["lock"]].wait_at_risk()
            case "lost":
                await self.locks[command["lock"]].wait_lost()
                while command["lock"] in unawaited and not self.locks[command["lock"]].lost:
                    await asyncio.sleep(0.01)
                return loss(command, self.locks[command["lock"]])
            case "disconnections":
                return {"disconnections": disconnections.count}
            case "warnings":
                return {"warnings": [warnings.get() for _ in range(warnings.qsize())]}
            case "observed":
                return await asyncio.to_thread(observed, command["count"])
            case "asked":
                return shown(await self.locks[command["lock"]].wait_yield_asked() or "ended")
            case "campaign":
                self.locks[number] = await self.client.campaign(**campaign_options(command))
                await self.run_workers(command)
                return {"token": self.locks[number].token}
            case "lead":
                await self.client.run_as_leader(work=partial(self.work, number, 0), **campaign_options(command))
            case "share":
                await self.client.share_partitions(work=partial(self.work, number), **options(command, "group count"))
            case "behave":
                loops[command["lock"]].behaviour = command
            case "runs":
                return loops[command["lock"]].shown()
            case "proclaim":
                await self.locks[command["lock"]].proclaim(command["value"])
            case "resign":
                leadership = self.locks[command["lock"]]
                assert isinstance(leadership, lockmgr.AsyncLeadership)
                await leadership.resign()
            case "watch":
                self.watches[number] = self.client.watch(**watch_options(command))
            case "observe":
                self.watches[number] = self.client.observe(command["name"])
            case "next":
                return shown(await anext(self.watches[command["watch"]], "ended"))
            case "stop":
                self.watches[command["watch"]].close()
            case "check":
                return shown(await self.client.check(command["name"]))
            case "verify":
                return shown(await self.client.verify(command["name"], command["token"]))
            case "block":
                keep_busy(command)
            case "close":
                await self.client.close()
            case unknown:
                raise ValueError(f"unknown op {unknown}")
        return {}


if sys.argv[1:] == ["asyncio"]:
    asyncio.run(Tasks().run())
else:
    Threads().run()
os._exit(0)
