"""Which metrics of the default registry a manager exports."""

import pytest
from prometheus_client import CollectorRegistry, Counter, Gauge

from pysedna.controller import Manager
from pysedna.controller.loop.reporting import metrics
from pysedna.testing import FakeClient


def test_a_name_that_is_taken_is_exported_once_and_reported_once(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    default, registry = CollectorRegistry(), metrics.ProcessRegistry()
    monkeypatch.setattr(metrics, "REGISTRY", default)
    Counter("requests", "of the manager", ["code"], registry=registry)
    Gauge("requests_total", "of the user", registry=default)
    Gauge("backups", "of the user", registry=default)
    for _ in range(2):
        lines = metrics.exposition(registry, "")[0].decode().splitlines()
        helps = [line for line in lines if line.startswith("# HELP")]
        assert helps == ["# HELP requests_total of the manager", "# HELP backups of the user"]
    [warning] = caplog.messages
    assert "requests_total is not exported" in warning


def test_a_manager_accepts_a_registry_like_the_default_one() -> None:
    registry = CollectorRegistry(auto_describe=True)  # it calls each collector when that is registered
    Manager(FakeClient(), name="a", registry=registry).controller("maps", ("v1", "ConfigMap"), print)
    assert "controller_runtime_reconcile" in {family.name for family in registry.collect()}
