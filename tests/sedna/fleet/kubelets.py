"""`Kubelets`: the kubelets of many edge nodes, which record what their workers really serve.

The containers follow the state machine of the project's simulated nodes. In addition, a node can be offline, an image
can be missing, a URL can expire, and a model can crash its worker.
"""

import itertools
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from informers import ConflictError, InformersError, Json, NotFoundError, Object, ObjectKey
from informers.kinds import NODE, POD
from pysedna.controller import Context, Manager, Result, rfc3339
from pysedna.sedna.downloader import Failure
from pysedna.testing.cluster.nodes import containers, pod_status
from pysedna.testing.cluster.nodes.container_status import exit_code, is_running, waiting_status
from pysedna.testing.cluster.nodes.node_keeper import node_status
from pysedna.testing.cluster.nodes.simulated_nodes import HOST_IP, simulated_node
from pysedna.testing.cluster.statuses import write_pod_status

MISSING_IMAGE = "missing:1"
HEARTBEAT_SECONDS = 0.1
"""The pause between two heartbeats. The nodes take turns, so that a larger fleet causes no more requests."""
_DOWNLOAD_SECONDS = 0.5
_FAULTY_SECONDS = 4.0
_POLL_SECONDS = 1.0  # no event says that a test has changed `offline` or `slow`


@dataclass(frozen=True, slots=True)
class Change:
    """A worker on `node` has begun to serve the model from `url`, or has stopped if `url` is None."""

    node: str
    url: str | None


@dataclass(slots=True)
class _Pod:
    uid: str
    node: str
    serves: str | None = None
    timestamps: dict[str, float] = field(default_factory=dict)


