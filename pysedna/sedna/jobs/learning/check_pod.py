"""Builds the pod that checks and repairs the files which a deployment has copied, and reads its verdict. Does no I/O.

The module `deployments` says why the files need that. To the rest of the manager, the pod is a download pod.
"""

import posixpath
from collections.abc import Sequence
from typing import Any

from informers import Object
from pysedna.sedna.edge.locations import HostPaths
from pysedna.sedna.jobs.children.downloads.download_pods import download_pod_name, pod_beside
from pysedna.sedna.jobs.children.downloads.resources import Requests, like_worker, with_requests
from pysedna.sedna.jobs.children.environment import literal
from pysedna.sedna.jobs.children.fields import mapping_at
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.workload import Workload

_NAME = "sedna-repair"
_NODE = "/node"
_NOT_COPIED = 3  # the exit code for a verdict. After any other failure, the kubelet runs the program again
# The program is an argument and not a module, because a node may have an older image under the same tag.
# It cuts a copy only if the copy begins with the original, so a file that a user has put there stays. An original that
# is newer than its copy may be half written, and could then be the beginning of an intact model.
_PROGRAM = f"""\
import os, signal, sys
signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))  # process 1 would ignore it

def mistake(original, copy):
    if os.path.isdir(original) or os.path.isdir(copy):
        return "the local controller cannot copy a directory; save the model as one file"
    with open(original, "rb") as trained, open(copy, "rb") as deployed:
        if any(chunk != deployed.read(len(chunk)) for chunk in iter(lambda: trained.read(1 << 20), b"")):
            return "the files differ; the disk may be full"
        size, is_longer = trained.tell(), bool(deployed.read(1))
    if not size:
        return "the trained file is empty"
    if is_longer and os.path.getmtime(original) > os.path.getmtime(copy):
        return "the trained file is newer than its copy"
    if is_longer and not os.access(copy, os.W_OK):
        return "the copy ends with bytes of the old model, and a policy keeps this pod from cutting them off as root"
    if is_longer:
        os.truncate(copy, size)

code = 0
for pair in zip(sys.argv[1::2], sys.argv[2::2]):
    try:
        text = mistake(*pair)
    except (FileNotFoundError, NotADirectoryError, PermissionError) as error:
        text = error.strerror + ": " + error.filename.removeprefix("{_NODE}")
    if text:
        code = {_NOT_COPIED}
        print("%s was not copied to %s:" % tuple(path.removeprefix("{_NODE}") for path in pair), text)
sys.exit(code)
"""
# The local controller runs as root, and keeps the owner of a file that it overwrites.
_AS_ROOT = {
    "runAsUser": 0,
    "runAsNonRoot": False,
    "allowPrivilegeEscalation": False,
    "readOnlyRootFilesystem": True,
    "capabilities": {"drop": ["ALL"], "add": ["DAC_OVERRIDE"]},
}


def check_pod_name(job: Job[Any], deployment: object) -> str:
    """Return the name of the pod for one deployment, which any JSON value can identify."""
    return download_pod_name(f"{job.name}-deploy", deployment)


def check_pod(
    job: Job[Any],
    name: str,
    node: str,
    inference: Workload,
    copies: Sequence[tuple[str, str]],
    found: ResolvedReferences,
    *,
    as_root: bool,
    requests: Requests = None,
) -> dict[str, Any]:
    """Return the pod that checks each pair of an original and its copy on a node.

    :param inference: the worker whose account, tolerations and resources the pod gets.
    :param as_root: if False, the pod has the worker's user, which can normally check a file but not repair it.
    """
    files = [posixpath.normpath("/" + file.lstrip("/")) for pair in copies for file in pair]
    types = dict(_mounted(file, found.host_paths) for file in files)
    names = {path: f"{_NAME}-{number}" for number, path in enumerate(types)}
    image = {"image": found.downloader.image, "imagePullPolicy": "IfNotPresent"}
    plain = with_requests(like_worker(image, inference.template["spec"]), requests)
    check = {
        **plain,
        "name": _NAME,
        "command": ["python", "-c", _PROGRAM],
        "args": [literal(_NODE + file) for file in files],
        **({"securityContext": _AS_ROOT} if as_root else {}),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": volume, "mountPath": _NODE + path} for path, volume in names.items()],
    }
    volumes = [{"name": volume, "hostPath": {"path": path, "type": types[path]}} for path, volume in names.items()]
    done = {**plain, "name": "done", "command": ["true"]}
    return pod_beside(job, inference, name, node, [check], [done], volumes, requests)


def failure_of(pod: Object) -> str:
    """Return why the pod has found a copy unusable, or "" if it has not."""
    for status in (pod.get("status") or {}).get("initContainerStatuses") or ():
        ended = mapping_at(status, "state", "terminated") or mapping_at(status, "lastState", "terminated")
        if status.get("name") == _NAME and ended.get("exitCode") == _NOT_COPIED:
            return "; ".join(str(ended.get("message") or "the trained model was not copied").strip().splitlines())
    return ""


def _mounted(file: str, host_paths: HostPaths) -> tuple[str, str]:
    """Return the path and the type of the hostPath volume for a file. A missing file must not hold up the pod."""
    directory = posixpath.dirname(file)
    return (directory, "DirectoryOrCreate") if host_paths.check(directory) is None else (file, "")
