"""`NumaNode` describes one NUMA node of this machine, and `read_topology` reads all NUMA nodes from /sys."""

import os
import re
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class NumaNode:
    """A NUMA node: its memory in bytes, and the CPU socket that it belongs to.

    `allocatable` is what containers may request: the capacity without the memory that is reserved for the system.
    """

    id: int
    socket: int
    capacity: int
    allocatable: int


def read_topology(sys: Path = Path("/sys"), *, reserved: int = 0) -> tuple[NumaNode, ...]:
    """Return the NUMA nodes that have memory, in the order of their ids.

    A machine without NUMA is reported as one NUMA node. A NUMA node without CPUs gets the socket -1.

    :param sys: where sysfs is mounted
    :param reserved: the bytes to reserve for the system. Each NUMA node contributes an equal share.
    """
    found = {}
    for directory in (sys / "devices/system/node").glob("node[0-9]*"):
        total = re.search(r"MemTotal:\s+(\d+) kB", (directory / "meminfo").read_text())
        if total and int(total[1]):
            found[int(directory.name.removeprefix("node"))] = _socket(sys, directory), int(total[1]) * 1024
    if not found:
        found[0] = 0, os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    share = -(-reserved // len(found))
    return tuple(
        NumaNode(id, socket, capacity, max(capacity - share, 0)) for id, (socket, capacity) in sorted(found.items())
    )


def _socket(sys: Path, directory: Path) -> int:
    """Return the CPU socket of a NUMA node's first CPU, or -1 if the NUMA node has no CPU."""
    cpu = re.match(r"\d+", (directory / "cpulist").read_text())
    if cpu is None:
        return -1
    return int((sys / f"devices/system/cpu/cpu{cpu[0]}/topology/physical_package_id").read_text())
