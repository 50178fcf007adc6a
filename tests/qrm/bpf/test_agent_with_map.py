"""The agent with the backend `map`, from a file of pods to a real BPF map."""

from __future__ import annotations

import json
import os
import secrets
import time
from collections.abc import Callable
from pathlib import Path

from qrm.bpf import HashMap
from qrm.ceilings import Ceilings
from qrm.demo.sandbox import annotations_for
from qrm.node import Node, NodeConfig
from qrm.pod_sources import FilePods

CONTAINER = secrets.token_hex(32)  # unlike those of other tests, as it is looked for on the whole machine


def test_the_priority_of_a_pod_is_in_the_pinned_map(bpffs: str, cgroup: Callable[[str], Path], tmp_path: Path) -> None:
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
        while node.agent.status().problems["map"]:  # pytest's time limit ends this
            time.sleep(0.05)
        assert node.checks()["map"]().startswith("this process does not make the kernel use the map")
        with HashMap.open_pinned(path) as priorities:
            assert dict(priorities.items()) == {os.stat(folder).st_ino: 150}
            node.agent.remove("u-1")
            assert dict(priorities.items()) == {}
    finally:
        node.stop()
