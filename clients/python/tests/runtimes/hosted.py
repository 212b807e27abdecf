"""Takes a lock, and prints the program of its keeper, or the error."""

import os
import uuid

import psutil

import lockmgr

try:
    with lockmgr.connect(os.environ["LOCKMGR_ENDPOINTS"], ttl=300, connect_timeout=150) as client:
        [keeper] = psutil.Process().children()
        print(client.acquire(uuid.uuid4().hex).state, os.path.realpath(keeper.cmdline()[0]), flush=True)
except lockmgr.LockError as error:
    print(error, flush=True)
