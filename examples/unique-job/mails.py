"""One job for each mailing, in a queue of Celery. A job runs at most once, and fails unless its work was done.

With a name and seconds it enqueues a job; without, it is a worker.
"""

import os
import sys
from typing import Any, NoReturn

from celery import Celery
from redis import Redis

import lockmgr

REDIS_URL = os.environ.get("REDIS_URL", "redis://localhost:6379")
UNAVAILABLE = {"UNREACHABLE", "NO_QUORUM", "OVERLOADED", "QUOTA_EXCEEDED"}
WEEK = 7 * 24 * 3600

client = lockmgr.create_client(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090"))
store = Redis.from_url(REDIS_URL)
app = Celery("mails", broker=REDIS_URL, backend=REDIS_URL)
app.conf.update(
    task_default_queue="mails",
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_redirect_stdouts=False,
    # These limit how long `delay` waits while Redis is away.
    broker_transport_options={"socket_timeout": 10, "socket_connect_timeout": 10},
    redis_socket_timeout=10,
    result_backend_transport_options={"retry_policy": {"timeout": 10}},
)


def enqueue(name: str, seconds: float, detached: float = 3600) -> str:
    try:
        ticket = client.acquire_detached(f"mails/{name}", detached, wait=0)
    except lockmgr.LockedError:
        return "already queued or running"
    try:
        send.delay(name, seconds, ticket)
    except BaseException:
        client.release_ticket(ticket)
        raise
    return "queued"


@app.task(name="send", bind=True, max_retries=None)
def send(task: Any, name: str, seconds: float, ticket: str) -> None:
    has_begun = False
    try:
        # The metadata tell a second delivery that this one is running.
        with client.lock(f"mails/{name}", ticket=ticket, metadata=ticket, record_result=True) as lock:
            has_begun = True
            work(name, seconds, lock)
            store.set(f"done:{ticket}", 1, ex=WEEK)
    except lockmgr.LockError as error:
        if has_begun:
            raise
        if error.code != "NOT_HELD":
            postpone_if_unavailable(task, name, error)
        skip_if_done(task, name, ticket)


def skip_if_done(task: Any, name: str, ticket: str) -> None:
    """A spent ticket does not say whether the work was done. The record does, once the lock is released."""
    try:
        holders = client.check(f"mails/{name}").holders
    except lockmgr.LockError as error:
        postpone_if_unavailable(task, name, error)
    if any(holder.metadata == ticket for holder in holders):
        postpone(task, name, "another delivery has its lock")
    if not store.exists(f"done:{ticket}"):
        raise RuntimeError(f"{name} is not done, and its ticket is spent")
    print(f"skips {name}: it is done", flush=True)


def postpone_if_unavailable(task: Any, name: str, error: lockmgr.LockError) -> NoReturn:
    if error.code not in UNAVAILABLE:
        raise error
    postpone(task, name, error.code)


def postpone(task: Any, name: str, reason: str) -> NoReturn:
    print(f"postpones {name}: {reason}", flush=True)
    raise task.retry(countdown=2)


def work(name: str, seconds: float, lock: lockmgr.Lock) -> None:
    print(f"process {os.getpid()} sends {name} with token {lock.token}", flush=True)
    lock.wait_lost(seconds)
    lock.raise_if_lost()  # Interrupted work must not be recorded as done.


def start_worker() -> None:
    app.worker_main(["--quiet", "worker", "--concurrency=2", "--prefetch-multiplier=1"])


if __name__ == "__main__":
    if len(sys.argv) > 1:
        print(enqueue(sys.argv[1], float(sys.argv[2])))
    else:
        start_worker()
