"""One running and one waiting job for each report, in a queue of Celery. Every job runs at least once.

With a name and seconds it enqueues a job; without, it is a worker.
"""

import logging
import os
import sys
from typing import Any

from celery import Celery

import lockmgr

REDIS_URL = os.environ.get("REDIS_URL", "redis://localhost:6379")
NO_ROOM = {"OVERLOADED", "QUOTA_EXCEEDED"}
UNAVAILABLE = {"UNREACHABLE", "NO_QUORUM", "UNKNOWN_OUTCOME", "LOST", *NO_ROOM}
ATTEMPTS = 3

client = lockmgr.create_client(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090"))
app = Celery("reports", broker=REDIS_URL, backend=REDIS_URL)
app.conf.update(
    task_default_queue="reports",
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_redirect_stdouts=False,
    # These limit how long `delay` waits while Redis is away.
    broker_transport_options={"socket_timeout": 10, "socket_connect_timeout": 10},
    redis_socket_timeout=10,
    result_backend_transport_options={"retry_policy": {"timeout": 10}},
)


def enqueue(name: str, seconds: float, detached: float = 300) -> str:
    ticket = None
    try:
        ticket = client.acquire_detached(f"reports/queued/{name}", detached, wait=0)
    except lockmgr.LockError as error:
        if error.code == "LOCKED":
            return "already queued"
        if error.code not in UNAVAILABLE:
            raise
    try:
        build.delay(name, seconds, ticket)
    except BaseException:
        release(ticket)
        raise
    return "queued without a ticket" if ticket is None else "queued"


def release(ticket: str | None) -> None:
    """Lets the next job be queued. The ticket of a retry or of a late job is already spent."""
    try:
        if ticket is not None:
            client.release_ticket(ticket)
    except lockmgr.LockError as error:
        if error.code not in {"NOT_HELD", "NOT_FOUND"}:
            raise


# Celery counts a postponement as a retry, so the job counts its attempts itself.
@app.task(name="build", bind=True, max_retries=None)
def build(task: Any, name: str, seconds: float, ticket: str | None, attempt: int = 1) -> None:
    has_begun = False
    try:
        if ticket is None:
            # Its producer may have left a lock behind. Requests rely on this job for as long as that is held.
            client.acquire(f"reports/queued/{name}", wait=0).release()
        with client.lock(f"reports/running/{name}", wait=0, record_result=True) as lock:
            # After the lock, so that only one job waits. Before the work, which would miss a later request.
            release(ticket)
            has_begun = True
            work(name, seconds, lock)
    except Exception as error:
        code = error.code if isinstance(error, lockmgr.LockError) else None
        if has_begun or code not in {"LOCKED", *UNAVAILABLE}:
            if attempt == ATTEMPTS:
                raise
            raise task.retry(exc=error, countdown=1, kwargs={"attempt": attempt + 1}) from error
        if code in NO_ROOM:
            try:
                release(ticket)  # Tickets may be what fills the lock table.
            except lockmgr.LockError:
                logging.exception("the next delivery releases the ticket")
        # The job waits in the queue, where it needs no worker and cannot exceed the visibility timeout.
        print(f"postpones {name}: {code}", flush=True)
        raise task.retry(countdown=2) from error


def work(name: str, seconds: float, lock: lockmgr.Lock) -> None:
    print(f"process {os.getpid()} builds {name} with token {lock.token}", flush=True)
    lock.wait_lost(seconds)


def start_worker() -> None:
    app.worker_main(["--quiet", "worker", "--concurrency=2", "--prefetch-multiplier=1"])


if __name__ == "__main__":
    if len(sys.argv) > 1:
        print(enqueue(sys.argv[1], float(sys.argv[2])))
    else:
        start_worker()
