"""The pods that the server of prebuilt bytes sends. It fills in the places in braces for each pod."""

from __future__ import annotations

import json
from typing import Any

from peer_programs import PEERS

Template = dict[str, Any]
_RANDOM = "{random}"  # eight random letters and digits


def similar() -> Template:
    """A pod of a Deployment, 6.5 KB. The pods differ in their names, owners, addresses and nodes."""
    pod: Template = json.loads((PEERS / "pod.json").read_text())
    return pod


def varied() -> Template:
    """Like `similar`, with random environment variables, annotations, images and container IDs: 7.2 KB."""
    pod = similar()
    pod["metadata"]["annotations"] |= {f"example.com/{number}-{_RANDOM}": 4 * _RANDOM for number in range(4)}
    for container, status in zip(pod["spec"]["containers"], pod["status"]["containerStatuses"], strict=True):
        container["env"] += [{"name": _RANDOM, "value": 3 * _RANDOM}] * 4
        container["image"] = f"registry.example/{_RANDOM}:{_RANDOM}"
        status["containerID"] = f"containerd://{8 * _RANDOM}"
    return pod


def small() -> Template:
    """A pod with little more than a name and a node: 0.3 KB."""
    pod = similar()
    kept = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    return pod | {
        "metadata": {name: pod["metadata"][name] for name in kept},
        "spec": {"containers": [{"name": "server", "image": "{app}"}], "nodeName": "{node}"},
        "status": {"phase": "Running"},
    }
