"""`--control-plane real`: our nodes on a real kube-apiserver, from Python, `localcluster` and `run`."""

import os
import re
import shutil
import ssl
import stat
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

import pytest

from informers import Client, ForbiddenError
from pysedna.testing.cluster import LocalCluster, ProcessOptions
from tests.support.waiting import eventually

PYSEDNA = [sys.executable, "-m", "pysedna"]
REAL = "--control-plane=real"
WAIT = 60.0
needs_kubectl = pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")


@pytest.fixture(scope="module")
def real(control_plane: object) -> Iterator[LocalCluster]:
    """A cluster with a process node and a simulated one. Each runs a pod with the name of the node."""
    nodes, options = ("process", "simulated"), ProcessOptions(allow_root=True)
    with LocalCluster(control_plane="real", nodes=nodes, processes=["process"], process_options=options) as cluster:
        pods = cluster.client.resource("v1", "Pod")
        container = {"name": "main", "image": "none", "command": ["sh", "-c", "echo hello; exec sleep 600"]}
        for node in nodes:
            spec = {"containers": [container], "nodeSelector": {"kubernetes.io/hostname": node}}
            created = pods.create({"metadata": {"name": node, "namespace": "default"}, "spec": spec})
            pods.wait_until(created.key, lambda pod: pod["status"]["phase"] == "Running", WAIT)
        yield cluster


@pytest.mark.kube
def test_the_api_server_gets_logs_from_a_process_node(real: LocalCluster) -> None:
    path = "/api/v1/namespaces/default/pods/process/log?follow=true&limitBytes=5"
    assert real.client.raw("GET", path, timeout=WAIT) == b"hello"


@pytest.mark.kube
@needs_kubectl
def test_exec_passes_input_output_and_exit_status(real: LocalCluster) -> None:
    command = ["kubectl", "--kubeconfig", real.kubeconfig, "exec", "-i", "process", "--", "sh", "-c", "cat; exit 3"]
    done = subprocess.run(command, input="ping", stdout=subprocess.PIPE, text=True, timeout=WAIT)
    assert (done.returncode, done.stdout) == (3, "ping")


@pytest.mark.kube
def test_a_quota_is_enforced(real: LocalCluster) -> None:
    quotas, metadata = real.client.resource("v1", "ResourceQuota"), {"name": "a", "namespace": "kube-public"}
    quota = quotas.create({"metadata": metadata, "spec": {"hard": {"secrets": "0"}}})
    quotas.wait_until(quota.key, lambda found: bool(found["status"].get("used")), WAIT)

    def is_rejected() -> bool:
        try:
            real.client.resource("v1", "Secret").create({"metadata": metadata}, dry_run=True)
        except ForbiddenError as error:
            return "exceeded quota" in str(error)
        return False

    eventually(is_rejected)


@pytest.mark.kube
def test_etcd_and_process_nodes_refuse_clients_without_the_certificate(real: LocalCluster) -> None:
    processes = subprocess.check_output(["ps", "-ww", "-eo", "args"], text=True).splitlines()
    etcd = next(line for line in processes if f"--data-dir={Path(real.kubeconfig).parent}/" in line)
    client_url, peer_url = re.findall(r"--listen-\w+-urls=(\S+)", etcd)
    node = real.client.resource("v1", "Node").get("process")["status"]
    node_url = f"https://{node['addresses'][0]['address']}:{node['daemonEndpoints']['kubeletEndpoint']['Port']}"
    anonymous = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    anonymous.check_hostname, anonymous.verify_mode = False, ssl.CERT_NONE
    for url in (client_url, peer_url, node_url):
        connection = HTTPSConnection(url.removeprefix("https://"), context=anonymous, timeout=WAIT)
        with closing(connection), pytest.raises(OSError, match=r"SSL|EOF|closed|reset|pipe"):  # noqa: PT012
            connection.request("GET", "/version")
            connection.getresponse()


@pytest.mark.kube
@pytest.mark.usefixtures("control_plane")
@needs_kubectl
def test_localcluster_starts_its_own_control_plane_and_keeps_the_token_private(tmp_path: Path) -> None:
    kubeconfig = tmp_path / "kubeconfig"
    kubeconfig.touch(mode=0o644)
    command = [*PYSEDNA, "localcluster", REAL, f"--kubeconfig-out={kubeconfig}", "--", "kubectl", "auth", "whoami"]
    environment = {**os.environ, "USE_EXISTING_CLUSTER": "true", "KUBECONFIG": str(tmp_path / "absent")}
    assert "system:masters" in subprocess.check_output(command, env=environment, text=True, timeout=3 * WAIT)
    assert stat.S_IMODE(kubeconfig.stat().st_mode) == 0o600


@pytest.mark.kube
@pytest.mark.usefixtures("control_plane")
def test_run_installs_the_crd_and_starts_the_controller(tmp_path: Path) -> None:
    subprocess.run([*PYSEDNA, "new", "backups"], cwd=tmp_path, check=True)
    command = [*PYSEDNA, "run", "--local", REAL, "backups.controller"]
    with subprocess.Popen(
        command, cwd=tmp_path / "backups", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as run:
        try:
            kubeconfig = next(line for line in run.stdout if "KUBECONFIG=" in line).strip().partition("=")[2]
            assert any("manager backups is running" in line for line in run.stdout)
            with Client.from_kubeconfig(kubeconfig) as client:
                assert client.server.startswith("https://")
                plans = client.resource("example.com/v1", "BackupPlan")
                plan = plans.create({"metadata": {"name": "a", "namespace": "default"}, "spec": {"volume": "data"}})
                plans.wait_until(plan.key, lambda plan: "status" in plan, WAIT)
        finally:
            run.terminate()
            run.communicate(timeout=WAIT)
    assert run.returncode == 0
    assert not Path(kubeconfig).parent.exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["localcluster", "--state=cluster.db"], "state: only the embedded control plane has this option"),
        (["localcluster", "--host=0.0.0.0"], "host: only the embedded"),
        (["localcluster", "--port=6443"], "port: only the embedded"),
        (["run", __file__], "--control-plane needs --local"),
    ],
)
def test_options_that_cannot_work_are_refused(arguments: list[str], message: str) -> None:
    done = subprocess.run([*PYSEDNA, *arguments, REAL], capture_output=True, text=True, timeout=WAIT)
    assert done.returncode == 2
    assert message in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["demo"], ["localcluster"], ["run", "--local", __file__]])
def test_missing_programs_are_reported_in_one_line_with_the_remedy(arguments: list[str], tmp_path: Path) -> None:
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "TMPDIR": str(tmp_path)}
    done = subprocess.run([*PYSEDNA, *arguments, REAL], env=environment, capture_output=True, text=True, timeout=WAIT)
    assert done.returncode == 1
    assert re.fullmatch(r"error: .*pysedna install-kube.*\n", done.stderr)
    assert not list(tmp_path.iterdir())


def test_an_unknown_control_plane_is_refused() -> None:
    with pytest.raises(ValueError, match="expected 'embedded' or 'real', got 'kind'"):
        LocalCluster(control_plane="kind")
