"""Starts a keeper process, with a socket to it and the memory that it shares.

`subprocess` would not do: the `Popen` of gevent and eventlet only works in their hub, and not in a native thread.

The keeper runs on `sys.executable`, or in an embedding host such as uWSGI on `bin/python3.N` of the environment. It
uses the program's module path, but runs no `sitecustomize` or `.pth` files, so agents do not load in it. It ignores
Ctrl-C and SIGTERM, pauses while the program is stopped, and exits when the program is killed. If the keeper itself is
killed, locks are lost, waits fail with INTERNAL, and the next request starts a new one.
"""

import _socket
import errno
import os
import re
import shutil
import signal
import sys
import tempfile
from contextlib import closing, suppress
from importlib.util import find_spec
from pathlib import Path
from typing import IO

from ._deadlines import Deadlines
from ._errors import LockError

if os.name == "posix":
    import posix

_MFD_CLOEXEC = 1
_KEEPER = "lockmgr._keeper"
_PACKAGES = ("lockmgr", "grpc", "google.protobuf", "psutil", "typing_extensions")


class KeeperProcess:
    def __init__(self) -> None:
        if os.name != "posix":
            raise LockError("UNSUPPORTED", "lockmgr needs a POSIX system")
        self.interpreter = _interpreter()
        self._is_reaped = False
        try:
            self._start()
        except OSError as error:
            raise LockError("INTERNAL", f"cannot start the keeper process ({self.interpreter}): {error}") from error

    def _start(self) -> None:
        _open_standard_streams()
        self.socket, other_end = _socket.socketpair()
        self.socket.settimeout(None)  # The program may have set a default timeout.
        try:
            with closing(other_end), _new_memory() as memory:
                self.deadlines = Deadlines(memory.fileno())
                self._pid = _spawn(self.interpreter, other_end.fileno(), memory.fileno())
        except BaseException:
            self.socket.close()
            raise

    def wait(self) -> str:
        """Blocks the thread until the process has ended, and says how."""
        try:
            return f"ended with status {os.waitstatus_to_exitcode(posix.waitpid(self._pid, 0)[1])}"
        except ChildProcessError:  # gevent and the master of gunicorn reap all children.
            return "ended"
        finally:
            self._is_reaped = True

    def kill(self) -> None:
        if not self._is_reaped:
            with suppress(ProcessLookupError):
                os.kill(self._pid, signal.SIGKILL)


def _open_standard_streams() -> None:
    """A daemon may have closed them. Its output would go into the socket or the memory that got their number."""
    for descriptor in range(3):
        try:
            os.fstat(descriptor)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)


def _interpreter() -> str:
    """In a host that embeds Python, `sys.executable` is the host (uWSGI), or any Python in the PATH (mod_wsgi)."""
    if getattr(sys, "frozen", False):
        remedy = "run it with a Python interpreter in sys.executable, and with lockmgr installed as a package"
        raise LockError("UNSUPPORTED", f"a frozen program cannot start the keeper process of lockmgr: {remedy}")
    version = f"{sys.version_info.major}.{sys.version_info.minor}"
    program = f"{'pypy' if sys.implementation.name == 'pypy' else 'python'}{version}{sys.abiflags}"
    installed = [os.path.join(prefix, "bin", program) for prefix in (sys.exec_prefix, sys.base_exec_prefix)]
    named = shutil.which(sys.executable or "") or ""
    match = re.search(r"(?:python|pypy)(\d\.\d+)?", os.path.basename(named and os.path.realpath(named)), re.IGNORECASE)
    given = [named] if match and match[1] in (None, version) else []
    # Only the command line of an interpreter fills `orig_argv`.
    for candidate in given + installed if sys.orig_argv else installed + given:
        if shutil.which(candidate):
            return candidate
    raise LockError(
        "UNSUPPORTED",
        f"lockmgr needs an interpreter for its keeper process, but {sys.executable!r} is not Python {version}, and "
        f"{installed[0]} does not exist: set sys.executable to the path of {program} before you connect",
    )


def _module_path() -> str:
    """That of the program, and the folders of packages that it finds by an import hook, as in an editable install."""
    folders = [*map(str, sys.path)]
    for name in _PACKAGES:
        with suppress(ImportError, ValueError, IndexError):  # The keeper reports a package that is missing.
            if (spec := find_spec(name)) and spec.origin and spec.has_location:
                depth = name.count(".") + (spec.submodule_search_locations is not None)
                folders.append(str(Path(spec.origin).parents[depth]))
    return os.pathsep.join(dict.fromkeys(folders))


def _spawn(interpreter: str, link: int, memory: int) -> int:
    inherited = max(memory + 1, 3)  # Only a copy with another number is inheritable on all systems.
    return posix.posix_spawn(
        interpreter,
        # Without `site`, no agent gets into the keeper through sitecustomize, usercustomize or a .pth file.
        [interpreter, "-S", "-P", "-m", _KEEPER, str(os.getpid()), str(inherited)],
        {"GRPC_VERBOSITY": "NONE", **os.environ, "PYTHONPATH": _module_path()},
        file_actions=[
            (os.POSIX_SPAWN_DUP2, link, 0),
            (os.POSIX_SPAWN_DUP2, memory, inherited),
            (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
        ],
        # The keeper needs time to start before it can leave the session of the terminal and ignore signals.
        setsigmask=[signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGTSTP],
    )


def _memfd_create(name: str) -> int:
    """A Python that was built for an old C library, such as that of conda-forge, has no `os.memfd_create`."""
    try:
        import ctypes

        descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    except (ImportError, AttributeError) as error:
        raise OSError(errno.ENOSYS, str(error)) from None
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def _new_memory() -> IO[bytes]:
    """A file without a name. Linux needs no file system for it."""
    if sys.platform == "linux":
        try:
            return open(getattr(os, "memfd_create", _memfd_create)("lockmgr"), "r+b")
        except OSError as error:
            if error.errno in (errno.EMFILE, errno.ENFILE):
                raise
    with suppress(OSError):
        return tempfile.TemporaryFile(dir="/dev/shm")
    try:
        return tempfile.TemporaryFile()
    except OSError as error:
        raise LockError("UNSUPPORTED", f"lockmgr needs memfd_create or a writable TMPDIR: {error}") from None
