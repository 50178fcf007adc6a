"""The last part of the demo: an agent writes priorities to a pinned BPF map, and the entries survive an agent restart.

The agent runs in a separate process (`map_agent`). The demo process keeps the map open only while it reads the entries.
So while no agent is running, the map exists only because it is pinned.
"""

import json
import os
import secrets
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from rich.console import Console, Group
from rich.table import Table
from rich.text import Text

from qrm.bpf import HashMap
from qrm.demo.bpffs import private_bpffs
from qrm.demo.sandbox import annotations_for, temporary_cgroup
from qrm.demo.view import print_part
from qrm.errors import QrmError
from qrm.node import cgroup_hierarchies

_TITLE = "3. The priorities in a pinned BPF map"
_PRIORITIES = {"web-shop": 150, "search": 50, "report": -20, "backup": -80}
_CHANGED_POD, _CHANGED_PRIORITY = "report", -50
_MOMENTS = ("first agent", "no agent", "second agent")
_STEPS = f"""\
An agent writes the priorities of four pods to the map, and is killed.
While no agent runs, the priority of "{_CHANGED_POD}" is changed to {_CHANGED_PRIORITY}.
Then a second agent starts. The kernel had these entries at each step:
"""
_ENDING = """
The pin kept the map and its entries while no agent ran. The second
agent continued with the same map, and updated the changed priority.
The demo's map was private, and no BPF program acted on it."""


@dataclass(frozen=True, slots=True)
class Reading:
    """The pinned map at one moment, as the kernel returned it."""

    map_id: int
    entries: Mapping[int, int]
    """The entries of the map, as {cgroup ID: priority}."""


def show_pinned_map(console: Console) -> None:
    """Restart an agent, check the map at each step, and print its entries.

    :raises QrmError: this machine does not meet a requirement, or the map did not have the expected entries
    """
    with private_bpffs() as bpffs, _containers() as (cgroup, containers):
        HashMap.create(name="probe", max_entries=1).close()  # fail early with a clear error, e.g. if libbpf is missing
        pin = f"/proc/self/fd/{bpffs}/oom_priority"
        changed = _PRIORITIES | {_CHANGED_POD: _CHANGED_PRIORITY}
        with _agent(_pods(_PRIORITIES, containers), pin, cgroup, bpffs):
            readings = [_read(pin)]
        readings.append(_read(pin))
        with _agent(_pods(changed, containers), pin, cgroup, bpffs):
            readings.append(_read(pin))
        # The keys of the map are cgroup IDs, and the ID of a cgroup is its inode number. Before Linux 5.5, only the
        # lower 32 bits of the ID are the inode number, so the lookup below tries those bits too.
        pods = {os.stat(f"{cgroup}/{container}").st_ino: pod for pod, container in containers.items()}
    names = {key: pods.get(key) or pods.get(key & 0xFFFFFFFF, "unknown") for each in readings for key in each.entries}
    for moment, reading, expected in zip(_MOMENTS, readings, (_PRIORITIES, _PRIORITIES, changed), strict=True):
        if reading.map_id != readings[0].map_id:
            raise QrmError(f"{moment}: expected the map with the ID {readings[0].map_id}, found {reading.map_id}")
        if (found := {names[key]: priority for key, priority in reading.entries.items()}) != expected:
            raise QrmError(f"{moment}: expected the entries {expected}, found {found}")
    print_part(console, _TITLE, Group(Text(_STEPS), _table(readings, names), Text(_ENDING)))


@contextmanager
def _containers() -> Iterator[tuple[str, dict[str, str]]]:
    """Create an empty cgroup for the container of each pod, and yield the parent cgroup and {pod: container ID}."""
    containers = {pod: secrets.token_hex(32) for pod in _PRIORITIES}
    with temporary_cgroup(cgroup_hierarchies().map) as parent:
        try:
            for container in containers.values():
                os.makedirs(f"{parent}/{container}")
        except OSError as error:
            raise QrmError(
                f"cannot create the cgroup {parent}: {error.strerror}; run this as root, outside of a container"
            ) from error
        yield parent, containers


def _pods(priorities: Mapping[str, int], containers: Mapping[str, str]) -> dict[str, Any]:
    """Return running pods with these priorities, as `kubectl get pods --output json` prints them."""

    def pod(name: str, priority: int) -> dict[str, Any]:
        status = {"name": "main", "containerID": f"containerd://{containers[name]}", "state": {"running": {}}}
        return {
            "metadata": {"namespace": "demo", "name": name, "uid": name, "annotations": annotations_for(priority)},
            "spec": {"containers": [{"name": "main"}]},
            "status": {"phase": "Running", "containerStatuses": [status]},
        }

    return {"kind": "PodList", "items": [pod(name, priority) for name, priority in priorities.items()]}


@contextmanager
def _agent(pods: Mapping[str, Any], pin: str, cgroup: str, bpffs: int) -> Iterator[None]:
    """Start an agent, and wait until it has written the priorities. Kill it with SIGKILL when the `with` block ends."""
    with tempfile.TemporaryFile("w") as file, tempfile.TemporaryFile("w+") as log:
        print(json.dumps(pods), file=file, flush=True)
        with subprocess.Popen(
            [sys.executable, "-P", "-m", "qrm.demo.map_agent", f"/proc/self/fd/{file.fileno()}", pin, cgroup],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            pass_fds=(file.fileno(), bpffs),
            start_new_session=True,  # so that Ctrl-C reaches only this process
        ) as agent:
            try:
                if agent.stdout is None or agent.stdout.readline() != b"ready\n":
                    code = agent.wait()
                    log.seek(0)
                    reason = log.read().strip().rpartition("\n")[2] or f"it exited with code {code}"
                    raise QrmError(f"the agent did not write the priorities: {reason}")
                yield
            finally:
                agent.kill()


def _read(pin: str) -> Reading:
    with HashMap.open_pinned(pin) as priorities:
        return Reading(priorities.id, dict(priorities.items()))


def _table(readings: list[Reading], names: Mapping[int, str]) -> Table:
    table = Table(box=None, pad_edge=False, header_style="dim", padding=(0, 3, 0, 0))
    table.add_column("pod")
    for heading in ("key (cgroup ID)", *_MOMENTS):
        table.add_column(heading, justify="right")
    first = readings[0].entries
    for key in sorted(first, key=first.__getitem__, reverse=True):
        values = [reading.entries[key] for reading in readings]
        cells = [Text(str(value), "" if value == first[key] else "bold yellow") for value in values]
        table.add_row(Text(names[key], "bold"), str(key), *cells)
    table.add_row()
    table.add_row("map ID", "", *(str(reading.map_id) for reading in readings))
    return table
