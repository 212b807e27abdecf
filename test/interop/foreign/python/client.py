"""A client of all services, generated from the .proto files with the usual Python tools.

It prints one line per rule, "ok RULE" or "FAIL RULE: why". Its arguments are the addresses of one or more nodes.
"""

import contextlib
import json
import os
import queue
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import reflected
from com.geastalt.lock.grpc import lock_pb2 as stateless
from com.geastalt.lock.grpc import lock_pb2_grpc as stateless_grpc
from lockmgr.v1 import election_pb2 as election
from lockmgr.v1 import election_pb2_grpc as election_grpc
from lockmgr.v1 import lock_pb2 as native
from lockmgr.v1 import lock_pb2_grpc as native_grpc
from lowkey.v1 import lock_pb2 as leased
from lowkey.v1 import lock_pb2_grpc as leased_grpc
from reflected import SECONDS

# Long enough for renewals every third of it, even if a node or this client pauses for some seconds.
RENEWED_MS = 10000
# For leases that must not expire during the run, even on a slow machine.
LASTING_MS = 300000
# Lets gRPC retry calls that are UNAVAILABLE, which happens during elections. Request ids make this safe.
RETRY_POLICY = {
    "methodConfig": [
        {
            "name": [{"service": "lockmgr.v1.LockService"}, {"service": "lockmgr.v1.ElectionService"}],
            "retryPolicy": {
                "maxAttempts": 5,
                "initialBackoff": "0.5s",
                "maxBackoff": "2s",
                "backoffMultiplier": 2,
                "retryableStatusCodes": ["UNAVAILABLE"],
            },
        }
    ]
}
failed = False
output = threading.Lock()


def rule(name, holds, found=""):
    global failed
    with output:
        failed = failed or not holds
        print(f"ok {name}" if holds else f"FAIL {name}: {str(found)!r}", flush=True)


def refusal(call, request):
    """Returns the status and message of a rejected call."""
    try:
        return None, str(call(request, timeout=SECONDS))
    except grpc.RpcError as error:
        return error.code(), error.details()


def stateless_rules(lock, here, there):
    one, other = stateless_grpc.LockServiceStub(here), stateless_grpc.LockServiceStub(there)
    acquire = stateless.AcquireLockRequest(lock_id=lock, client_id="python-client", timeout_ms=LASTING_MS)
    key = (("idempotency-key", "request-" + lock),)

    granted = one.AcquireLock(acquire, timeout=SECONDS, metadata=key)
    rule("python: a stateless lock is granted", granted.success and granted.fencing_token > 0, granted)
    again = other.AcquireLock(acquire, timeout=SECONDS, metadata=key)
    rule(
        "python: a retry with the same idempotency key has the same token",
        again.success and again.fencing_token == granted.fencing_token,
        again,
    )
    held = other.AcquireLock(acquire, timeout=SECONDS)
    rule(
        "python: a second acquire is rejected and names the holder",
        held.status == stateless.LOCK_STATUS_ALREADY_LOCKED and "python-client" in held.error_message,
        held,
    )
    checked = other.CheckLock(stateless.CheckLockRequest(lock_id=lock), timeout=SECONDS)
    rule(
        "python: a check shows the holder",
        checked.is_locked and checked.holder_id == "python-client" and checked.fencing_token == granted.fencing_token,
        checked,
    )
    release = stateless.ReleaseLockRequest(lock_id=lock, client_id="python-client", fencing_token=granted.fencing_token)
    rule("python: a release with the right token frees the lock", other.ReleaseLock(release, timeout=SECONDS).success)
    twice = one.ReleaseLock(release, timeout=SECONDS)
    rule("python: a second release finds nothing", twice.status == stateless.LOCK_STATUS_NOT_FOUND, twice)


def lease_rules(lock, here, there):
    one, other = leased_grpc.LockServiceStub(here), leased_grpc.LockServiceStub(there)
    ttl = LASTING_MS // 1000
    lease = one.CreateLease(leased.CreateLeaseRequest(owner_id="python-owner", ttl_seconds=ttl), timeout=SECONDS)
    rule("python: a lease is opened", lease.lease_id > 0 and lease.ttl_seconds == ttl, lease)
    acquire = leased.AcquireLockRequest(lock_name=lock, owner_id="python-owner", lease_id=lease.lease_id)
    acquired = one.AcquireLock(acquire, timeout=SECONDS)
    rule("python: a lock is acquired under the lease", acquired.fencing_token > 0, acquired)
    same = other.AcquireLock(acquire, timeout=SECONDS)
    rule(
        "python: the lease that holds a lock gets the same token again",
        same.fencing_token == acquired.fencing_token,
        same,
    )
    rival = other.CreateLease(leased.CreateLeaseRequest(owner_id="python-rival", ttl_seconds=ttl), timeout=SECONDS)
    code, details = refusal(
        other.AcquireLock,
        leased.AcquireLockRequest(lock_name=lock, owner_id="python-rival", lease_id=rival.lease_id),
    )
    rule(
        "python: a held lock is FAILED_PRECONDITION and names the holder",
        code == grpc.StatusCode.FAILED_PRECONDITION and "python-owner" in details,
        (code, details),
    )
    code, details = refusal(other.ReleaseLock, leased.ReleaseLockRequest(lock_name=lock, lease_id=rival.lease_id))
    denied = code == grpc.StatusCode.PERMISSION_DENIED
    rule("python: a release with another lease is PERMISSION_DENIED", denied, (code, details))
    renewed = other.RenewLease(leased.RenewLeaseRequest(lease_id=lease.lease_id), timeout=SECONDS)
    rule("python: any node can renew a lease", renewed.ttl_seconds == ttl, renewed)
    released = one.ReleaseLock(leased.ReleaseLockRequest(lock_name=lock, lease_id=lease.lease_id), timeout=SECONDS)
    rule("python: the lease releases its lock", released.released, released)
    code, details = refusal(one.CreateLease, leased.CreateLeaseRequest(owner_id="", ttl_seconds=ttl))
    rule("python: an empty owner is INVALID_ARGUMENT", code == grpc.StatusCode.INVALID_ARGUMENT, (code, details))


