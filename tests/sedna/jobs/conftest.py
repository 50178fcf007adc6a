"""Empty scenes for jobs."""

from functools import partial

import pytest

from tests.sedna.jobs.federated_scene import FederatedScene
from tests.sedna.jobs.learning_scene import LearningScene, NewScene


@pytest.fixture
def federated_scene() -> FederatedScene:
    return FederatedScene()


@pytest.fixture
def learning_scene(monkeypatch: pytest.MonkeyPatch) -> NewScene:
    """learning_scene(kind="IncrementalLearningJob") -> a new scene."""
    return partial(LearningScene, monkeypatch.setattr)
