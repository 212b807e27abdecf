"""The server and the command line of lockmgr, with their own Node.js."""

import os
import sys
from pathlib import Path
from typing import NoReturn

__all__ = ["program"]


def program() -> str:
    """Returns the absolute path of the program `lockmgr`."""
    return str(Path(__file__).absolute().parent / "server/bin/lockmgr")


def _main() -> NoReturn:
    """Replaces this process, so that signals, exit codes and the parent process are those of the program."""
    environment = dict(os.environb)
    # In the C locale, Python sets LC_CTYPE (PEP 538), which the command of `lockmgr run` would inherit. Only Linux
    # shows the original value.
    if os.access(original := Path("/proc/self/environ"), os.R_OK):
        environment.pop(b"LC_CTYPE", None)
        for variable in original.read_bytes().split(b"\0"):
            if variable.startswith(b"LC_CTYPE="):
                environment[b"LC_CTYPE"] = variable.partition(b"=")[2]
    os.execve(program(), [program(), *sys.argv[1:]], environment)
