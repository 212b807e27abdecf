"""The blocking client. It checks arguments and waits; the keeper process does everything else."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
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
    close_at_once: bool | None = None,
    profile: File | None = None,
    reentrant: bool = False,
    observer: Observer | None = None,
) -> "Client":
    """Connects to the nodes in `endpoints`, given as "host:port,host:port" or as a list. Times are in seconds.

    `profile` is a folder of `lockmgr add-principal`. It gives the endpoints and the credentials that are not set.
    Without `connect_timeout`, it tries for 10 seconds, but fails at once if all nodes refuse the connection.
    With `follow_leader`, the client moves to the leader of the cluster, if that is one of the endpoints and in the
    region of its node. `reentrant` is the default for the option of that name. `observer` gets the end of each request
    and of each hold, in a thread of the client.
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


def create_client(endpoints: str | Sequence[str] = "", **options: Unpack[ClientOptions]) -> "Client":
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
        """Holds the locks for a `with` block, or for each call of a function that it decorates.

        For a decorator, `names` may be a function. Its parameters get the arguments of the call that have their names.

        Waits for at most `wait` seconds, by default without limit. Raises LOST at the end of the block if the locks
        were lost, unless the block has raised an exception. A decorator also waits for the futures, threads and
        processes that its function returns, unless `cover_returned_work` is False, here or else in `connect`.

        If `wait_for_release` is False, here or else in `connect`, the block ends when the release is sent. Later calls
        of this client come after the release, and `close` waits for it. A loss that only the response reveals is logged
        as a warning, and makes `lost` of the lock true.

        With `record_result`, the history of the first lock records whether the block has ended normally or raised an
        exception, with its class but not its message. Of SystemExit, it records the exit code.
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
        """As `lock`, but the caller must release the result."""
        with self._request(names, wait, options) as request:
            return Lock(request.wait())

    def try_acquire(self, names: Names, **options: Unpack[LockOptions]) -> Lock | None:
        """As `acquire`, but returns None instead of waiting."""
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

    def campaign(
        self, name: str, value: Metadata = "", *, wait: float | None = None, **options: Unpack[CampaignOptions]
    ) -> Leadership:
        """Waits until this client leads the election, and publishes `value`. Use the result with `with`."""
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
        leaves their locks to expire.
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
