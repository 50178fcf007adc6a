"""`JobMemory`: all that a manager remembers about one job between reconciles.

The memory serves only to measure delays and to keep messages steady. A new manager starts without it, and so waits
longer or retries sooner.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from informers import ObjectKey
from pysedna.controller import FailedWrite
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.reconcile.evictions import Evictions


class Backoff(NamedTuple):
    """A write that has failed. The write is sent again at the time `due`, `delay` seconds after the failure."""

    write: FailedWrite
    delay: float
    due: float


class Refusal(NamedTuple):
    """A workload of an edited job whose pod has not passed a dry run."""

    name: str
    spec_hash: str
    problem: Problem


@dataclass(slots=True)
class JobMemory:
    """The memory of one job. The times are by the UID of the pod.

    :param ended: the Unix time at which the manager first saw that a pod had ended.
    :param terminating: since when a pod has been terminating, on the manager's clock.
    :param unaccepted: since when a pod has been waiting for its kubelet, on the manager's clock.
    :param rejections: why the API server has rejected a child in the last reconcile, by the child's name.
    :param refusal: the result of the last dry runs for an edit.
    :param backoffs: the failed writes outside `apply_children`, by their verb, kind and key.
    """

    ended: Mapping[str, float] = field(default_factory=dict)
    terminating: Mapping[str, float] = field(default_factory=dict)
    unaccepted: Mapping[str, float] = field(default_factory=dict)
    evictions: Evictions = field(default_factory=Evictions)
    rejections: Mapping[str, Problem] = field(default_factory=dict)
    refusal: Refusal | None = None
    backoffs: dict[tuple[str, str, ObjectKey], Backoff] = field(default_factory=dict)
