"""Runs the pod that checks and repairs deployed models, on a node whose files are in a folder."""

import resource
import subprocess
import sys
from collections.abc import Mapping
from functools import partial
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


def is_check(name: str) -> bool:
    return "-deploy-download-" in name


def run_check(pod: Mapping[str, Any], node: Path, largest_file: int = resource.RLIM_INFINITY) -> dict[str, Any]:
    """Run the pod, and return its status. The program finds only the files that its container mounts."""
    sources = {each["name"]: each["hostPath"]["path"] for each in pod["spec"]["volumes"]}
    [container] = pod["spec"]["initContainers"]
    mounts = {each["mountPath"]: sources[each["name"]] for each in container["volumeMounts"]}
    files = []
    for path in container["args"]:
        mount = max((each for each in mounts if Path(path).is_relative_to(each)), key=len)
        files.append(f"{node}{mounts[mount]}{path.removeprefix(mount)}")
    command = [sys.executable, *container["command"][1:], *files]
    variables = {each["name"]: each["value"] for each in container.get("env", ())}
    limit = partial(resource.setrlimit, resource.RLIMIT_FSIZE, (largest_file, largest_file))
    done = subprocess.run(command, capture_output=True, text=True, check=False, env=variables, preexec_fn=limit)
    ended = {"exitCode": done.returncode, "message": (done.stdout + done.stderr).replace(str(node), "")}
    return {
        "phase": "Pending" if done.returncode else "Succeeded",
        "initContainerStatuses": [{"name": container["name"], "state": {"terminated": ended}}],
    }
