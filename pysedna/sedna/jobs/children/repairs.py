"""Builds the init container that cuts the bytes of an old model off a deployed model file. Does no I/O.

The module `learning.originals` says why a file needs that. The container is not part of a worker's template or spec
hash, so each new pod gets the repairs of the latest deployment, even if the pod has an earlier template.
"""

import posixpath
from collections.abc import Mapping
from typing import Any

from pysedna.sedna.edge.locations import HostPaths
from pysedna.sedna.jobs.children.downloads.resources import with_resources_of
from pysedna.sedna.jobs.children.environment import literal
from pysedna.sedna.jobs.children.references import ResolvedReferences

_NAME = "sedna-repair"
_NODE = "/node"
# The program is an argument and not a module, because a node may have an older image under the same tag.
# It leaves a file alone unless the file still begins with the original, so a user can put another file there. An
# original that is newer than its copy may be half written, and could then be the beginning of an intact model.
_PROGRAM = """\
import os, signal, sys
signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))  # process 1 would ignore it
for original, copy in zip(sys.argv[1::2], sys.argv[2::2]):
    if not (os.path.isfile(original) and os.path.isfile(copy)):
        continue
    size = os.path.getsize(original)
    if not 0 < size < os.path.getsize(copy) or os.path.getmtime(original) > os.path.getmtime(copy):
        continue
    with open(original, "rb") as trained, open(copy, "rb") as deployed:
        if all(chunk == deployed.read(len(chunk)) for chunk in iter(lambda: trained.read(1 << 20), b"")):
            os.truncate(copy, size)
            print("cut", copy, "to", size, "bytes")
"""
# The local controller runs as root, and keeps the owner of a file that it overwrites.
_AS_ROOT = {
    "runAsUser": 0,
    "runAsNonRoot": False,
    "allowPrivilegeEscalation": False,
    "readOnlyRootFilesystem": True,
    "capabilities": {"drop": ["ALL"], "add": ["DAC_OVERRIDE"]},
}


def with_repairs(pod: Mapping[str, Any], found: ResolvedReferences) -> dict[str, Any]:
    """Return the manifest of a pod that carries out `found.repairs` before any other container starts."""
    allowed = [pair for pair in found.repairs if not any(map(found.host_paths.check, pair))]
    if not allowed:
        return dict(pod)
    spec, files = pod["spec"], [posixpath.normpath("/" + file.lstrip("/")) for pair in allowed for file in pair]
    types = dict(_mounted(file, found.host_paths) for file in files)
    names = {path: f"{_NAME}-{number}" for number, path in enumerate(types)}
    container = {
        "name": _NAME,
        "image": found.downloader.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["python", "-c", _PROGRAM],
        "args": [literal(_NODE + file) for file in files],
        "securityContext": _AS_ROOT,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": name, "mountPath": _NODE + path} for path, name in names.items()],
    }
    volumes = [{"name": name, "hostPath": {"path": path, "type": types[path]}} for path, name in names.items()]
    lists = {
        "initContainers": [with_resources_of(spec["containers"][0], container), *(spec.get("initContainers") or ())],
        "volumes": [*(spec.get("volumes") or ()), *volumes],
    }
    return {**pod, "spec": {**spec, **lists}}


def _mounted(file: str, host_paths: HostPaths) -> tuple[str, str]:
    """Return the path and the type of the hostPath volume for a file. A missing file must not hold up the pod."""
    directory = posixpath.dirname(file)
    return (directory, "DirectoryOrCreate") if host_paths.check(directory) is None else (file, "")
