"""A replica that works only while it leads. Its argument is its address."""

import os
import signal
import sys

import lockmgr


def schedule(leadership: lockmgr.Leadership, stop: lockmgr.Stop) -> None:
    print(f"leads with token {leadership.token}", flush=True)
    while not stop.is_set():
        # Do one short step of the leader's work here, and send the token with its writes.
        stop.wait(0.2)
    print("has stopped leading", flush=True)


with lockmgr.connect(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090")) as client:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: client.close())
    client.run_as_leader("scheduler", schedule, value=sys.argv[1])
