"""The web service in docs/howto/async.md runs under uvicorn, hands its Lease over, and exits if it loses the Lease."""

import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
import urllib3

from tests.examples.test_documents import ROOT, python_blocks
from tests.support.cluster import Cluster
from tests.support.ports import reserve_port
from tests.support.waiting import TIMEOUT, eventually

SETUP = """
import os


def setup(manager):
    loop = asyncio.get_running_loop()

    async def reconcile(key, context):
        try:
            print("reconciling", asyncio.get_running_loop() is loop, flush=True)
            await asyncio.Future()
        finally:
            await asyncio.sleep(0.5)
            print("cleaned up as the leader", manager.is_leader(), flush=True)

    cache = CacheOptions(namespaces=[os.environ["NAMESPACE"]], field_selector="metadata.name=a")
    manager.controller("maps", ("v1", "ConfigMap"), reconcile, cache=cache)


from pysedna.controller import CacheOptions
"""


@pytest.mark.slow
def test_one_of_two_replicas_reconciles_until_it_is_terminated_or_loses_the_lease(
    cluster: Cluster, namespace: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    *_, service = python_blocks((ROOT / "docs/howto/async.md").read_text())
    (tmp_path / "service.py").write_text(service.replace("default/shop", f"{namespace}/shop") + SETUP)
    leases = cluster.client.resource("coordination.k8s.io/v1", "Lease")
    lease = leases.create({"metadata": {"namespace": namespace, "name": "shop"}})
    cluster.client.resource("v1", "ConfigMap").create({"metadata": {"namespace": namespace, "name": "a"}})
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    monkeypatch.setenv("NAMESPACE", namespace)

    with ExitStack() as stack:

        def start(log: Path) -> subprocess.Popen[bytes]:
            port, output = stack.enter_context(reserve_port()), stack.enter_context(log.open("w"))
            command = [sys.executable, "-m", "uvicorn", "service:app", f"--port={port}"]
            process = stack.enter_context(subprocess.Popen(command, cwd=tmp_path, stdout=output, stderr=output))
            stack.callback(process.kill)
            eventually(lambda: "Uvicorn running" in log.read_text())
            assert urllib3.request("GET", f"http://127.0.0.1:{port}/openapi.json").status == 200
            return process

        first_log, second_log = tmp_path / "first.log", tmp_path / "second.log"
        first = start(first_log)
        eventually(lambda: "reconciling True" in first_log.read_text())
        second = start(second_log)
        assert "reconciling" not in second_log.read_text()

        first.send_signal(signal.SIGTERM)
        eventually(lambda: "reconciling True" in second_log.read_text())
        assert "cleaned up as the leader True" in first_log.read_text()
        first.wait(TIMEOUT)
        assert "Traceback" not in first_log.read_text()

        leases.patch(lease.key, {"spec": {"holderIdentity": "another"}})
        assert second.wait(TIMEOUT) != 0
        assert "LeadershipLost" in second_log.read_text()
