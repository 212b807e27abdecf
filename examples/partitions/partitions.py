"""A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md describes.

Its argument is the number of partitions.
"""

import os
import signal
import sys
import time

import lockmgr


def consume(partition: int, lock: lockmgr.Lock, stop: lockmgr.Stop) -> None:
    # With a separate line end, the lines of two threads could mix.
    print(f"partition {partition}: started with token {lock.token}\n", end="", flush=True)
    while not stop.is_set():
        # Do one short step of the real work here, and send the token with its writes.
        time.sleep(1)
    print(f"partition {partition}: stopped with token {lock.token}\n", end="", flush=True)


with lockmgr.connect(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090")) as client:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: client.close())
    client.share_partitions("orders", int(sys.argv[1]) if len(sys.argv) > 1 else 4, consume)
