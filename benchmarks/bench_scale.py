"""Many jobs, random edits and deletions: does everything converge, and what does a reconcile cost?

    python benchmarks/bench_scale.py --rounds 1    # the embedded cluster, and a real control plane if it has been built

The table becomes the section "Scale" of docs/internals/benchmarks.md.
The control plane with its controllers, its simulated node, the Sedna controllers, and this script, which
changes the jobs and checks their children, are separate processes. One round takes ten minutes or more, so `make bench`
leaves it out.
"""

import math
import multiprocessing
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

import page
import script
from clusters import Cluster, embedded, real
from scale_jobs import KINDS, NAMESPACE, NODE, PATIENCE, PODS, SEDNA, Jobs
from tables import Figures, Table

from informers import Client
from pysedna.controller import Manager
from pysedna.localcluster.controllers import setup_nodes
from pysedna.sedna.api import crds
from pysedna.sedna.jobs import add_job_controller
from pysedna.sedna.jobs.kinds import JOB_KINDS
from pysedna.testing.control_plane.install import install_crds

CHANGES = 5.0
"""How many edits and deletions there are per second."""

UPSTREAM_RATE, UPSTREAM_BURST = 5, 10
"""Requests per second of client-go's default rate limit, which applies to Sedna's own manager."""

PAGE = Path(__file__).parent.parent / "docs" / "internals" / "benchmarks.md"
CPU = "CPU ms/reconcile"
Setup = Callable[[Manager], None]
Usage = tuple[float, Counter[float]]
"""The processor time of a manager, and how many of its reconciles took at most so many seconds."""

_CONTEXT = multiprocessing.get_context("spawn")


def setup_sedna(manager: Manager) -> None:
    """Add the controllers that are measured."""
    for kind in KINDS:
        add_job_controller(manager, JOB_KINDS[kind], options=None, sink=None)


@contextmanager
def managed(kubeconfig: str, setup: Setup) -> Iterator[Callable[[], Usage]]:
    """Run a manager in a separate process. Gives a function that returns what it has used."""
    ours, theirs = _CONTEXT.Pipe()
    process = _CONTEXT.Process(target=_manage, args=(kubeconfig, setup, theirs))
    process.start()

    def usage() -> Usage:
        ours.send("usage")
        found: Usage = ours.recv()
        return found

    try:
        yield usage
    finally:
        ours.send("stop")
        process.join()


def _manage(kubeconfig: str, setup: Setup, pipe: Connection) -> None:
    with Client.from_kubeconfig(kubeconfig) as client:
        manager = Manager(client, name="bench-scale", http=None)
        setup(manager)
        stop = threading.Event()
        running = threading.Thread(target=manager.run, args=(stop,))
        running.start()
        try:
            while pipe.recv() != "stop":
                pipe.send((time.process_time(), _durations(manager)))
        finally:
            stop.set()
            running.join()


def _durations(manager: Manager) -> Counter[float]:
    found: Counter[float] = Counter()
    for metric in manager.registry.collect():
        for sample in metric.samples:
            if sample.name == "controller_runtime_reconcile_time_seconds_bucket":
                found[float(sample.labels["le"])] += int(sample.value)
    return found


def prepare(client: Client) -> None:
    """Install the kinds, and create what the jobs refer to."""
    install_crds(client, crds(), timeout=PATIENCE)
    client.resource("v1", "Namespace").create({"metadata": {"name": NAMESPACE}})
    for kind, name, spec in (
        ("Model", "model", {"url": "/models/m.pb", "format": "pb"}),
        ("Dataset", "data", {"url": "/data/d.csv", "format": "csv", "nodeName": NODE}),
    ):
        client.resource(SEDNA, kind).create({"metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec})


def measure(cluster: Cluster, *, count: int, seconds: float) -> Figures:
    """Measure one run on a new cluster. Raises AssertionError if a job does not converge or has a duplicate child."""
    with cluster() as kubeconfig, Client.from_kubeconfig(kubeconfig) as client:
        prepare(client)
        node = partial(setup_nodes, nodes=[NODE])
        with managed(kubeconfig, node), managed(kubeconfig, setup_sedna) as usage, Jobs(client, count) as jobs:
            began = time.monotonic()
            jobs.create()
            jobs.settle()
            until_running = time.monotonic() - began
            cpu, durations = usage()
            began = time.monotonic()
            for number in range(1, int(CHANGES * seconds) + 1):
                jobs.change(number)
                time.sleep(max(0.0, began + number / CHANGES - time.monotonic()))
            began = time.monotonic()
            jobs.settle()
            until_converged = time.monotonic() - began
            cpu_after, durations_after = usage()
    assert not jobs.duplicates, f"workers with two children: {jobs.duplicates}"
    durations_after.subtract(durations)
    reconciles = durations_after[math.inf]
    return {
        "s until all run": until_running,
        "s at 5 requests/s": max(0.0, (jobs.children - UPSTREAM_BURST) / UPSTREAM_RATE),
        "s to converge": until_converged,
        "reconciles": reconciles,
        "p99 ms, at most": 1000
        * min(durations for durations, runs in durations_after.items() if runs >= 0.99 * reconciles),
        CPU: 1000 * (cpu_after - cpu) / reconciles,
    }


def scale(table: Table, quick: bool) -> None:
    """From 10 to 1,000 jobs on the embedded cluster, and 300 on a real control plane."""
    seconds, counts = (1.0, (5,)) if quick else (60.0, (10, 100, 1_000))
    on_embedded = partial(measure, partial(embedded, controllers=True), seconds=seconds)
    runs = {f"embedded cluster, {count:,} jobs": partial(on_embedded, count=count) for count in counts}
    if not quick:
        on_real = partial(measure, real, seconds=seconds)
        runs["kube-apiserver, 300 jobs"] = partial(on_real, count=300)
    table.measure(
        f"Jobs of {len(KINDS)} kinds with {PODS} pods each, {CHANGES:g} random changes/s for {seconds:g} s",
        runs,
        about=(
            "A change edits a job, replaces it, or deletes one of its children. Afterwards every job must run its pods "
            "with its latest image, and no worker may ever have had two children. Reconciles are counted from the "
            "first change on. Sedna's own manager sends at most 5 requests/s: the second column is the least time that "
            "it would need to create the same children."
        ),
    )
    if not quick:
        few, many = (f"embedded cluster, {count:,} jobs" for count in (counts[0], counts[-1]))
        table.goal(
            f"{CPU} with {counts[-1]:,} jobs, relative to {counts[0]}", table.ratio(many, few, CPU), at_most=1.25
        )


def publish(tables: Sequence[Table]) -> None:
    """Put the table into the page."""
    PAGE.write_text(page.with_scale(PAGE.read_text(), tables))
    print(f"wrote {PAGE}")


main = script.command("Scale", {"scale": scale}, publish=publish)

if __name__ == "__main__":
    main()
