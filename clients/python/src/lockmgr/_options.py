"""The arguments of calls, and their checks. An error names the argument, its value and the limit."""

import json
import math
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from threading import Event
from typing import Any, Protocol, TypedDict

from ._errors import LockError
from ._observer import Observations, Observer
from ._profile import read_profile
from ._proxies import Proxy, is_loopback, proxy_for

VERSION = "0.14.0"
DAY = 86_400
Metadata = str | Mapping[str, object]
File = str | os.PathLike[str]


@dataclass(frozen=True, kw_only=True)
class Tls:
    """PEM files: the certificate authorities of the nodes, and the client's certificate with its private key.

    Without `ca_file`, the client trusts gRPC's bundled CAs and the system's PEM files (or SSL_CERT_FILE and
    SSL_CERT_DIR), but not the macOS keychain. GRPC_DEFAULT_SSL_ROOTS_FILE_PATH replaces the bundled and the system's.
    """

    ca_file: File | None = None
    cert_file: File | None = None
    key_file: File | None = None


@dataclass(frozen=True)
class Demand:
    """One lock of a request with its own mode: exclusive, `shared`, or `permits` of a semaphore with a `limit`."""

    name: str
    shared: bool = False
    limit: int | None = None
    permits: int | None = None


Names = str | Demand | Sequence[str | Demand]


class Granted(Protocol):
    """A `Lock`, an `AsyncLock` or a leadership."""

    token: int

    def raise_if_lost(self) -> None: ...


class CampaignOptions(TypedDict, total=False):
    """The options of a candidate in an election, which all requests for locks have, too. Times are in seconds."""

    priority: int
    """0 (default) to 9. Requests with a higher priority are served first."""
    lock_delay: float
    """How long the lock stays unavailable if it is lost rather than released."""
    hold_at_least: float
    """How long after the grant the lock stays unavailable, even if it is released earlier.

    With a minimum hold, a request waits only if it sets `wait`. Otherwise it raises LOCKED or LOCK_DELAYED.
    """
    hold_at_most: float
    """How long after the grant the lock is lost, so that a job that hangs lets go of it."""
    within: Granted | None
    """The lock that this request is inside, in any thread or task. The request enters it, or is nested in it.

    Without it, a request in a block counts as held by that block. So a block that takes semaphore permits for its
    workers needs `within`, or it gets DEADLOCK when the permits run out.
    """
    context: str
    """The name of the task that the request belongs to, for deadlock detection."""
    protects_database: bool
    """False lets a Django transaction commit after the release or the loss of the lock. Default: True.

    By default, a block inside an `atomic` raises INVALID before it runs. Django also begins transactions itself, as in
    `get_or_create`, `delete` and the admin's forms. A block passes in the transaction of a `TestCase`, in an
    `on_commit` callback, and if it re-acquires a lock from before the transaction.

    A transaction with a statement under a lock commits only while that lock is held. It raises INVALID after a release,
    and LOST after a known loss, so record the failure outside `atomic`. A transaction without `atomic` is not seen.

    Under WSGI or `async_to_sync`, an `async with` checks on Django's thread. If that thread is busy for the whole
    `wait`, and at least 0.25 seconds, the request raises WAIT_TIMEOUT.
    """
    cancel: Event
    """Ends the wait of a thread with ABORTED when it is set. `run_as_leader` stops its work and returns instead."""


class LockOptions(CampaignOptions, total=False):
    """The options of a request for locks."""

    shared: bool
    """Acquires a shared lock: the read side of a read-write lock."""
    limit: int
    """Makes the lock a semaphore with this total number of permits."""
    permits: int
    """How many permits of the semaphore to take. Default: 1."""
    metadata: Metadata
    """A text or key-value pairs that other clients can see."""
    reentrant: bool
    """Enters at once if an enclosing block of this task holds the locks. Default: the setting of the client.

    With `within`, that lock takes the place of the blocks, and the default is True. Without it, any other work in
    the block's thread or task enters too, such as a signal handler or a callback that the block triggers.
    """
    ticket: str
    """Takes over the locks of `acquire_detached`, and never waits. A ticket works once, and then raises NOT_HELD."""


class ClientOptions(TypedDict, total=False):
    """The keywords of `connect`, except for `connect_timeout`."""

    owner: str | None
    ttl: float
    metadata: Metadata | None
    request_timeout: float
    tls: bool | Tls
    token: str | None
    token_file: File | None
    cover_returned_work: bool
    follow_leader: bool
    wait_for_release: bool
    close_timeout: float
    close_at_once: bool
    profile: File | None
    reentrant: bool
    observer: Observer | None


