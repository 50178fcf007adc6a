"""`TrimmedPods`: a source of pods that keeps only the fields that the agent reads.

A pod object can be as large as 1.5 MB, and anyone who can create a pod can bind it to any node. If the agent cached
whole pods, a tenant could push the agent over its memory limit. Trimming the pods in an informer's transform function
would be too late, because that function runs only after the whole list of pods has arrived.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from informers import ListWatch, Object, ObjectList, WatchEvent, WatchStream
from qrm.ceilings import MIRROR_KEY
from qrm.memory_requests import memory_request
from qrm.pods import STATUS_KEYS
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY, MAX_ENHANCEMENT_LENGTH

_TEXT_LENGTH = 100
"""The length to which strings are truncated. It is enough for a QoS level, a UID, or the start of a message."""

_ANNOTATIONS = {LEVEL_KEY: _TEXT_LENGTH, MIRROR_KEY: _TEXT_LENGTH, ENHANCEMENT_KEY: MAX_ENHANCEMENT_LENGTH + 1}
_METADATA = ("namespace", "name", "uid", "resourceVersion", "deletionTimestamp", "deletionGracePeriodSeconds")


def trim(obj: Object) -> Object:
    """Return a copy of a pod object with only the fields that the agent reads.

    `Pod.from_object` and `PodInfo.from_object` return the same results for the copy as for the original, except that
    unused annotations are missing.
    """
    pod = obj.to_dict()
    metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    annotations = metadata.get("annotations") or {}
    pod["metadata"] = _pick(metadata, *_METADATA) | {
        "annotations": {key: annotations[key][:length] for key, length in _ANNOTATIONS.items() if key in annotations},
        "ownerReferences": [
            _texts(owner, "uid") | {"controller": True}
            for owner in metadata.get("ownerReferences") or ()
            if owner.get("controller")
        ],
    }
    pod["spec"] = _pick(spec, "priority", "priorityClassName", "terminationGracePeriodSeconds") | {
        "containers": [],
        "resources": {"requests": {"memory": str(memory_request(obj))}},
    }
    pod["status"] = _texts(status, "phase", "message", "qosClass") | {
        "conditions": [_texts(each, "message") for each in status.get("conditions") or () if each.get("message")],
        "containerStatuses": _active_containers(status),
    }
    return Object.from_dict(pod, source=obj.source)


def _active_containers(status: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the trimmed statuses of all running containers, and of at most one waiting container."""
    statuses = [each for key in STATUS_KEYS for each in status.get(key) or ()]
    running, waiting = (
        [{**_pick(each, "name", "containerID"), "state": {state: {}}} for each in statuses if _is_in(each, state)]
        for state in ("running", "waiting")
    )
    return running + waiting[:1]


def _is_in(container: Mapping[str, Any], state: str) -> bool:
    return state in (container.get("state") or {})


def _pick(fields: Mapping[str, Any], *names: str) -> dict[str, Any]:
    return {name: fields[name] for name in names if fields.get(name) is not None}


def _texts(fields: Mapping[str, Any], *names: str) -> dict[str, Any]:
    return {name: text[:_TEXT_LENGTH] for name, text in _pick(fields, *names).items()}


class TrimmedPods(ListWatch):
    """Wraps `source`, and calls `trim` on each pod as the pod arrives."""

    def __init__(self, source: ListWatch) -> None:
        self._source = source
        self.description = source.description
        self.watch_list_support = source.watch_list_support
        self.outage = source.outage

    def list(self, **options: Any) -> ObjectList:
        """See `ListWatch.list`."""
        page = self._source.list(**options)
        return msgspec.structs.replace(page, items=[trim(pod) for pod in page.items])

    def watch(self, **options: Any) -> WatchStream:
        """See `ListWatch.watch`."""
        return _TrimmedStream(self._source.watch(**options))

    def latest_version(self, *, timeout: float | None = None) -> str:
        """See `ListWatch.latest_version`."""
        return self._source.latest_version(timeout=timeout)

    def for_one_reader(self) -> ListWatch:
        """See `ListWatch.for_one_reader`."""
        return TrimmedPods(self._source.for_one_reader())

    def drop_idle_connections(self) -> None:
        """See `ListWatch.drop_idle_connections`."""
        self._source.drop_idle_connections()

    def interrupt(self) -> None:
        """See `ListWatch.interrupt`."""
        self._source.interrupt()


class _TrimmedStream(WatchStream):
    def __init__(self, stream: WatchStream) -> None:
        self._stream = stream

    @property
    def pending_bytes(self) -> int:
        return self._stream.pending_bytes

    def __next__(self) -> WatchEvent:
        stream = self._stream
        try:
            event = next(stream)
        finally:
            self.unreadable, self.unreadable_keys = stream.unreadable, stream.unreadable_keys
            self.last_unreadable = stream.last_unreadable
        return event if event.type == "BOOKMARK" else WatchEvent(event.type, trim(event.object))

    def close(self) -> None:
        self._stream.close()
