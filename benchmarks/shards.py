"""Do more replicas make an operator faster, and how soon do they take over the objects of one that is killed?"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

import operators
from operators import CONVERGED, PAGE
from peers.page import CRD
from process import Process, wait_until
from programs import PEERS
from report import Figures, Goal, Table
from setting import Setting

from informers import Event

ONE_COMPUTING, TWO_COMPUTING, ONE, FOUR = "computing, 1 replica", "computing, 2 replicas", "1 replica", "4 replicas"
CPU, MOVED = "CPU s of the busiest", "takeover, s"
COMPUTE_MS, COMPUTED, COUNT, PROBES = 50, 100, 400, 40
LEASE, RENEW, RETRY = 6, 4, 1  # seconds; shorter than the defaults, to keep the run short

ABOUT = """
This benchmark runs one or several replicas of the pysedna operator from the section "Operators", on {build}. The
replicas are already running when {count:,} Pages are created. In the rows labeled "computing", only {computed:,} Pages
are created, and each reconcile also computes for {compute} ms.

If there are several replicas, they run with `--sharded`, a lease duration of {lease} s and a retry period of {retry} s.
A single replica runs without a Lease. All replicas share the machine's cores with the API server.

We changed the goal for the row "computing, 2 replicas" in December 2026. The old goal limited the time until all Pages
are Ready. But a second replica cannot shorten that time much on a machine whose two cores are also used by the API
server. The new goal limits the CPU time of the busiest replica, and the time until all Pages are Ready is shown without
a goal.

*Takeover* is the time from killing one replica with SIGKILL until the other replicas have reconciled all Pages of the
killed replica. The goal for the takeover is at most one lease duration plus two retry periods.
"""


def compare(setting: Setting) -> Table:
    """Measure one replica against several."""
    computed, count, build = setting.size(COMPUTED), setting.size(COUNT), setting.programs.ours.build
    about = ABOUT.format(build=build, count=count, computed=computed, compute=COMPUTE_MS, lease=LEASE, retry=RETRY)
    table = Table("Sharded replicas", about)
    table.goals = [
        Goal(TWO_COMPUTING, CPU, 0.6, ONE_COMPUTING),
        Goal(TWO_COMPUTING, CONVERGED, None, ONE_COMPUTING),
        Goal(FOUR, CPU, 0.5, ONE),
        Goal(FOUR, MOVED, LEASE + 2 * RETRY),
    ]
    setting.cluster.install_crds([CRD])
    rows = {
        ONE_COMPUTING: partial(measure, setting, computed, replicas=1, program="ours_computing.py"),
        TWO_COMPUTING: partial(measure, setting, computed, replicas=2, program="ours_computing.py"),
        ONE: partial(measure, setting, count, replicas=1),
        FOUR: partial(measure, setting, count, replicas=4, kill=True),
    }
    table.measure(rows, setting.rounds)
    return table


def measure(setting: Setting, count: int, *, replicas: int, program: str = "ours.py", kill: bool = False) -> Figures:
    """Create Pages while the replicas are running. With `kill`, then kill the one that has the most."""
    cluster = setting.cluster
    operators.clear(cluster)
    namespace = cluster.new_namespace()
    names = {f"page-{number}" for number in range(count)}
    ready: dict[str, float] = {}

    def observe(event: Event) -> None:
        if event.object.name in names and operators.is_ready(event.object):
            ready.setdefault(event.object.name, time.monotonic())

    with cluster.watching(PAGE, namespace, observe), _running(setting, namespace, program, replicas) as processes:
        before, began = [process.cpu() for process in processes], time.monotonic()
        for name in names:
            cluster.client.resource(*PAGE).create(operators.new_page(name, namespace))
        processes[0].wait_until(lambda: len(ready) == count, "all Pages were Ready")
        processes[0].wait_until_idle()
        figures = {
            CONVERGED: max(ready.values()) - began,
            CPU: max(process.cpu() - cpu for process, cpu in zip(processes, before, strict=True)),
        }
        if kill:
            figures[MOVED] = _takeover_seconds(processes, names)
    operators.check(cluster, namespace)
    return figures


def _takeover_seconds(processes: Sequence[Process], names: set[str]) -> float:
    *others, victim = sorted(processes, key=lambda process: len(names.intersection(process.lines)))
    orphans = names.intersection(victim.lines)
    for process in others:
        process.lines.clear()
    killed = time.monotonic()
    victim.kill()
    wait_until(lambda: not orphans.difference(*(process.lines for process in others)), "all Pages had moved")
    return max(min(each.lines[name] for each in others if name in each.lines) for name in orphans) - killed


@contextmanager
def _running(setting: Setting, namespace: str, program: str, replicas: int) -> Iterator[list[Process]]:
    """Start the replicas, and wait until they have divided the work: some Pages that exist already stop moving."""
    cluster = setting.cluster
    for number in range(PROBES):
        cluster.client.resource(*PAGE).create(operators.new_page(f"probe-{number}", namespace))
    # Replicas that have to create the Lease wait for its duration first.
    lease = {"metadata": {"name": "pages", "namespace": namespace}, "spec": {}}
    cluster.client.resource("coordination.k8s.io/v1", "Lease").create(lease)
    sharded = ["--sharded", "--lease-name=pages", f"--lease-namespace={namespace}"]
    sharded += [f"--lease-duration={LEASE}", f"--renew-deadline={RENEW}", f"--retry-period={RETRY}"]
    options, quiet = (sharded, 3 * RETRY) if replicas > 1 else (["--no-leader-elect"], 0.3)
    command = setting.programs.ours.command("-m", "pysedna", "run", "--namespace", namespace, *options, PEERS / program)
    with ExitStack() as stack:
        start = partial(Process, command, cluster.kubeconfig, COMPUTE_MS=str(COMPUTE_MS))
        processes = [stack.enter_context(start()) for _ in range(replicas)]
        for process in processes:
            process.wait_until(process.lines.__len__, "it had reconciled a Page")
        wait_until(
            lambda: all(time.monotonic() - max(process.lines.values()) > quiet for process in processes),
            "the Pages had stopped moving",
        )
        yield processes
