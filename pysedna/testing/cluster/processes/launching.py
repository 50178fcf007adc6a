"""Prepares a container's files and its *launch*.

The launch is a dict with the command, environment and mounts of the container. It is passed to the shim, which is the
helper process that runs the container.
"""

import base64
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from informers import InvalidNameError, NotFoundError, ObjectKey
from informers.objects import JsonView, parse_quantity
from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes import environment, files
from pysedna.testing.cluster.processes.environment import Read
from pysedna.testing.cluster.processes.layout import Layout
from pysedna.testing.cluster.processes.paths import replacements, rewrite
from pysedna.testing.cluster.processes.probes import LIVENESS, READINESS, STARTUP
from pysedna.testing.cluster.processes.relay import Services
from pysedna.testing.cluster.processes.services import hostname
from pysedna.testing.cluster.processes.volumes import Mount, mounts, volumes

if TYPE_CHECKING:
    from informers import Client


class Launcher:
    """Prepares containers for starting.

    With `private_mounts`, volumes are mounted at their mount paths in a private mount namespace. Otherwise, the mount
    paths are rewritten wherever they occur in the container's command, environment and working directory.
    """

    def __init__(
        self,
        client: Client,
        layout: Layout,
        services: Services,
        images: Mapping[str, Sequence[str]],
        *,
        private_mounts: bool,
    ) -> None:
        self._client = client
        self._layout = layout
        self._services = services
        self._images = images
        self._private_mounts = private_mounts

    def prepare(self, pod: JsonView, container: JsonView, restarts: int) -> dict[str, Any]:
        """Write the files of a container, and return its launch (the dict that describes how to start it).

        :raises CreateContainerError: if the container cannot be created as specified.
        """
        check_supported(pod, container, uid=os.getuid())
        name, namespace, read = container["name"], pod["metadata"]["namespace"], self._reader(pod)
        paths = self._layout.pod(pod["metadata"]["uid"])
        log, home, root = paths.log(name, restarts), paths.home(name), paths.root(name)
        for directory in (log.parent, home, root, paths.ports):
            files.make_directory(directory)
        files.remove_logs(log.parent, keep=(restarts, restarts - 1))
        base = _base_environment(pod, home) | self._services.variables(namespace)
        env = environment.variables(pod, container, base, read)
        launch = {
            "argv": environment.command(container, self._images, env),
            "env": env,
            "cwd": container.get("workingDir") or str(home),
            "log": str(log),
            "address": pod["status"]["podIP"],
            "ports": str(paths.ports),
            "memory": _memory_limit(container),
            "root": str(root),
            "hostname": hostname(pod),
        }
        found = volumes(pod, self._layout, read)
        used = mounts(container, found, env)
        for volume in found.values():
            files.prepare(volume)
        for mount in used:
            files.prepare_source(mount)
        launch["termination_message"] = _termination_message_file(container, used)
        if not self._private_mounts:
            return _with_rewritten_paths(launch, used, self._services.names(namespace))
        self._services.write_hosts_file(pod, paths.hosts)
        hosts = (str(paths.hosts), "/etc/hosts", True)
        return {**launch, "mounts": [hosts, *((str(entry.source), entry.target, entry.read_only) for entry in used)]}

    def _reader(self, pod: JsonView) -> Read:
        def read(kind: str, name: str) -> dict[str, bytes] | None:
            try:
                obj = self._client.resource("v1", kind).get(ObjectKey(pod["metadata"]["namespace"], name))
            except NotFoundError, InvalidNameError:
                return None
            plain, encoded = obj.get("data") or {}, obj.get("binaryData") or {}
            if kind == "Secret":
                plain, encoded = {}, plain
            return {key: value.encode() for key, value in plain.items()} | {
                key: base64.b64decode(value) for key, value in encoded.items()
            }

        return read


