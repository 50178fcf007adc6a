"""Pure functions that determine where each volume of a pod is on this machine, and which files the volume contains."""

import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from informers.objects import JsonView
from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes.environment import Read, data_of, expand, field_of
from pysedna.testing.cluster.processes.layout import Layout

_HOST_PATH_TYPES = ("", "DirectoryOrCreate", "Directory", "FileOrCreate", "File")


@dataclass(frozen=True, slots=True)
class Volume:
    """The directory or file on this machine that backs a volume.

    :param files: the content and mode of each file, for a volume with fixed content such as a ConfigMap or Secret. Such
        a volume is read-only for the container.
    :param host_path: the `path` and `type` from the pod spec, if the volume is a hostPath volume.
    """

    path: Path
    files: Mapping[str, tuple[bytes, int]] | None = field(default=None, repr=False)
    host_path: tuple[str, str] | None = None


@dataclass(frozen=True, slots=True)
class Mount:
    """A mount of a volume, or of its `sub_path`, at the path `target` inside a container."""

    volume: Volume
    sub_path: str
    target: str
    read_only: bool

    @property
    def source(self) -> Path:
        return self.volume.path / self.sub_path


def volumes(pod: JsonView, layout: Layout, read: Read) -> dict[str, Volume]:
    """Return the volumes of a pod by name. Raises CreateContainerError."""
    return {volume["name"]: _volume(volume, pod, layout, read) for volume in pod["spec"].get("volumes") or ()}


def mounts(container: JsonView, found: Mapping[str, Volume], environment: Mapping[str, str]) -> list[Mount]:
    """Return the mounts of a container. Raises CreateContainerError."""
    result = []
    for mount in container.get("volumeMounts") or ():
        if mount["name"] not in found:
            raise CreateContainerError(f"volumeMounts: the pod has no volume {mount['name']}")
        sub_path = expand(mount.get("subPathExpr") or "", environment) or mount.get("subPath") or ""
        _check_inside(mount["name"], "subPath", sub_path)
        volume = found[mount["name"]]
        read_only = bool(mount.get("readOnly")) or volume.files is not None
        result.append(Mount(volume, sub_path, os.path.normpath(mount["mountPath"]), read_only))
    return result


def _volume(volume: JsonView, pod: JsonView, layout: Layout, read: Read) -> Volume:
    name = volume["name"]
    path = layout.pod(pod["metadata"]["uid"]).volume(name)
    kind = next((key for key in volume if key != "name"), "emptyDir")
    source = volume.get(kind) or {}
    if kind == "emptyDir":
        return Volume(path)
    if kind == "hostPath":
        type = source.get("type") or ""
        if type not in _HOST_PATH_TYPES:
            raise CreateContainerError(f"volume {name}: process nodes do not support the hostPath type {type}")
        host_path = (source["path"], type)
        return Volume(layout.host_path(pod["spec"]["nodeName"], source["path"]), host_path=host_path)
    if kind == "projected":
        mode = source.get("defaultMode")
        parts = [part for item in source.get("sources") or () for part in item.items()]
        files = [item for kind, part in parts for item in _files(name, kind, {"defaultMode": mode, **part}, pod, read)]
    else:
        files = list(_files(name, kind, source, pod, read))
    for file, _ in files:
        _check_inside(name, "the path of a file", file)
    return Volume(path, dict(files))


def _check_inside(volume: str, what: str, path: str) -> None:
    """Raise CreateContainerError if a path could point outside its volume."""
    if os.path.isabs(path) or ".." in Path(path).parts:
        raise CreateContainerError(f"volume {volume}: {what} must be relative and without '..', got {path}")


def _files(
    name: str, kind: str, source: JsonView, pod: JsonView, read: Read
) -> Iterator[tuple[str, tuple[bytes, int]]]:
    """Yield the path, content and mode of each file of a configMap, secret or downwardAPI volume source."""
    default = source.get("defaultMode") or 0o644
    if kind == "downwardAPI":
        for item in source.get("items") or ():
            if "fieldRef" not in item:
                raise CreateContainerError(f"volume {name}: process nodes do not support resourceFieldRef")
            text = field_of(pod, item["fieldRef"]["fieldPath"])
            yield item["path"], (text.encode(), item.get("mode") or default)
        return
    if kind not in ("configMap", "secret"):
        supported = "configMap, downwardAPI, emptyDir, hostPath, projected or secret"
        raise CreateContainerError(f"volume {name}: process nodes do not support {kind}, use {supported}")
    owner, type = source.get("name") or source.get("secretName") or "", "Secret" if kind == "secret" else "ConfigMap"
    data = data_of(type, owner, read, optional=source.get("optional"))
    items = source.get("items") or [{"key": key, "path": key} for key in data]
    for item in items:
        if item["key"] in data:
            yield item["path"], (data[item["key"]], item.get("mode") or default)
        elif not source.get("optional"):
            raise CreateContainerError(f"volume {name}: couldn't find key {item['key']} in {type} {owner}")
