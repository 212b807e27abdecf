"""A TCP relay on loopback that can fall silent, for `lockmgr.testing`. It has its own threads, so a test may block."""

import socket
from collections.abc import Callable
from contextlib import suppress
from threading import Event, Thread


class Relay:
    def __init__(self, host: str, port: int) -> None:
        self._target = (host, port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.settimeout(None)
        self._address = self._listener.getsockname()
        self._clients: set[socket.socket] = set()
        self._is_closed = False
        self.endpoint = f"127.0.0.1:{self._address[1]}"
        self.passing = Event()
        """While it is clear, nothing is passed on, and nothing is refused."""
        self.passing.set()
        self._acceptor = _start(self._accept)

    def close(self) -> None:
        self._is_closed = True
        self.passing.set()
        socket.create_connection(self._address).close()  # Closing a socket does not end its `accept`.
        self._acceptor.join()
        self._listener.close()
        _shut_down(*self._clients.copy())

    def _accept(self) -> None:
        while True:
            client, _ = self._listener.accept()
            if self._is_closed:
                return client.close()
            self._clients.add(client)
            _start(self._serve, client)

    def _serve(self, client: socket.socket) -> None:
        with suppress(OSError), client, socket.create_connection(self._target) as node:
            for side in (client, node):
                side.settimeout(None)  # The program may have set a default.
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            responses = _start(self._copy, node, client)
            self._copy(client, node)
            responses.join()
        self._clients.discard(client)

    def _copy(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while (chunk := source.recv(65_536)) and self.passing.is_set():
                target.sendall(chunk)
        # A connection that was used in the silence ends with it. Otherwise old requests could arrive after a reset.
        self.passing.wait()
        _shut_down(source, target)


def _start(function: Callable[..., None], *sockets: socket.socket) -> Thread:
    thread = Thread(target=function, args=sockets, name="lockmgr-relay", daemon=True)
    thread.start()
    return thread


def _shut_down(*sockets: socket.socket) -> None:
    for each in sockets:
        with suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
