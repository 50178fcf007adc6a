"""Runs the init container that repairs deployed models, on a node whose files are in a folder."""

import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

TRAINED, OLD = b"small model", b"the first and rather large model"
DAMAGED = TRAINED + OLD[len(TRAINED) :]


def write(node: Path, path: str, content: bytes) -> Path:
    file = node / path.lstrip("/")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
    return file


def deploy(node: Path, original: str, copy: str) -> Path:
    """Leave the files that a local controller leaves after it has deployed a smaller model. Return the copy."""
    write(node, original, TRAINED)
    return write(node, copy, DAMAGED)


def run_repair(pod: Mapping[str, Any], node: Path) -> None:
    """Run the pod's repair, if it has one. The program finds only the files that its container mounts."""
    sources = {each["name"]: each.get("hostPath", {}).get("path") for each in pod["spec"]["volumes"]}
    for container in pod["spec"].get("initContainers", ())[:1]:
        mounts = {each["mountPath"]: sources[each["name"]] for each in container["volumeMounts"]}
        files = []
        for path in container["args"]:
            mount = max((each for each in mounts if Path(path).is_relative_to(each)), key=len)
            files.append(f"{node}{mounts[mount]}{path.removeprefix(mount)}")
        subprocess.run([sys.executable, *container["command"][1:], *files], check=True)
