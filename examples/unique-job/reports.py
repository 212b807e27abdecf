"""Keeps one job for each report in a queue of Celery.

With a name and seconds it enqueues a job; without, it is a worker.
"""

import functools
import os
import sys

from celery import Celery

import lockmgr

app = Celery("reports", broker=os.environ.get("REDIS_URL", "redis://localhost:6379"))
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_redirect_stdouts=False)


@functools.cache
def client() -> lockmgr.Client:
    """Created at the first call, so that each forked process of a worker has its own."""
    return lockmgr.create_client(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090"))


def enqueue(name: str, seconds: float) -> str:
    try:
        ticket = client().acquire_detached(f"reports/{name}", 3600, wait=0)
    except lockmgr.LockError as error:
        if error.code != "LOCKED":
            raise
        return "already queued or running"
    try:
        build.delay(name, seconds, ticket)
    except BaseException:
        client().release_ticket(ticket)
        raise
    return "queued"


@app.task(name="build")
def build(name: str, seconds: float, ticket: str) -> None:
    try:
        with client().lock(f"reports/{name}", ticket=ticket) as lock:
            print(f"process {os.getpid()} builds {name} with token {lock.token}", flush=True)
            lock.wait_lost(seconds)  # Stands for the work.
    except lockmgr.LockError as error:
        if error.code != "NOT_HELD":
            raise
        print(f"skips {name}: its ticket is spent", flush=True)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        print(enqueue(sys.argv[1], float(sys.argv[2])))
    else:
        app.worker_main(["--quiet", "worker", "--concurrency=1", "--prefetch-multiplier=1"])
