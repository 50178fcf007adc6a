"""A leader's connection to the API server goes silent, and a second candidate takes over: how long do both work?

A candidate prints "ready" before it joins the election, "working TIME" repeatedly while it leads, and "stopped TIME"
when its elector has ended the work. A broken run would also show no overlap, so `figures` rejects every run in which
the leadership did not pass from the first candidate to the second during the silence.
"""

import math
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial

from cluster import Cluster
from process import Process
from programs import PEERS, Program
from report import Figures
from silent_proxy import silent_proxy

LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD = 15, 10, 2  # seconds; the defaults of Kubernetes' own controllers
OLD_LEADER, SUCCESSOR, TWO_LEADERS = "old leader works for, s", "successor starts after, s", "two leaders, s"
LEASE = ("coordination.k8s.io/v1", "Lease")


@dataclass(frozen=True, slots=True)
class Work:
    """When a candidate worked as the leader, in seconds of the monotonic clock."""

    first: float
    last: float
    stopped: bool
    """Whether its elector ended the work."""

    @classmethod
    def parse(cls, lines: Iterable[str]) -> Work:
        """Read the output of a candidate. The times of a candidate that never led are infinite."""
        reports = [line.split() for line in lines if line != "ready"]
        times = [float(moment) for _, moment in reports]
        stopped = any(word == "stopped" for word, _ in reports)
        return cls(min(times, default=math.inf), max(times, default=-math.inf), stopped)

    def is_known_until(self, moment: float) -> bool:
        """Return whether the candidate has reported all its work up to that moment."""
        return self.stopped or self.last >= moment


def figures(old: Work, successor: Work, *, began: float, ended: float) -> Figures:
    """Return the figures of a silence from `began` to `ended`. Raises RuntimeError if the run proves nothing."""
    problems = {
        "the first candidate was not the leader when the silence began": not old.first < began < old.last,
        "the first candidate neither stopped nor continued its work": not old.is_known_until(ended),
        "the second candidate did not take over during the silence": not began < successor.first < ended,
        "the second candidate did not lead until the silence ended": successor.last < ended,
    }
    if found := [problem for problem, happened in problems.items() if happened]:
        raise RuntimeError("; ".join(found))
    last = min(old.last, ended)
    return {OLD_LEADER: last - began, SUCCESSOR: successor.first - began, TWO_LEADERS: max(0, last - successor.first)}


def measure(cluster: Cluster, seconds: float, program: Program, script: str) -> Figures:
    """Start two candidates, and silence the connection of the leader for `seconds`."""
    namespace, leases = cluster.new_namespace(), cluster.client.resource(*LEASE)
    # In pysedna, a candidate that has to create the Lease waits for its duration first.
    lease = leases.create({"metadata": {"name": "leader", "namespace": namespace}, "spec": {}})
    candidate = partial(program.command, PEERS / script, namespace, lease.name)
    timing = [str(value) for value in (LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD)]
    silent = threading.Event()
    with silent_proxy(cluster.kubeconfig, silent) as proxied, Process(candidate("old", *timing), proxied) as old:
        old.wait_until(lambda: len(old.lines) > 1, "the first candidate led")
        with Process(candidate("successor", *timing), cluster.kubeconfig) as successor:
            successor.wait_until(lambda: successor.lines, "the second candidate was ready")
            # The silence begins just after a renewal in every run, because the phase changes the figures.
            version = leases.get(lease.key).resource_version
            old.wait_until(lambda: leases.get(lease.key).resource_version != version, "it had renewed the Lease")
            silent.set()
            began = time.monotonic()
            time.sleep(seconds)
            ended = began + seconds
            successor.wait_until(lambda: len(successor.lines) > 1, "the second candidate led")
            return figures(_work(old, ended), _work(successor, ended), began=began, ended=ended)


def _work(process: Process, until: float) -> Work:
    """Return the work of a candidate. Raises RuntimeError with its log if it has crashed or hangs."""
    process.wait_until(lambda: Work.parse([*process.lines]).is_known_until(until), "the silence was over")
    return Work.parse([*process.lines])
