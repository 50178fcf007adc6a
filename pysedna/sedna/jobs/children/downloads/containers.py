"""Builds the init containers that run `pysedna.sedna.downloader`.

Each URL has its own init container, which gets only the credentials for that URL. Only these containers mount the
cache. The cache is a directory on the node, and each namespace has its own cache. All caches are below a system
directory that users may not mount in their pod templates. So a user cannot read or change the cache of another
namespace.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pysedna.sedna.downloader import AUTHORITY, AUTHORITY_KEY, REFERENCE, SETTINGS, WORKER_PREFIX, parse_hub_url
from pysedna.sedna.jobs.children.environment import Variable, literal, merge_variables, variables
from pysedna.sedna.jobs.children.fields import mappings_in

DOWNLOADER_IMAGE = "pysedna-downloader:0.1.0"
DOWNLOADS = "/downloads"
DOWNLOAD_VOLUME = "sedna-storage-initializer"
NODE_CACHES = "/var/lib/pysedna/hub"  # with another path, every node would download its models again
CACHE_VOLUME = "sedna-download-cache"
_CACHE_MOUNT = {"name": CACHE_VOLUME, "mountPath": "/download-cache"}
_AUTHORITY_MOUNT = {"mountPath": "/download-authority", "readOnly": True}
_COMMAND = ("python", "-m", "pysedna.sedna.downloader")
_VERSION = re.compile(r"[:@][^/]*$")  # the tag and the digest of an image
_CONTAINER_PREFIX = "sedna-download-"
_CONTAINER_NAME = re.compile(rf"{_CONTAINER_PREFIX}\d+")


@dataclass(frozen=True, slots=True)
class Download:
    """The task of one init container: to put the files behind `url` into `directory`.

    :param is_index: download the files that the file at `url` lists. `url` may then be a path in one of the `mounts`.
    :param format: for an `hf` URL, the format of the weights.
    :param secret: the name of a Secret that may have a private certificate authority.
    """

    url: str
    directory: str
    is_index: bool = False
    format: str = ""
    credentials: Sequence[Variable] = ()
    mounts: Sequence[Mapping[str, Any]] = ()
    secret: str | None = None

    def volumes(self, index: int) -> list[dict[str, Any]]:
        """Return the volume with the Secret's `ca.crt`, if any. A CA bundle may be too large for a variable."""
        source = {"secretName": self.secret, "optional": True, "items": [{"key": AUTHORITY_KEY, "path": AUTHORITY_KEY}]}
        return [{"name": f"sedna-authority-{index}", "secret": source}] if self.secret else []


@dataclass(frozen=True, slots=True)
class CacheUser:
    """How a worker uses the node's cache.

    :param name: identifies the worker, and is the same for all its pods. For each such name, the cache keeps the files
        that were downloaded last.
    :param edition: see `Worker.edition`.
    :param revision: the spec hash of the worker's template, if the worker can go back to an earlier template.
    :param keep: the spec hash of the template that last worked. The cache also keeps the files of that template.
    """

    name: str = ""
    edition: str = ""
    revision: str = ""
    keep: str = ""


