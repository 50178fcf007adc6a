"""What controllers of pods need: create pods from a template, delete them, and choose which ones to delete first."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from informers import Object
from informers.errors import ApiError, ConflictError, InformersError, NotFoundError
from informers.kinds import POD
from informers.objects.timestamps import unix_time
from pysedna.controller.arguments import expect
from pysedna.controller.events.recorder import EventRecorder
from pysedna.controller.util.ownership import owner_reference
from workqueue import parallelize

if TYPE_CHECKING:
    from informers import Client

Pod = TypeVar("Pod", bound=Mapping[str, Any])
_DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_BATCH_THREADS = 16
_PHASES = {"Pending": 0, "Unknown": 1, "Running": 2}


class PodControl:
    """Creates, changes and deletes the pods of one owner, and records events about it.

    It follows ``RealPodControl`` of Kubernetes. The methods block like those of the client and raise its errors.
    Thread-safe, so it can be used with `slow_start_batch`.

    :param client: in a reconcile, `context.client`
    :param recorder: records the events, on the owner
    :param owner: the controller of the pods, as read from the server or a cache
    """

    def __init__(self, client: Client, recorder: EventRecorder, owner: Object) -> None:
        expect(isinstance(owner, Object), "owner", "an informers.Object", owner)
        self._pods = client.resource(POD)
        self._recorder = recorder
        self._owner = owner

    def create(self, template: Mapping[str, Any], *, prefix: str | None = None) -> Object:
        """Create a pod that the owner controls, and return it.

        Records SuccessfulCreate or FailedCreate, but no event if the namespace is being deleted.

        :param template: a pod template, whose labels, annotations, finalizers and spec are used
        :param prefix: the start of the generated name; by default the name of the owner
        """
        try:
            created = self._pods.create(pod_from_template(template, self._owner, prefix=prefix))
        except InformersError as error:
            if not (isinstance(error, ApiError) and error.has_cause("NamespaceTerminating")):
                self._record_failure("FailedCreate", "creating", error)
            raise
        self._recorder.event(self._owner, "Normal", "SuccessfulCreate", f"Created pod: {created.name}")
        return created

    def patch(self, pod: Mapping[str, Any], patch: Mapping[str, Any]) -> Object:
        """Apply a merge patch to `pod`; returns the changed pod. Records no event.

        :param pod: as read from the server or a cache, with its uid
        :param patch: the fields to change; None removes a field
        :raises InvalidError: another pod has the same name now
        """
        found = Object.from_dict(pod)
        metadata = {**(patch.get("metadata") or {}), "uid": found.uid}
        return self._pods.patch(found.key, {**patch, "metadata": metadata})

    def delete(self, pod: Mapping[str, Any]) -> None:
        """Delete `pod`, but not another one of the same name. Does nothing if it no longer exists.

        Records SuccessfulDelete or FailedDelete.

        :param pod: as read from the server or a cache, with its uid
        """
        found = Object.from_dict(pod)
        try:
            self._pods.delete(found.key, uid=found.uid)
        except (NotFoundError, ConflictError):
            return
        except InformersError as error:
            self._record_failure("FailedDelete", "deleting", error)
            raise
        self._recorder.event(self._owner, "Normal", "SuccessfulDelete", f"Deleted pod: {found.name}")

    def _record_failure(self, reason: str, doing: str, error: InformersError) -> None:
        message = error.message if isinstance(error, ApiError) else str(error)
        self._recorder.event(self._owner, "Warning", reason, f"Error {doing}: {message}")


def pod_from_template(template: Mapping[str, Any], owner: Object, *, prefix: str | None = None) -> dict[str, Any]:
    """Return the pod that `PodControl.create` creates. It shares parts with the template."""
    metadata = template.get("metadata") or {}
    kept = {name: metadata[name] for name in ("labels", "annotations", "finalizers") if metadata.get(name)}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            **kept,
            # The server cuts longer names, and the hyphen with them.
            "generateName": f"{(prefix or owner.name)[:57]}-",
            "namespace": owner.namespace,
            "ownerReferences": [owner_reference(owner)],
        },
        "spec": template["spec"],
    }


def is_pod_active(pod: Mapping[str, Any]) -> bool:
    """Return True unless the pod has finished or is being deleted, like ``IsPodActive`` of Kubernetes.

    :param pod: an `informers.Object` or a dict
    """
    phase = (pod.get("status") or {}).get("phase")
    return phase not in ("Succeeded", "Failed") and pod["metadata"].get("deletionTimestamp") is None


def ready_since(pod: Mapping[str, Any], now: float) -> float | None:
    """Return when the pod became ready, in seconds since 1970, or None if it is not ready.

    `now` is returned if the pod does not say when.
    """
    for condition in (pod.get("status") or {}).get("conditions") or ():
        if condition.get("type") == "Ready":
            return unix_time(condition.get("lastTransitionTime"), now) if condition.get("status") == "True" else None
    return None


def rank_for_deletion(
    pods: Iterable[Pod], *, now: float, related: Iterable[Mapping[str, Any]] | None = None
) -> list[Pod]:
    """Return the pods in the order in which Kubernetes deletes them: delete the first ones.

    As in ``ActivePodsWithRanks``, first come pods without a node; then those that are pending; not ready; with a lower
    deletion cost (an annotation); on a node with more related pods; ready for a shorter time; restarted more often;
    younger. Times are compared in powers of two.

    :param pods: the candidates
    :param now: Unix time in seconds
    :param related: the pods to spread over nodes; by default `pods`
    """
    pods = list(pods)
    neighbours: dict[str, int] = {}
    for pod in pods if related is None else related:
        if is_pod_active(pod):
            node = _node(pod)
            neighbours[node] = neighbours.get(node, 0) + 1

    def rank(pod: Mapping[str, Any]) -> tuple[Any, ...]:
        status = pod.get("status") or {}
        since = ready_since(pod, now)
        restarts = sum(int(container.get("restartCount", 0)) for container in status.get("containerStatuses") or ())
        created = unix_time(pod["metadata"].get("creationTimestamp"), now)
        return (
            bool(_node(pod)),
            _PHASES.get(status.get("phase", "Pending"), 1),
            since is not None,
            _cost(pod),
            -neighbours.get(_node(pod), 0),
            0 if since is None else _power(now - since),
            -restarts,
            _power(now - created),
            pod["metadata"]["name"],
        )

    return sorted(pods, key=rank)


def _node(pod: Mapping[str, Any]) -> str:
    return str((pod.get("spec") or {}).get("nodeName") or "")


def _power(seconds: float) -> int:
    return math.frexp(max(seconds, 0.0))[1] if seconds >= 1 else 0


def _cost(pod: Mapping[str, Any]) -> int:
    try:
        return int((pod["metadata"].get("annotations") or {}).get(_DELETION_COST, "0"))
    except ValueError:
        return 0


def slow_start_batch(count: int, fn: Callable[[], object], *, initial: int = 1) -> tuple[int, Exception | None]:
    """Call `fn` in batches that double in size, until one has a failure, like ``slowStartBatch`` of Kubernetes.

    A namespace without quota refuses every new pod; this finds that out without hundreds of requests. Returns the
    number of successful calls, and the first exception or None.

    :param count: the number of calls if all succeed
    :param fn: called on up to 16 threads at once
    :param initial: the size of the first batch
    :raises ValueError: `initial` is below 1
    """
    if initial < 1:
        raise ValueError(f"initial must be at least 1, not {initial}")
    succeeded, size = 0, initial
    while succeeded < count:
        size = min(size, count - succeeded)
        failures = _run_batch(fn, size)
        succeeded += size - len(failures)
        if failures:
            return succeeded, failures[0]
        size *= 2
    return succeeded, None


def _run_batch(fn: Callable[[], object], times: int) -> Sequence[Exception]:
    """Call `fn` that many times and return its exceptions. A single call needs no thread."""
    try:
        if times == 1:
            fn()
        else:
            parallelize(min(times, _BATCH_THREADS), times, lambda _: fn())
    except ExceptionGroup as group:
        return [group] if times == 1 else group.exceptions
    except Exception as error:  # noqa: BLE001 - the caller gets it
        return [error]
    return ()
