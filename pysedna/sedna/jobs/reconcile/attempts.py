"""Retries of the pods of a job. Pure.

A pod that has failed is kept for its logs, and the next attempt has a new name. So the failures can be counted at any
time, and a manager that has just started knows as much as the one before.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from informers import Object
from informers.kinds import POD
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, pod_state, restarts
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import Observed

FIRST_DELAY = 10.0  # seconds; as Kubernetes waits between the pods of a Job
MAX_DELAY = 360.0


@dataclass(frozen=True, slots=True)
class Attempts:
    """The current attempt of each worker.

    - `workloads`: under the names of their current attempts
    - `pods`: by name, without those of earlier attempts
    - `past`: the pods of earlier attempts, which have failed
    - `count`: how often pods have failed and containers were started again
    """

    workloads: Sequence[Workload]
    pods: Mapping[str, Object]
    past: Sequence[Object] = ()
    count: int = 0

    def next_start(self, observed: Observed) -> float:
        """The Unix time at which more pods may start: 10 s after the first failure, then twice as long, and so on."""
        ends = [end for pod in self.past if (end := observed.ended.get(pod.uid)) is not None]
        return max(ends) + min(FIRST_DELAY * 2 ** min(len(self.past) - 1, 10), MAX_DELAY) if ends else 0.0


def attempts(job: Job[Any], workloads: Sequence[Workload], observed: Observed, retries: int | None) -> Attempts:
    """The current attempts of a job whose pods may fail `retries` times; with None, there are no further attempts.

    A worker whose pod has failed gets another attempt, unless there were too many failures.
    """
    pods = observed.of(POD)
    if retries is None or not workloads:
        return Attempts(workloads, pods)
    by_worker: dict[tuple[str | None, str | None], list[Object]] = {}
    count = 0
    for pod in pods.values():
        if labels.spec_hash_of(pod, job.kind) == workloads[0].spec_hash:
            by_worker.setdefault(labels.worker_of(pod.labels, job.kind), []).append(pod)
            count += pod_state(pod) is PodState.FAILED
            # Sedna's manager has no limit, and by default its pods restart even after they have succeeded.
            count += restarts(pod) if is_active(pod) and labels.ADOPTED not in pod.annotations else 0
    current, past = [], []
    for workload in workloads:
        worker = workload.worker
        tries = by_worker.get((worker.type, str(worker.index or 0)), [])
        first = names.pod_name(job.name, worker.type, worker.index or 0)
        newest = max(tries, key=lambda pod: names.attempt_of(pod.name, first), default=None)
        attempt = 0 if newest is None else names.attempt_of(newest.name, first)
        if newest is not None and pod_state(newest) is PodState.FAILED and count <= retries:
            attempt += 1
        name = names.pod_name(job.name, worker.type, worker.index or 0, attempt) if attempt else workload.name
        current.append(replace(workload, name=name))
        past += [pod for pod in tries if pod.name != name and pod_state(pod) is PodState.FAILED]
    earlier = {pod.name for pod in past}
    return Attempts(current, {name: pod for name, pod in pods.items() if name not in earlier}, past, count)