def heartbeat_rules(_, here, __):
    client = leased_grpc.LockServiceStub(here)
    ttl = RENEWED_MS // 1000
    lease = client.CreateLease(leased.CreateLeaseRequest(owner_id="python-beating", ttl_seconds=ttl), timeout=SECONDS)

    def beats():
        for _ in range(4):
            time.sleep(ttl / 3)
            yield leased.HeartbeatRequest(lease_id=lease.lease_id)

    responses = [(beat.lease_id, beat.ttl_seconds) for beat in client.Heartbeat(beats(), timeout=SECONDS)]
    rule(
        "python: heartbeats keep a lease for longer than its ttl",
        responses == [(lease.lease_id, ttl)] * 4,
        responses,
    )


def native_rules(lock, here, there):
    """Shows that generated stubs work with the native interface. The client in clients/python is tested in depth."""
    one, other = native_grpc.LockServiceStub(here), native_grpc.LockServiceStub(there)
    lease = one.OpenLease(native.OpenLeaseRequest(owner="python-native", ttl_ms=LASTING_MS), timeout=SECONDS)
    rule("python: the native interface opens a lease", lease.lease_id > 0, lease)
    campaign = election.CampaignRequest(election=lock, owner="python-native", lease_id=lease.lease_id, request_id=lock)
    won = election_grpc.ElectionServiceStub(here).Campaign(campaign, timeout=SECONDS)
    token = won.result.granted.token
    rule("python: the only candidate wins an election", token > 0, won)
    verified = other.Verify(native.VerifyRequest(lock=lock, token=token), timeout=SECONDS)
    rule("python: any node verifies its token", verified.current and verified.holder.owner == "python-native", verified)


def ending_rules(_, here, __):
    """The node ends streams on which the client is still sending. A proxy may lose the status, so each is repeated."""
    # Lease ids jump at an election, and a lower id would count as an ended lease.
    unknown = 1 << 51
    hello = native.SessionRequest(messages=[native.ClientMessage(id=1, hello=native.Hello(lease_id=unknown))])
    streams = {
        "session": (native_grpc.LockServiceStub(here).Session, hello),
        "heartbeat": (leased_grpc.LockServiceStub(here).Heartbeat, leased.HeartbeatRequest(lease_id=unknown)),
    }
    for name, (call, request) in streams.items():
        codes = set()
        for _ in range(5):
            requests = queue.Queue()
            requests.put(request)
            responses = call(iter(requests.get, None), timeout=SECONDS)
            with contextlib.suppress(grpc.RpcError):
                list(responses)
            codes.add(responses.code())
            requests.put(None)
        rule(f"python: a {name} of an unknown lease ends with NOT_FOUND", codes == {grpc.StatusCode.NOT_FOUND}, codes)


# The names are part of the names of the locks.
SCENARIOS = {
    "stateless": stateless_rules,
    "leased": lease_rules,
    "heartbeat": heartbeat_rules,
    "native": native_rules,
    "ending": ending_rules,
    "reflected": lambda *where: reflected.reflection_rules(rule, *where),
}


def channel_to(address, options):
    """Uses TLS if LOCKMGR_CA names a file, and proves who this client is with a token or a certificate."""
    ca, cert, key, token = (os.environ.get(f"LOCKMGR_{name}") for name in ("CA", "CERT", "KEY", "TOKEN"))
    if ca is None:
        return grpc.insecure_channel(address, options=options)
    files = [None if path is None else Path(path).read_bytes() for path in (ca, key, cert)]
    proof = grpc.ssl_channel_credentials(*files)
    if token is not None:
        proof = grpc.composite_channel_credentials(proof, grpc.access_token_call_credentials(token))
    return grpc.secure_channel(address, proof, options=options)


def main(addresses):
    channels = [
        channel_to(address, options=[("grpc.service_config", json.dumps(RETRY_POLICY))])
        for address in addresses
    ]
    # The scenarios run concurrently with separate locks, because some of them wait for a ttl.
    with ThreadPoolExecutor(len(SCENARIOS) * len(channels)) as threads:
        running = [
            # Each scenario uses two nodes, if there are several.
            threads.submit(scenario, f"python-{name}-{i}", channel, channels[(i + 1) % len(channels)])
            for i, channel in enumerate(channels)
            for name, scenario in SCENARIOS.items()
        ]
    for result in running:
        result.result()
    for channel in channels:
        channel.close()


if __name__ == "__main__":
    main(sys.argv[1:])
    sys.exit(1 if failed else 0)
