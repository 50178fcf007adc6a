"""Builds the init containers that run `pysedna.sedna.hub` for `hf://` URLs, and interprets their statuses.

Each model has its own init container. Only that container gets the token for the hub and mounts the model cache. The
cache is a directory on the node, and each namespace has its own cache. All caches are below a system directory that
users may not mount in their pod templates. So a user cannot read or change the cache of another namespace.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from informers import Object
from pysedna.sedna.hub import TOKEN, Failure, Report, parse
from pysedna.sedna.jobs.children.environment import literal, merge_variables, secret_variable
from pysedna.sedna.jobs.children.problems import (
    DOWNLOAD_FAILED,
    MODEL_INVALID,
    MODEL_NOT_FOUND,
    NO_SPACE,
    TOKEN_REJECTED,
    Problem,
)

HUB_IMAGE = "pysedna-hub:0.1.0"
NODE_CACHES = "/var/lib/pysedna/hub"
CACHE_MOUNT = {"name": "sedna-hub-cache", "mountPath": "/hub-cache"}
CONTAINER_PREFIX = "hub-download-"
_SETTINGS = re.compile(r"HF_ENDPOINT|SSL_CERT_(FILE|DIR)|(?i:(https?|no)_proxy)")
FAILURES: Mapping[int, Problem] = {
    Failure.NOT_FOUND: Problem(
        MODEL_NOT_FOUND, "the hub has no such model or revision, or the model is private and needs a token"
    ),
    Failure.REJECTED: Problem(
        TOKEN_REJECTED, f"the hub denies access; check {TOKEN} in the Secret that credentialName names"
    ),
    Failure.INCOMPLETE: Problem(DOWNLOAD_FAILED, "the files have not arrived; see the container's log"),
    Failure.NO_FILES: Problem(
        MODEL_INVALID, "no file matches the URL or the format of the Model; the container's log lists the files"
    ),
    Failure.AMBIGUOUS: Problem(
        MODEL_INVALID, "the weights exist in several precisions; add one of the files in the container's log to the URL"
    ),
    Failure.NO_SPACE: Problem(NO_SPACE, "the disk of the node is too full; see the container's log"),
}
"""What each exit code of the container means."""


@dataclass(frozen=True, slots=True)
class HubDownloads:
    """The settings for downloading models from a hub.

    `image` is the image of the init containers. `namespace` selects the model cache that they mount from the node. If
    `namespace` is None, each pod has a private cache instead.
    """

    image: str = HUB_IMAGE
    namespace: str | None = None

    def volumes(self) -> list[dict[str, Any]]:
        """Return a list with the hostPath volume of the node's model cache, or an empty list if none is used."""
        source = {"path": f"{NODE_CACHES}/{self.namespace}", "type": "DirectoryOrCreate"}
        return [{"name": CACHE_MOUNT["name"], "hostPath": source}] if self.namespace else []

    def container(self, index: int, url: str, format: str, directory: str, secret: str | None) -> dict[str, Any]:
        """Return the init container that downloads a model into `directory`.

        The caller adds the fields that all download containers have in common.
        """
        name, root = f"{CONTAINER_PREFIX}{index}", "/" + directory.split("/")[1]
        cache, report = CACHE_MOUNT["mountPath"] if self.namespace else f"{root}/.cache", f"{root}/.{name}"
        return {
            "name": name,
            "image": self.image,
            "command": ["python", "-m", "pysedna.sedna.hub"],
            "args": [url, cache, directory, f"--format={literal(format)}", "--report", report],
            **({"env": [secret_variable(TOKEN, secret=secret, key=TOKEN)]} if secret else {}),
            "securityContext": {"capabilities": {"drop": ["ALL"]}},
            "terminationMessagePath": report,
            "volumeMounts": [CACHE_MOUNT] if self.namespace else [],
        }


def is_hub_download(container: Mapping[str, Any]) -> bool:
    """Return whether a container is a hub download container that the manager added.

    The argument can be either the spec or the status of the container.
    """
    return str(container.get("name")).startswith(CONTAINER_PREFIX)


def uses_node_cache(pod_spec: Mapping[str, Any]) -> bool:
    """Return whether a pod mounts the directory in which its node caches models from a hub."""
    return any(volume.get("name") == CACHE_MOUNT["name"] for volume in pod_spec.get("volumes") or ())


def with_hub_settings(download: dict[str, Any], containers: Sequence[Mapping[str, Any]], worker: str) -> dict[str, Any]:
    """Return `download` with the endpoint, certificate and proxy variables copied from the worker's `containers`.

    :param worker: a name that identifies the worker, and is the same for all its pods. For each such name, the node's
        model cache keeps the revision of the model that was downloaded last.
    """
    given = {variable.get("name"): variable for container in containers for variable in container.get("env") or ()}
    settings = [variable for name, variable in given.items() if _SETTINGS.fullmatch(str(name))]
    env = merge_variables(settings, download.get("env", ()))
    args = [*download["args"], f"--worker={worker}/{download['name']}"]
    return {**download, "args": args, **({"env": env} if env else {})}


def downloaded_commits(pod: Object) -> dict[str, Report]:
    """Return the commit that a pod has downloaded for each of its `hf://` URLs."""
    containers = (pod.get("spec") or {}).get("initContainers") or ()
    urls = {container.get("name"): container["args"][0] for container in containers if container.get("args")}
    return {urls[name]: report for name, report in _reports(pod).items() if name in urls}


def has_other_commit(pod: Object, manifest: Mapping[str, Any]) -> bool:
    """Return whether the commit that a pod has downloaded differs from the commit that `manifest` asks for.

    When a job starts, each of its pods separately asks the hub which commit the model's branch points to. If the branch
    moves between these requests, the pods get different commits.
    """
    reports = _reports(pod)
    return any(
        (url := parse(container["args"][0])) is not None and url.is_commit and url.revision != report.commit
        for container in manifest["spec"].get("initContainers") or ()
        if (report := reports.get(container.get("name"))) is not None and container.get("args")
    )


def _reports(pod: Object) -> dict[str | None, Report]:
    """Return the parsed termination message of each hub download that has succeeded, by container name."""
    return {
        status["name"]: report
        for status in filter(is_hub_download, (pod.get("status") or {}).get("initContainerStatuses") or ())
        if (ended := (status.get("state") or {}).get("terminated")) and not ended.get("exitCode")
        if (report := Report.parse(str(ended.get("message"))))
    }
