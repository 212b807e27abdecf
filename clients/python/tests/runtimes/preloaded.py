"""An application for forking servers. The master process makes the client, and holds a lock when it forks."""

import json
import os
import time
import uuid
from collections.abc import Callable
from pathlib import Path

import lockmgr

name = uuid.uuid4().hex
client = lockmgr.connect(os.environ["LOCKMGR_ENDPOINTS"], ttl=300, connect_timeout=150, request_timeout=150)
of_master = client.acquire(name)


def work() -> str:
    inherited = [of_master.state, of_master.release(), client.try_acquire(name) is None]
    with client.lock(name + "-work") as lock:
        entered = time.monotonic()
        time.sleep(0.02)
        return json.dumps({"inherited": inherited, "token": lock.token, "span": [entered, time.monotonic()]})


def web(_: object, start_response: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    body = work()
    start_response("200 OK", [])
    return [body.encode()]


if folder := os.environ.get("TEST_CELERY_FOLDER", ""):
    import psutil
    from celery import Celery, signals

    def lock_at_the_end(**_: object) -> None:
        Path(folder, f"{os.getpid()}.state").write_text(client.acquire(uuid.uuid4().hex).state)

    def count_keepers(**_: object) -> None:
        Path(folder, f"{os.getpid()}.keepers").write_text(str(len(psutil.Process().children())))

    def save(number: int) -> None:
        Path(folder, f"{number}.part").write_text(work())
        signals.worker_process_shutdown.connect(count_keepers)  # after the receiver of the client
        Path(folder, f"{number}.part").rename(Path(folder, f"{number}.json"))

    signals.worker_process_shutdown.connect(lock_at_the_end)
    queue = os.path.join(folder, "queue")
    os.mkdir(queue)
    app = Celery(broker="filesystem://")
    app.conf.broker_transport_options = {"data_folder_in": queue, "data_folder_out": queue, "control_folder": folder}
    task = app.task(save)
    for number in range(4):
        task.delay(number)
