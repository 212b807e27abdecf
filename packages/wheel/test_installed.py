"""Both wheels as a user has them. scripts/release/trial.sh runs a copy of this file outside the checkout, in an
environment that is not activated, with the program of the unpacked archive in ARCHIVE_PROGRAM."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import lockmgr_server
import pytest

from lockmgr.testing import Node

PATIENCE = 120
PROGRAMS = {"wheel": str(Path(sys.executable).with_name("lockmgr")), "archive": os.environ["ARCHIVE_PROGRAM"]}


@pytest.fixture(params=PROGRAMS)
def run(request: pytest.FixtureRequest, lockmgr_node: Node) -> list[str]:
    return [PROGRAMS[request.param], "run", "job", "--ttl", "5m", "--endpoints", lockmgr_node.direct_endpoint, "--"]


def test_the_kit_needs_only_the_wheel(lockmgr_node: Node) -> None:
    assert [shutil.which("node"), shutil.which("lockmgr"), os.getenv("LOCKMGR_SERVER")] == [None] * 3
    with lockmgr_node.client.lock("job") as lock:
        assert lockmgr_node.client.verify("job", lock.token).current


@pytest.mark.parametrize("program", [lockmgr_server.program(), PROGRAMS["archive"]])
def test_the_program_serves(program: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOCKMGR_SERVER", program)
    with Node() as node, node.client.lock("job") as lock:
        assert node.client.verify("job", lock.token).current


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_reaches_the_command_and_its_exit_code_returns(run: list[str], number: signal.Signals) -> None:
    job = f"""
import os, signal, time
signal.signal({number}, lambda *_: os._exit(42))
print("ready", flush=True)
time.sleep({PATIENCE})"""
    with subprocess.Popen([*run, sys.executable, "-c", job], stdout=subprocess.PIPE) as process:
        assert process.stdout and process.stdout.readline() == b"ready\n"
        process.send_signal(number)
        assert process.wait(PATIENCE) == 42


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows the environment before Python changes it")
@pytest.mark.parametrize("locale", [{}, {"LC_CTYPE": "C"}, {"LC_CTYPE": "C.UTF-8"}])
def test_the_command_keeps_its_locale(run: list[str], locale: dict[str, str]) -> None:
    output = subprocess.check_output([*run, "/bin/sh", "-c", 'printf %s "$LC_CTYPE"'], env=locale, timeout=PATIENCE)
    assert output.decode() == locale.get("LC_CTYPE", "")
