"""`pysedna qrm` as a process, with real kills, and what it explains."""

import json
import os
import re
import signal
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from informers import yaml
from pysedna.cli import cli
from pysedna.testing import FakeClient
from qrm import QrmError
from qrm.demo.sandbox import MIB, Sandbox, annotations_for
from qrm.pods import Pod
from tests.support.command_line import CliRunner

ROOT = Path(__file__).parents[2]


def api_object(pod: Pod, request: str = "0") -> dict[str, Any]:
    """The pod as `kubectl get pods --output json` shows it."""
    states = [
        {"name": name, "containerID": f"containerd://{container}", "state": {"running": {}}}
        for name, container in pod.containers.items()
    ]
    metadata = {"namespace": pod.namespace, "name": pod.name, "uid": pod.uid, "annotations": dict(pod.annotations)}
    spec = {"containers": [{"name": "main", "resources": {"requests": {"memory": request}}}]}
    status = {"qosClass": "Burstable", "containerStatuses": states}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}


def pods_file(path: Path, *pods: dict[str, Any]) -> str:
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
    return str(path)


def as_deployed() -> list[str]:
    """What starts the agent on a node, with the capabilities that it has there, as far as this process has them."""
    documents = yaml.load_all((ROOT / "deploy/qrm/agent.yaml").read_text())
    container = next(document for document in documents if document["kind"] == "DaemonSet")["spec"]["template"]["spec"][
        "containers"
    ][0]
    capabilities = [f"+{name.lower()}" for name in container["securityContext"]["capabilities"]["add"]]
    bounding = f"--bounding-set={','.join(['-all', *capabilities])}"
    *before, program, command = container["command"]
    assert (program, command) == ("pysedna", "qrm")
    return ["setpriv", "--inh-caps=-all", bounding, *before, sys.executable, "-m", program, command]


@contextmanager
def agent(*options: str) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """A running agent, and the address of its health checks."""
    command = [*as_deployed(), "--http", "127.0.0.1:0", *options]
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment) as one:
        try:
            assert one.stdout is not None
            address = next(found[0] for line in one.stdout if (found := re.search(r"http://\S+:\d+", line)))
            yield one, address
        finally:
            one.kill()


def get(url: str) -> str:
    with urllib.request.urlopen(url, timeout=30) as answer:
        return str(answer.read().decode())


@pytest.mark.slow
def test_the_least_important_pods_are_killed_first_and_each_kill_is_reported(tmp_path: Path) -> None:
    try:
        sandbox = Sandbox(150 * MIB)
    except QrmError as error:
        pytest.skip(str(error))
    with sandbox as box:
        sizes = {"batch": (30, -50), "cache": (30, 20), "shop": (50, 150)}
        pods = [box.start(name, size, priority) for name, (size, priority) in sizes.items()]
        sleep = start_as_another_user(f"{box.root}/{pods[0].containers['main']}")
        file = pods_file(tmp_path / "pods.json", *map(api_object, pods))
        with agent("--pods", file, "--backend", "oom-score-adj", "--ceiling", "demo=199") as (process, address):
            assert process.stdout is not None
            next(line for line in process.stdout if "oom-score-adj: works" in line)
            explained = CliRunner().invoke(cli, ["qrm", "explain", "--pods", file, "--ceiling", "demo=199"])
            kernel = explained.output.partition("the kubelet")[0]
            assert re.findall(r"demo/\w+", kernel) == ["demo/batch", "demo/cache", "demo/shop", "demo/shop"]
            with sleep:
                assert Path(f"/proc/{sleep.pid}/oom_score_adj").read_text() == "1000\n"
                sleep.kill()
            for victim, more in (("demo/batch", 60), ("demo/cache", 35)):
                box.grow("shop", more, seconds=1)
                # The agent logs a kill when it has raised the next priority.
                killed = next(line for line in process.stdout if "pod demo/" in line)
                assert re.findall(r"demo/\w+", killed)[0] == victim
            assert 'pod="batch",priority="-50"} 1.0' in get(f"{address}/metrics")
            ready = get(f"{address}/readyz?verbose")
            assert "[+]oom-score-adj ok" in ready
            assert "[+]starts ok" in ready
            assert "[+]realtime ok" in ready
            process.send_signal(signal.SIGTERM)
            assert process.wait(30) == 0


def start_as_another_user(cgroup: str) -> subprocess.Popen[bytes]:
    process = subprocess.Popen(["sleep", "300"], user=65534, group=65534, extra_groups=[])
    Path(cgroup, "cgroup.procs").write_text(f"{process.pid}\n")
    return process


def test_pods_of_another_node_are_explained_by_their_requests(tmp_path: Path) -> None:
    shop = Pod("prod", "shop", "1", annotations_for(150), {"main": "a" * 64})
    batch = Pod("prod", "batch", "2", annotations_for(-50))
    ended = api_object(Pod("prod", "ended", "3", annotations_for(-90)), "2Gi")
    ended["status"]["phase"] = "Succeeded"
    file = pods_file(tmp_path / "pods.json", api_object(shop, "4Gi"), api_object(batch, "1Gi"), ended)
    result = CliRunner().invoke(cli, ["qrm", "explain", "--ceiling", "prod=199", "--pods", file, "--memory", "64"])
    assert result.exit_code == 0, result.output
    assert re.findall(r"prod/(\w+) +priority +(\S+) +(\d+) MiB", result.output) == [
        ("batch", "-50", "1024"),
        ("shop", "150", "4096"),
        ("shop", "150", "4096"),  # the kubelet's order
        ("batch", "-50", "1024"),
    ]
    assert "the kubelet would evict prod/shop (priority 150) before prod/batch (priority -50)" in result.output


