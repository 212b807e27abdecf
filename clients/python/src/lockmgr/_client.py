"""The blocking client. It checks arguments and waits; the keeper process does everything else."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from threading import Event
from typing import Self, Unpack

from ._base_client import (
    BaseClient,
    check_command,
    checked_settings,
    is_unavailable,
    observe_command,
    release_ticket_command,
    verify_command,
    watch_command,
)
from ._decorators import AsyncLocking, Locking
from ._errors import LockError
from ._green import current_hub
from ._lock import Leadership, Lock
from ._loops.leader import lead
from ._loops.loop import Loop
from ._loops.partitions import PartitionWorker
from ._loops.runtimes import Threads, complete
from ._loops.stop import Stop
from ._naming import NameFunction
from ._observer import Observer
from ._options import CampaignOptions, ClientOptions, File, LockOptions, Metadata, Names, Tls, settings_in
from ._request import DetachedRequest
from ._views import Leader, LockEvent, LockInfo, Verdict, event_from, leader_from, lock_from, verdict_from
from ._watch import Watch


def connect(
    endpoints: str | Sequence[str] = "",
    *,
    owner: str | None = None,
    ttl: float = 10,
    metadata: Metadata | None = None,
    connect_timeout: float | None = None,
    request_timeout: float = 10,
    tls: bool | Tls = False,
    token: str | None = None,
    token_file: File | None = None,
    cover_returned_work: bool = True,
    follow_leader: bool = True,
    wait_for_release: bool = True,
    close_timeout: float = 10,
    close_at_once: bool = False,
    profile: File | None = None,
    reentrant: bool = False,
    observer: Observer | None = None,
) -> Client:
    """Connects to the nodes and opens a lease. Share one client per process. Times are in seconds.

    Args:
        endpoints: The gRPC addresses of all nodes, as a list or a comma-separated string. Optional with `profile`.
        owner: The holder name that other clients see. Defaults to host/pid.
        ttl: The lease TTL, at least 1. The client renews automatically; if it stops, its locks expire after this time.
        metadata: A string or mapping that other clients see with the lease. Defaults to the host, pid and version.
        connect_timeout: How long to keep trying. By default, the call tries for 10 seconds, but fails immediately if
            all endpoints refuse the connection.
        request_timeout: The timeout for calls that do not wait for a lock, including retries at other nodes.
        tls: True enables TLS with the default CAs. A `Tls` specifies your own CA, or a client certificate for mTLS.
            An endpoint's `https://` or `http://` prefix takes precedence.
        token: The access token. It requires TLS, except for localhost and `http://` endpoints.
        token_file: A file to read the access token from, for every new connection. Cannot be combined with `token`.
        cover_returned_work: Whether a decorated function keeps its lock until the futures, threads and processes that
            it returns have finished, and raises INVALID for work that would run later, such as a generator.
        follow_leader: Whether a busy client moves to the cluster's leader, if that is an endpoint in its node's region.
        wait_for_release: Whether a `lock` block waits for the service to confirm the release.
        close_timeout: How long `close` waits for running blocks before it leaves their locks to expire.
        close_at_once: Whether `close` releases the locks of running blocks immediately, so that their work can overlap
            with the next holder's.
        profile: A directory from `lockmgr add-principal`. It supplies the endpoints and credentials that are not set.
        reentrant: Whether, by default, a request re-acquires a lock held by an enclosing block in its thread or task.
        observer: A function that receives an event whenever a request or hold ends. It runs in a client thread,
            so it cannot be an `async def`. Once 100,000 events are queued, the client drops new ones and warns.

    Raises:
        LockError: For example, UNREACHABLE or NO_QUORUM in an outage, UNAUTHENTICATED, or INVALID for a bad argument.

    Example:
        ```python
        with lockmgr.connect("localhost:9090", ttl=30) as client, client.lock("report") as lock:
            save_report(lock.token)
        ```
    """
    settings = settings_in(
        endpoints, owner, ttl, metadata, connect_timeout, request_timeout, tls, token, token_file,
        cover_returned_work, follow_leader, wait_for_release, close_timeout, close_at_once, profile, reentrant,
        observer,
    )  # fmt: skip
    client = Client(settings)
    try:
        client._new_call().run(type="connect", timeout=connect_timeout)
    except BaseException:
        client.close()
        raise
    return client


def create_client(endpoints: str | Sequence[str] = "", **options: Unpack[ClientOptions]) -> Client:
    """As `connect`, but only checks the arguments. The client connects at its first call, in each process.

    Until it is connected, calls behave as in an outage.
    """
    return Client(checked_settings(endpoints, options))


class Client(BaseClient):
    """A connection to the service, made by `connect` or `create_client`. Threads, tasks and forks may share it."""

    def lock(
        self,
        names: Names | NameFunction,
        *,
        wait: float | None = None,
        cover_returned_work: bool | None = None,
        wait_for_release: bool | None = None,
        record_result: bool = False,
        **options: Unpack[LockOptions],
    ) -> Locking:
        """Holds the locks for a `with` block (a critical section), or for each call of a function that it decorates.

        If the locks were lost, it raises LOST at the end of the block, unless the block has raised an exception.
        Each `with` sends a new request, so the result can be reused, also across threads.

        A decorator searches the function's result for work, in lists, tuples, sets, deques, dictionaries and the
        sources of iterators. It stops at a depth of 16, or after 10,000 collections or a million values. A result is
        refused after the function has run, so a retry repeats its effects. A returned stream, response or cursor is
        not under the lock.

        Args:
            names: A lock name or `Demand`, or a list of up to 64 to acquire atomically. A decorator also accepts a
                function that returns them. It receives the decorated call's arguments that match its parameter names.
            wait: The wait timeout in seconds. Defaults to `math.inf` (forever), or to 0 with `hold_at_least`.
            cover_returned_work: Whether a decorated function keeps the locks until the futures, threads and processes
                that it returns have finished, and raises INVALID for work that would run later, such as a generator.
                Defaults to the client's setting.
            wait_for_release: If False, the block ends as soon as the release is sent. The release still precedes this
                client's later calls, and `close` waits for it. A loss that only its response reveals is logged as a
                warning, and sets the lock's `lost`. Defaults to the client's setting.
            record_result: Whether the first lock's history records how the block ended. For an exception, it records
                the class but not the message; for SystemExit, the exit code. Returned work that fails is a failure
                too, except for a thread, which does not propagate its exception.
            **options: The mode, hold times and other `LockOptions`. By default, the lock is exclusive.

        Raises:
            LockError: For example, WAIT_TIMEOUT if the lock is still held after `wait`, or DEADLOCK.

        Example:
            ```python
            with client.lock("report", wait=5) as lock:
                save_report(lock.token)
            ```
        """
        return Locking(
            names,
            lambda names: self._block(names, wait, options, wait_for_release, record_result),
            self._covers(cover_returned_work),
        )

    def lock_async(
        self,
        names: Names | NameFunction,
        *,
        wait: float | None = None,
        cover_returned_work: bool | None = None,
        wait_for_release: bool | None = None,
        record_result: bool = False,
        **options: Unpack[LockOptions],
    ) -> AsyncLocking[Lock]:
        """As `lock`, for `async with` and `async def`. If the locks are lost, it cancels the block and raises LOST."""
        return AsyncLocking(
            names,
            lambda names: self._async_block(Lock, names, wait, options, wait_for_release, record_result),
            self._covers(cover_returned_work),
        )

    def acquire(self, names: Names, *, wait: float | None = None, **options: Unpack[LockOptions]) -> Lock:
        """Waits for the locks. The caller must release the result, or use it in a `with` statement.

        Args:
            names: A lock name or `Demand`, or a list of up to 64 to acquire atomically.
            wait: The wait timeout in seconds. Defaults to `math.inf` (forever), or to 0 with `hold_at_least`.
            **options: The mode, hold times and other `LockOptions`. By default, the lock is exclusive.

        Raises:
            LockError: For example, WAIT_TIMEOUT if the lock is still held after `wait`, or DEADLOCK.

        Example:
            ```python
            lock = client.acquire("report", wait=5)
            try:
                save_report(lock.token)
            finally:
                lock.release()
            ```
        """
        with self._request(names, wait, options) as request:
            return Lock(request.wait())

    def try_acquire(self, names: Names, **options: Unpack[LockOptions]) -> Lock | None:
        """Acquires the locks if they are available now, without waiting.

        Args:
            names: A lock name or `Demand`, or a list of up to 64 to acquire atomically.
            **options: The mode, hold times and other `LockOptions`. By default, the lock is exclusive.

        Returns:
            The lock, which the caller must release, or None if it is busy or delayed.

        Raises:
            LockError: For example, UNREACHABLE in an outage.

        Example:
            ```python
            if lock := client.try_acquire("report"):
                with lock:
                    save_report(lock.token)
            ```
        """
        try:
            return self.acquire(names, wait=0, **options)
        except LockError as error:
            if is_unavailable(error):
                return None
            raise

    def acquire_detached(
        self, names: Names, ttl: float, *, wait: float | None = None, **options: Unpack[LockOptions]
    ) -> str:
        """Acquires the locks for `ttl` seconds, also beyond `close`, and returns the `ticket` that takes them over.

        It waits as `acquire` does. With `wait=0`, it raises LOCKED instead.
        """
        with DetachedRequest(self._settings, self._current_link, names, ttl, wait, options) as request:
            return str(request.wait().call.result()["ticket"])

    def release_ticket(self, ticket: str) -> None:
        """Releases the locks of `acquire_detached`. Raises NOT_HELD if the ticket is spent."""
        self._new_call().run(**release_ticket_command(ticket))

    def run_as_leader(
        self,
        name: str,
        work: Callable[[Leadership, Stop], object],
        *,
        value: Metadata = "",
        wait: float | None = None,
        **options: Unpack[CampaignOptions],
    ) -> None:
        """Runs `work` whenever this client leads the election, until the client closes or the `cancel` event is set.

        The work must return when `stop` is set. The client then resigns, and campaigns again. Work that fails or
        returns earlier is logged as a warning, and the next campaign follows after a pause of 1 to 30 seconds.

        Each run is a block of its lock, in a new daemon thread with a copy of the caller's context variables. So the
        work must close what belongs to its thread, such as Django's connections.

        The call ends only when the work has ended. A KeyboardInterrupt or SystemExit, in the caller or in the work,
        sets `stop` and is raised afterwards. A second one in the caller is raised immediately.

        Args:
            name: The election's name, which all candidates share.
            work: A function that receives the leadership and a `Stop`.
            value: A string or mapping to publish as the leader, such as its address. Up to 4096 bytes.
            wait: The timeout of each campaign in seconds. By default there is none, also with `hold_at_least`.
            **options: The priority, hold times and other `CampaignOptions`, for each campaign.

        Raises:
            LockError: One that a retry cannot cure, such as FORBIDDEN, or WAIT_TIMEOUT after `wait`. An outage or a
                loss is no error.

        Example:
            ```python
            def schedule(leadership, stop):
                while not stop.is_set():
                    schedule_next(leadership.token)

            client.run_as_leader("scheduler", schedule, value="10.0.0.7:8080")
            ```
        """
        loop = Loop(self, Threads(), options.pop("cancel", None))
        complete(lead(loop, name, work, value, wait, options))

    def share_partitions(
        self,
        group: str,
        count: int,
        work: Callable[[int, Lock, Stop], object],
        *,
        protects_database: bool = True,
        cancel: Event | None = None,
    ) -> None:
        """Divides partitions evenly among a group of workers, and runs `work` for each partition of this worker.

        Each partition has its own thread. The work and the call end as in `run_as_leader`, and `stop` is also set when
        the partition moves. If all work keeps failing, this worker leaves its partitions to the others for 30 seconds
        to 2 minutes.

        For more than a few hundred partitions, use the client of `connect_async`. A worker that is alone gets all of
        them, and thousands of threads that compete for the GIL can stall a busy machine.

        Unless the group is empty, the worker waits one TTL before it joins. That limits the harm of a crash loop.

        Args:
            group: The group's name, which is the prefix of its locks.
            count: The number of partitions, from 1 to 8192. All workers need the same.
            work: A function that receives the partition's number (from 0), its lock and a `Stop`.
            protects_database: False lets a Django transaction commit after the loss of its partition's lock.
            cancel: When it is set, the call stops all work and returns.

        Raises:
            LockError: One that a retry cannot cure, such as FORBIDDEN, or INVALID if the group has another count.

        Example:
            ```python
            def consume(partition, lock, stop):
                while not stop.is_set():
                    consume_next(partition, lock.token)

            client.share_partitions("orders", 16, consume)
            ```
        """
        loop = Loop(self, Threads(), cancel)
        complete(PartitionWorker(loop, group, count, work, protects_database=protects_database).run())

    def campaign(
        self, name: str, value: Metadata = "", *, wait: float | None = None, **options: Unpack[CampaignOptions]
    ) -> Leadership:
        """Campaigns once, and waits until this client leads. A loss is permanent; `run_as_leader` campaigns again.

        Args:
            name: The election's name, which all candidates share.
            value: A string or mapping to publish as the leader, such as its address. Up to 4096 bytes.
            wait: The wait timeout in seconds. Defaults to `math.inf` (forever), or to 0 with `hold_at_least`.
            **options: The priority, hold times and other `CampaignOptions`.

        Returns:
            The leadership. Use it with `with`, or call `resign`.

        Raises:
            LockError: For example, WAIT_TIMEOUT if another candidate still leads after `wait`, or LOST when its block
                ends after a loss.

        Example:
            ```python
            with client.campaign("scheduler", "10.0.0.7:8080") as leadership:
                while not leadership.lost:
                    schedule_next(leadership.token)
            ```
        """
        with self._candidacy(name, value, wait, options) as request:
            return Leadership(request.wait())

    def observe(self, name: str, *, after_revision: int = 0) -> Watch[Leader | None]:
        """Yields the current leader, or None if there is none, and then every change."""
        return Watch(self._current_link(), leader_from, observe_command(name, after_revision))

    def watch(
        self,
        *,
        prefix: str | None = None,
        lock: str | None = None,
        lease_id: int | None = None,
        after_revision: int = 0,
    ) -> Watch[LockEvent]:
        """Yields the current grants, and then every event once and in order, also across reconnects."""
        return Watch(self._current_link(), event_from, watch_command(prefix, lock, lease_id, after_revision))

    def check(self, name: str) -> LockInfo:
        """Returns the holders, lock delays and queue length of a lock."""
        return lock_from(self._new_call().run(**check_command(name)))

    def verify(self, name: str, token: int) -> Verdict:
        """Returns whether the fencing token belongs to a current grant of the lock."""
        return verdict_from(self._new_call().run(**verify_command(name, token)))

    def close(self) -> None:
        """Ends all watches, ends all waits with CLOSED, and makes all locks lost. So does the exit of the interpreter.

        The lock of a running block is released when that block ends, unless `close_at_once` is set. Other locks are
        released at once. Waits for the blocks, except for those around the caller. After `close_timeout`, it warns and
        leaves their locks to expire. A thread that a block has started is not inside that block, so the block must not
        wait for that thread's `close`. An unreferenced client closes once its last lock and watch have ended.
        """
        if link := self._last_link():
            link.join(goal=link.close(blocks_thread=current_hub() is None))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @contextmanager
    def _block(
        self, names: Names, wait: float | None, options: LockOptions, wait_for_release: bool | None, record_result: bool
    ) -> Iterator[Lock]:
        waits = self._waits_for_release(wait_for_release)
        with (
            self._request(names, wait, options, is_block=True, record_result=record_result) as request,
            Lock(request.wait(), waits) as lock,
        ):
            yield lock
