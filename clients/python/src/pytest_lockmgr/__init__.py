"""The pytest fixture of lockmgr.

pytest loads this module in every run. So it is outside the package `lockmgr`, and imports that only for a test that
uses the fixture.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from lockmgr.testing import Node


@pytest.fixture(scope="session")
def _lockmgr_server() -> Iterator[tuple[str, bool]]:
    """The URL of the node, and whether it belongs to this process."""
    from lockmgr.testing import _running_node, _serve

    if url := _running_node():
        yield url, False
    else:
        with _serve() as url:
            yield url, True


@pytest.fixture
def lockmgr_node(_lockmgr_server: tuple[str, bool]) -> Iterator["Node"]:
    """A real lockmgr node with a connected client: see `lockmgr.testing.Node`.

    Each test process starts one node, which is reset before each test. The node in LOCKMGR_TEST_NODE is not, because
    other processes may use it.
    """
    from lockmgr.testing import Node

    url, is_own = _lockmgr_server
    with Node(url) as node:
        if is_own:
            node.reset()
        yield node
