"""Managers and reconcilers that are stopped when the test ends."""

from collections.abc import Iterator

import pytest

from pysedna.controller import Manager
from pysedna.testing import FakeClient
from tests.controller.children.apps import definition
from tests.controller.children.program import Programs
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
def programs() -> Iterator[Programs]:
    """Runs reconcilers step by step, on a fake API server that has the kind `APP`."""
    with Programs(FakeClient(kinds=[definition()])) as programs:
        yield programs


@pytest.fixture
def patient_shutdown(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets a manager that ends finish what it would skip on a busy machine in order to exit soon."""
    for limit in ("_EXTRA_SECONDS", "_FLUSH_SECONDS", "_LAST_EVENT_SECONDS"):
        monkeypatch.setattr(f"pysedna.controller.manager.lifecycle.{limit}", TIMEOUT)
    monkeypatch.setattr("pysedna.controller.manager.election._LOOKUP_TIMEOUT", TIMEOUT)
