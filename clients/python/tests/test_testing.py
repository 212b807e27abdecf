"""The fixture `lockmgr_node`. Runs with pytest, the installed package, LOCKMGR_SERVER, and a node without --dev in
LOCKMGR_HTTP."""

import asyncio
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

import lockmgr
from lockmgr.testing import Node

PATIENCE = 120
HOUR = 3600


def is_free(node: Node, name: str) -> bool:
    state = node.client.check(name)
    return not (state.holders or state.delays or state.queue_length)


def wait_for_waiter(node: Node, name: str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not node.client.check(name).queue_length:
        assert time.monotonic() < deadline
        time.sleep(0.01)


def script(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def test_take_away_frees_a_lock_with_a_delay_and_a_hold(lockmgr_node: Node) -> None:
    name = "a/b 100%+ü?#:verify"
    lock = lockmgr_node.client.acquire(name, lock_delay=60, hold_at_least=HOUR)
    lockmgr_node.take_away(name)
    assert is_free(lockmgr_node, name)
    assert lock.wait_lost(PATIENCE) and lock.loss_reason == "forced"
    with pytest.raises(RuntimeError, match="it is not held"):
        lockmgr_node.take_away(name)


def test_a_new_node_issues_higher_tokens_than_an_earlier_one(lockmgr_node: Node) -> None:
    earlier = lockmgr_node.client.acquire("report").token
    with Node() as node:
        assert node.client.acquire("report").token > earlier


def test_take_away_leaves_the_lock_to_a_waiter(lockmgr_node: Node) -> None:
    lockmgr_node.client.acquire("job", lock_delay=60)
    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(lockmgr_node.client.acquire, "job", wait=PATIENCE)
        wait_for_waiter(lockmgr_node, "job")
        lockmgr_node.take_away("job")
        assert lockmgr_node.client.verify("job", waiter.result().token).current


def test_take_away_does_not_wait_for_the_hold_of_a_waiter(lockmgr_node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    force = lockmgr_node._force

    def force_and_pass_on(name: str) -> object:
        tokens = force(name)
        lockmgr_node.client.acquire(name, hold_at_least=HOUR).release()
        return tokens

    monkeypatch.setattr(lockmgr_node, "_force", force_and_pass_on)
    lockmgr_node.client.acquire("job")
    lockmgr_node.take_away("job")
    assert lockmgr_node.client.check("job").delays


def test_take_away_cancels_a_block_of_the_asyncio_client(lockmgr_node: Node) -> None:
    async def work() -> None:
        async with await lockmgr.connect_async(lockmgr_node.endpoint) as client, client.lock("job"):
            lockmgr_node.take_away("job")
            await asyncio.sleep(PATIENCE)

    with pytest.raises(lockmgr.LockError) as caught:
        asyncio.run(work())
    assert caught.value.code == "LOST"


def test_a_client_that_is_cut_off_loses_its_lock_and_recovers(lockmgr_node: Node) -> None:
    with lockmgr.connect(lockmgr_node.endpoint, ttl=1, connect_timeout=PATIENCE) as client:
        lock = client.acquire("job")
        lockmgr_node.cut_off()
        assert lock.wait_lost(PATIENCE) and lock.loss_reason in ("expired", "unreachable")
        with socket.create_connection(("127.0.0.1", int(lockmgr_node.endpoint.split(":")[1]))) as connection:
            connection.settimeout(0.1)
            with pytest.raises(TimeoutError):  # A node would send its HTTP/2 settings.
                connection.recv(1)
        lockmgr_node.reconnect()
        assert client.acquire("job", wait=PATIENCE).token > lock.token


def test_a_client_of_the_direct_endpoint_takes_over_from_one_that_is_cut_off(lockmgr_node: Node) -> None:
    with lockmgr.connect(lockmgr_node.endpoint, ttl=1, connect_timeout=PATIENCE) as first:
        lock = first.acquire("job")
        lockmgr_node.cut_off()
        with lockmgr.connect(lockmgr_node.direct_endpoint, connect_timeout=PATIENCE) as second:
            assert second.acquire("job", wait=PATIENCE).token > lock.token
        assert lock.wait_lost(PATIENCE)
        lockmgr_node.reconnect()


def test_close_releases_the_lock_of_a_block_that_still_runs(lockmgr_node: Node, application: lockmgr.Client) -> None:
    with suppress(lockmgr.LockError), lockmgr_node.client.lock("job"):
        lockmgr_node.close()
        successor = application.acquire("job", wait=PATIENCE)
    successor.release()


@pytest.fixture(scope="session")
def application(lockmgr_endpoint: str) -> Iterator[lockmgr.Client]:
    with lockmgr.connect(lockmgr_endpoint, ttl=PATIENCE, connect_timeout=PATIENCE) as client:
        yield client


@pytest.mark.parametrize("attempt", [1, 2, 3])  # One of two processes gets several.
def test_one_client_serves_all_tests(
    application: lockmgr.Client, lockmgr_endpoint: str, lockmgr_node: Node, attempt: int
) -> None:
    assert lockmgr_node.endpoint == lockmgr_endpoint
    with application.lock("job", wait=PATIENCE) as lock:
        assert lockmgr_node.client.verify("job", lock.token).current
    lockmgr_node.client.close()
    lockmgr_node.cut_off()


def test_reset_leaves_no_lock_waiter_delay_or_hold(lockmgr_node: Node) -> None:
    client = lockmgr_node.client
    many = [f"many/{number}" for number in range(120)]  # More than a page.
    client.acquire(many[:60])
    client.acquire(many[60:])
    client.acquire("delay", lock_delay=60)
    client.acquire("hold", hold_at_least=HOUR).release()
    client.acquire("queue")
    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(client.acquire, "queue", wait=PATIENCE)
        wait_for_waiter(lockmgr_node, "queue")
        lockmgr_node.cut_off()
        lockmgr_node.reset()
        assert isinstance(waiter.exception(), lockmgr.LockError)
    for names in (many[:60], many[60:], ["delay", "hold", "queue"]):
        assert client.try_acquire(names)


@pytest.mark.parametrize("attempt", [1, 2])
def test_each_test_begins_without_the_holds_of_others(lockmgr_node: Node, attempt: int) -> None:
    assert lockmgr_node.client.try_acquire("nightly", hold_at_least=HOUR)


def test_a_running_node_needs_no_server_and_refuses_a_reset(monkeypatch: pytest.MonkeyPatch) -> None:
    url = os.environ["LOCKMGR_HTTP"]
    monkeypatch.setenv("LOCKMGR_SERVER", "/missing")
    monkeypatch.setenv("LOCKMGR_TEST_NODE", url)
    monkeypatch.setenv("http_proxy", "invalid://")
    with Node() as node, Node(f"{url}?grpc={node.endpoint}") as mapped:
        lock = mapped.client.acquire("python-kit")
        with pytest.raises(RuntimeError, match="not started with --dev"):
            node.reset()
        assert node.client.verify("python-kit", lock.token).current
        node.take_away("python-kit")
        assert lock.wait_lost(PATIENCE)
    with pytest.raises(RuntimeError, match="must be http://host:port"):
        Node("localhost:8080")


def test_the_server_is_found_by_variable_then_wheel_then_node_modules_then_path(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "below").mkdir()
    monkeypatch.chdir(tmp_path / "below")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.delenv("LOCKMGR_SERVER")
    with pytest.raises(RuntimeError, match=r"pip install /path/.*LOCKMGR_SERVER"):
        Node()
    wheel = "site/lockmgr_server/server/bin/lockmgr"
    for place in ("bin/lockmgr", "node_modules/.bin/lockmgr", wheel, "named"):
        script(tmp_path / place, f"echo failure of {place} >&2")
        if place == wheel:
            (tmp_path / "site/lockmgr_server-1.dist-info").mkdir()
            (tmp_path / "site/lockmgr_server-1.dist-info/METADATA").write_text("Name: lockmgr-server")
            monkeypatch.syspath_prepend(tmp_path / "site")
        if place == "named":
            monkeypatch.setenv("LOCKMGR_SERVER", str(tmp_path / place))
        with pytest.raises(RuntimeError, match=f"failure of {place}"):
            Node()


def test_close_waits_for_the_end_of_the_server(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    script(tmp_path / "server", f'echo $$ > "{tmp_path}/pid"; exec "{os.environ["LOCKMGR_SERVER"]}" "$@"')
    monkeypatch.setenv("LOCKMGR_SERVER", str(tmp_path / "server"))
    with Node() as node:
        node.cut_off()
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)


def test_a_run_without_the_fixture_does_not_import_the_client(tmp_path: Path) -> None:
    test = "import sys\ndef test(): assert 'pytest_lockmgr' in sys.modules and 'lockmgr' not in sys.modules"
    (tmp_path / "test_other.py").write_text(test)
    subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, check=True)
