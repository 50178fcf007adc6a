"""Which events may wait for later ones, so that workers that start together cost one write of the status. Pure.

Kubernetes' Job controller delays the events of pods by a second (`SyncJobBatchPeriod`). Here only progress waits. An
event that calls for a creation, a repair or a final status does not, nor does the start of the last worker. No event
is dropped.
"""

from __future__ import annotations

from collections.abc import Iterable

from informers import Event, Object
from informers.kinds import DEPLOYMENT, POD, SERVICE
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, node_name, pod_state, restarts
from pysedna.sedna.jobs.reconcile.lifecycle import Lifecycle

BATCH_PERIOD = 1.0  # seconds


def event_delay(event: Event, job: Object, lifecycle: Lifecycle, workers: Iterable[Object]) -> float:
    """Seconds that the reconcile of a job may wait after an event. `workers`: its cached pods and Deployments."""
    old, new = event.old, event.new
    if new is None or new.deletion_timestamp is not None:
        return 0.0
    if old is None and new.kind == SERVICE.kind and new.controller is not None and new.controller.uid == job.uid:
        return BATCH_PERIOD  # it is created before the workers
    return BATCH_PERIOD if _is_progress(old, new, job, lifecycle) and any(map(_is_starting, workers)) else 0.0


def _is_progress(old: Object | None, new: Object, job: Object, lifecycle: Lifecycle) -> bool:
    """Whether a change is one of the usual steps while workers start, which concern only the status of their job."""
    if old is not None and _metadata(old) != _metadata(new):
        return False
    if new.kind == POD.kind:
        # Restarts count towards backoffLimit, and the node that a pod is bound to has to learn about the job.
        return is_active(new) and (old is None or (restarts(old), node_name(old)) == (restarts(new), node_name(new)))
    if new.kind == DEPLOYMENT.kind:
        return labels.generation_of(new) == job.generation  # the update of an older one may have met a conflict
    if old is None or new.uid != job.uid:
        return False
    return old.annotations == new.annotations and _phase(old, lifecycle) == _phase(new, lifecycle)


def _is_starting(worker: Object) -> bool:
    return pod_state(worker) is PodState.WAITING if worker.kind == POD.kind else not deployments.is_available(worker)


def _metadata(obj: Object) -> object:
    return obj.uid, obj.generation, obj.labels, obj.controller


def _phase(job: Object, lifecycle: Lifecycle) -> object:
    return lifecycle.phase((job.get("status") or {}).get("conditions") or ())
