"""Fixtures for pytest. To use them, put ``pytest_plugins = ["pysedna.pytest_plugin"]`` in the top conftest.py.

This is the only module of the package that imports pytest.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pysedna.testing.control_plane.control_plane import ControlPlane
from pysedna.testing.errors import BinariesMissingError

if TYPE_CHECKING:
    from pysedna.localcluster import LocalCluster


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add ``--control-plane``, which means the same as for the `pysedna` commands."""
    parser.getgroup("pysedna").addoption(
        "--control-plane",
        choices=("embedded", "real"),
        default="embedded",
        help="Control plane of the fixture local_cluster. Default: embedded.",
    )


@pytest.fixture
def local_cluster(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    """A new `LocalCluster` for each test, with the control plane that ``--control-plane`` selects.

    It has one simulated node. For other arguments of `LocalCluster`, parametrize it indirectly with a dict.
    """
    from pysedna.localcluster import LocalCluster

    arguments = {"control_plane": request.config.getoption("control_plane"), **getattr(request, "param", {})}
    with LocalCluster(**arguments) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def control_plane() -> Iterator[ControlPlane]:
    """A real control plane, shared by all tests of the session. Skips the test if the programs are not installed.

    Each test should use its own namespace, and its own names for cluster-scoped objects.
    """
    plane = ControlPlane()
    try:
        plane.start()
    except BinariesMissingError as error:
        pytest.skip(str(error))
    yield plane
    plane.stop()