@dataclass(frozen=True, slots=True)
class Downloader:
    """The settings for the init containers that download models and data.

    `image` is the image of the init containers. `namespace` selects the cache that they mount from the node. If
    `namespace` is None, each pod has a private cache instead.
    """

    image: str = DOWNLOADER_IMAGE
    namespace: str | None = None

    def volumes(self) -> list[dict[str, Any]]:
        """Return the volume for the pod's downloads, and the hostPath volume of the node's cache if that is used."""
        source = {"path": f"{NODE_CACHES}/{self.namespace}", "type": "DirectoryOrCreate"}
        cache = [{"name": _CACHE_MOUNT["name"], "hostPath": source}] if self.namespace else []
        return [{"name": DOWNLOAD_VOLUME, "emptyDir": {}}, *cache]

    def with_allowed_cache(self, template: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a saved pod template. If the node's cache is forbidden, an emptyDir volume replaces that cache."""
        spec = template["spec"]
        if self.namespace or not uses_node_cache(spec):
            return template
        private = {"name": _CACHE_MOUNT["name"], "emptyDir": {}}
        volumes = [private if volume["name"] == private["name"] else volume for volume in spec["volumes"]]
        return {**template, "spec": {**spec, "volumes": volumes}}

    def with_own_image(self, template: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a saved pod template in which each download container has an image from the repository of `image`.

        Only our program may mount the cache. An earlier version of our image stays, because the node has that version.
        """
        spec, repository = template["spec"], _VERSION.sub("", self.image)

        def corrected(container: Mapping[str, Any]) -> Mapping[str, Any]:
            is_ours = re.fullmatch(rf"{re.escape(repository)}([:@][^/]*)?", str(container.get("image")))
            return container if is_ours or not _has_our_command(container) else {**container, "image": self.image}

        containers = [*map(corrected, mappings_in(spec, "initContainers"))]
        return {**template, "spec": {**spec, "initContainers": containers}} if containers else template

    def container(self, index: int, download: Download) -> dict[str, Any]:
        """Return the init container for a download. The function `for_worker` adapts the container to a worker."""
        name = f"{_CONTAINER_PREFIX}{index}"
        cache = _CACHE_MOUNT["mountPath"] if self.namespace else f"{DOWNLOADS}/.cache"
        state, report = f"{DOWNLOADS}/.{name}.state", f"{DOWNLOADS}/.{name}"
        args = [download.url, cache, download.directory, state, *(["--index"] if download.is_index else [])]
        is_on_hub = parse_hub_url(download.url) is not None
        if is_on_hub:
            args += [f"--format={download.format}", "--report", report]
        authority = {AUTHORITY: f"{_AUTHORITY_MOUNT['mountPath']}/{AUTHORITY_KEY}"} if download.secret else {}
        env = [*download.credentials, *variables(authority)]
        return {
            "name": name,
            "image": self.image,
            "imagePullPolicy": "IfNotPresent",
            "command": [*_COMMAND],
            "args": [*map(literal, args)],
            **({"env": env} if env else {}),
            # An index on the node may belong to another user, so its reader keeps the capabilities of the worker.
            **({} if download.mounts else {"securityContext": {"capabilities": {"drop": ["ALL"]}}}),
            **({"terminationMessagePath": report} if is_on_hub else {}),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [
                {"name": DOWNLOAD_VOLUME, "mountPath": DOWNLOADS},
                *([_CACHE_MOUNT] if self.namespace else []),
                *({"name": volume["name"], **_AUTHORITY_MOUNT} for volume in download.volumes(index)),
                *download.mounts,
            ],
        }


def runs_downloader(container: Mapping[str, Any]) -> bool:
    """Return whether a container runs our download program. The argument is the container's spec or its status."""
    return _CONTAINER_NAME.fullmatch(str(container.get("name"))) is not None


def uses_node_cache(pod_spec: Mapping[str, Any]) -> bool:
    """Return whether a pod mounts the directory in which its node caches downloads."""
    sources = (volume.get("hostPath") for volume in pod_spec.get("volumes") or ())
    return any(isinstance(each, Mapping) and str(each.get("path")).startswith(f"{NODE_CACHES}/") for each in sources)


def without_cache(pod_spec: Mapping[str, Any], namespace: str) -> dict[str, Any]:
    """Return a pod spec without the volume of this namespace's cache, and without the containers that may mount it."""
    own_volumes = Downloader(namespace=namespace).volumes()
    return {
        **pod_spec,
        "volumes": [volume for volume in mappings_in(pod_spec, "volumes") if volume not in own_volumes],
        "initContainers": [each for each in mappings_in(pod_spec, "initContainers") if not _has_our_command(each)],
    }


def _has_our_command(container: Mapping[str, Any]) -> bool:
    return container.get("command") == [*_COMMAND]


def with_settings(download: dict[str, Any], containers: Sequence[Mapping[str, Any]], user: CacheUser) -> dict[str, Any]:
    """Return `download` with the endpoint, certificate and proxy variables copied from the worker's `containers`."""
    given: dict[Any, Any] = {}
    for container in containers:  # a sidecar that follows the worker's container does not override its variables
        own = {variable.get("name"): variable for variable in container.get("env") or ()}
        given |= {name: each for name, each in own.items() if name not in given or given[name].get("value") == ""}
    # A value can refer to an earlier variable as $(NAME), for example to take the proxy's password from a Secret.
    needed = {str(name) for name in given if SETTINGS.fullmatch(str(name))}
    for name, variable in reversed(given.items()):
        if name in needed:
            needed.update(REFERENCE.findall(str(variable.get("value"))))
    # A worker that goes back gets its files from the cache, and must start even if their Secret has been deleted.
    credentials = [*map(as_optional, download.get("env", ()))] if user.revision else download.get("env", ())
    env = merge_variables([variable for name, variable in given.items() if name in needed], credentials)
    env_from = [
        {**source, "prefix": f"{WORKER_PREFIX}{source.get('prefix') or ''}"}
        for container in containers
        for source in container.get("envFrom") or ()
        if isinstance(source, Mapping)
    ]
    args = [*download["args"], f"--worker={user.name}/{download['name']}"]
    options = {"edition": user.edition, "revision": user.revision, "keep": user.keep}
    args += [literal(f"--{name}={value}") for name, value in options.items() if value]
    return {**download, "args": args, **({"env": env} if env else {}), **({"envFrom": env_from} if env_from else {})}


def as_optional(variable: Variable) -> Variable:
    """Return a variable that does not keep its container from starting if its Secret or its key is missing."""
    source = (variable.get("valueFrom") or {}).get("secretKeyRef")
    return variable if source is None else {**variable, "valueFrom": {"secretKeyRef": {**source, "optional": True}}}