class Kubelets:
    """Runs the pods of `nodes`, and sends their heartbeats, while `manager` runs.

    Tests change these attributes:

    - `offline` has the nodes that neither see nor report anything. Their workers keep running.
    - `slow` has the nodes on which a new worker does not start yet. Download pods still finish there.
    - `expired` has the URLs that cannot be downloaded. A node can still restore such a model from its cache.
    - `crashes` has pairs of a node and a URL. On that node, the model makes its worker exit at once.
    - `faulty` has the nodes on which any worker exits after a few seconds, so that it never serves.

    Tests read these attributes:

    - `changes` is the history of all workers that download their models.
    - `accepted` counts the pods that the nodes have accepted.
    """

    name = "heartbeats"

    def __init__(self, manager: Manager, nodes: Sequence[str]) -> None:
        self.offline: set[str] = set()
        self.slow: set[str] = set()
        self.expired: set[str] = set()
        self.crashes: set[tuple[str, str]] = set()
        self.faulty: set[str] = set()
        self.changes: list[Change] = []
        self.accepted = 0
        self._names, self._nodes = nodes, manager.client.resource(NODE)
        self._lister = manager.informers.informer(POD).lister
        self._pods: dict[ObjectKey, _Pod] = {}
        self._cached: set[tuple[str, str]] = set()
        self._kept: dict[str, str] = {}  # the revision whose download each node keeps
        self._lock = threading.Lock()
        for name in nodes:
            self._nodes.create({"metadata": {"name": name}})
            self._send_heartbeat(name)
        manager.add(self)
        manager.controller("kubelets", POD, self, workers=4)

    def serving(self) -> dict[str, str]:
        """Return the URL of the model that each node serves."""
        with self._lock:
            return {pod.node: pod.serves for pod in self._pods.values() if pod.serves}

    def run(self, stop: threading.Event) -> None:
        for name in itertools.cycle(self._names):
            if stop.wait(HEARTBEAT_SECONDS):
                return
            if name not in self.offline:
                with suppress(InformersError):  # the node's next turn repeats the heartbeat
                    self._send_heartbeat(name)

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        pod = self._lister.get(key)
        with self._lock:
            known = self._pods.get(key)
            if (known and known.node in self.offline) or (pod and pod["spec"]["nodeName"] in self.offline):
                return Result(requeue_after=_POLL_SECONDS)
            if known is not None and (pod is None or pod.uid != known.uid):
                self._serve(self._pods.pop(key), None)
            if pod is None:
                return None
            if key not in self._pods:
                self._pods[key] = _Pod(pod.uid, pod["spec"]["nodeName"])
                self.accepted += 1
            status, wake = self._advance(pod, self._pods[key])
        with suppress(ConflictError, NotFoundError):  # the event of the other change causes another reconcile
            write_pod_status(context, pod, status)
            if pod.deletion_timestamp is not None:
                context.client.resource(POD).delete(key, uid=pod.uid, grace_period=0)
        return None if wake is None else Result(requeue_after=max(0.01, wake - time.time()))

    def _advance(self, pod: Object, known: _Pod) -> tuple[Json, float | None]:
        """Let the containers of a pod proceed. Return the pod's status, and the time of its next change."""
        body, now, wakes = pod.to_dict(), time.time(), list[float]()
        spec, status = body["spec"], pod_status.initial_status(body, now, pod_ip=HOST_IP, host_ip=HOST_IP)
        url = next((container["args"][0] for container in spec.get("initContainers", ())), None)
        if pod_status.is_finished(status):
            return body["status"], None
        if pod.deletion_timestamp is not None:
            self._serve(known, None)
            return pod_status.final_status(status, spec, now), None

        def advance(current: Json, container: Mapping[str, Any], restart: str, is_download: bool) -> Json:
            if container["image"] == MISSING_IMAGE:
                return waiting_status(container, "ImagePullBackOff")
            if known.node in self.slow and not is_download and not _only_pulls(container) and not is_running(current):
                wakes.append(now + _POLL_SECONDS)
                return current
            seconds, code = self._outcome(known.node, url or "", container, is_download=is_download)
            plan = containers.Plan(container["image"], 0, seconds, code, restart, backoff_base=10, backoff_max=300)
            result = containers.advance(current, plan, now, known.timestamps, uid=pod.uid)
            known.timestamps = result.timestamps
            wakes.extend([result.wake] if result.wake else [])
            if is_download and url and exit_code(result.status) == 0:
                self._cached.add((known.node, _option(container, "revision")))
            return result.status

        status = pod_status.summary(pod_status.advance_in_order(status, spec, advance), spec, now)
        self._serve(known, url if all(map(is_running, status["containerStatuses"])) else None)
        return status, min(wakes, default=None)

    def _outcome(
        self, node: str, url: str, container: Mapping[str, Any], *, is_download: bool
    ) -> tuple[float | None, int]:
        """Return the seconds for which a container runs, or None if it does not exit, and its exit code."""
        if is_download:
            revision, keep = _option(container, "revision"), _option(container, "keep")
            if (node, keep) in self._cached and revision != self._kept.get(node):
                self._kept[node] = keep
            is_restored = revision == self._kept.get(node)
            return _DOWNLOAD_SECONDS, Failure.REJECTED if url in self.expired and not is_restored else 0
        if _only_pulls(container):
            return 0, 0
        if node in self.faulty:
            return _FAULTY_SECONDS, 1
        return (0, 1) if (node, url) in self.crashes else (None, 0)

    def _serve(self, pod: _Pod, url: str | None) -> None:
        if pod.serves != url and pod.node not in self.faulty:
            pod.serves = url
            self.changes.append(Change(pod.node, url))

    def _send_heartbeat(self, name: str) -> None:
        status = node_status(simulated_node(name), [], rfc3339(time.time()))
        self._nodes.patch(name, {"status": status}, subresource="status")


def _option(container: Mapping[str, Any], name: str) -> str:
    return next((arg.partition("=")[2] for arg in container["args"] if arg.startswith(f"--{name}=")), "")


def _only_pulls(container: Mapping[str, Any]) -> bool:
    return container.get("command") == ["true"]
