"""While the API server hangs, `/readyz` and the log report stale caches. They report the recovery at once."""

import logging
from queue import SimpleQueue

import pytest

from informers import Client, ReflectorConfig
from pysedna.controller import Manager
from tests.support.balancer import Balancer
from tests.support.http import http_get
from tests.support.managers import RunningManager
from tests.support.waiting import TIMEOUT, eventually

SECRET = ("v1", "Secret")


@pytest.mark.slow
def test_a_manager_reports_a_hung_server_and_works_again_without_a_list(
    cluster, namespace, tmp_path, caplog, monkeypatch
):
    monkeypatch.setattr("informers.rest.watch_stream.WATCH_GRACE", 1.0)
    caplog.set_level(logging.INFO, "informers.cache.reflector")
    with Balancer(cluster.kubeconfig, tmp_path) as balancer, Client.from_kubeconfig(balancer.kubeconfig) as client:
        manager = Manager(client, name="m", namespaces=[namespace], reflector_config=ReflectorConfig(watch_timeout=5))
        reconciled = SimpleQueue()
        manager.controller("secrets", SECRET, lambda key, context: reconciled.put(key.name))
        informer = manager.informers.informer(SECRET)

        def readyz():
            return http_get(f"http://{manager.http_address}/readyz")

        with RunningManager(manager):
            eventually(lambda: informer.status().sources[0].connected_age is not None)
            caplog.clear()
            balancer.hang(has_another_server=False)
            cluster.client.resource(SECRET).create({"metadata": {"namespace": namespace, "name": "missed"}})
            eventually(lambda: readyz()[0] == 500)
            assert f"v1 Secret in {namespace}" in readyz()[1]
            eventually(lambda: "the cache may be stale" in caplog.text)
            assert "up to date again" not in caplog.text

            balancer.add_server()
            assert reconciled.get(timeout=TIMEOUT) == "missed"
            assert "the cache is up to date again" in caplog.text
            eventually(lambda: readyz() == (200, "ok"))
            assert informer.status().sources[0].snapshots == 1
