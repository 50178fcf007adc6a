"""Managers that are stopped when the test ends."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pysedna.controller import Manager
from tests.support.managers import RunManager, RunningManager
from tests.support.waiting import TIMEOUT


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


@pytest.fixture
def patient_shutdown(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets a manager that ends finish what it would skip on a busy machine in order to exit soon."""
    for limit in ("_EXTRA_SECONDS", "_FLUSH_SECONDS", "_LAST_EVENT_SECONDS"):
        monkeypatch.setattr(f"pysedna.controller.manager.lifecycle.{limit}", TIMEOUT)
    monkeypatch.setattr("pysedna.controller.manager.election._LOOKUP_TIMEOUT", TIMEOUT)
