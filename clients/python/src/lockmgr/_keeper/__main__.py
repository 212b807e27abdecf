"""The keeper's link to the program: reads commands, and sends results and log records.

The keeper shares the fate of the program. It pauses while the program is stopped. It ends when the program is killed,
without releasing anything: writes of the program may still be on their way, so its locks must expire.
"""

import asyncio
import gc
import json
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
from .requests import Requests
from .session import Session
from .tasks import logger

_DESCRIPTORS = "/proc/self/fd" if sys.platform == "linux" else "/dev/fd"
_LINE_MESSAGES_MAX = 32
"""The program works on one line while the keeper fills the next. With longer lines, they would take turns."""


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


async def main(program: psutil.Process, deadlines: Deadlines) -> None:
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=0), limit=1 << 20)
    unsent, posted = list[object](), asyncio.Event()

    def post(**message: object) -> None:
        unsent.append(message)
        posted.set()
        if len(unsent) >= _LINE_MESSAGES_MAX:
            flush()

    def flush() -> None:
        if unsent:
            writer.write(json.dumps(unsent).encode() + b"\n")
        unsent.clear()
        posted.clear()

    async def write_messages() -> None:
        while await posted.wait():
            flush()

    async def read() -> Any:
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            return json.loads(await reader.readuntil())
        os._exit(0)

    logger.addHandler(LogForwarder(post))
    logger.setLevel(logging.DEBUG)
    settings = Settings(**await read())
    # If a message to or from the program fails, the process ends, and the program treats its locks as lost.
    async with asyncio.TaskGroup() as tasks:
        session = Session(settings, program.pid, deadlines, tasks, lambda: follow(program))
        requests = Requests(session, tasks, post)
        session.dialer.begin_search()
        tasks.create_task(requests.serve(read))
        tasks.create_task(write_messages())
        await requests.until_closed()
        flush()
        writer.transport.set_write_buffer_limits(0)
        with suppress(ConnectionError):
            await writer.drain()
        os._exit(0)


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
