"""Do the informers and the leader election keep up while a thread of the same process computes?"""

import statistics
import time
from functools import partial
from itertools import pairwise

from pods import create_pods
from process import Process
from programs import PEERS
from report import Figures, Table
from setting import Setting

from informers import Event, EventType

ALONE, BUSY = "alone", "beside a thread that computes"
EVENTS, GAP = "events per second", "longest gap between renewals, s"
LEASE = ("coordination.k8s.io/v1", "Lease")

ABOUT = """
This benchmark checks whether watches and leader election keep up while another thread of the same process is CPU-bound.
A manager is started with `pysedna run`, on {build}. The manager holds a Lease while one of its informers repeatedly
receives a backlog of {count:,} pod events. The manager renews the Lease every 2 s, and gives up the leadership after 10
s without a renewal.

In the first row, no other thread is busy, so the row shows how fast the API server can deliver the events. In the
second row, another thread runs Python code without a pause.
"""


def compare(setting: Setting) -> Table:
    """Measure with and without a thread that computes."""
    count, namespace = setting.size(5000), setting.cluster.new_namespace()
    table = Table("Beside a thread that computes", ABOUT.format(count=count, build=setting.programs.ours.build))
    version = create_pods(setting.cluster, namespace, count)
    run = partial(measure, setting, count, NAMESPACE=namespace, VERSION=version)
    rows = {
        ALONE: partial(run, gaps=1, COMPUTE="False"),
        BUSY: partial(run, gaps=1 if setting.quick else 3, COMPUTE="True"),
    }
    table.measure(rows, setting.rounds)
    return table


def measure(setting: Setting, count: int, *, gaps: int, **variables: str) -> Figures:
    """Replay the backlog at least once, and until there are enough gaps between renewals."""
    cluster = setting.cluster
    namespace = cluster.new_namespace()
    # A candidate that has to create the Lease waits for 15 s.
    cluster.client.resource(*LEASE).create({"metadata": {"name": "replay", "namespace": namespace}, "spec": {}})
    command = setting.programs.ours.command("-m", "pysedna", "run", "--lease-namespace", namespace, PEERS / "replay.py")
    writes: list[float] = []

    def observe(event: Event) -> None:
        if event.type is EventType.UPDATE:
            writes.append(time.monotonic())

    with (
        cluster.watching(LEASE, namespace, observe),
        Process(command, cluster.kubeconfig, COUNT=str(count), **variables) as process,
    ):
        process.wait_until(lambda: process.lines and len(writes) > gaps, "the Lease was renewed")
        moments = [*writes, time.monotonic()]
    return {
        EVENTS: count / statistics.median(map(float, process.lines)),
        GAP: max(later - earlier for earlier, later in pairwise(moments)),
    }
