"""With `watch_list`, informers stream their list if the server's etcd allows it, and otherwise fall back quietly."""

import logging
import re
import subprocess

import pytest

from informers import Client, ReflectorConfig, SharedInformerFactory
from pysedna.testing import ControlPlane, Settings
from pysedna.testing.control_plane.binaries import find_binaries
from tests.support.waiting import eventually

pytestmark = [pytest.mark.kube, pytest.mark.watch_list]


def can_stream(plane: ControlPlane) -> bool:
    """Whether the feature gate is on, and etcd reports the progress of watches correctly."""
    etcd = find_binaries(Settings.from_environment(), ["etcd"])["etcd"]
    version = tuple(map(int, re.findall(r"\d+", subprocess.check_output([etcd, "--version"], text=True))[:3]))
    gate = re.search(rb'feature_enabled\{name="WatchList",.*\} 1', plane.client.raw("GET", "/metrics"))
    return bool(gate) and (version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5))


def test_an_informer_syncs_without_a_failure_on_any_etcd(
    control_plane: ControlPlane, caplog: pytest.LogCaptureFixture
) -> None:
    def syncs_at_once() -> bool:
        with (
            Client.from_kubeconfig(control_plane.kubeconfig) as client,
            SharedInformerFactory(client, reflector_config=ReflectorConfig(watch_list=True)) as factory,
        ):
            informer = factory.informer("v1", "Namespace")
            factory.start()
            factory.wait_for_sync(timeout=60)
            [source] = informer.status().sources
        assert (source.watch_list, source.lists) == expected
        return not source.last_error

    caplog.set_level(logging.INFO, "informers")
    expected = (True, 0) if can_stream(control_plane) else (False, 1)
    eventually(syncs_at_once, retry_on=(AssertionError,))  # a busy server fails requests, and then a list is right
    assert not [message for message in caplog.messages if "RequestWatchProgress" in message]
