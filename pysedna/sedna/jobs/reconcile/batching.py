"""Decides whether the reconcile of a job may be delayed after a watch event. The functions here do no I/O.

When several workers start together, delaying the reconcile lets it handle all their events with a single status write.

Kubernetes' Job controller delays all pod events by a second (`SyncJobBatchPeriod`). Here, only events that report the
progress of starting workers are delayed. An event is handled at once if a child must be created or repaired, if a final
status must be written, or if the last worker has started. No event is dropped.
"""

from collections.abc import Callable

from informers import Event, Object
from informers.kinds import DEPLOYMENT, POD, SERVICE
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, node_name, pod_state, restarts
from pysedna.sedna.jobs.reconcile.lifecycle import Lifecycle

BATCH_PERIOD = 1.0  # seconds


def event_delay(event: Event, job: Object, lifecycle: Lifecycle, has_starting_worker: Callable[[], bool]) -> float:
    """Return the seconds by which the reconcile of a job may be delayed after an event.

    :param has_starting_worker: returns whether any pod or Deployment of the job `is_starting`.
    """
    old, new = event.old, event.new
    if new is None or new.deletion_timestamp is not None:
        return 0.0
    if old is None and new.kind == SERVICE.kind and new.controller is not None and new.controller.uid == job.uid:
        return BATCH_PERIOD  # a job's Service is created before its workers, so events about the workers will follow
    return BATCH_PERIOD if _is_progress(old, new, job, lifecycle) and has_starting_worker() else 0.0


def _is_progress(old: Object | None, new: Object, job: Object, lifecycle: Lifecycle) -> bool:
    """Return whether a change is a normal step in starting a worker, and so affects only the status of the job."""
    if old is not None and _metadata(old) != _metadata(new):
        return False
    if new.kind == POD.kind:
        # Two kinds of pod changes must be handled at once. The first is a container restart, which counts towards
        # backoffLimit. The second is the binding to a node, because that node's local controller then needs the job.
        return is_active(new) and (old is None or (restarts(old), node_name(old)) == (restarts(new), node_name(new)))
    if new.kind == DEPLOYMENT.kind:
        # After an edit of the job, the controller updates the job's Deployments. That update fails with a conflict if
        # someone else changes the Deployment at the same time, and the Deployment keeps the job's old generation. So an
        # event about a Deployment with an old generation is not delayed, and the update is retried at once.
        return labels.generation_of(new) == job.generation
    if old is None or new.uid != job.uid:
        return False
    return old.annotations == new.annotations and _phase(old, lifecycle) == _phase(new, lifecycle)


def is_starting(worker: Object) -> bool:
    """Return whether a pod or Deployment has yet to start."""
    return pod_state(worker) is PodState.WAITING if worker.kind == POD.kind else not deployments.is_available(worker)


def _metadata(obj: Object) -> object:
    return obj.uid, obj.generation, obj.labels, obj.controller


def _phase(job: Object, lifecycle: Lifecycle) -> object:
    return lifecycle.phase((job.get("status") or {}).get("conditions") or ())
