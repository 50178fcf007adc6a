"""Records which workers of an unfinished job have succeeded, so that their pods may be deleted. Does no I/O.

The record is the message of the condition WorkersSucceeded, because Sedna's own CRDs drop status fields that they do
not know. An example is ``train 0-2,5 (spec 0123456789abcdef); coordinator UID/0``. An annotation would need the
permission to edit jobs. Unlike Kubernetes' Job controller, the manager puts no finalizer on pods, because nobody could
then delete the pods without a running manager.

Each entry has the worker's spec hash. The entries of an earlier spec are dropped only when a pod of the new spec
exists, so undoing a rejected edit loses no work. Before a pod is created or deleted, the cached record is compared with
the record on the API server, so a stale cache cannot repeat a worker.

A job may have a *coordinator* (see `Worker.coordinates`), which needs all other workers whenever it starts. The record
therefore names the *start* of the coordinator with which the workers have succeeded: the UID of its pod, and the number
of restarts of its container. After another start, the workers have to run again. Their succeeded pods are deleted
first, and then the record.
"""

import re
from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass
from itertools import groupby
from typing import Any, NamedTuple

from informers import Object
from informers.kinds import POD
from informers.objects import container_statuses
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.downloads.results import downloaded_commits, has_other_commit
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, pod_state
from pysedna.sedna.jobs.children.problems import RECORD_UNREADABLE, Problem
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.conditions import Condition, find, set_condition
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot

WORKERS_SUCCEEDED = "WorkersSucceeded"
_NO_START = "absent"  # the coordinator had no pod when the workers succeeded
_RANGE = r"[0-9]{1,18}(?:-[0-9]{1,18})?"
_GROUP = re.compile(rf"(\S+) ({_RANGE}(?:,{_RANGE})*) \(spec ([-0-9a-f]+)\)")
_START = re.compile(r"(.+); coordinator (\S+)")
_MOST_WORKERS = 50_000  # far more than a job can have; a damaged range must not fill the memory


class Success(NamedTuple):
    """A worker that has succeeded with one version of the job's spec."""

    spec_hash: str
    type: str
    number: int

    @classmethod
    def of(cls, workload: Workload) -> Success:
        """Return the entry that the record has once this workload has succeeded."""
        return cls(workload.spec_hash, workload.worker.type, workload.worker.index or 0)


@dataclass(frozen=True, slots=True)
class Record:
    """The workers that have succeeded. `start` is the start of the job's coordinator, if the job has a coordinator."""

    successes: Set[Success] = frozenset()
    start: str | None = None


@dataclass(frozen=True, slots=True)
class Successes:
    """What the record and the pods of a job say together.

    :param record: the record to store, or a Problem if the stored record cannot be read.
    :param valid: the workers that do not run again.
    :param void: the names of the succeeded pods that must be replaced, because the coordinator has started again.
    """

    record: Record | Problem
    valid: Set[Success] = frozenset()
    void: Set[str] = frozenset()


def successes_of(snapshot: JobSnapshot) -> Successes:
    """Return the successes of an unfinished job."""
    job, pods = snapshot.job, snapshot.observed.of(POD).values()
    if isinstance(stored := read(job), Problem):
        return Successes(stored)
    succeeded = [pod for pod in pods if pod_state(pod) is PodState.SUCCEEDED]
    valid = {*stored.successes, *_new_successes(succeeded, stored, snapshot)}
    desired = {workload.spec_hash for workload in snapshot.workloads}
    # Until an edit has taken effect, undoing the edit must lose no work.
    if any(labels.spec_hash_of(pod, job.kind) in desired for pod in pods):
        valid = {success for success in valid if success.spec_hash in desired}
    coordinator = next((workload for workload in snapshot.workloads if workload.worker.coordinates), None)
    if coordinator is None:
        return Successes(Record(valid), valid)

    live = {labels.slot_of(pod.labels, job.kind): pod for pod in (*succeeded, *filter(is_active, pods))}
    pod = live.get(coordinator.slot)
    if pod is None:
        if any(each.slot not in live and Success.of(each) not in valid for each in snapshot.workloads):
            valid.discard(Success.of(coordinator))  # the worker that starts again needs a coordinator
        return Successes(Record(valid, stored.start or _NO_START), valid)
    start = _start_of(pod, coordinator)
    if is_active(pod) and stored.start not in (None, start):
        # The stored record is the only proof that these pods are void, so it stays until they have been deleted.
        return Successes(stored if succeeded else Record(), void={each.name for each in succeeded})
    return Successes(Record(valid, start), valid)


