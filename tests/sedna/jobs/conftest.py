"""Scenes for jobs. Unless a test file has its own, `scene` and `running` are those of a federated job."""

from functools import partial
from types import SimpleNamespace

import pytest

from pysedna.sedna.jobs.reconcile import controller
from tests.sedna.jobs.batch_scene import BatchScene
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene
from tests.sedna.jobs.learning_scene import LearningScene, NewScene


@pytest.fixture
def batch_scene(monkeypatch: pytest.MonkeyPatch) -> BatchScene:
    scene = BatchScene()
    monkeypatch.setattr(controller, "time", SimpleNamespace(time=lambda: 2e9 + scene.manager.clock.now()))
    return scene


@pytest.fixture
def federated_scene() -> FederatedScene:
    return FederatedScene()


@pytest.fixture
def learning_scene(monkeypatch: pytest.MonkeyPatch) -> NewScene:
    """learning_scene(kind="IncrementalLearningJob") -> a new scene."""
    return partial(LearningScene, monkeypatch.setattr)


@pytest.fixture
def scene(federated_scene: FederatedScene) -> FederatedScene:
    federated_scene.references()
    return federated_scene


@pytest.fixture
def running(scene: FederatedScene) -> FederatedScene:
    scene.job()
    scene.settle()
    assert sorted(scene.pods()) == NAMES
    return scene
