"""Where the agent gets the pods of its node from: the API server, or a file."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

from informers import Client, Event, ReflectorConfig, Registration, SharedInformer
from informers.kinds import POD
from qrm.ceilings import DEFAULT_CEILINGS, Ceilings
from qrm.errors import QrmError
from qrm.pod_info import PodInfo
from qrm.pods import Pod
from qrm.trimmed_pods import TrimmedPods

_PAGE_SIZE = 20
"""The number of pods per list request.

The number is small because a whole page of pods is in memory at once, before the agent can remove the unused fields.
A page must fit into the agent's memory, even if each pod is as large as the API server allows.
"""
_WATCH_TIMEOUT = 120.0
"""The longest duration of a watch, in seconds.

The agent runs on every node. Without HTTP/2, the default would make 5,000 nodes send 400 requests per second.
"""
_MAX_PENDING = 1024
"""The number of waiting events above which the events of each pod are merged.

The agent has a memory limit, which a tenant must not be able to exceed by updating pods faster than a handler works.
"""


class PodSource(Protocol):
    """Provides the pods of one node."""

    def start(self, changed: Callable[[], object]) -> None:
        """Start the source without blocking.

        The source calls `changed` when it first knows the pods, and again after each change. It may use any thread.
        """

    def pods(self) -> list[Pod]:
        """Return all pods on the node. Does not block.

        :raises QrmError: the pods are not known; the message says why
        """

    def problem(self) -> str:
        """Return the reason why the pods may be outdated, or "" if they are up to date."""

    def stop(self) -> None:
        """Free all resources."""


class ApiPods:
    """Provides the pods of a node from the API server.

    While the API server cannot be reached, `pods` returns the last known pods.
    """

    def __init__(self, client: Client, node: str, ceilings: Ceilings = DEFAULT_CEILINGS) -> None:
        source = client.resource(POD).list_watch(field_selector=f"spec.nodeName={node}")
        self._node = node
        self._ceilings = ceilings
        config = ReflectorConfig(page_size=_PAGE_SIZE, watch_timeout=_WATCH_TIMEOUT)
        self._informer = SharedInformer(TrimmedPods(source), name=f"pods on {node}", reflector_config=config)

    def start(self, changed: Callable[[], object]) -> None:
        """See `PodSource.start`. Ignores changes that do not matter for priorities."""

        def notify(event: Event) -> None:
            if event.old is None or event.new is None or Pod.from_object(event.old) != Pod.from_object(event.new):
                changed()

        self._informer.add_event_handler(on_event=notify, max_pending=_MAX_PENDING)
        self._informer.start()

    def add_handler(self, handler: Callable[[Event, Pod], object]) -> Registration:
        """Call `handler(event, pod)` for every change of a pod. The handler runs on its own thread.

        The objects in the event have only the fields that `qrm.trimmed_pods.trim` keeps.
        """
        return self._informer.add_event_handler(
            on_event=lambda event: handler(event, Pod.from_object(event.object, self._ceilings)),
            max_pending=_MAX_PENDING,
        )

    def pods(self) -> list[Pod]:
        """See `PodSource.pods`."""
        if not self._informer.has_synced():
            reason = self._informer.status().last_error or "the API server has not answered yet"
            raise QrmError(f"the pods on node {self._node} are not known yet: {reason}")
        found = [Pod.from_object(pod, self._ceilings) for pod in self._informer.lister.list()]
        if not found:
            raise QrmError(f"there are no pods on node {self._node}; check its name with `kubectl get nodes`")
        return found

    def problem(self) -> str:
        """See `PodSource.problem`."""
        error = self._informer.status().last_error
        return f"these are the last known pods: {error}" if error else ""

    def stop(self) -> None:
        """See `PodSource.stop`."""
        self._informer.stop(timeout=5.0)


class FilePods:
    """The pods in a file written by `kubectl get pods --output json`. Each call of `pods` reads the file again."""

    def __init__(self, path: str | Path, ceilings: Ceilings = DEFAULT_CEILINGS) -> None:
        self._path = Path(path)
        self._ceilings = ceilings

    def start(self, changed: Callable[[], object]) -> None:
        """See `PodSource.start`. Later changes to the file are noticed only at the agent's next periodic sync."""
        changed()

    def pods(self) -> list[Pod]:
        """See `PodSource.pods`."""
        return [Pod.from_object(pod, self._ceilings) for pod in self.objects()]

    def objects(self) -> list[dict[str, Any]]:
        """Return the pods as they are in the file.

        :raises QrmError: the file cannot be read, or contains something other than pods
        """
        try:
            content = json.loads(self._path.read_bytes())
            found = content["items"] if content["kind"].endswith("List") else [content]
            for pod in found:
                PodInfo.from_object(pod, Pod.from_object(pod))
                pod["spec"]["containers"]  # raises KeyError for other kinds, such as a Deployment
        except OSError as error:
            raise QrmError(f"cannot read {self._path}: {error.strerror}") from error
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise QrmError(
                f"{self._path}: expected the output of `kubectl get pods --output json`, got {type(error).__name__}: "
                f"{error}"
            ) from error
        return list(found)

    def problem(self) -> str:
        """See `PodSource.problem`."""
        return ""

    def stop(self) -> None:
        """See `PodSource.stop`."""
