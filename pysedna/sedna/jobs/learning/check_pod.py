"""The *check pod*, which compares a deployed model file with the trained file, and repairs the deployed file.

This module builds the pod's manifest, and reads the result from the pod's status. It does no I/O. The module
`deployments` explains why the check is necessary. The rest of the manager treats the check pod as a download pod.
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
# Exit codes of the pod. NOT_COPIED: the Model's file was left as it was. DAMAGED: the repair has failed, so the file is
# neither the old nor the new model.
NOT_COPIED, DAMAGED = 3, 4
# The program is an argument and not a module, because a node may have an older image under the same tag.
# Once the stage Deploy has ended, a user may have replaced the copy, or a new training may be rewriting the original.
# So a late check never overwrites the copy. It truncates the copy only if the copy starts with the original's bytes,
# and the original has not been modified since the copy was made.
_PROGRAM = f"""\
import os, shutil, signal, sys
signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))  # process 1 would ignore it
IS_DEPLOYING = "IS_DEPLOYING" in os.environ

def begins_with(copy, original):
    with open(original, "rb") as trained, open(copy, "rb") as deployed:
        return all(chunk == deployed.read(len(chunk)) for chunk in iter(lambda: trained.read(1 << 20), b""))

def repair(original, copy):
    if os.path.isdir(original) or os.path.isdir(copy):
        return {NOT_COPIED}, "the local controller cannot copy a directory; save the model as one file"
    if not (size := os.path.getsize(original)):
        return {NOT_COPIED}, "the trained file is empty"
    is_whole = os.path.exists(copy) and begins_with(copy, original)
    if is_whole and os.path.getsize(copy) == size:
        return 0, ""
    if not IS_DEPLOYING and (not is_whole or os.path.getmtime(original) > os.path.getmtime(copy)):
        return {NOT_COPIED}, "one of the files has changed since the deployment"
    try:
        if is_whole:
            os.truncate(copy, size)
        else:
            shutil.copyfile(original, copy)
    except OSError as error:
        return {DAMAGED}, "the copy is damaged, and user %d cannot repair it: %s" % (os.getuid(), error.strerror)
    return 0, ""

worst = 0
for pair in zip(sys.argv[1::2], sys.argv[2::2]):
    try:
        code, text = repair(*pair)
    except (FileNotFoundError, NotADirectoryError, PermissionError) as error:
        code, text = {NOT_COPIED}, error.strerror + ": " + error.filename.removeprefix("{_NODE}")
    if code:
        worst = max(worst, code)
        print("%s was not copied to %s:" % tuple(path.removeprefix("{_NODE}") for path in pair), text)
sys.exit(worst)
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
    """Return the name of a check pod. `deployment` is a JSON value that identifies the deployment to check."""
    return download_pod_name(f"{job.name}-deploy", deployment)


def check_pod(
    job: Job[Any],
    name: str,
    node: str,
    inference: Workload,
    copies: Sequence[tuple[str, str]],
    found: ResolvedReferences,
    *,
    is_deploying: bool,
    as_root: bool,
    requests: Requests = None,
) -> dict[str, Any]:
    """Return the manifest of a check pod.

    :param inference: the inference worker. The pod gets its service account, tolerations and resources.
    :param copies: pairs of paths on the node: a trained file (the original), and the deployed copy of that file.
    :param is_deploying: if True, the pod also completes a copy that the local controller has left unfinished.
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
        **({"env": [{"name": "IS_DEPLOYING", "value": "true"}]} if is_deploying else {}),
        **({"securityContext": _AS_ROOT} if as_root else {}),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": volume, "mountPath": _NODE + path} for path, volume in names.items()],
    }
    volumes = [{"name": volume, "hostPath": {"path": path, "type": types[path]}} for path, volume in names.items()]
    done = {**plain, "name": "done", "command": ["true"]}
    return pod_beside(job, inference, name, node, [check], [done], volumes, requests)


def finding_of(pod: Object, exit_code: int) -> str:
    """Return the message of the check if its last run has ended with `exit_code`, and otherwise an empty string."""
    for status in (pod.get("status") or {}).get("initContainerStatuses") or ():
        ended = mapping_at(status, "state", "terminated") or mapping_at(status, "lastState", "terminated")
        if status.get("name") == _NAME and ended.get("exitCode") == exit_code:
            return "; ".join(str(ended.get("message") or "the trained model was not copied").strip().splitlines())
    return ""


def _mounted(file: str, host_paths: HostPaths) -> tuple[str, str]:
    """Return the path and the type of the hostPath volume for a file. A missing file must not hold up the pod."""
    directory = posixpath.dirname(file)
    return (directory, "DirectoryOrCreate") if host_paths.check(directory) is None else (file, "")
