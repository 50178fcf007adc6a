"""kubectl logs, exec and cp."""

import os
import pty
import shutil
import subprocess
from pathlib import Path

import pytest

from informers import BadRequestError
from tests.support.kubectl import Kubectl
from tests.testing.cluster.processes.pods import Pods

pytestmark = pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")


@pytest.fixture
def kubectl(own_pods: Pods, tmp_path: Path) -> Kubectl:
    return Kubectl(own_pods.kubeconfig, tmp_path, own_pods.namespace)


@pytest.mark.slow
def test_logs_can_be_followed_shortened_and_stamped(own_pods: Pods, kubectl: Kubectl) -> None:
    own_pods.create("p", "for i in 1 2 3; do echo $i; sleep 0.2; done")
    own_pods.wait("p", lambda status: status.get("phase") in ("Running", "Succeeded"))
    assert kubectl("logs", "-f", "p") == "1\n2\n3\n"
    assert kubectl("logs", "p", "--tail=1") == "3\n"
    stamp, text = kubectl("logs", "p", "--tail=1", "--timestamps").split()
    assert (stamp[-1], text) == ("Z", "3")


def test_the_log_of_the_previous_run_is_kept(own_pods: Pods, kubectl: Kubectl) -> None:
    script = "if [ -e again ]; then echo second; exec sleep 1000; fi; touch again; echo first"
    own_pods.create("p", script, restartPolicy="Always")
    own_pods.wait("p", lambda status: status.get("containerStatuses", [{}])[0].get("lastState"))
    assert kubectl("logs", "p", "--previous") == "first\n"


def test_logs_of_a_pod_with_several_containers_need_a_valid_container_name(own_pods: Pods, kubectl: Kubectl) -> None:
    containers = [{"name": name, "image": "none", "command": ["echo", name]} for name in ("a", "b")]
    own_pods.create("p", "", containers=containers)
    own_pods.phase("p", "Succeeded")
    assert kubectl("logs", "p", "-c", "b") == "b\n"
    with pytest.raises(BadRequestError, match=r"container c is not valid for pod p, choose one of: \[a b\]"):
        own_pods.log("p", container="c")
    with pytest.raises(BadRequestError, match=r"a container name must be specified for pod p, choose one of: \[a b\]"):
        own_pods.log("p")


def test_a_command_has_input_output_and_an_exit_code(own_pods: Pods, kubectl: Kubectl) -> None:
    own_pods.create("p", "exec sleep 1000")
    own_pods.phase("p", "Running")
    done = kubectl.run("exec", "-i", "p", "--", "sh", "-c", "cat; echo bad >&2; exit 3", stdin="good\n")
    assert (done.stdout, done.returncode) == ("good\n", 3)
    assert done.stderr.startswith("bad\n")
    assert kubectl.run("exec", "p", "--", "absent").returncode == 127
    assert kubectl.run("exec", "p", "--", "cat").returncode == 0  # it has no input


def test_a_command_can_have_a_terminal(own_pods: Pods) -> None:
    own_pods.create("p", "exec sleep 1000")
    own_pods.phase("p", "Running")
    near, far = pty.openpty()
    command = [
        "kubectl",
        "--kubeconfig",
        own_pods.kubeconfig,
        "-n",
        own_pods.namespace,
        "exec",
        "-it",
        "p",
        "--",
        "tty",
    ]
    with subprocess.Popen(command, stdin=far, stdout=far, stderr=far) as process:
        assert process.wait(60) == 0
    os.close(far)
    assert b"/dev/pts/" in os.read(near, 4096)
    os.close(near)


def test_files_are_copied_in_both_directions(own_pods: Pods, kubectl: Kubectl, tmp_path: Path) -> None:
    own_pods.create("p", "exec sleep 1000")
    own_pods.phase("p", "Running")
    content = os.urandom(1 << 20)
    (tmp_path / "there").write_bytes(content)
    assert kubectl.run("cp", str(tmp_path / "there"), "p:copy").returncode == 0
    assert kubectl.run("cp", "p:copy", str(tmp_path / "back")).returncode == 0
    assert (tmp_path / "back").read_bytes() == content
