"""What the blocking client and the asyncio client share: the link to a keeper, and the commands for it."""

import os
import weakref
from _thread import RLock
from collections.abc import Callable, Sequence
from functools import partial
from types import TracebackType
from typing import Any, cast

from . import _options as check
from ._credentials import check_credentials
from ._errors import LockError
from ._link import Call, Entry, Link
from ._lock import AsyncLock, BaseLock
from ._options import CampaignOptions, ClientOptions, LockOptions, Metadata, Names, Settings
from ._request import Request


class _AsyncBlock[AnyLock: BaseLock]:
    """One `async with`. An `asynccontextmanager` would release its lock when it is dropped, or its event loop ends."""

    def __init__(
        self, new_request: Callable[[], Request], view: Callable[[Entry], AnyLock], waits_for_release: bool
    ) -> None:
        self._new_request, self._view, self._waits_for_release = new_request, view, waits_for_release

    async def __aenter__(self) -> AnyLock:
        with self._new_request() as self._request:
            entry = await self._request.wait_async()
            self._lock = await AsyncLock(entry, self._waits_for_release).__aenter__()
            return self._view(entry)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None:
        with self._request:
            await self._lock.__aexit__(kind, error, trace)


class BaseClient:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._link: Link | None = None
        self._is_closed = False
        # One for each process, because a fork copies a mutex in its locked state.
        # They are native, so no greenlet may wait for anything while it has one.
        self._mutexes: dict[int, RLock] = {}

    def _covers(self, of_call: bool | None) -> bool:
        return self._settings.cover_returned_work if of_call is None else check.bool_in("cover_returned_work", of_call)

    def _waits_for_release(self, of_call: bool | None) -> bool:
        return self._settings.wait_for_release if of_call is None else check.bool_in("wait_for_release", of_call)

    def _request(self, names: Names, wait: float | None, options: LockOptions, **kind: bool) -> Request:
        return Request(self._settings, self._current_link, names, wait, options, **kind)

    def _candidacy(
        self, name: str, value: Metadata, wait: float | None, options: CampaignOptions, *, is_block: bool = False
    ) -> Request:
        check.require_known(options, CampaignOptions)
        terms = cast(LockOptions, {**options, "metadata": check.metadata_in(value, "value")})
        return self._request(check.name_in(name), wait, terms, is_block=is_block, is_election=True)

    def _async_block[AnyLock: BaseLock](
        self,
        view: Callable[[Entry], AnyLock],
        names: Names,
        wait: float | None,
        options: LockOptions,
        wait_for_release: bool | None,
        record_result: bool,
    ) -> _AsyncBlock[AnyLock]:
        new_request = partial(self._request, names, wait, options, is_block=True, record_result=record_result)
        return _AsyncBlock(new_request, view, self._waits_for_release(wait_for_release))

    def _last_link(self) -> Link | None:
        """Refuses all further calls."""
        with self._mutex():
            self._is_closed = True
            return self._link

    def _has_closed(self) -> bool:
        """The exit of the interpreter closes only the link."""
        error = self._link.error if self._link else None
        return self._is_closed or (error is not None and error.code == "CLOSED")

    def _mutex(self) -> RLock:
        return self._mutexes.setdefault(os.getpid(), RLock())

    def _current_link(self) -> Link:
        with self._mutex():
            # At the first call, after a fork, or if the keeper was killed.
            if not self._is_closed and (not self._link or (self._link.error and self._link.error.code != "CLOSED")):
                self._link = Link(self._settings)
                weakref.finalize(self, self._link.abandon).atexit = False
                if self._is_closed:  # by a signal handler
                    self._link.close()
            if self._is_closed or not self._link:
                raise LockError("CLOSED", "the client is closed")
            return self._link

    def _new_call(self) -> Call:
        return Call(self._current_link())


def checked_settings(endpoints: str | Sequence[str], options: ClientOptions) -> Settings:
    """For a client that does not connect yet. Otherwise the keeper checks the credentials."""
    check.require_known(options, ClientOptions)
    settings = check.settings_in(endpoints, **options)
    check_credentials(settings)
    return settings


def is_unavailable(error: LockError) -> bool:
    return error.code in ("LOCKED", "LOCK_DELAYED")


def check_command(name: str) -> dict[str, Any]:
    return {"type": "check", "lock": check.name_in(name)}


def verify_command(name: str, token: int) -> dict[str, Any]:
    return {"type": "verify", "lock": check.name_in(name), "token": check.id_in("token", token)}


def release_ticket_command(ticket: str) -> dict[str, Any]:
    return {"type": "release_ticket", "ticket": check.ticket_in(ticket)}


def watch_command(prefix: str | None, lock: str | None, lease_id: int | None, after_revision: int) -> dict[str, Any]:
    request: dict[str, object] = {}
    if prefix is not None:
        request["prefix"] = check.text_in("prefix", prefix, 0, 512)
    if lock is not None:
        request["lock"] = check.name_in(lock)
    if lease_id is not None:
        request["lease_id"] = check.id_in("lease_id", lease_id, least=1)
    check.require(len(request) == 1, "a watch needs exactly one of prefix, lock and lease_id")
    return {"type": "watch", "request": {**request, "after_revision": check.id_in("after_revision", after_revision)}}


def observe_command(name: str, after_revision: int) -> dict[str, Any]:
    return {**watch_command(None, check.name_in(name), None, after_revision), "type": "observe"}
