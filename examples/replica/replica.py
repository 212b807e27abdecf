"""A replica that works only while it leads. Its argument is its address.

It resigns if `lockmgr yield` asks for that, and campaigns again then and after a loss.
"""

import os
import signal
import sys

import lockmgr


def lead(client: lockmgr.Client, address: str) -> None:
    with client.campaign("scheduler", address) as leadership:
        try:
            print(f"leads with token {leadership.token}", flush=True)
            while not leadership.lost and leadership.yield_asked is None:
                # Do one short step of the leader's work here, and send leadership.token with its writes.
                leadership.wait_lost(0.2)
        finally:
            print("has stopped leading", flush=True)


def main() -> None:
    # SystemExit leaves the blocks, which resign and close the client.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit())
    with lockmgr.connect(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090")) as client:
        while True:
            try:
                lead(client, sys.argv[1])
            except lockmgr.LockError as error:
                if error.code != "LOST":
                    raise


if __name__ == "__main__":
    main()
