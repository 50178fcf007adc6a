import pytest

from pysedna.controller.clusters import health
from tests.controller.clusters.hubs import Hub


@pytest.fixture
def hub():
    return Hub()


@pytest.fixture
def hasty(monkeypatch):
    for name in ("INTERVAL", "PAUSE", "RETRY", "LONGEST_RETRY"):
        monkeypatch.setattr(health, name, 0.05)
    monkeypatch.setattr(health, "CONNECT_TIMEOUT", 0.2)
    monkeypatch.setattr(health, "PROBE_TIMEOUT", 0.2)
