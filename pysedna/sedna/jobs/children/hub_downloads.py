"""The init containers that run `pysedna.sedna.hub` for `hf://` URLs, and what their exit codes say.

Each model has its own container, which alone gets the token. The cache is a directory of the node, one per namespace.
It lies in a system directory, so a template cannot name the cache of another namespace.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from informers import Object
from pysedna.sedna.hub import TOKEN, Failure
from pysedna.sedna.jobs.children.environment import merge_variables, secret_variable
from pysedna.sedna.jobs.children.problems import DOWNLOAD_FAILED, MODEL_NOT_FOUND, TOKEN_REFUSED, Problem

HUB_IMAGE = "pysedna-hub:0.1.0"
NODE_CACHES = "/var/lib/pysedna/hub"
CACHE_MOUNT = {"name": "sedna-hub-cache", "mountPath": "/hub-cache"}
_CONTAINER = "hub-download-"
# HF_HUB_OFFLINE is meant for the worker, which has its model already.
_SETTINGS = re.compile(r"HF_ENDPOINT|HF_HUB_(?!OFFLINE)\w+|HF_XET_\w+|SSL_CERT_(FILE|DIR)|(?i:(https?|no)_proxy)")
_FAILURES = {
    Failure.NOT_FOUND: (MODEL_NOT_FOUND, "the hub has no such model or revision, or it is private and needs a token"),
    Failure.REFUSED: (TOKEN_REFUSED, f"the hub refuses access; check {TOKEN} in the Secret that credentialName names"),
    Failure.INCOMPLETE: (DOWNLOAD_FAILED, "the download has failed, and the node has no copy; see the container's log"),
}


@dataclass(frozen=True, slots=True)
class HubDownloads:
    """The image that downloads, and the namespace whose cache it uses. Without one, the cache ends with the pod."""

    image: str = HUB_IMAGE
    namespace: str | None = None

    def volume(self) -> dict[str, Any]:
        """The volume of the cache."""
        on_node = {"hostPath": {"path": f"{NODE_CACHES}/{self.namespace}", "type": "DirectoryOrCreate"}}
        return {"name": CACHE_MOUNT["name"], **(on_node if self.namespace else {"emptyDir": {}})}

    def container(self, index: int, url: str, path: str, secret: str | None) -> dict[str, Any]:
        """What distinguishes the init container that provides a model at `path` from other downloads."""
        return {
            "name": f"{_CONTAINER}{index}",
            "image": self.image,
            "command": ["python", "-m", "pysedna.sedna.hub"],
            "args": [url, CACHE_MOUNT["mountPath"], path],
            **({"env": [secret_variable(TOKEN, secret=secret, key=TOKEN)]} if secret else {}),
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        }


def with_hub_settings(init: dict[str, Any], containers: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """An init container; if it downloads from a hub, with the variables of `containers` that say how to reach it."""
    given = {variable.get("name"): variable for container in containers for variable in container.get("env") or ()}
    settings = [variable for name, variable in given.items() if _SETTINGS.fullmatch(str(name))]
    if not settings or not init["name"].startswith(_CONTAINER):
        return init
    return {**init, "env": merge_variables(settings, init.get("env", ()))}


def download_problem(pod: Object) -> Problem | None:
    """Why a pod does not get its model from the hub; None unless the last attempt has failed."""
    arguments = {init.get("name"): init.get("args") for init in (pod.get("spec") or {}).get("initContainers") or ()}
    for status in (pod.get("status") or {}).get("initContainerStatuses") or ():
        name = str(status.get("name"))
        ended = (status.get("state") or {}).get("terminated") or (status.get("lastState") or {}).get("terminated") or {}
        if name.startswith(_CONTAINER) and arguments.get(name) and ended.get("exitCode") in _FAILURES:
            reason, detail = _FAILURES[ended["exitCode"]]
            return Problem(reason, f"pod {pod.name}: init container {name} cannot get {arguments[name][0]}: {detail}")
    return None
