"""The agent with the backend `map`, from a file of pods to a real BPF map."""

import json
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from qrm import QrmError
from qrm.bpf import HashMap
from qrm.bpf.links import links_folder, pinned_links
from qrm.ceilings import Ceilings
from qrm.demo.sandbox import annotations_for
from qrm.node import Node, NodeConfig, follows_map
from qrm.pod_sources import FilePods
from tests.qrm.extended_agent import INIT_EXAMPLE, extended_agent
from tests.support.waiting import eventually

CONTAINER = secrets.token_hex(32)  # unlike those of other tests, as it is looked for on the whole machine


def test_a_forced_map_is_filled_but_does_not_work_without_a_program(
    bpffs: str, cgroup: Callable[[str], Path], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")
    folder = cgroup("cpu") / CONTAINER
    folder.mkdir()
    state = {"name": "main", "containerID": f"cri-o://{CONTAINER}", "state": {"running": {}}}
    metadata = {"name": "web", "namespace": "shop", "uid": "u-1", "annotations": dict(annotations_for(150))}
    spec = {"containers": [{"name": "main"}]}
    pod = {"kind": "Pod", "metadata": metadata, "spec": spec, "status": {"containerStatuses": [state]}}
    (tmp_path / "pods.json").write_text(json.dumps(pod))
    path = f"{bpffs}/oom_priority"
    pods = FilePods(tmp_path / "pods.json", Ceilings({"shop": 199}))
    node = Node(NodeConfig(backend="map", map_path=path), pods, lambda *event: None)
    node.start()
    try:
        eventually(lambda: "this kernel has no" in node.agent.status().problems["map"])
        with pytest.raises(QrmError, match="cannot make the kernel follow the map"):
            node.checks()["map"]()
        assert "map: works" not in caplog.text
        with HashMap.open_pinned(path) as priorities:
            assert dict(priorities.items()) == {os.stat(folder).st_ino: 150}
            node.agent.remove("u-1")
            assert dict(priorities.items()) == {}
    finally:
        node.stop()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stopped_by", "next_backend", "links"),
    [(signal.SIGTERM, "", ["policy"]), (signal.SIGINT, "", []), (signal.SIGTERM, "oom-score-adj", [])],
    ids=["restart", "Ctrl-C", "another backend"],
)
def test_the_program_stays_attached_only_if_the_next_agent_will_update_the_map(
    bpffs: str, policy: Path, tmp_path: Path, stopped_by: signal.Signals, next_backend: str, links: list[str]
) -> None:
    (tmp_path / "pods.json").write_text('{"kind": "List", "items": []}')
    path, script = f"{bpffs}/priorities", f"import qrm.bpf, pysedna.cli; qrm.bpf.register_init('mine', '{policy}')"
    options = ["--pods", tmp_path / "pods.json", "--oom-priority-pinned-bpf-map-path", path, "--backend=map", "--http="]
    with subprocess.Popen([sys.executable, "-c", f"{script}; pysedna.cli.main()", "qrm", *options]) as agent:
        try:
            eventually(lambda: pinned_links(links_folder(path)) == ["policy"])
        finally:
            agent.send_signal(stopped_by)
    assert agent.returncode == 0
    if next_backend:
        node = Node(NodeConfig(backend=next_backend, map_path=path), FilePods(tmp_path / "pods.json"), print)
        node.start()
        node.stop()
    assert pinned_links(links_folder(path)) == links
    if links:
        assert follows_map(path)


@pytest.mark.slow
def test_the_init_function_of_the_guide_provides_the_map(bpffs: str, tmp_path: Path) -> None:
    path = f"{bpffs}/priorities"
    with extended_agent(INIT_EXAMPLE, tmp_path, "--backend=map", f"--oom-priority-pinned-bpf-map-path={path}"):
        eventually(Path(path).exists)
        with HashMap.open_pinned(path) as priorities:
            assert priorities.max_entries == 100_000
