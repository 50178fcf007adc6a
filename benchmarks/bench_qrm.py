"""How long does it take to keep the BPF map of the OOM priorities in step with the pods of a node?

    python benchmarks/bench_qrm.py     # needs root and BPF

The map is a real one, pinned on a BPF file system of this program. The cgroups are folders in a temporary folder.
"""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import script
from tables import Figures, NotAvailableError, Run, Table

from qrm import BpfError, Pod
from qrm.bpf import HashMap, MapConfig, MapInitializer
from qrm.oom.cgroup_ids import CgroupIds
from qrm.oom.syncer import Syncer
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY, QoSLevel

TIME = "CPU ms"
ENTRIES = 10_000
NODES = ((110, 3, 1.2), (1000, 5, 8.8))
"""Pods, containers per pod, and the goal in milliseconds."""


@contextmanager
def bpf_file_system() -> Iterator[str]:
    """The path of a new BPF file system, which disappears with this process."""
    with tempfile.TemporaryDirectory() as folder:
        try:
            subprocess.run(["mount", "-t", "bpf", "bpf", folder], capture_output=True, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise NotAvailableError(f"cannot mount a BPF file system: {error}") from None
        descriptor = os.open(folder, os.O_RDONLY)
        subprocess.run(["umount", "--lazy", folder], check=True)
    try:
        yield f"/proc/{os.getpid()}/fd/{descriptor}"
    finally:
        os.close(descriptor)


def measured(work: Callable[[], object], times: int) -> Figures:
    """The processor time of one call of `work`, which includes the kernel's. The fastest of all calls counts."""
    best = float("inf")
    for _ in range(times):
        start = time.process_time()
        work()
        best = min(best, time.process_time() - start)
    return {TIME: 1000 * best}


def on_map(work: Callable[[HashMap, dict[int, int]], object], times: int) -> Figures:
    """Measure `work` on a map with `ENTRIES` entries."""
    entries = {key * 7919: key % 400 - 100 for key in range(ENTRIES)}
    try:
        priorities = HashMap.create(name="bench", max_entries=65536)
    except BpfError as error:
        raise NotAvailableError(str(error)) from None
    with priorities:
        priorities.update_batch(entries)
        return measured(lambda: work(priorities, entries), times)


def one_by_one(priorities: HashMap, entries: dict[int, int]) -> None:
    """Write each entry with its own call."""
    for key, value in entries.items():
        priorities.update(key, value)


def entries(table: Table, quick: bool) -> None:
    """Write and read all entries of a map."""
    times = 1 if quick else 30
    table.measure(
        f"A BPF map with {ENTRIES:,} entries",
        {
            "update_batch": lambda: on_map(lambda priorities, entries: priorities.update_batch(entries), times),
            "update, one by one": lambda: on_map(one_by_one, times),
            "items": lambda: on_map(lambda priorities, _: dict(priorities.items()), times),
        },
    )
    table.goal("update_batch, ms", table.spread("update_batch", TIME), at_most=3.5)


def pods_of_a_node(count: int, containers: int, cgroups: Path) -> list[Pod]:
    """Pods with priorities of every level, whose containers have a cgroup."""
    numbers = itertools.count()
    pods = []
    for number in range(count):
        level = list(QoSLevel)[number % len(QoSLevel)]
        annotations = {
            LEVEL_KEY: level.value,
            ENHANCEMENT_KEY: json.dumps({"oom_priority": str(level.band[number % len(level.band)])}),
        }
        ids = {f"container-{index}": f"{next(numbers):064x}" for index in range(containers)}
        for container in ids.values():
            (cgroups / f"kubepods/pod{number}" / container).mkdir(parents=True)
        pods.append(Pod("default", f"pod-{number}", str(number), annotations, ids))
    return pods


def sync(count: int, containers: int, times: int, *, restart: bool) -> Figures:
    """Sync a node's pods again and again, or each time as after a restart of the agent."""
    with ExitStack() as stack:
        path = f"{stack.enter_context(bpf_file_system())}/priorities"
        cgroups = stack.enter_context(tempfile.TemporaryDirectory())
        pods = pods_of_a_node(count, containers, Path(cgroups))
        maps = MapInitializer(MapConfig(path))
        stack.callback(maps.close)
        maps.attempt()
        syncer = Syncer(maps, CgroupIds(cgroups))
        syncer.sync(pods)
        assert syncer.entries == count * containers
        if restart:
            return measured(lambda: Syncer(maps, CgroupIds(cgroups)).sync(pods), times)
        return measured(lambda: syncer.sync(pods), times)


def syncs(table: Table, quick: bool) -> None:
    """Compare the map with the pods, as the agent does every 5 s and at each change."""
    times = 1 if quick else 30
    runs: dict[str, Run] = {}
    for restart in (False, True):
        for pods, containers, _ in NODES:
            runs[_row(pods, containers, restart)] = partial(sync, pods, containers, times, restart=restart)
    table.measure("A sync that changes nothing", runs)
    for pods, containers, limit in NODES:
        row = _row(pods, containers)
        table.goal(f"{row}, ms", table.spread(row, TIME), at_most=limit)


def _row(pods: int, containers: int, restart: bool = False) -> str:
    return f"{pods:,} pods of {containers} containers" + ", after a restart" * restart


main = script.command("OOM priorities", {"entries": entries, "syncs": syncs})

if __name__ == "__main__":
    main()
