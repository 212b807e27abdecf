"""Starts the keeper, and connects its parts.

The keeper shares the fate of the program. It pauses while the program is stopped. It ends when the program is killed,
without releasing anything: writes of the program may still be on their way, so its locks must expire.
"""

import asyncio
import gc
import logging
import os
import signal
import socket
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import psutil

from .._clock import EventLoop
from .._deadlines import Deadlines
from .._options import Settings
from .program import Program
from .requests import Requests
from .session import Session
from .tasks import logger

_DESCRIPTORS = "/proc/self/fd" if sys.platform == "linux" else "/dev/fd"


class LogForwarder(logging.Handler):
    def __init__(self, post: Callable[..., None]) -> None:
        super().__init__()
        self._post = post

    def emit(self, record: logging.LogRecord) -> None:
        with suppress(MemoryError):
            self._post(type="log", level=record.levelno, text=record.getMessage())


def follow(program: psutil.Process) -> None:
    """Returns only when the program runs. Blocks the event loop on purpose."""
    with suppress(psutil.NoSuchProcess):
        while program.is_running() and (status := program.status()) != psutil.STATUS_ZOMBIE:
            if status not in (psutil.STATUS_STOPPED, psutil.STATUS_TRACING_STOP):
                return
            time.sleep(0.02)
    os._exit(0)


async def main(process: psutil.Process, deadlines: Deadlines) -> None:
    def begin(settings: dict[str, Any]) -> None:
        session = Session(Settings(**settings), process.pid, deadlines, tasks, lambda: follow(process))
        requests = Requests(session, tasks, program.post)
        program.receive, program.is_busy = requests.submit, requests.is_busy
        session.dialer.begin_search()
        tasks.create_task(close_after(requests))

    async def close_after(requests: Requests) -> None:
        await requests.until_closed()
        program.close()

    program = Program(begin)
    logger.addHandler(LogForwarder(program.post))
    logger.setLevel(logging.DEBUG)
    async with asyncio.TaskGroup() as tasks:
        await asyncio.get_running_loop().create_connection(lambda: program, sock=socket.socket(fileno=0))
        await asyncio.Future()


os.setsid()
# A service manager signals all processes of a service, and the program needs its locks until it has shut down.
for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
    signal.signal(number, signal.SIG_IGN)
# A listening socket or a pipe that the program has closed must not stay open here.
for descriptor in {*map(int, os.listdir(_DESCRIPTORS))} - {0, 1, 2, int(sys.argv[2])}:
    with suppress(OSError):
        if os.get_inheritable(descriptor):
            os.close(descriptor)
# The settings say which endpoints use a proxy. gRPC would overrule them with these variables.
for variable in ("no_grpc_proxy", "no_proxy", "GRPC_ADDRESS_HTTP_PROXY"):
    os.environ.pop(variable, None)
# By default, the objects of a single batch start a collection, although reference counts free them soon after.
gc.freeze()
gc.set_threshold(10_000)
with suppress(psutil.NoSuchProcess), asyncio.Runner(loop_factory=EventLoop) as runner:
    runner.run(main(psutil.Process(int(sys.argv[1])), Deadlines(int(sys.argv[2]))))
