"""The managers of the demo run on the cluster that the demo uses."""

from __future__ import annotations

from pathlib import Path

import pytest

from pysedna.sedna.demo.replicas import Replicas
from pysedna.testing import FakeClient
from pysedna.testing.control_plane.process import Server


def test_the_managers_use_the_context_of_the_demo(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    commands: list[list[str]] = []
    monkeypatch.setattr(Server, "start", lambda server, command: commands.append(command))
    Replicas(FakeClient(), tmp_path / "kubeconfig", "demo", tmp_path, edge="127.0.0.1:1", context="other").start()
    assert [command[command.index("--context") + 1] for command in commands] == ["other", "other"]
