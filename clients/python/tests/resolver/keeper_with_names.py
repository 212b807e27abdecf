"""A keeper with the names in the JSON file TEST_NAMES, after TEST_NAMES_DELAY seconds. Other names do not exist.

With TEST_NAMES_IN_TURN, each look-up returns only the next address of the name.
"""

import itertools
import json
import os
import runpy
import socket
import time
from pathlib import Path
from typing import Any

look_up = socket.getaddrinfo
turns = itertools.count()


def look_up_in_file(host: str, *args: Any, **options: Any) -> Any:
    time.sleep(float(os.environ.get("TEST_NAMES_DELAY", 0)))
    addresses = json.loads(Path(os.environ["TEST_NAMES"]).read_text()).get(host)
    if not addresses:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    if "TEST_NAMES_IN_TURN" in os.environ:
        addresses = [addresses[next(turns) % len(addresses)]]
    return [entry for address in addresses for entry in look_up(address, *args, **options)]


socket.getaddrinfo = look_up_in_file  # type: ignore[assignment]
runpy.run_module("lockmgr._keeper", run_name="__main__")
