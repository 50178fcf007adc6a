"""`History`: all changes in the demo's namespace, and the queries that the steps use to check them.

Checking only the final state would miss errors, such as a duplicate pod that was created and then deleted again. So
the history keeps all watch events, and records every case in which two pods ran the same worker. This module does no
I/O; the `Recorder` feeds it the events.
"""

from collections.abc import Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from informers import Object, ObjectKey
from pysedna.sedna.demo.objects import environment

JOB_KINDS = ("federatedlearningjob", "jointinferenceservice")


class ObservedEvent(NamedTuple):
    """A watch event, with its time in seconds since the start, its type (ADDED, MODIFIED or DELETED) and its object."""

    seconds: float
    type: str
    object: Object


class History:
    """All events so far and the objects that exist now. Not thread-safe: the recorder calls it with its lock held."""

    def __init__(self) -> None:
        self.events: list[ObservedEvent] = []
        self.duplicates: list[str] = []  # messages about workers that existed twice
        self.gaps = 0  # how often a watch could not be resumed, so that changes may have been missed
        self._live: dict[tuple[str, ObjectKey], Object] = {}

    def observe(self, type: str, obj: Object, seconds: float) -> None:
        """Add a watch event.

        If `obj` has replaced an object of the same name, a DELETED event for the old object is added first.
        """
        place = (obj.kind, obj.key)
        before = self._live.get(place)
        if before is not None and before.uid != obj.uid:
            self.events.append(ObservedEvent(seconds, "DELETED", before))
            del self._live[place]
        self.events.append(ObservedEvent(seconds, type, obj))
        if type == "DELETED":
            self._live.pop(place, None)
            return
        self._live[place] = obj
        if obj.kind == "Pod" and type == "ADDED":
            self._check_duplicates(obj, seconds)

    def replace(self, kind: str, listed: list[Object], seconds: float) -> None:
        """Add the watch events that bring the history up to date with a list request for the objects of `kind`.

        :param listed: all objects that the list request has returned
        """
        present = {obj.key for obj in listed}
        for obj in self.live(kind):
            if obj.key not in present:
                self.observe("DELETED", obj, seconds)
        for obj in listed:
            known = self._live.get((kind, obj.key))
            if known is None or known.uid != obj.uid:
                self.observe("ADDED", obj, seconds)
            elif known.resource_version != obj.resource_version:
                self.observe("MODIFIED", obj, seconds)

    def get(self, kind: str, name: str) -> Object | None:
        """Return the object of that kind and name, or None if it does not exist."""
        return next((obj for obj in self.live(kind) if obj.name == name), None)

    def status(self, kind: str, name: str) -> Mapping[str, Any]:
        """Return the status of the object with this kind and name, or an empty mapping if there is no status."""
        obj = self.get(kind, name)
        status: Mapping[str, Any] = obj.get("status", {}) if obj else {}
        return status

    def live(self, kind: str, labels: Mapping[str, str] | None = None) -> list[Object]:
        """Return the existing objects of that kind that have all of `labels`, sorted by name."""
        found = [obj for (of_kind, _), obj in self._live.items() if of_kind == kind and _carries(obj, labels)]
        return sorted(found, key=lambda obj: obj.name)

    def all_live(self) -> list[Object]:
        """Return the existing objects of all kinds."""
        return list(self._live.values())

    def includes(self, kind: str, listed: Sequence[Object], version: str) -> bool:
        """Return whether the history already contains all changes that the response to a list request reflects.

        :param listed: the objects of `kind` in the response
        :param version: the resourceVersion of the response
        """
        newest = max((int(obj.resource_version) for obj in listed), default=0)
        seen = max(
            (int(event.object.resource_version) for event in self.events if event.object.kind == kind),
            default=0,
        )
        present = {obj.uid for obj in listed}
        unseen_deletions = (
            obj.uid not in present and int(obj.resource_version) <= int(version) for obj in self.live(kind)
        )
        return seen >= newest and not any(unseen_deletions)

    def mark(self) -> int:
        """Return the current position in the history, which can later be passed to `since`."""
        return len(self.events)

    def since(self, mark: int, type: str, kind: str, labels: Mapping[str, str] | None = None) -> list[Object]:
        """Return the objects of all events with this type and kind since `mark`, a position in the history."""
        return [
            seen.object
            for seen in self.events[mark:]
            if seen.type == type and seen.object.kind == kind and _carries(seen.object, labels)
        ]

    def _check_duplicates(self, pod: Object, seconds: float) -> None:
        place = worker_place(pod)
        if place is None:
            return
        others = [
            other
            for other in self.live("Pod")
            if other.uid != pod.uid and worker_place(other) == place and not _is_being_replaced(other)
        ]
        for other in others:
            self.duplicates.append(f"{pod.name} was created at {seconds:.2f} s while {other.name} ran the same worker")


def worker_place(pod: Object) -> Hashable | None:
    """Return a key that identifies the worker that a pod runs, or None if the pod is not a worker.

    The demo uses the key to detect two pods that run the same worker. Pod names cannot be used for this, because they
    are always unique. The key consists of the job and the worker name. For the pods of a Deployment, it also includes
    the Deployment's revision.
    """
    job = next((uid for kind in JOB_KINDS if (uid := pod.labels.get(f"{kind}.sedna.io/uid"))), None)
    if job is None:
        return None
    # Include the Deployment's revision in the key. After the pod template or the Deployment has changed, the new pod is
    # allowed to start while the old pod is still terminating, so these two pods are not duplicates.
    owner = pod.controller if _is_replica(pod) else None
    revision = None if owner is None else (owner.uid, pod.labels.get("pod-template-hash"))
    return job, environment(pod).get("WORKER_NAME"), revision


def is_running(pod: Object) -> bool:
    """Return True if the pod is running and not terminating."""
    return phase(pod) == "Running" and pod.deletion_timestamp is None


def is_ready(pod: Object) -> bool:
    """Return True if the pod is ready and not terminating."""
    conditions = pod.get("status", {}).get("conditions", ())
    return is_running(pod) and any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)


def is_crashing(pod: Object) -> bool:
    """Return True if a container of the pod has been restarted and is not ready."""
    return any(
        each["restartCount"] and not each["ready"] for each in pod.get("status", {}).get("containerStatuses", ())
    )


def phase(pod: Object) -> str:
    """Return the pod's phase, or Pending if the pod has no phase yet."""
    return str(pod.get("status", {}).get("phase", "Pending"))


def _is_being_replaced(pod: Object) -> bool:
    # A Deployment's pod is replaced as soon as it is terminating. Any other pod is replaced only after it is gone.
    return _is_replica(pod) and (pod.deletion_timestamp is not None or phase(pod) in ("Succeeded", "Failed"))


def _is_replica(pod: Object) -> bool:
    # In the embedded cluster, a Deployment owns its pods directly.
    return pod.controller is not None and pod.controller.kind in ("ReplicaSet", "Deployment")


def _carries(obj: Object, labels: Mapping[str, str] | None) -> bool:
    return labels is None or all(obj.labels.get(name) == value for name, value in labels.items())
