"""Runs a program of examples/unique-job for Celery, with work that the test controls. stage.ts has the protocol."""

import importlib
import os
import sys
import urllib.request
from pathlib import Path
from typing import Any

from celery import signals

path, role = Path(sys.argv[1]), sys.argv[2]
sys.path.insert(0, str(path.parent))
program: Any = importlib.import_module(path.stem)
last: dict[str, Any] = {}


def say(line: str) -> None:
    """One write, because the processes of a worker share their output."""
    os.write(1, f"{line}\n".encode())


def work(name: str, *_: object) -> None:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    order = direct.open(f"{os.environ['WORK_URL']}/{name}/{os.getpid()}").read()
    if order == b"throw":
        raise RuntimeError("the work has failed")
    if order == b"enqueue":
        say(f"successor of {name}: {program.enqueue(name, 0)}")


@signals.task_postrun.connect
def ended(task_id: str, args: list[str], state: str, **_: object) -> None:
    words = {"SUCCESS": "completed", "FAILURE": "failed"}
    if state in words:
        listed = program.app.AsyncResult(task_id).state
        # Two deliveries of a task share one record. A postponed one may overwrite it, until it ends too.
        say(f"ended {args[0]}: {words[state] if listed in (state, 'RETRY') else f'listed as {listed}'}")


@signals.after_task_publish.connect
def published(headers: dict[str, str], body: list[object], **_: object) -> None:
    last.update(name=headers["task"], task_id=headers["id"], args=body[0])


def execute(command: str, name: str = "", seconds: str = "") -> str:
    if command == "enqueue":
        return str(program.enqueue(name, 0, float(seconds)))
    if command == "repeat":
        program.app.send_task(**last)
        return "repeated"
    program.app.control.purge()
    return "removed"


if role == "worker":
    program.work = work
    program.start_worker()
else:
    for line in sys.stdin:
        try:
            say(execute(*line.split()))
        except Exception as error:
            say(f"error {getattr(error, 'code', type(error).__name__)}")
