"""The keeper's end of the socket to the program. It uses callbacks, because each task costs a turn of the event loop.

If a message to or from the program fails, the process ends, and the program treats its locks as lost.
"""

import asyncio
import json
import os
from collections.abc import Callable
from typing import Any, cast

_LINE_MESSAGES_MAX = 32
"""The program works on one line while the keeper fills the next. With longer lines, they would take turns."""


class Program(asyncio.BufferedProtocol):
    def __init__(self, receive: Callable[[dict[str, Any]], None]) -> None:
        self.receive = receive
        self.is_busy: Callable[[], bool] = lambda: False
        """Whether other requests are open, whose messages may share a line."""
        # Without it, asyncio allocates 256 KiB for each read, which the C library may map and unmap every time.
        self._buffer = bytearray(65_536)
        self._unread = b""
        self._unsent: list[object] = []

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, error: Exception | None) -> None:
        os._exit(0 if error is None or isinstance(error, ConnectionError) else 1)

    def eof_received(self) -> None:
        os._exit(0)

    def get_buffer(self, _: int) -> bytearray:
        return self._buffer

    def buffer_updated(self, size: int) -> None:
        """A line that begins with a carriage return is whole, but may be inside another one (see `Link.send`)."""
        *lines, rest = self._buffer[:size].split(b"\n")
        for line in lines:
            self._unread, _, command = (self._unread + line).rpartition(b"\r")
            self.receive(json.loads(command.decode()))
        self._unread += rest

    def post(self, **message: object) -> None:
        is_collected = self.is_busy()
        if is_collected and not self._unsent:
            asyncio.get_running_loop().call_soon(self._flush)
        self._unsent.append(message)
        if not is_collected or len(self._unsent) >= _LINE_MESSAGES_MAX:
            self._flush()

    def close(self) -> None:
        """Ends the process when all messages are written."""
        self._flush()
        self._transport.close()

    def _flush(self) -> None:
        try:
            if self._unsent and not self._transport.is_closing():
                self._transport.write(json.dumps(self._unsent).encode() + b"\n")
        except Exception as error:
            self.connection_lost(error)
        self._unsent.clear()
