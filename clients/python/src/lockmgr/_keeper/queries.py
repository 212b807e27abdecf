"""The calls of the program that have one response and end after the request timeout."""

import asyncio
from typing import Any

from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from .._errors import LockError
from ..v1 import lock_pb2 as wire
from .connection import is_grant_gone, new_request_id
from .lease import Grant, Lease
from .session import Caller, Session
from .tasks import until_done


async def check(session: Session, command: dict[str, Any]) -> dict[str, Any]:
    response = await _ask(session, None, Caller(command["traceparent"]), check={"lock": command["lock"]})
    for holder in response.checked.lock.holders:
        session.origins.note_grant(session.cluster, holder.token, holder.lease_id)
    for delay in response.checked.lock.delays:
        session.origins.note(session.cluster, "token", delay.token)
    return _fields_of(response.checked)


async def verify(session: Session, command: dict[str, Any]) -> dict[str, Any]:
    """Does not note the token: a program that verifies the tokens of others must accept those of the next cluster."""
    cluster = session.origins.cluster_of("token", command["token"], session.cluster)
    request = {"lock": command["lock"], "token": command["token"]}
    try:
        return _fields_of((await _ask(session, cluster, Caller(command["traceparent"]), verify=request)).verified)
    except LockError:
        if cluster == session.cluster:
            raise
        return _fields_of(wire.VerifyResponse(current=False))


async def proclaim(session: Session, command: dict[str, Any], lease: Lease, grant: Grant) -> dict[str, Any]:
    for name in grant.names:
        request = {"lock": name, "lease_id": lease.id, "token": grant.token, "metadata": command["metadata"]}
        request["request_id"] = new_request_id()
        await _change(session, lease.cluster, command, f"the change of {name!r}", proclaim=request)
    return {}


async def detach(session: Session, command: dict[str, Any], lease: Lease, grant: Grant, request_id: str) -> str:
    """Returns the ticket, or raises as an acquire does (H2)."""
    name, ttl_ms = grant.names[0], command["detach_ms"]
    request = {"lock": name, "lease_id": lease.id, "token": grant.token, "ttl_ms": ttl_ms, "request_id": request_id}
    try:
        return (await _ask(session, lease.cluster, Caller(command["traceparent"]), detach=request)).detached.ticket
    except LockError as error:
        if not is_grant_gone(error):
            raise
        details = {"lock": name, "reason": lease.lost.result() if lease.is_lost() else "forced"}
        raise LockError("LOST", f"{name!r} was lost before it was detached: {error.message}", details) from None


async def release_ticket(session: Session, command: dict[str, Any]) -> dict[str, Any]:
    request = {"ticket": command["ticket"], "request_id": new_request_id()}
    await _change(session, None, command, "the release of the ticket", release_ticket=request)
    return {}


async def _change(session: Session, cluster: int | None, command: dict[str, Any], what: str, **payload: Any) -> None:
    caller = Caller(command["traceparent"])
    try:
        await _ask(session, cluster, caller, **payload)
    except LockError as error:
        if caller.attempts and error.code in ("NO_QUORUM", "UNREACHABLE"):
            raise LockError("UNKNOWN_OUTCOME", f"{what} got no response: {error.message}") from None
        raise


async def _ask(session: Session, cluster: int | None, caller: Caller, **payload: Any) -> wire.ServerMessage:
    timeout = session.settings.request_timeout
    try:
        async with asyncio.timeout(timeout):
            await until_done(session.detached_releases.latest())
            return await session.unless_rejected(session.call(cluster, caller, **payload))
    except TimeoutError:
        cause = session.outage.cause() or caller.error
        raise cause or LockError("NO_QUORUM", f"no response within {timeout:g}s") from None


def _fields_of(response: Message) -> dict[str, Any]:
    return MessageToDict(response, always_print_fields_with_no_presence=True, preserving_proto_field_name=True)
