"""Uses a client from greenlets. Arguments: the library, and what precedes its patch (nothing, import, connect)."""

import _thread
import contextvars
import importlib
import itertools
import logging
import os
import sys
import threading
import time
import uuid
from typing import Any

sys.modules["opentelemetry"] = None  # type: ignore[assignment]  # The client works where this cannot be imported.
library, before_patch = sys.argv[1:]
green: Any = importlib.import_module(library)
native_thread = _thread.get_native_id()


def patch_after(step: str) -> None:
    if step == before_patch:
        green.monkey_patch() if library == "eventlet" else importlib.import_module("gevent.monkey").patch_all()


patch_after("nothing")
import lockmgr  # noqa: E402

patch_after("import")
observed: list[tuple[lockmgr.Observation, int]] = []
client = lockmgr.connect(
    os.environ["LOCKMGR_ENDPOINTS"],
    ttl=300,
    connect_timeout=150,
    request_timeout=150,
    observer=lambda event: observed.append((event, _thread.get_native_id())),
)
patch_after("connect")
name = uuid.uuid4().hex
logged: list[tuple[str, int]] = []
turns: list[int] = []


class Handler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        logged.append((record.getMessage(), _thread.get_native_id()))


def result_of(greenlet: Any) -> Any:
    return greenlet.wait() if library == "eventlet" else greenlet.get()


def take_turn(cancel: threading.Event | None = None) -> str:
    try:
        with client.lock(name, cancel=cancel) if cancel else client.lock(name) as lock:
            turns.append(lock.token)
            time.sleep(0.01)
            turns.append(lock.token)
        return "done"
    except lockmgr.LockError as error:
        return error.code


logging.getLogger("lockmgr").addHandler(Handler())
logging.getLogger("lockmgr").setLevel(logging.DEBUG)
with client.lock(name):
    assert take_turn() == "DEADLOCK"
    # Other greenlets are other tasks, even with a copy of the context. Their waits must let this greenlet continue.
    cancel = threading.Event()
    killed, cancelled = green.spawn(take_turn), green.spawn(take_turn, cancel)
    others = [green.spawn(contextvars.copy_context().run, take_turn) for _ in range(5)]
    while not any("number 7 in line" in text for text, _ in logged):
        time.sleep(0.01)
    killed.kill()
    cancel.set()
    assert result_of(cancelled) == "ABORTED"
assert [result_of(other) for other in others] == ["done"] * 5
assert turns == sorted(turns) and len(set(turns)) == 5, turns
assert {thread for _, thread in logged} == {native_thread}

with client.lock(name) as outer:
    entry = result_of(green.spawn(client.acquire, name, within=outer, wait=0))
    assert (entry.token, entry.release(), outer.state) == (outer.token, "released", "held")

tried = client.lock(name)(lambda: green.spawn(client.try_acquire, name))()
assert result_of(tried) is None, "a decorator holds the lock for a returned greenlet"

with client.observe(name + "-election") as leaders:
    observer = green.spawn(lambda: [leader and leader.value for leader in itertools.islice(leaders, 4)])
    time.sleep(0.01)
    with client.campaign(name + "-election", "a") as leadership:
        leadership.proclaim("b")
        assert client.verify(leadership.name, leadership.token)
    assert result_of(observer) == [None, "a", "b", None]

with client.lock(name) as held:
    if (child := os.fork()) == 0:
        os._exit(0 if (held.state, held.release(), client.try_acquire(name)) == ("lost", "closed", None) else 1)
    assert os.waitpid(child, 0)[1] == 0
    assert client.try_acquire(name) is None
held = client.acquire(name)
waiting = green.spawn(take_turn)
time.sleep(0)
client.close()
assert result_of(waiting) == "CLOSED"
assert {thread for _, thread in observed} == {native_thread}
ends = [event.ending if event.kind == "hold" else event.outcome for event, _ in observed]
assert (ends.count("cancelled"), ends.count("closed"), ends.count("granted")) == (3, 1, ends.count("released") + 1), (
    ends
)

started: list[int] = []
with lockmgr.create_client(os.environ["LOCKMGR_ENDPOINTS"], ttl=300, request_timeout=150) as worker:

    def consume(partition: int, _: lockmgr.Lock, stop: lockmgr.Stop) -> None:
        started.append(partition)
        stop.wait()

    sharing = green.spawn(worker.share_partitions, name, 3, consume)
    while len(started) < 3:
        time.sleep(0.01)
result_of(sharing)
print(held.state)
