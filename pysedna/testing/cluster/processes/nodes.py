"""`ProcessNodes`, the nodes that run pods as processes. This module also checks whether it is safe to start them."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from informers import ObjectKey
from informers.kinds import POD
from informers.support import make_trusted_directory
from pysedna.controller import Manager
from pysedna.serving.addresses import is_loopback
from pysedna.testing.apiserver.builtin.addresses import NODES, loopback_address
from pysedna.testing.cluster.errors import DirectoryError
from pysedna.testing.cluster.nodes.node_keeper import OwnNode, node_labels
from pysedna.testing.cluster.processes.files import make_directory
from pysedna.testing.cluster.processes.launching import Launcher
from pysedna.testing.cluster.processes.layout import Layout
from pysedna.testing.cluster.processes.options import ProcessOptions
from pysedna.testing.cluster.processes.prober import Prober
from pysedna.testing.cluster.processes.process import SHIM
from pysedna.testing.cluster.processes.relay import setup_relay
from pysedna.testing.cluster.processes.runner import ProcessRunner

_PROBES_AT_ONCE = 4
_MOUNT_SECONDS = 30.0


class ProcessNodes:
    """A set of nodes that run pods as processes.

    The constructor raises DirectoryError if the directory for the nodes' files cannot be used.
    """

    def __init__(self, names: Sequence[str], options: ProcessOptions) -> None:
        directory = private_directory(options.directory)
        self.names = names
        self.layout = Layout(directory)
        self._options = options
        self.addresses = {name: loopback_address(NODES, f"{directory}/{name}", ()) for name in names}
        self.kubelet_ports: Mapping[str, int] = {}
        self.declared_features: Sequence[str] = ()
        desired = options.private_mounts
        self._private_mounts = can_mount(directory) if desired is None else desired

    @property
    def own_nodes(self) -> list[OwnNode]:
        """The description of each node, from which its Node object is created."""
        way = "private mounts" if self._private_mounts else "rewritten paths"
        machine, own = os.uname().machine, {"process.pysedna.io/node": "true"}
        ports, features = self.kubelet_ports, self.declared_features
        return [
            OwnNode(name, node_labels(name, machine) | own, address, "process", way, ports.get(name, 0), features)
            for name, address in self.addresses.items()
        ]

    def close(self) -> None:
        """Remove the nodes' directory if it is temporary. Call this method after the manager has stopped."""
        if self._options.directory is None:
            shutil.rmtree(self.layout.directory, ignore_errors=True)

    def setup(self, manager: Manager) -> None:
        """Add the controllers that run the pods of these nodes to a manager."""
        for name in self.addresses:
            make_directory(self.layout.host_path(name, "/"))
        services = setup_relay(manager)
        options = self._options
        launcher = Launcher(manager.client, self.layout, services, options.images, private_mounts=self._private_mounts)
        pods, recorder = manager.informers.informer(POD).lister, manager.recorder("process-node")
        runner = ProcessRunner(pods, self.addresses, self.layout, launcher, options, recorder)
        controller = manager.controller("process-runner", POD, runner, predicates=[runner.concerns], workers=2)
        prober = Prober(pods, runner.processes_of, recorder)
        probing = manager.controller("prober", POD, prober, predicates=[runner.concerns], workers=_PROBES_AT_ONCE)

        def on_change(key: ObjectKey) -> None:
            controller.enqueue(key)
            probing.enqueue(key)

        runner.on_change = on_change
        manager.add(runner)


def check_allowed(host: str, options: ProcessOptions) -> None:
    """Raise ValueError if running pods as processes is unsupported or unsafe for a cluster that listens on `host`."""
    if sys.platform != "linux":
        raise ValueError(f"processes: running pods as processes needs Linux, but this system is {sys.platform}")
    if not is_loopback(host):
        raise ValueError(f"host: pods run as processes of this user, so it must be a loopback address, got {host!r}")
    if os.getuid() == 0 and not options.allow_root:
        raise ValueError("processes: pods would run as root; use another user, or allow it (allow_root, --allow-root)")


def private_directory(path: str | Path | None) -> Path:
    """Create a directory that only its owner can use. If `path` is None, create a temporary directory.

    :raises DirectoryError: if the directory cannot be created, belongs to another user, or is open to other users.
    """
    if path is None:
        return Path(tempfile.mkdtemp(prefix="pysedna-nodes-"))
    try:
        directory = make_trusted_directory(path)
        status = directory.stat()
    except OSError as error:
        raise DirectoryError(f"cannot use the directory {path}: {error.strerror}") from error
    if status.st_uid != os.getuid():
        raise DirectoryError(f"the directory {directory} belongs to user {status.st_uid}, and not to {os.getuid()}")
    if status.st_mode & 0o077:
        raise DirectoryError(
            f"other users have access to the directory {directory}, which will contain secrets: chmod 700 it"
        )
    return directory


def can_mount(directory: Path) -> bool:
    """Return whether this user can mount volumes in a private mount namespace. A test container is started to find out.

    Root can create mount namespaces. Other users can only do so if the kernel allows user namespaces.
    """
    root = directory / "probe"
    make_directory(root)
    launch = {
        "argv": ["true"],
        "env": {"PATH": os.defpath},
        "cwd": "/",
        "log": os.devnull,
        "address": "127.0.0.1",
        "ports": str(root),
        "memory": None,
        "root": str(root),
        "mounts": [],
        "hostname": "probe",
    }
    text = json.dumps(launch) + f"\nstop {_MOUNT_SECONDS}\n"
    done = subprocess.run(SHIM, input=text, capture_output=True, text=True, timeout=_MOUNT_SECONDS, check=False)
    return '"started"' in done.stdout
