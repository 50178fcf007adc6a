"""Writes the files that containers find in their volumes."""

import stat
from collections.abc import Collection
from pathlib import Path

from informers.support import write_private
from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes.volumes import Mount, Volume


def prepare(volume: Volume) -> None:
    """Create the files and directories of a volume.

    :raises CreateContainerError: if a hostPath does not exist, and its `type` does not allow creating it.
    """
    if volume.host_path is not None:
        _prepare_host_path(volume.path, *volume.host_path)
        return
    make_directory(volume.path)
    if volume.files is None:
        return
    expected = {volume.path / name for name in volume.files}
    for path in [*volume.path.rglob("*")]:  # delete the files of keys that were removed from the ConfigMap or Secret
        if path not in expected and path.is_file() and not path.is_symlink():
            path.unlink()
    for name, (content, mode) in volume.files.items():
        make_directory((volume.path / name).parent)
        write_private(volume.path / name, content, mode | stat.S_IRUSR)


def prepare_source(mount: Mount) -> None:
    """Create the directory for a mount's subPath if the path does not exist in the volume.

    :raises CreateContainerError: if the subPath does not exist in a volume with fixed content, such as a ConfigMap.
    """
    if mount.source.exists():
        return
    if mount.volume.files is not None:
        raise CreateContainerError(
            f"subPath {mount.sub_path} does not exist in the volume that is mounted at {mount.target}"
        )
    mount.source.mkdir(parents=True)


def make_directory(path: Path) -> None:
    """Create a directory that only its owner can access, and any missing parent directories."""
    path.mkdir(parents=True, exist_ok=True, mode=0o700)


def remove_logs(directory: Path, *, keep: Collection[int]) -> None:
    """Remove the log files of a container, except for the files whose restart count is in `keep`."""
    for path in directory.iterdir():
        if int(path.name.partition(".")[0]) not in keep:
            path.unlink()


def _prepare_host_path(path: Path, requested: str, type: str) -> None:
    if type in ("", "DirectoryOrCreate") and not path.exists():
        path.mkdir(parents=True)
    elif type == "FileOrCreate":
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    if not path.exists():
        raise CreateContainerError(f"hostPath {requested} does not exist: on this node it is {path}; create it")
    if type and path.is_file() != type.startswith("File"):
        expected, found = ("file", "directory") if type.startswith("File") else ("directory", "file")
        raise CreateContainerError(f"hostPath {requested} must be a {expected} (type {type}), but {path} is a {found}")
