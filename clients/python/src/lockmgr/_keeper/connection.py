"""What a gRPC connection needs, and what its errors mean. Files are read again for every connection."""

import os
import re
from urllib.parse import quote

import grpc

from .._credentials import tls_files
from .._errors import ErrorCode, LockError
from .._options import Settings
from .._proxies import join_address, split_endpoint
from ..v1 import lock_pb2 as wire
from .authorities import default_authorities
from .routes import INVALID_PROXY, Route

_BY_STATUS: dict[int, ErrorCode] = {
    3: "INVALID", 4: "NO_QUORUM", 5: "NOT_FOUND", 7: "NOT_HELD", 8: "OVERLOADED", 9: "NOT_HELD", 11: "REVISION_GONE",
    12: "UNSUPPORTED", 14: "NO_QUORUM", 16: "UNAUTHENTICATED",
}  # fmt: skip
_BY_REASON: dict[str, ErrorCode] = {
    "stale-token": "STALE_TOKEN", "limit-differs": "INVALID", "forbidden": "FORBIDDEN", "quota": "QUOTA_EXCEEDED",
    "rate-limited": "QUOTA_EXCEEDED", "lease-unknown": "NOT_FOUND", "lease-ended": "NOT_FOUND", "not-held": "NOT_HELD",
}  # fmt: skip
_NO_GRPC = "this is not a gRPC port"
UNAVAILABLE = 14
_OPTIONS = [
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.max_receive_message_length", -1),  # All events of one revision are in one message.
]


def open_channel(route: Route, address: str, settings: Settings, limit: float) -> grpc.aio.Channel:
    """Connects to the IP address, so gRPC resolves nothing. TLS checks the authority, which is the endpoint's name."""
    scheme, authority = route.endpoint.split("://")
    options: list[tuple[str, object]] = [
        *_OPTIONS,
        # Even after `close`, gRPC keeps a silent socket until this timeout for connecting, by default 20 seconds.
        ("grpc.min_reconnect_backoff_ms", round(1000 * (limit + 1))),
        ("grpc.default_authority", authority),
        ("grpc.enable_http_proxy", int(route.proxy is not None)),
    ]
    if route.proxy:
        target = f"dns:///{authority}"
        options.append(("grpc.http_proxy", f"http://{_in_uri(address, route.proxy['port'])}"))
        if route.proxy["authorization"]:  # With a password in the URL that contains "@", gRPC would skip the proxy.
            options.append(("grpc.http_connect_headers", f"Proxy-Authorization:{route.proxy['authorization']}"))
    else:
        target = f"{'ipv6' if ':' in address else 'ipv4'}:{_in_uri(address, split_endpoint(route.endpoint)[1])}"
    if scheme == "http":
        return grpc.aio.insecure_channel(target, options)
    ca, key, cert = tls_files(settings)
    return grpc.aio.secure_channel(
        target, grpc.ssl_channel_credentials(ca or default_authorities(), key, cert), options
    )


def _in_uri(address: str, port: int) -> str:
    return join_address(quote(address, safe=":"), port)


def new_request_id() -> str:
    return os.urandom(16).hex()


def service_error(status: int, message: str, reason: str) -> LockError:
    return LockError(_BY_REASON.get(reason) or _BY_STATUS.get(status, "INTERNAL"), message, {"service_reason": reason})


def call_error(error: wire.CallError) -> LockError:
    return service_error(error.code, error.message, error.reason)


def stream_error(route: Route, error: grpc.aio.AioRpcError) -> LockError:
    if reason := (error.trailing_metadata() or grpc.aio.Metadata()).get("lockmgr-reason"):
        return service_error(error.code().value[0], error.details() or "", str(reason))
    problem = re.sub(r".*last error: \w+: \S+ (Failed to connect to remote host: )?", "", error.details() or "")
    if re.search("Failed parsing HTTP/2|ALPN|NO_APPLICATION_PROTOCOL", problem):
        problem = _NO_GRPC
    elif error.code() == grpc.StatusCode.UNIMPLEMENTED and re.search("^$|status: 404", problem):
        host = join_address(*split_endpoint(route.endpoint))
        problem = f'a proxy or gateway does not know the host "{host}"; use a host name that it routes to lockmgr'
    return LockError("UNREACHABLE", f"cannot connect to {route}: {problem}")


def ends_silence(message: wire.ServerMessage) -> bool:
    """A node sends pings and `UNAVAILABLE` also without a leader (C4)."""
    return not (message.HasField("ping") or (message.HasField("error") and message.error.code == UNAVAILABLE))


def is_transient(error: LockError) -> bool:
    """Whether the same request may succeed a moment later."""
    reason = error.details.get("service_reason")
    return error.code in ("NO_QUORUM", "UNREACHABLE") or reason in ("rate-limited", "unread")


def is_overload(error: LockError) -> bool:
    """Other limits of the service have the code `OVERLOADED`, too."""
    return error.details.get("service_reason") == "overloaded"


def is_lease_gone(error: LockError) -> bool:
    return error.details.get("service_reason") in ("lease-unknown", "lease-ended")


def is_grant_gone(error: LockError) -> bool:
    return error.code in ("STALE_TOKEN", "NOT_HELD", "NOT_FOUND")


def is_unroutable(error: LockError) -> bool:
    """Whether this machine cannot use an address at all, as when it has no IPv6."""
    pattern = "network is unreachable|cannot assign requested address|address family not supported"
    return bool(re.search(pattern, error.message, re.IGNORECASE))


def is_refusal(error: LockError) -> bool:
    """Whether an attempt to connect has failed for a reason that waiting rarely changes."""
    if error.code == "UNREACHABLE":
        pattern = "connection refused|handshake|peer name|hostname verification|socket closed|response code 40[37]"
        is_final = _NO_GRPC in error.message or INVALID_PROXY in error.message
        return is_final or bool(re.search(pattern, error.message, re.IGNORECASE))
    is_permanent = error.code in ("INVALID", "UNAUTHENTICATED", "FORBIDDEN", "UNSUPPORTED", "QUOTA_EXCEEDED")
    return is_permanent and not is_transient(error)
