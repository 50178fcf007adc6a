"""The managers of the demo come back when they exit."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from pysedna.sedna.demo import StepFailed, replicas
from pysedna.testing import FakeClient
from tests.support.waiting import eventually


class Server:
    """Stands in for a process."""

    def __init__(self) -> None:
        self.running = False
        self.commands: list[list[str]] = []

    def start(self, command: list[str]) -> None:
        self.running = True
        self.commands.append(command)

    def kill(self) -> None:
        self.running = False

    def stop(self, timeout: float) -> None:
        self.running = False


@pytest.fixture
def servers() -> dict[str, Server]:
    return {"manager-a": Server(), "manager-b": Server()}


@pytest.fixture
def managers(
    servers: dict[str, Server], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Iterator[replicas.Replicas]:
    monkeypatch.setattr(replicas, "Server", lambda name, **options: servers[name])
    monkeypatch.setattr(replicas, "RESTART_SECONDS", 0.001)
    managers = replicas.Replicas(FakeClient(), tmp_path, "demo", tmp_path, edge="127.0.0.1:1")
    managers.start()
    yield managers
    managers.stop()


def test_a_manager_that_exits_is_restarted_and_a_killed_one_only_on_request(
    managers: replicas.Replicas, servers: dict[str, Server]
) -> None:
    managers.kill("manager-a")
    servers["manager-b"].running = False
    eventually(lambda: servers["manager-b"].running)
    assert not servers["manager-a"].running
    managers.revive()
    eventually(lambda: servers["manager-a"].running)


def test_a_manager_can_be_killed_when_all_have_just_exited(managers: replicas.Replicas) -> None:
    managers.stop()
    managers.kill("manager-a")
    with pytest.raises(StepFailed, match="'stranger', is not a replica"):
        managers.kill("stranger")
