"""The asyncio client. It waits for the same keeper process as the blocking client, without a thread for any call."""

from collections.abc import Awaitable, Callable, Coroutine, Generator, Sequence
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import Any, Self, Unpack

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
from ._decorators import AsyncLocking, OnlyAsyncWith
from ._errors import LockError
from ._link import Call
from ._lock import AsyncLeadership, AsyncLock
from ._loops.leader import lead
from ._loops.loop import Loop
from ._loops.partitions import PartitionWorker
from ._loops.runtimes import Tasks
from ._loops.stop import AsyncStop
from ._naming import NameFunction
from ._observer import Observer
from ._options import CampaignOptions, ClientOptions, File, LockOptions, Metadata, Names, Tls, settings_in
from ._request import DetachedRequest
from ._views import Leader, LockEvent, LockInfo, Verdict, event_from, leader_from, lock_from, verdict_from
from ._watch import AsyncWatch


class Opening[Resource: AbstractAsyncContextManager[Any, None]](Coroutine[Any, Any, Resource], OnlyAsyncWith):
    """A coroutine that `async with` can also take directly, in place of its result."""

    def __init__(self, coroutine: Coroutine[Any, Any, Resource]) -> None:
        self._coroutine = coroutine

    def __await__(self) -> Generator[Any, None, Resource]:
        return self._coroutine.__await__()

    def send(self, value: Any, /) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()

    async def __aenter__(self) -> Resource:
        self._resource = await self._coroutine
        await self._resource.__aenter__()
        return self._resource

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        await self._resource.__aexit__(kind, error, trace)


def connect_async(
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
) -> Opening[AsyncClient]:
    """Connects to the nodes, for asyncio. Use the result with `async with`, or await it. Times are in seconds.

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
        observer: A function that receives an event whenever a request or hold ends. It runs in a client thread.

    Raises:
        LockError: For example, UNREACHABLE or NO_QUORUM in an outage, UNAUTHENTICATED, or INVALID for a bad argument.

    Example:
        ```python
        async with lockmgr.connect_async("localhost:9090", ttl=30) as client, client.lock("report") as lock:
            await save_report(lock.token)
        ```
    """

    async def connect() -> AsyncClient:
        settings = settings_in(
            endpoints, owner, ttl, metadata, connect_timeout, request_timeout, tls, token, token_file,
            cover_returned_work, follow_leader, wait_for_release, close_timeout, close_at_once, profile, reentrant,
            observer,
        )  # fmt: skip
        client = AsyncClient(settings)
        link = client._current_link()
        try:
            await Call(link).run_async(type="connect", timeout=connect_timeout)
        except BaseException as error:
            link.close()
            if isinstance(error, LockError):  # A cancelled task does not wait; the link reaps the keeper.
                await link.join_async()
            raise
        return client

    return Opening(connect())


def create_async_client(endpoints: str | Sequence[str] = "", **options: Unpack[ClientOptions]) -> AsyncClient:
    """As `create_client`, for asyncio. It needs no running event loop, and is not awaited."""
    return AsyncClient(checked_settings(endpoints, options))


