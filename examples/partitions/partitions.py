"""A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md describes.

Copy share_partitions into your program. The argument is the number of partitions.
"""

import itertools
import logging
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress

import lockmgr


def share_partitions(
    client: lockmgr.Client, group: str, count: int, work: Callable[[int, lockmgr.Lock, threading.Event], None]
) -> None:
    """Runs `work` in a thread for each partition of this worker's share, until the client closes.

    `work` must check its lock before each step, and return when the lock is lost or the event is set.
    """
    if count < 1:
        raise ValueError(f"the number of partitions must be an integer of at least 1, not {count}")
    members_lock = f"{group}/members"
    locks = [f"{group}/partitions/{partition}" for partition in range(count)]
    partitions = {name: partition for partition, name in enumerate(locks)}
    members: dict[int, str] = {}  # The number of partitions that each member has, by its token.
    mutex = threading.Lock()  # Guards the next three.
    free: set[int] = set()
    kept: dict[int, threading.Event] = {}  # Requested or held, and not told to stop.
    running: dict[int, threading.Thread] = {}  # Also those that are stopping.
    member: lockmgr.Lock | None = None

    def note(event: lockmgr.LockEvent) -> None:
        if event.kind in ("present", "granted"):
            if event.lock == members_lock:
                members[event.token] = event.text
            elif event.lock in partitions:
                free.discard(partitions[event.lock])
        elif event.kind in ("released", "expired", "revoked", "forced", "available", "unqueued"):
            if event.lock == members_lock:
                members.pop(event.token, None)
            elif event.lock in partitions:
                free.add(partitions[event.lock])

    def own(partition: int, stop: threading.Event) -> None:
        has_begun = is_busy = False
        try:
            with client.lock(locks[partition], wait=0) as lock:
                has_begun = True
                work(partition, lock, stop)
        except Exception as error:
            is_busy = not has_begun and isinstance(error, lockmgr.LockedError | lockmgr.LockDelayedError)
            if not is_busy and not isinstance(error, lockmgr.LostError | lockmgr.ClosedError):
                logging.getLogger(__name__).exception("%s failed:", locks[partition])
        finally:
            if not is_busy:  # Otherwise the watch reports when it is free.
                stop.wait(1)  # Paces the retries.
            with mutex:
                if not is_busy and not has_begun:  # No event follows a failed request.
                    free.add(partition)
                kept.pop(partition, None)
                del running[partition]

    def keep_at_most(share: int) -> None:
        while len(kept) > share:
            _, stop = kept.popitem()
            stop.set()

    def balance(token: int) -> None:
        if token not in members:  # The watch is behind.
            return
        older = [theirs for other, theirs in members.items() if other < token]
        if different := set(older) - {str(count)}:
            raise ValueError(f"the group {group} has {different.pop()} partitions, not {count}")
        share = math.ceil((count - len(older)) / len(members))
        keep_at_most(share)
        candidates = (partition for partition in free if partition not in running)
        for partition in list(itertools.islice(candidates, share - len(kept))):
            free.remove(partition)
            kept[partition] = threading.Event()
            thread = threading.Thread(target=own, args=(partition, kept[partition]))
            thread.start()
            running[partition] = thread

    try:
        while True:
            members.clear()
            with mutex:
                free.update(range(count))
            with suppress(lockmgr.RevisionGoneError), client.watch(prefix=f"{group}/") as events:
                while True:
                    due = time.monotonic() + 0.1
                    while (remaining := due - time.monotonic()) > 0 and events.wait(remaining):
                        with mutex:
                            note(next(events))
                    if member is None or member.lost:
                        if member is not None:
                            member.release()
                        member = client.acquire(members_lock, shared=True, metadata=str(count))
                    with mutex:
                        balance(member.token)
    except StopIteration, lockmgr.ClosedError:
        pass  # Closing the client ends the watch.
    finally:
        with mutex:
            keep_at_most(0)
            threads = list(running.values())
        if member is not None:
            member.release()
        for thread in threads:
            thread.join()


def consume(partition: int, lock: lockmgr.Lock, stop: threading.Event) -> None:
    # With a separate line end, the lines of two threads could mix.
    print(f"partition {partition}: started with token {lock.token}\n", end="", flush=True)
    while not lock.lost and not stop.is_set():
        # Do one short step of the real work here, and send the token with its writes.
        time.sleep(1)
    print(f"partition {partition}: stopped with token {lock.token}\n", end="", flush=True)


def main() -> None:
    with lockmgr.connect(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090")) as client:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: client.close())
        share_partitions(client, "orders", int(sys.argv[1]) if len(sys.argv) > 1 else 4, consume)


if __name__ == "__main__":
    main()
