"""The files in deploy/ on a real control plane, and the agent with the rights that they give it."""

import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from informers import Client, ObjectKey
from informers.support.private_files import write_private
from pysedna.testing import ControlPlane
from pysedna.testing.control_plane.credentials import for_user
from qrm import QrmError
from qrm.demo.sandbox import MIB, Sandbox
from qrm.pods import Pod
from tests.support.kubectl import Kubectl
from tests.support.waiting import eventually

pytestmark = [pytest.mark.kube, pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")]

DEPLOY = Path(__file__).parents[2] / "deploy"
ACCOUNT = "system:serviceaccount:kube-system:pysedna-qrm"


def kubectl(plane: ControlPlane, home: Path, *arguments: str) -> str:
    """Run kubectl on deploy/qrm with all its components."""
    folder = shutil.copytree(DEPLOY / "qrm", home / "qrm", dirs_exist_ok=True)
    kustomization = folder / "kustomization.yaml"
    kustomization.write_text(kustomization.read_text().replace("  # - ", "  - "))
    done = Kubectl(plane.kubeconfig, home).run(*arguments, "-k", str(folder))
    assert done.returncode == 0, done.stderr
    assert "warning" not in done.stderr.lower()
    return done.stdout


@pytest.fixture
def deployed(control_plane: ControlPlane, tmp_path: Path) -> Iterator[ControlPlane]:
    """The control plane with the files applied."""
    said = kubectl(control_plane, tmp_path, "apply")
    assert [line.split()[1] for line in said.splitlines()] == ["created"] * 15
    yield control_plane
    kubectl(control_plane, tmp_path, "delete", "--wait=false")


@pytest.fixture
def name() -> str:
    """The name of a node, and of a namespace for its pods."""
    return f"node-{secrets.token_hex(4)}"


@pytest.fixture
def kubeconfig(deployed: ControlPlane, name: str, tmp_path: Path) -> Iterator[Path]:
    """For the agent's own account, with a token such as the kubelet mounts into the agent's pod."""
    pods = deployed.client.resource("v1", "Pod")
    spec = {"nodeName": name, "serviceAccountName": "pysedna-qrm", "containers": [{"name": "main", "image": "any"}]}
    own = pods.create({"metadata": {"namespace": "kube-system", "name": name}, "spec": spec})
    request = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "metadata": {"namespace": "kube-system", "name": "pysedna-qrm"},
        "spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": name}},
    }
    answer = deployed.client.resource("v1", "ServiceAccount").create(request, subresource="token")
    text = for_user(deployed.kubeconfig, user=ACCOUNT, token=answer["status"]["token"])
    yield write_private(tmp_path / "kubeconfig", text)
    pods.delete(own.key, grace_period=0)


def run_on(client: Client, node: str, namespace: str, pod: Pod) -> None:
    """Create the pod, and say what a kubelet would say about it."""
    metadata = {"name": pod.name, "namespace": namespace, "annotations": dict(pod.annotations)}
    spec = {"nodeName": node, "containers": [{"name": "main", "image": "any"}]}
    pods = client.resource("v1", "Pod")
    made = pods.create({"metadata": metadata, "spec": spec})
    container: dict[str, Any] = {"name": "main", "image": "any", "imageID": "any", "ready": True, "restartCount": 0}
    container |= {"containerID": f"containerd://{pod.containers['main']}", "state": {"running": {}}}
    status = {"phase": "Running", "containerStatuses": [container]}
    pods.patch(made.key, {"status": status}, subresource="status")


def test_a_kill_on_a_node_becomes_an_event_of_the_pod(deployed: ControlPlane, name: str, kubeconfig: Path) -> None:
    try:
        sandbox = Sandbox(100 * MIB)
    except QrmError as error:
        pytest.skip(str(error))
    client = deployed.client
    client.resource("v1", "Namespace").create({"metadata": {"name": name}})
    with sandbox as box:
        run_on(client, name, name, box.start("batch", 30, -50))
        run_on(client, name, name, box.start("shop", 50, 150))
        options = ["--kubeconfig", str(kubeconfig), "--node-name", name, "--backend", "oom-score-adj", "--http", ""]
        options += ["--ceiling", f"{name}=99"]
        with subprocess.Popen(
            [sys.executable, "-m", "pysedna", "qrm", *options], stderr=subprocess.PIPE, text=True
        ) as agent:
            try:
                assert agent.stderr is not None
                next(line for line in agent.stderr if "oom-score-adj: works" in line)
                box.grow("shop", 45, seconds=1)
                events = client.resource("v1", "Event")
                found = eventually(lambda: events.list(namespace=name, field_selector="reason=OOMKilled").items)
                invalid = "reason=InvalidOOMPriority"
                [limited] = eventually(lambda: events.list(namespace=name, field_selector=invalid).items)
            finally:
                agent.terminate()
    assert [event["involvedObject"]["name"] for event in found] == ["batch"]
    assert f"the kernel killed {name}/batch (priority -50)" in found[0]["message"]
    assert found[0]["source"] == {"component": "pysedna-qrm", "host": name}
    assert limited["involvedObject"]["name"] == "shop"
    assert limited["message"].endswith("has the ceiling 99 (see --ceiling); using 99")
    client.resource("v1", "Namespace").delete(ObjectKey("", name))


def test_kustomize_installs_the_manager_and_a_second_time_changes_nothing(
    control_plane: ControlPlane, tmp_path: Path
) -> None:
    environment = {**os.environ, "KUBECONFIG": control_plane.kubeconfig, "HOME": str(tmp_path)}

    def apply() -> tuple[list[str], str]:
        command = ["kubectl", "apply", "-k", str(DEPLOY)]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines(), done.stderr

    # The first time, kubectl may warn about definitions that another test has created.
    installed, _ = apply()
    try:
        assert "deployment.apps/pysedna-manager created" in installed
        lines, warnings = apply()
        assert ({line.split()[1] for line in lines}, warnings) == ({"unchanged"}, "")
    finally:
        # Other tests use the definitions.
        names = [line.split()[0] for line in installed if not line.startswith("customresourcedefinition")]
        command = ["kubectl", "delete", "--wait=false", "--ignore-not-found", "--namespace=pysedna-system", *names]
        subprocess.run(command, env=environment, check=True, capture_output=True)
