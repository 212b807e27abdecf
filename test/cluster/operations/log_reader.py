"""Runs a command, and copies its output through a pipe, socket or terminal.

SIGUSR1 stalls the reader, SIGUSR2 resumes it, and SIGTERM goes to the command.
"""

import os
import select
import signal
import socket
import subprocess
import sys

kind, *command = sys.argv[1:]
if kind == "terminal":
    source, sink = os.openpty()
elif kind == "socket":
    source, sink = (end.detach() for end in socket.socketpair())
else:
    source, sink = os.pipe()
os.set_blocking(sink, kind != "nonblocking-pipe")
child = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdout=sink, stderr=sink)
watched = [source]


def on_signal(number: int, _frame: object) -> None:
    stalls = number == signal.SIGUSR1
    if kind == "terminal":
        os.write(source, b"\x13" if stalls else b"\x11")  # Ctrl-S, Ctrl-Q
    else:
        watched[:] = [] if stalls else [source]
    if kind == "pipe":
        os.set_blocking(sink, True)  # As another writer of the same pipe may do.


signal.signal(signal.SIGUSR1, on_signal)
signal.signal(signal.SIGUSR2, on_signal)
signal.signal(signal.SIGTERM, lambda *_: child.terminate())
while child.poll() is None:
    if select.select(watched, [], [], 0.02)[0]:
        sys.stdout.buffer.write(os.read(source, 65536))
        sys.stdout.buffer.flush()
sys.exit(child.returncode)