@pytest.mark.parametrize(
    ("value", "message"),
    [("10%", "expected a quantity such as 512Mi"), ("250", "expected at least 1Mi"), ("250Mi", "cannot be used with")],
)
def test_evictions_need_a_quantity_and_an_api_server(tmp_path: Path, value: str, message: str) -> None:
    result = CliRunner().invoke(cli, ["qrm", "--pods", pods_file(tmp_path / "pods.json"), "--evict-below", value])
    assert result.exit_code == 2
    assert message in result.output


@pytest.mark.parametrize(
    ("options", "map_is_read", "backend", "warns"),
    [
        ([], True, "map", False),
        ([], False, "oom-score-adj", True),
        (["--backend", "map"], False, "map", False),
        (["--backend", "oom-score-adj"], True, "oom-score-adj", False),
    ],
)
def test_explain_names_its_backend_and_says_if_no_program_reads_the_map(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: list[str], map_is_read: bool, backend: str, warns: bool
) -> None:
    monkeypatch.setattr("qrm.node.follows_map", lambda path: map_is_read)
    output = CliRunner().invoke(cli, ["qrm", "explain", "--pods", pods_file(tmp_path / "pods.json"), *options]).output
    assert f"the order of the backend {backend}." in output
    assert ("No program that reads the map was found" in output) == warns


def test_explain_applies_the_ceilings_of_the_environment_and_lists_the_pods_above_them(tmp_path: Path) -> None:
    file = pods_file(tmp_path / "pods.json", api_object(Pod("prod", "shop", "1", annotations_for(150))))
    result = CliRunner().invoke(cli, ["qrm", "explain", "--pods", file], env={"QRM_CEILINGS": "a=1 prod=99"})
    assert "1. prod/shop  priority 99" in result.output
    assert "prod/shop: oom_priority 150 needs a ceiling of 150, but the namespace has the ceiling 99" in result.output
    result = CliRunner().invoke(cli, ["qrm", "explain", "--pods", file, "--ceiling", "prod"])
    assert (result.exit_code, "expected NAMESPACE=PRIORITY" in result.output) == (2, True)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("demo: true", "line 1: demo is not a known key; allowed: backend, ceiling,"),
        ("websocket: {port: 1}", "websocket.port is not a known key"),
        ("backend: cgroup", "'cgroup' is not one of 'map', 'oom-score-adj', 'both'"),
    ],
)
def test_a_mistake_in_the_config_file_is_named(tmp_path: Path, text: str, message: str) -> None:
    file = tmp_path / "config.yaml"
    file.write_text(text)
    result = CliRunner().invoke(cli, ["qrm", "--config", str(file)])
    assert result.exit_code == 2
    assert message in " ".join(result.output.split())


def test_the_config_file_has_the_names_of_the_options_and_the_command_line_has_precedence(tmp_path: Path) -> None:
    config = tmp_path / "config.yaml"
    config.write_text("enableOomPriority: false\nlogLevel: warning\nbackend: map\n")
    options = cli.commands["qrm"].make_context("qrm", [f"--config={config}", "--backend=both"]).params
    assert (options["enable_oom_priority"], options["log_level"], options["backend"]) == (False, "warning", "both")


DEPLOYMENT = {"kind": "Deployment", "metadata": {"name": "a", "uid": "1"}, "spec": {"template": {}}}


BAD_REQUEST = """{"kind": "Pod", "metadata": {"name": "a", "uid": "1"},
"spec": {"containers": [{"name": "main", "resources": {"requests": {"memory": "lots"}}}]}}"""


@pytest.mark.parametrize(
    "content", ["{", "[]", '{"kind": "List", "items": [{"kind": "Node"}]}', json.dumps(DEPLOYMENT), BAD_REQUEST]
)
def test_a_file_that_is_not_a_pod_list_gives_an_error_naming_the_expected_input(tmp_path: Path, content: str) -> None:
    file = tmp_path / "pods.json"
    file.write_text(content)
    result = CliRunner().invoke(cli, ["qrm", "explain", "--pods", str(file)])
    assert result.exit_code == 1
    assert f"{file}: expected the output of `kubectl get pods --output json`" in result.output


@pytest.mark.parametrize("options", [["--node-name", "a"], ["--demo"], ["--config", "backend: map"]])
def test_an_option_before_the_subcommand_is_an_error_because_it_would_have_no_effect(
    tmp_path: Path, options: list[str]
) -> None:
    if options[0] == "--config":
        (tmp_path / "config.yaml").write_text(options[1])
        options = ["--config", str(tmp_path / "config.yaml")]
    result = CliRunner().invoke(cli, ["qrm", *options, "explain", "--pods", pods_file(tmp_path / "pods.json")])
    assert result.exit_code == 2
    assert "has no effect before `explain`" in result.output


def test_a_node_is_named_like_its_host_in_lower_case(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "Worker-1.Example.com")
    monkeypatch.setattr("pysedna.cli.qrm.agent.connect", lambda *arguments: FakeClient())
    result = CliRunner().invoke(cli, ["qrm", "explain"], env={"NODE_NAME": None})
    assert "there are no pods on node worker-1.example.com" in result.output


def test_pods_of_another_machine_are_not_taken_for_pods_that_do_not_run(monkeypatch: pytest.MonkeyPatch) -> None:
    pod = api_object(Pod("prod", "shop", "1", containers={"main": "f" * 64}))
    pod["spec"]["nodeName"] = "other"
    monkeypatch.setattr("pysedna.cli.qrm.agent.connect", lambda *arguments: FakeClient(pod))
    result = CliRunner().invoke(cli, ["qrm", "explain", "--node-name", "other"])
    assert result.exit_code == 1
    assert "the pods of node other do not run on this machine" in result.output