@dataclass(frozen=True)
class Settings:
    """The checked arguments of `connect`. Endpoints have a scheme, and files have absolute paths."""

    endpoints: list[str]
    proxies: dict[str, Proxy]
    """For each endpoint that uses one."""
    owner: str | None
    metadata: str | None
    ttl: float
    request_timeout: float
    token: str | None
    files: dict[str, str]
    follow_leader: bool
    cover_returned_work: bool
    wait_for_release: bool
    close_timeout: float
    close_at_once: bool
    reentrant: bool
    observations: Observations | None
    """None in the keeper."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise LockError("INVALID", message)


def text_in(what: str, text: str, least: int, most: int) -> str:
    if not isinstance(text, str):
        raise LockError("INVALID", f"{what} must be a string, not {type(text).__name__}")
    try:
        size = len(text.encode())
    except UnicodeEncodeError:
        raise LockError("INVALID", f"{what} must be well-formed Unicode") from None
    if least <= size <= most:
        return text
    raise LockError("INVALID", f"{what} must have {least} to {most} bytes of UTF-8, not {size}")


def whole_in(what: str, value: int, least: int, most: int) -> int:
    if isinstance(value, int) and not isinstance(value, bool) and least <= value <= most:
        return value
    raise LockError("INVALID", f"{what} must be a whole number from {least} to {most}, not {value!r}")


def seconds_in(what: str, value: float, least: float = 0, most: float = DAY) -> float:
    if isinstance(value, (int, float)) and not isinstance(value, bool) and least <= value <= most:
        return value
    raise LockError("INVALID", f"{what} must be a number of seconds from {least} to {most}, not {value!r}")


def bool_in(what: str, value: bool) -> bool:
    if isinstance(value, bool):
        return value
    raise LockError("INVALID", f"{what} must be True or False, not {value!r}")


def name_in(name: str) -> str:
    return text_in("the lock name", name, 1, 512)


def ticket_in(ticket: str) -> str:
    return text_in("ticket", ticket, 1, 64)


def id_in(what: str, value: int, least: int = 0) -> int:
    """A token, a lease id or a revision."""
    return whole_in(what, value, least, 2**53 - 1)


def metadata_in(metadata: Metadata, what: str = "metadata") -> str:
    if isinstance(metadata, Mapping):
        try:
            metadata = json.dumps(dict(metadata), separators=(",", ":"), ensure_ascii=False, allow_nan=False)
        except (TypeError, ValueError) as error:
            raise LockError("INVALID", f"{what} cannot be stored as JSON: {error}") from None
    return text_in(what, metadata, 0, 4096)


def endpoint_in(endpoint: str, *, has_tls: bool, has_token: bool) -> str:
    parts = re.fullmatch(r"\s*(https?://)?(\[[\w:.%]+\]|[^\s:/\[\]]+):([0-9]{1,5})/*\s*", str(endpoint))
    if parts is None:
        raise LockError("INVALID", f"endpoint {endpoint!r} must be host:port")
    scheme, host, port = parts.groups()
    address = f"{host}:{whole_in(f'the port of {endpoint}', int(port), 1, 65_535)}"
    if has_token and not (scheme or has_tls or is_loopback(host.strip("[]"))):
        remedy = f"use https://{address}, or http://{address} if the network encrypts the connection"
        raise LockError("INVALID", f"a token must not be sent to {address} without encryption: {remedy}")
    return (scheme or ("https://" if has_tls else "http://")) + address


def files_in(tls: bool | Tls, token_file: File | None, of_profile: dict[str, str]) -> dict[str, str]:
    require(isinstance(tls, bool | Tls), f"tls must be True, False or a lockmgr.Tls, not {type(tls).__name__}")
    given = {"token_file": token_file, **(vars(tls) if isinstance(tls, Tls) else {})}
    files = of_profile | {option: os.path.abspath(path) for option, path in given.items() if path is not None}
    require(("cert_file" in files) == ("key_file" in files), "tls needs both cert_file and key_file, or neither")
    return files


def settings_in(
    endpoints: str | Sequence[str],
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
) -> Settings:
    profile_endpoints, profile_files = ("", {}) if profile is None else read_profile(profile)
    if token is not None:
        profile_files.pop("token_file", None)
    files = files_in(tls, token_file, profile_files)
    endpoints = endpoints or profile_endpoints
    listed = [one for one in endpoints.split(",") if one.strip()] if isinstance(endpoints, str) else endpoints
    require(isinstance(listed, Sequence) and listed, "endpoints must name at least one host:port")
    require(token is None or token_file is None, "token and token_file cannot be combined")
    if connect_timeout is not None:
        seconds_in("connect_timeout", connect_timeout, 0.001)
    has_tls = bool(tls) or "ca_file" in files or "cert_file" in files
    checked = [endpoint_in(one, has_tls=has_tls, has_token=bool(token) or "token_file" in files) for one in listed]
    return Settings(
        endpoints=checked,
        proxies={endpoint: proxy for endpoint in checked if (proxy := proxy_for(endpoint, os.environ))},
        owner=None if owner is None else text_in("owner", owner, 1, 512),
        metadata=None if metadata is None else metadata_in(metadata),
        ttl=seconds_in("ttl", ttl, 1),
        request_timeout=seconds_in("request_timeout", request_timeout, 0.001),
        token=None if token is None else text_in("token", token, 1, 65_536),
        files=files,
        follow_leader=bool_in("follow_leader", follow_leader),
        cover_returned_work=bool_in("cover_returned_work", cover_returned_work),
        wait_for_release=bool_in("wait_for_release", wait_for_release),
        close_timeout=seconds_in("close_timeout", close_timeout),
        close_at_once=bool_in("close_at_once", close_at_once),
        reentrant=bool_in("reentrant", reentrant),
        observations=None if observer is None else Observations(observer, close_timeout),
    )


def require_known(options: Mapping[str, object], kind: type) -> None:
    known = kind.__annotations__
    for option in options:
        hint = (
            "wait" if option in ("timeout", "blocking") and kind is not ClientOptions else f"one of {', '.join(known)}"
        )
        require(option != "record_result", "record_result needs a block whose end is the result; use `lock`")
        require(option in known, f"unknown option {option}; use {hint}")


def check_cancel(cancel: Event) -> None:
    # gevent replaces the class, so an event from before its patch has another one than an event from after it.
    require(callable(getattr(cancel, "is_set", None)), "cancel must be a threading.Event")


def request_in(names: Names, options: LockOptions, context: str) -> dict[str, Any]:
    """Returns the fields of an AcquireRequest or a TakeOverRequest that do not depend on the lease or the time."""
    require_known(options, LockOptions)
    if "cancel" in options:
        check_cancel(options["cancel"])
    listed = names if not isinstance(names, (str, bytes)) and isinstance(names, Sequence) else [names]
    whole_in("the number of locks", len(listed), 1, 64)
    mode = options.get("shared", False), options.get("limit"), options.get("permits")
    if any(isinstance(one, Demand) for one in listed):
        require(mode == (False, None, None), "with a Demand, set shared, limit and permits in the Demand")
    demands = [_demand_in(one if isinstance(one, Demand) else Demand(one, *mode)) for one in listed]
    locks = [demand["lock"] for demand in demands]
    for lock in locks[:-1]:
        require(locks.count(lock) == 1, f"lock {lock!r} is listed twice")
    priority = whole_in("priority", options.get("priority", 0), 0, 9)
    return {
        "demands": demands,
        **({"ticket": ticket_in(options["ticket"])} if "ticket" in options else {"priority": priority}),
        "lock_delay_ms": math.ceil(1000 * seconds_in("lock_delay", options.get("lock_delay", 0), most=3600)),
        "hold_at_least_ms": math.ceil(1000 * seconds_in("hold_at_least", options.get("hold_at_least", 0))),
        "metadata": metadata_in(options.get("metadata", "")),
        "context": context,
    }


def longest_hold_in(options: LockOptions) -> float:
    if "hold_at_most" not in options:
        return math.inf
    most, least = seconds_in("hold_at_most", options["hold_at_most"], 0.001), options.get("hold_at_least", 0)
    require(most >= least, f"hold_at_most ({most}) must not be below hold_at_least ({least})")
    return most


def _demand_in(demand: Demand) -> dict[str, object]:
    lock = name_in(demand.name)
    bool_in("shared", demand.shared)
    if demand.limit is None:
        require(demand.permits is None, "permits need a limit, the total number of permits")
        return {"lock": lock, "mode": "MODE_SHARED" if demand.shared else "MODE_EXCLUSIVE"}
    require(not demand.shared, "shared and limit cannot be combined")
    limit = whole_in("limit", demand.limit, 1, 1_000_000)
    permits = whole_in("permits", 1 if demand.permits is None else demand.permits, 1, limit)
    return {"lock": lock, "mode": "MODE_SEMAPHORE", "limit": limit, "permits": permits}