class AsyncClient(BaseClient):
    """A connection to the service, made by `connect_async` or `create_async_client`. It has the methods of `Client`.

    It belongs to no event loop. Cancelling a task ends its call, and leaves no waiter and no grant behind.
    """

    def lock(
        self,
        names: Names | NameFunction,
        *,
        wait: float | None = None,
        cover_returned_work: bool | None = None,
        wait_for_release: bool | None = None,
        record_result: bool = False,
        **options: Unpack[LockOptions],
    ) -> AsyncLocking[AsyncLock]:
        """Holds the locks for an `async with` block, or for each call of an `async def` that it decorates.

        If the locks are lost, it cancels the block and raises LOST.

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
                the class but not the message; for SystemExit, the exit code.
            **options: The mode, hold times and other `LockOptions`. By default, the lock is exclusive.

        Raises:
            LockError: For example, WAIT_TIMEOUT if the lock is still held after `wait`, or DEADLOCK.

        Example:
            ```python
            async with client.lock("report", wait=5) as lock:
                await save_report(lock.token)
            ```
        """
        return AsyncLocking(
            names,
            lambda names: self._async_block(AsyncLock, names, wait, options, wait_for_release, record_result),
            self._covers(cover_returned_work),
        )

    def acquire(self, names: Names, *, wait: float | None = None, **options: Unpack[LockOptions]) -> Opening[AsyncLock]:
        """Waits for the locks. The caller must release the result, or use it in an `async with` statement.

        Args:
            names: A lock name or `Demand`, or a list of up to 64 to acquire atomically.
            wait: The wait timeout in seconds. Defaults to `math.inf` (forever), or to 0 with `hold_at_least`.
            **options: The mode, hold times and other `LockOptions`. By default, the lock is exclusive.

        Raises:
            LockError: For example, WAIT_TIMEOUT if the lock is still held after `wait`, or DEADLOCK.

        Example:
            ```python
            lock = await client.acquire("report", wait=5)
            try:
                await save_report(lock.token)
            finally:
                await lock.release()
            ```
        """

        async def acquire() -> AsyncLock:
            with self._request(names, wait, options) as request:
                return AsyncLock(await request.wait_async())

        return Opening(acquire())

    async def try_acquire(self, names: Names, **options: Unpack[LockOptions]) -> AsyncLock | None:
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
            if lock := await client.try_acquire("report"):
                async with lock:
                    await save_report(lock.token)
            ```
        """
        try:
            return await self.acquire(names, wait=0, **options)
        except LockError as error:
            if is_unavailable(error):
                return None
            raise

    async def acquire_detached(
        self, names: Names, ttl: float, *, wait: float | None = None, **options: Unpack[LockOptions]
    ) -> str:
        """Acquires the locks for `ttl` seconds, also beyond `close`, and returns the `ticket` that takes them over.

        It waits as `acquire` does. With `wait=0`, it raises LOCKED instead.
        """
        with DetachedRequest(self._settings, self._current_link, names, ttl, wait, options) as request:
            return str((await request.wait_async()).call.result()["ticket"])

    async def release_ticket(self, ticket: str) -> None:
        """Releases the locks of `acquire_detached`. Raises NOT_HELD if the ticket is spent."""
        await self._new_call().run_async(**release_ticket_command(ticket))

    async def run_as_leader(
        self,
        name: str,
        work: Callable[[AsyncLeadership, AsyncStop], Awaitable[object]],
        *,
        value: Metadata = "",
        wait: float | None = None,
        **options: Unpack[CampaignOptions],
    ) -> None:
        """Runs `work` whenever this client leads the election, until the client closes or the task is cancelled.

        The work must return when `stop` is set. The client then resigns, and campaigns again. Work that fails or
        returns earlier is logged as a warning, and the next campaign follows after a pause of 1 to 30 seconds.

        Each run is an `async with` block of its lock, in a new task. So a loss or closing also cancels the work, and
        its cleanup belongs in a `finally`. After any other cause of `stop`, the work may finish its step.

        The call ends only when the work has ended. A cancellation of the caller sets `stop`, and is raised afterwards.
        A second one cancels the work, and is raised immediately.

        Args:
            name: The election's name, which all candidates share.
            work: An `async def` that receives the leadership and an `AsyncStop`.
            value: A string or mapping to publish as the leader, such as its address. Up to 4096 bytes.
            wait: The timeout of each campaign in seconds. By default there is none, also with `hold_at_least`.
            **options: The priority, hold times and other `CampaignOptions`, for each campaign.

        Raises:
            LockError: One that a retry cannot cure, such as FORBIDDEN, or WAIT_TIMEOUT after `wait`. An outage or a
                loss is no error.

        Example:
            ```python
            async def schedule(leadership, stop):
                while not stop.is_set():
                    await schedule_next(leadership.token)

            await client.run_as_leader("scheduler", schedule, value="10.0.0.7:8080")
            ```
        """
        await lead(Loop(self, Tasks()), name, work, value, wait, options)

    async def share_partitions(
        self,
        group: str,
        count: int,
        work: Callable[[int, AsyncLock, AsyncStop], Awaitable[object]],
        *,
        protects_database: bool = True,
    ) -> None:
        """Divides partitions evenly among a group of workers, and runs `work` for each partition of this worker.

        Each partition has its own task. The work and the call end as in `run_as_leader`, and `stop` is also set when
        the partition moves. If all work keeps failing, this worker leaves its partitions to the others for 30 seconds
        to 2 minutes.

        Unless the group is empty, the worker waits one TTL before it joins. That limits the harm of a crash loop.

        Args:
            group: The group's name, which is the prefix of its locks.
            count: The number of partitions, from 1 to 8192. All workers need the same.
            work: An `async def` that receives the partition's number (from 0), its lock and an `AsyncStop`.
            protects_database: False lets a Django transaction commit after the loss of its partition's lock.

        Raises:
            LockError: One that a retry cannot cure, such as FORBIDDEN, or INVALID if the group has another count.

        Example:
            ```python
            async def consume(partition, lock, stop):
                while not stop.is_set():
                    await consume_next(partition, lock.token)

            await client.share_partitions("orders", 16, consume)
            ```
        """
        await PartitionWorker(Loop(self, Tasks()), group, count, work, protects_database=protects_database).run()

    def campaign(
        self, name: str, value: Metadata = "", *, wait: float | None = None, **options: Unpack[CampaignOptions]
    ) -> Opening[AsyncLeadership]:
        """Campaigns once, and waits until this client leads. A loss is permanent; `run_as_leader` campaigns again.

        Args:
            name: The election's name, which all candidates share.
            value: A string or mapping to publish as the leader, such as its address. Up to 4096 bytes.
            wait: The wait timeout in seconds. Defaults to `math.inf` (forever), or to 0 with `hold_at_least`.
            **options: The priority, hold times and other `CampaignOptions`.

        Returns:
            The leadership. Use it with `async with`, or await it and later call `resign`.

        Raises:
            LockError: For example, WAIT_TIMEOUT if another candidate still leads after `wait`, or LOST when its block
                ends after a loss.

        Example:
            ```python
            async with client.campaign("scheduler", "10.0.0.7:8080") as leadership:
                while not leadership.lost:
                    await schedule_next(leadership.token)
            ```
        """

        async def campaign() -> AsyncLeadership:
            with self._candidacy(name, value, wait, options) as request:
                return AsyncLeadership(await request.wait_async())

        return Opening(campaign())

    def observe(self, name: str, *, after_revision: int = 0) -> AsyncWatch[Leader | None]:
        """Yields the current leader, or None if there is none, and then every change."""
        return AsyncWatch(self._current_link(), leader_from, observe_command(name, after_revision))

    def watch(
        self,
        *,
        prefix: str | None = None,
        lock: str | None = None,
        lease_id: int | None = None,
        after_revision: int = 0,
    ) -> AsyncWatch[LockEvent]:
        """Yields the current grants, and then every event once and in order, also across reconnects."""
        return AsyncWatch(self._current_link(), event_from, watch_command(prefix, lock, lease_id, after_revision))

    async def check(self, name: str) -> LockInfo:
        """Returns the holders, lock delays and queue length of a lock."""
        return lock_from(await self._new_call().run_async(**check_command(name)))

    async def verify(self, name: str, token: int) -> Verdict:
        """Returns whether the fencing token belongs to a current grant of the lock."""
        return verdict_from(await self._new_call().run_async(**verify_command(name, token)))

    async def close(self) -> None:
        """As `close` of `Client`. It cancels the running blocks. The closing continues if this task is cancelled."""
        if link := self._last_link():
            await link.join_async(link.close())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
