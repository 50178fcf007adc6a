"""Pods that run as processes, once as the user of the tests and once as an ordinary user."""

import os
import shutil
import subprocess
import sys
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from informers import ApiError, Client
from pysedna.testing.cluster import LocalCluster, ProcessOptions
from tests.support.waiting import eventually
from tests.testing.cluster.processes.pods import Pods

SERVER = "import http.server as h; h.test(h.SimpleHTTPRequestHandler, port=7363, bind='0.0.0.0')"


def is_ready(status: Any) -> bool:
    return all(container["ready"] for container in status.get("containerStatuses") or [{"ready": False}])


def processes(text: str) -> list[str]:
    """The processes whose command line contains a text."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(FileNotFoundError, ProcessLookupError):
            found += [path.parent.name] if text.encode() in path.read_bytes() else []
    return found


def test_a_pod_runs_its_command_with_its_variables_and_volumes(pods: Pods) -> None:
    pods.add("ConfigMap", "settings", data={"rounds": "3"})
    pods.add("Secret", "token", data={"key": "czNjcmV0"})
    output = pods.output(
        "p",
        "echo $NAME on $(NODE); cat /etc/settings/rounds /run/token/key; echo; echo new > /cache/x; cat /cache/x",
        container={
            "env": [
                {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
                {"name": "NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            ],
            "volumeMounts": [
                {"name": "settings", "mountPath": "/etc/settings"},
                {"name": "token", "mountPath": "/run/token"},
                {"name": "cache", "mountPath": "/cache"},
            ],
        },
        nodeName="edge",
        volumes=[
            {"name": "settings", "configMap": {"name": "settings"}},
            {"name": "token", "secret": {"secretName": "token"}},
            {"name": "cache", "emptyDir": {}},
        ],
    )
    assert output == "p on edge\n3s3cret\nnew\n"


def test_each_node_has_its_own_host_paths(pods: Pods) -> None:
    volume = {"volumes": [{"name": "data", "hostPath": {"path": "/data"}}]}
    container = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    pods.output("writer", "echo 1 >> /data/x", container=container, nodeName="cloud", **volume)
    assert pods.output("here", "ls /data", container=container, nodeName="cloud", **volume) == "x\n"
    assert pods.output("there", "ls /data", container=container, nodeName="edge", **volume) == ""
    assert (pods.directory / "nodes/cloud/data/x").exists()


def test_pods_reach_each_other_through_services_even_on_the_same_port(pods: Pods) -> None:
    command = ["python3", "-c", SERVER]
    for name in ("a", "b"):
        pods.create(name, "", container={"command": command, "readinessProbe": {"tcpSocket": {"port": 7363}}})
        pods.add("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 7363}]})
    for name in ("a", "b"):
        pods.wait(name, is_ready)
    fetch = "import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).status)"
    address = f"http://a.{pods.namespace}:7363"
    assert pods.output("client", "", container={"command": ["python3", "-c", fetch, address]}) == "200\n"


def test_all_containers_and_commands_of_a_pod_reach_its_servers_at_localhost(pods: Pods) -> None:
    fetch = "import urllib.request as r; print(r.urlopen('http://localhost:7363').status)"
    probe = {"exec": {"command": ["python3", "-c", fetch]}, "timeoutSeconds": 30}
    server = {"name": "server", "image": "none", "command": ["python3", "-c", SERVER], "restartPolicy": "Always"}
    client = {"command": ["python3", "-c", fetch]}
    assert pods.output("p", "", container=client, initContainers=[{**server, "startupProbe": probe}]) == "200\n"


def test_a_pod_has_its_own_name_and_address(pods: Pods) -> None:
    look_up = "import socket; name = socket.gethostname(); print(name, socket.gethostbyname(name))"
    output = pods.output("p", "", container={"command": ["python3", "-c", look_up]})
    assert output == f"p {pods.phase('p', 'Succeeded')['podIP']}\n"


def test_a_container_ends_with_everything_that_it_has_started(pods: Pods) -> None:
    mark = f"{pods.namespace}.5"
    script = f"trap '' TERM; setsid sh -c 'sleep 1000; : {mark}' & echo started; while :; do sleep 0.1; done; : {mark}"
    pods.create("p", script, terminationGracePeriodSeconds=1)
    pods.phase("p", "Running")
    assert processes(mark)
    pods.delete("p")
    assert processes(mark) == []


def test_a_second_deletion_can_shorten_the_grace_period(own_pods: Pods) -> None:
    own_pods.create("p", "trap '' TERM; while :; do sleep 0.1; done", terminationGracePeriodSeconds=3600)
    own_pods.phase("p", "Running")
    own_pods.client.resource("v1", "Pod").delete(f"{own_pods.namespace}/p")
    own_pods.delete("p", grace_period=1)


def test_a_container_without_a_command_says_why_it_does_not_run(pods: Pods) -> None:
    pods.create("p", "", container={"image": "nginx", "command": None})
    status = pods.wait("p", lambda status: "CreateContainerConfigError" in str(status.get("containerStatuses")))
    waiting = status["containerStatuses"][0]["state"]["waiting"]
    assert waiting["reason"] == "CreateContainerConfigError"
    assert "nginx has no default command: give the container a command" in waiting["message"]


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")
def test_kubectl_reads_logs_and_runs_commands(pods: Pods) -> None:
    volume = {"name": "x", "downwardAPI": {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}}
    mount = {"volumeMounts": [{"name": "x", "mountPath": "/x"}]}
    pods.create("p", "cat /x/name; echo; exec sleep 1000", container=mount, volumes=[volume])
    pods.phase("p", "Running")
    kubectl = ["kubectl", "--kubeconfig", pods.kubeconfig, "--namespace", pods.namespace]
    for arguments in (["logs", "p", "--follow", "--limit-bytes=1"], ["exec", "p", "--", "cat", "/x/name"]):
        done = subprocess.run([*kubectl, *arguments], capture_output=True, text=True, check=False)
        assert (done.returncode, done.stdout.strip()) == (0, "p"), done.stderr


def test_an_image_has_the_command_of_the_user_also_in_init_containers(pods: Pods) -> None:
    init = {"name": "init", "image": "example.com/greeter:v1", "args": ["from", "$(HOSTNAME)"]}
    pods.create("p", "true", initContainers=[init])
    pods.phase("p", "Succeeded")
    assert pods.log("p", container="init") == "hello from p\n"


def test_a_container_trusts_the_certificates_of_the_machine(own_pods: Pods, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_DIR", "/company/certificates")
    own_pods.create("p", "echo $SSL_CERT_DIR")
    own_pods.phase("p", "Succeeded")
    assert own_pods.log("p") == "/company/certificates\n"


def test_a_container_is_restarted_when_its_liveness_probe_fails(own_pods: Pods) -> None:
    probe = {"exec": {"command": ["test", "-e", "alive"]}, "periodSeconds": 1, "failureThreshold": 1}
    script = "touch alive; sleep 1; rm alive; exec sleep 1000"
    own_pods.create("p", script, container={"livenessProbe": probe}, restartPolicy="Always")
    last = own_pods.wait("p", lambda status: status.get("containerStatuses", [{}])[0].get("lastState"))
    assert last["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] == 143


def test_a_container_is_restarted_when_its_image_is_edited(pods: Pods) -> None:
    key = pods.create("p", "exec sleep 1000").key
    pods.wait("p", is_ready)
    edit = [{"op": "replace", "path": "/spec/containers/0/image", "value": "new"}]
    pods.client.resource("v1", "Pod").patch(key, edit, type="json")
    status = pods.wait("p", lambda status: is_ready(status) and status["containerStatuses"][0]["image"] == "new")
    assert status["containerStatuses"][0]["restartCount"] == 1


@pytest.mark.slow
def test_processes_end_with_a_killed_cluster_and_run_again_with_the_next(tmp_path: Path) -> None:
    kubeconfig, mark, old = tmp_path / "kubeconfig", f"1000.{os.getpid()}", tmp_path / "nodes/pods/old"
    options = ["--processes", "--allow-root", "--state", tmp_path / "state", "--kubeconfig-out", kubeconfig]
    command = [
        sys.executable,
        "-m",
        "pysedna",
        "localcluster",
        *map(str, options),
        "--directory",
        str(tmp_path / "nodes"),
    ]
    container = {"name": "main", "image": "none", "command": ["sh", "-c", f"setsid sleep {mark} & exec sleep {mark}"]}
    for restarts in range(2):
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process, ExitStack() as stack:
            stack.callback(process.kill)
            assert process.stdout is not None
            assert "listening" in process.stdout.readline()
            with Client.from_kubeconfig(str(kubeconfig)) as client:
                pods = client.resource("v1", "Pod")
                if restarts == 0:
                    metadata = {"name": "p", "namespace": "default"}
                    pods.create({"metadata": metadata, "spec": {"containers": [container]}})
                pod = pods.wait_until("default/p", partial(has_run, restarts), 60)
            eventually(lambda: len(processes(f"sleep\0{mark}")) == 2, "the shell has started both programs")
            eventually(lambda: not old.exists())
            assert pod is not None
            assert (old.parent / pod.uid / "home").exists()
        old.mkdir()
        eventually(lambda: not processes(mark))


def has_run(restarts: int, pod: Any) -> bool:
    """Whether the container of a pod runs, after this many restarts."""
    [status] = ((pod or {}).get("status") or {}).get("containerStatuses") or [None]
    return status is not None and status["restartCount"] == restarts and "running" in status["state"]


@pytest.mark.parametrize("private_mounts", [None, False])
def test_a_file_can_be_mounted_over_a_file_of_another_volume(tmp_path: Path, private_mounts: bool | None) -> None:
    tmp_path.chmod(0o700)
    options = ProcessOptions(directory=tmp_path, allow_root=True, private_mounts=private_mounts)
    (folder := tmp_path / "nodes/real/models").mkdir(parents=True)
    for name in "xyz":
        (folder / name).write_text(name)
    volumes = [{"name": "all", "hostPath": {"path": "/models"}}, {"name": "z", "hostPath": {"path": "/models/z"}}]
    mounts = [{"name": "all", "mountPath": "/models"}, {"name": "z", "mountPath": "/models/x"}]
    container = {"name": "main", "image": "none", "command": ["cat", "/models/x", "/models/y"], "volumeMounts": mounts}
    with LocalCluster(nodes=["real"], processes=["real"], process_options=options) as cluster:
        pods = cluster.client.resource("v1", "Pod")
        spec = {"nodeName": "real", "restartPolicy": "Never", "containers": [container], "volumes": volumes}
        pods.create({"metadata": {"name": "p", "namespace": "default"}, "spec": spec})
        pods.wait_until("default/p", lambda pod: pod and pod["status"]["phase"] == "Succeeded", 60)
        assert cluster.client.logs("default/p").strip() == "zy"
    assert (folder / "x").read_text() == "x"


def test_without_private_mounts_paths_are_rewritten_and_other_nodes_may_simulate(tmp_path: Path) -> None:
    tmp_path.chmod(0o700)
    options = ProcessOptions(directory=tmp_path, allow_root=True, private_mounts=False)
    volumes = [{"name": "data", "hostPath": {"path": "/data/train"}}, {"name": "own", "emptyDir": {}}]
    mounts = [{"name": "data", "mountPath": "/data/train"}, {"name": "own", "mountPath": "/data/train/own"}]
    command = ["sh", "-c", "cat $FILE /data/train/y; ls /data/train/own; touch /data/train/own/seen"]
    env = [{"name": "FILE", "value": "/data/train/x"}]
    container = {"name": "main", "image": "none", "command": command, "env": env, "volumeMounts": mounts}
    (tmp_path / "nodes/real/data/train").mkdir(parents=True)
    for name in "xy":
        (tmp_path / "nodes/real/data/train" / name).write_text(name)
    with LocalCluster(nodes=["real", "simulated"], processes=["real"], process_options=options) as cluster:
        pods = cluster.client.resource("v1", "Pod")
        for name, node, phase in (
            ("simulated", "simulated", "Running"),
            ("first", "real", "Succeeded"),
            ("second", "real", "Succeeded"),
        ):
            spec = {"nodeName": node, "restartPolicy": "Never", "containers": [container], "volumes": volumes}
            pods.create({"metadata": {"name": name, "namespace": "default"}, "spec": spec})
            pods.wait_until(f"default/{name}", lambda pod, phase=phase: pod and pod["status"]["phase"] == phase, 60)
        for name in ("first", "second"):
            assert cluster.client.raw("GET", f"/api/v1/namespaces/default/pods/{name}/log") == b"xy\n"
        assert cluster.client.logs("default/simulated") == ""
        with pytest.raises(ApiError, match="is simulated and cannot run commands"):
            cluster.client.exec("default/simulated", ["true"])