def _new_successes(succeeded: Iterable[Object], stored: Record, snapshot: JobSnapshot) -> Iterator[Success]:
    """Yield the successes that the record lacks. A pod that has used the wrong commit of a model does not count."""
    kind, workloads = snapshot.job.kind, {Success.of(workload): workload for workload in snapshot.workloads}
    for pod in succeeded:
        type_, index = labels.slot_of(pod.labels, kind)
        text = f"{type_} {index} (spec {labels.spec_hash_of(pod, kind)})"
        # Users can edit labels, and a value that `read` would reject must not get into the record.
        if not (index.isdecimal() and _GROUP.fullmatch(text)):
            continue
        success = Success(labels.spec_hash_of(pod, kind), type_, int(index))
        if success not in stored.successes and not _has_wrong_commit(pod, workloads.get(success), snapshot):
            yield success


def _has_wrong_commit(pod: Object, workload: Workload | None, snapshot: JobSnapshot) -> bool:
    if workload is None or not downloaded_commits(pod):
        return False
    manifests, _ = snapshot.manifests([workload])
    return any(has_other_commit(pod, manifest) for manifest in manifests[POD].values())


def _start_of(pod: Object, coordinator: Workload) -> str:
    """Return what identifies the current start of a coordinator. The restarts of its sidecars do not matter."""
    name = coordinator.template["spec"]["containers"][0]["name"]
    statuses = container_statuses(pod.get("status") or {})
    return f"{pod.uid}/{sum(each.get('restartCount') or 0 for each in statuses if each.get('name') == name)}"


def text_of(conditions: Sequence[Condition]) -> str | None:
    """Return the stored record without decoding it, or None if there is no record."""
    condition = find(conditions, WORKERS_SUCCEEDED)
    return None if condition is None else str(condition.get("message"))


def read(job: Job[Any]) -> Record | Problem:
    """Return the stored record of a job, or a Problem if that record cannot be read."""
    text = text_of(job.conditions)
    try:
        return Record() if text is None else decode(text)
    except ValueError as error:
        return Problem(
            RECORD_UNREADABLE,
            f"the condition {WORKERS_SUCCEEDED} cannot be read ({error}), so no worker is started; to run the workers "
            f"without a pod again, remove the condition: "
            f"`kubectl edit {job.kind.lower()} {job.name} -n {job.namespace} --subresource=status`",
        )


def with_record(conditions: Sequence[Condition], record: Record | Problem, now: str) -> list[Condition]:
    """Return the conditions with this record, or unchanged if the stored record cannot be read.

    The record comes first, because Sedna's programs read the state of a job from its last condition.
    """
    if isinstance(record, Problem):
        return list(conditions)
    own = [condition for condition in conditions if condition.get("type") == WORKERS_SUCCEEDED]
    others = [condition for condition in conditions if condition not in own]
    if not record.successes:
        return others
    return [*set_condition(own, WORKERS_SUCCEEDED, True, now=now, reason="Recorded", message=encode(record)), *others]


def encode(record: Record) -> str:
    """Return the text of a record that has at least one success."""
    parts = [
        f"{type_} {_ranges(success.number for success in group)} (spec {spec_hash})"
        for (spec_hash, type_), group in groupby(sorted(record.successes), key=lambda success: success[:2])
    ]
    return "; ".join(parts if record.start is None else [*parts, f"coordinator {record.start}"])


def _ranges(numbers: Iterable[int]) -> str:
    """Return ascending numbers in the format of a Kubernetes Job's `completedIndexes`, such as "0-2,5"."""
    runs = [[number for _, number in run] for _, run in groupby(enumerate(numbers), key=lambda pair: pair[1] - pair[0])]
    return ",".join(f"{run[0]}-{run[-1]}" if len(run) > 1 else str(run[0]) for run in runs)


def decode(text: str) -> Record:
    """Return the record that `encode` has written. Raise ValueError for any other text."""
    groups, start = found.groups() if (found := _START.fullmatch(text)) else (text, None)
    successes = list[Success]()
    for group in groups.split("; "):
        if (match := _GROUP.fullmatch(group)) is None:
            raise ValueError("expected a worker type, indexes and a spec hash")
        for part in match[2].split(","):
            first, _, last = part.partition("-")
            numbers = range(int(first), int(last or first) + 1)
            if not 0 < len(numbers) <= _MOST_WORKERS - len(successes):
                raise ValueError(f"invalid range {part}")
            successes += (Success(match[3], match[1], number) for number in numbers)
    return Record(set(successes), start)
