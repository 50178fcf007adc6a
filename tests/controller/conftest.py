"""Managers that are stopped when the test ends."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pysedna.controller import Manager
from tests.support.managers import RunManager, RunningManager


@pytest.fixture
def run() -> Iterator[RunManager]:
    """Runs managers, and stops them when the test is over."""
    started: list[RunningManager] = []

    def start(manager: Manager) -> RunningManager:
        started.append(RunningManager(manager))
        return started[-1]

    yield start
    for running in started:
        running.request_stop()
    for running in started:
        running.wait()
