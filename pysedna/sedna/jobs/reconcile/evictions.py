"""Counts how often nodes have stopped the pods of each worker, and delays the replacements. Does no I/O.

A node stops a pod when the node shuts down or runs short of a resource, and rejects a new pod for the same reasons. We
call all of these *evictions* (see `PodState.EVICTED`). An eviction is no failure of the worker, so the pod is replaced.
But a worker that is pinned to its node bypasses the scheduler, and its replacement may be evicted at once, many times
per second. So only the first replacement is immediate. The delay before each further replacement doubles.

The counts are kept in the manager's memory. After a restart of the manager, the delays start again from zero.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field

from informers import Object
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.exclusive import lacks_room
from pysedna.sedna.jobs.children.labels import Slot
from pysedna.sedna.jobs.children.pod_state import PodState, eviction_message, is_admitted, may_run, pod_state
from pysedna.sedna.jobs.children.problems import EVICTED, Problem
from pysedna.sedna.jobs.children.workload import Workload
from workqueue.rate_limiters import exponential_delay

FIRST_DELAY = 10.0  # seconds; the same initial backoff as between the failed pods of a Kubernetes Job
MAX_DELAY = 360.0
FORGET_SECONDS = 600.0  # as the kubelet forgets the crashes of a container that has run for this long


@dataclass(frozen=True, slots=True)
class Eviction:
    """The latest eviction of a worker.

    :param count: the number of evictions in a row, including this eviction.
    :param seen: the time on the manager's clock at which the eviction was first seen.
    :param spec_hash: the spec hash of the evicted pod. An edit of the worker may remove the cause of the evictions, so
        the count applies only to pods with this hash.
    """

    count: int
    seen: float
    spec_hash: str
    message: str

    @property
    def delay(self) -> float:
        """The seconds between the eviction and the replacement of the pod."""
        return exponential_delay(FIRST_DELAY, self.count - 2, MAX_DELAY) if self.count > 1 else 0.0

    @property
    def problem(self) -> Problem:
        """What the status and the events say about the eviction."""
        repeated = f"the worker was stopped {self.count} times in a row, so it is replaced after {self.delay:g} s"
        return Problem(EVICTED, f"{self.message}; {repeated}" if self.delay else self.message)


@dataclass(frozen=True, slots=True)
class Evictions:
    """The recent evictions of one job's workers at the time `now`.

    `known` has the UIDs of the evicted pods. It is None until the manager has seen the job's pods.
    """

    now: float = 0.0
    latest: Mapping[Slot, Eviction] = field(default_factory=dict)
    known: Set[str] | None = None

    def after(self, pods: Sequence[Object], kind: str, now: float) -> Evictions:
        """Return the evictions, updated with the job's current pods. `kind` is the kind of the job."""
        by_slot: dict[Slot, list[Object]] = {}
        for pod in pods:
            by_slot.setdefault(labels.slot_of(pod.labels, kind), []).append(pod)
        hashes = {slot: {labels.spec_hash_of(pod, kind) for pod in own} for slot, own in by_slot.items()}
        latest = {
            slot: each
            for slot, each in self.latest.items()
            if now < each.seen + each.delay + FORGET_SECONDS
            if slot not in hashes or each.spec_hash in hashes[slot]  # otherwise an edit has replaced the worker
        }
        evicted = [pod for pod in pods if pod_state(pod) is PodState.EVICTED]
        # A ReplicaSet may create several pods before we can stop it. The pods that we find at the same time or during
        # a delay therefore count as a single eviction.
        new = {labels.slot_of(pod.labels, kind): pod for pod in evicted if pod.uid not in (self.known or ())}
        if self.known is None:  # after a start of the manager, an evicted pod may have been replaced long ago
            replaced = {labels.slot_of(pod.labels, kind) for pod in pods if is_admitted(pod)}
            new = {slot: pod for slot, pod in new.items() if slot not in replaced}
        for slot, pod in new.items():
            spec_hash = labels.spec_hash_of(pod, kind)
            last = latest[slot] if slot in latest and latest[slot].spec_hash == spec_hash else None
            if (last is None or now >= last.seen + last.delay) and not _waits_for_predecessor(pod, by_slot[slot], kind):
                latest[slot] = Eviction(last.count + 1 if last else 1, now, spec_hash, eviction_message(pod))
        return Evictions(now, latest, {pod.uid for pod in evicted})

    def problem(self, workload: Workload) -> Problem | None:
        """Return the problem to report while a worker does not run, if the worker was evicted repeatedly."""
        found = self._of(workload)
        return found.problem if found is not None and found.delay else None

    def is_delayed(self, workload: Workload) -> bool:
        """Return whether the replacement of a worker's evicted pod has to wait."""
        found = self._of(workload)
        return found is not None and self._seconds_left(found) > 0

    def requeue_after(self) -> float | None:
        """Return the seconds until the next delay ends, or None if no replacement waits."""
        return min((left for each in self.latest.values() if (left := self._seconds_left(each)) > 0), default=None)

    def _seconds_left(self, eviction: Eviction) -> float:
        return eviction.seen + eviction.delay - self.now

    def _of(self, workload: Workload) -> Eviction | None:
        found = self.latest.get(workload.slot)
        # The pods of a Deployment that was adopted from Sedna's Global Manager have no spec hash.
        return found if found is not None and found.spec_hash in (workload.spec_hash, "") else None


def _waits_for_predecessor(pod: Object, of_worker: Sequence[Object], kind: str) -> bool:
    """Return whether a node has rejected a pod because an older version of the worker occupies the room.

    The manager then stops the older version (see `desired_children`). A delay would leave the node without a worker.
    """
    spec_hash = labels.spec_hash_of(pod, kind)
    return lacks_room(pod) and any(
        labels.spec_hash_of(other, kind) != spec_hash for other in filter(may_run, of_worker)
    )