def _base_environment(pod: JsonView, home: Path) -> dict[str, str]:
    """Return the variables that every container has. PATH begins with the directory of the running interpreter."""
    return {
        "PATH": os.pathsep.join([os.path.dirname(sys.executable), os.environ.get("PATH", os.defpath)]),
        "HOME": str(home),
        "HOSTNAME": hostname(pod),
        "LANG": "C.UTF-8",
        # There is no image that could supply CA certificates, so a container trusts the same CAs as this process.
        **{name: os.environ[name] for name in ("SSL_CERT_FILE", "SSL_CERT_DIR") if name in os.environ},
    }


def _with_rewritten_paths(launch: dict[str, Any], used: Sequence[Mount], hosts: Mapping[str, str]) -> dict[str, Any]:
    """Make a container's volumes available without mounting them.

    Create a symlink to each volume below the container's root directory. Return a copy of the start parameters `launch`
    in which the mount paths are replaced by the paths of these symlinks.
    """
    root, covered = launch["root"], {}
    for mount in sorted(used, key=lambda mount: mount.target):
        link = Path(root + mount.target)
        files.make_directory(link.parent)
        if link.is_symlink():  # hostPath volumes outlive pods, so an earlier pod may have left this link in one
            link.unlink()
        if link.exists():  # the mount covers a file of another volume, and that file must stay
            covered[mount.target] = str(mount.source)
        else:
            link.symlink_to(mount.source)
    paths = replacements([mount.target for mount in used], root, os.path.exists) | covered
    # Replace only Service host names that contain a dot, such as "web.default". A short name such as "web" could be an
    # ordinary word in the container's command or environment.
    names = {name: address for name, address in hosts.items() if "." in name}

    def other(text: str) -> str:
        return rewrite(text, paths, names)

    return {
        **launch,
        "argv": [other(part) for part in launch["argv"]],
        "env": {name: other(value) for name, value in launch["env"].items()},
        "cwd": other(launch["cwd"]),
        "mounts": None,
    }


def _termination_message_file(container: JsonView, used: Sequence[Mount]) -> str | None:
    """Return the file on this machine that corresponds to the container's `terminationMessagePath`.

    Return None if that path is not inside a writable volume.
    """
    path = Path(os.path.normpath(container.get("terminationMessagePath") or "/"))
    around = [mount for mount in used if path.parent.is_relative_to(mount.target) and not mount.read_only]
    if not around:
        return None
    mount = max(around, key=lambda mount: mount.target)
    file = mount.source / path.relative_to(mount.target)
    if file.is_file():  # remove the message that the container wrote before its restart
        file.unlink()
    return str(file)


def _memory_limit(container: JsonView) -> int | None:
    limit = ((container.get("resources") or {}).get("limits") or {}).get("memory")
    return parse_quantity(limit) if limit else None


def check_supported(pod: JsonView, container: JsonView, *, uid: int) -> None:
    """Raise CreateContainerError if the container needs a feature that a process running as user `uid` cannot have."""
    context = {**(pod["spec"].get("securityContext") or {}), **(container.get("securityContext") or {})}
    user = context.get("runAsUser")
    if user not in (None, uid):
        raise CreateContainerError(f"runAsUser {user}: process nodes run everything as the user of the cluster, {uid}")
    if context.get("runAsNonRoot") and uid == 0:
        raise CreateContainerError(
            "runAsNonRoot: process nodes run everything as the user of the cluster, and that is root"
        )
    if context.get("privileged"):
        raise CreateContainerError("process nodes do not support privileged containers")
    if context.get("readOnlyRootFilesystem"):
        raise CreateContainerError("process nodes do not support readOnlyRootFilesystem")
    if added := (context.get("capabilities") or {}).get("add"):
        raise CreateContainerError(f"process nodes cannot add capabilities, got {', '.join(added)}")
    for kind in (STARTUP, READINESS, LIVENESS):
        if "grpc" in (container.get(kind) or {}):
            raise CreateContainerError(f"{kind}: process nodes do not support grpc, use exec, httpGet or tcpSocket")
