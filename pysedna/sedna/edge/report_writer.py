"""`ReportWriter`: writes the reports of local controllers into the status of their objects.

Local controllers never send a report twice, so each report is queued until it has been written. If a node sends several
reports with the same phase and status about one object, only the latest is kept. Incremental and lifelong learning jobs
are an exception: all reports that could change their state are kept, in order. Each object is retried separately, so
an object whose status cannot be written does not delay other objects.

Status writes are rate-limited. The limits delay reports, but never drop them. Each node has a separate limit for each
kind, so a flood of metrics from a node does not delay that node's reports on learning jobs.
"""

import itertools
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from cachetools import LRUCache

from informers import Client, InformersError, InvalidNameError, NotFoundError, Object, ObjectKey, retry_on_conflict
from informers.kinds import POD
from pysedna.controller import Context, Controller, Manager, Result, TerminalError, rfc3339
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge.errors import is_permanent
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.objects import Key
from pysedna.sedna.edge.rates import WRITE_BYTES, Rate
from pysedna.sedna.edge.reports import REPORTED, STAGED, apply_report, federated_metrics
from pysedna.sedna.edge.stages import may_change_state
from workqueue import ItemExponentialFailureRateLimiter

LIMIT = 10_000
# The maximum number of queued reports from one node about one object. The limit is large enough to hold one report for
# each combination of the report fields `phase` and `status`.
MOST = 30
MAX_BYTES = 32 << 20  # maximum total size of all queued reports
NODE_BYTES = 2 << 20  # no more reports are accepted from a node while its queued reports exceed this size
WORKERS = 2


type _Subject = tuple[str | None, str, str] | int
type _Reports = dict[_Subject, Report]
"""The queued reports about one object, oldest first. A new report replaces a queued report with the same key."""


class ReportWriter:
    """A queue of reports, with one controller per kind that writes the reports into the objects' status."""

    def __init__(self, manager: Manager, *, limit: int = LIMIT, now: Callable[[], float] = time.time) -> None:
        self._limit, self._now = limit, now
        self._lock = threading.Lock()
        self._waiting: dict[Key, _Reports] = {}
        self._bytes: Counter[str | None] = Counter()  # the size of the queued reports of each node
        self._clock, self._numbers = manager.clock, itertools.count()
        self._object_rate, self._node_rate = Rate(1.0, 5), Rate(5.0, 100)
        # For each node and object, the time at which the node's rate limit allows the reports to be written.
        self._turns: LRUCache[tuple[str | None, Key], float] = LRUCache(LIMIT)
        self._controllers = {kind.lower(): self._controller(manager, kind) for kind in REPORTED}

    def accept(self, report: Report) -> bool:
        """Queue a report, or return False if the queue is full.

        A report that cannot affect the status of its object is dropped instead of queued, and True is returned.
        """
        controller = self._controllers.get(report.key.kind)
        if controller is None or (report.key.kind in STAGED and not may_change_state(report.content)):
            return True
        with self._lock:
            if not self._store(report):
                return False
            now, turn = self._clock.now(), (report.node, report.key)
            if self._turns.get(turn, now) <= now:
                self._turns[turn] = now + self._node_rate.spend((report.node, report.key.kind), now)
            delay = self._turns[turn] - now
        controller.enqueue(ObjectKey(report.key.namespace, report.key.name), after=delay)
        return True

    def _store(self, report: Report) -> bool:
        reports = self._waiting.get(report.key, {})
        if not reports and len(self._waiting) >= self._limit:
            return False
        own = [subject for subject, other in reports.items() if other.node == report.node]
        subject: _Subject = (report.node, str(report.content.get("phase")), str(report.content.get("status")))
        if report.key.kind in STAGED:
            subject = own[-1] if own and reports[own[-1]] == report else next(self._numbers)
        freed = reports[subject].size if subject in reports else 0
        if self._bytes.total() + report.size > MAX_BYTES or (subject not in reports and len(own) >= MOST):
            return False
        if report.node is not None and self._bytes[report.node] - freed > NODE_BYTES:
            return False
        reports.pop(subject, None)
        self._waiting.setdefault(report.key, reports)[subject] = report
        self._bytes[report.node] += report.size - freed
        return True

    def __len__(self) -> int:
        return len(self._waiting)

    def _controller(self, manager: Manager, kind: str) -> Controller:
        return manager.controller(
            f"edge-reports-{kind.lower()}",
            (API_VERSION, kind),
            partial(self._write, kind),
            predicates=[lambda event: False],  # ignore watch events: an object is enqueued only when a report arrives
            workers=WORKERS,
            rate_limiter=ItemExponentialFailureRateLimiter(0.05, 30.0, clock=manager.clock),
        )

    def _write(self, kind: str, name: ObjectKey, context: Context) -> Result | None:
        key = Key(kind.lower(), name.namespace, name.name)
        with self._lock:
            reports = dict(self._waiting.get(key) or {})
            if not reports:
                return None
            if delay := self._object_rate.delay(key, self._clock.now()):
                return Result(requeue_after=delay)
            self._object_rate.spend(key, self._clock.now())
        try:
            for written in _write_reports(context.client, kind, name, reports, rfc3339(self._now())):
                self._charge(reports, len(written.raw))
        except (InformersError, LookupError, TypeError, ValueError) as error:
            if isinstance(error, InformersError) and not is_permanent(error):
                raise
            if not isinstance(error, NotFoundError | InvalidNameError):
                self._done(key, reports)
                raise TerminalError(f"a report cannot be written: {error}") from error
        self._done(key, reports)
        return None

    def _charge(self, reports: _Reports, size: int) -> None:
        """Charge a status write to the rate limits of the nodes that sent the reports. `size` is the object's size.

        The size of the whole object counts, because etcd stores a full copy of the object for each write.
        """
        senders = {(report.node, report.key.kind) for report in reports.values()}
        with self._lock:
            for sender in senders:
                self._node_rate.spend(sender, self._clock.now(), size / WRITE_BYTES / len(senders))

    def _done(self, key: Key, written: _Reports) -> None:
        """Remove the `written` reports from the queue, but keep newer reports that have replaced them meanwhile."""
        with self._lock:
            reports = self._waiting[key]
            for subject, report in written.items():
                if reports[subject] is report:
                    self._bytes[report.node] -= report.size
                    if not self._bytes[report.node]:
                        del self._bytes[report.node]
                    del reports[subject]
            if not reports:
                del self._waiting[key]


def _write_reports(client: Client, kind: str, name: ObjectKey, reports: _Reports, now: str) -> Iterator[Object]:
    """Write reports to the status of the live object, and yield the objects that were written."""
    # The job's controller writes the same status, so a conflict is routine, and must not count as a failed reconcile.
    obj, written = retry_on_conflict(partial(_write_status, client, kind, name, reports, now))
    if written is not None:
        yield written
    if kind == "FederatedLearningJob":
        yield from _write_model_metrics(client, obj, reports, now)


def _write_status(
    client: Client, kind: str, name: ObjectKey, reports: _Reports, now: str
) -> tuple[Mapping[str, Any], Object | None]:
    """Read the object, and patch its status with the reports.

    Return the object before and after the patch. If the reports change nothing, the second value is None.
    """
    resource = client.resource(API_VERSION, kind)
    live = resource.get(name)
    obj, related = live.to_dict(), _LiveObjects(client, name.namespace)
    status = obj.get("status") or {}
    fields: dict[str, Any] = {}
    for report in reports.values():
        fields |= apply_report({**obj, "status": {**status, **fields}}, report, related, now) or {}
    if not fields:
        return obj, None
    version = {"resourceVersion": live.resource_version}
    return obj, resource.patch(name, {"metadata": version, "status": fields}, subresource="status")


def _write_model_metrics(client: Client, job: Mapping[str, Any], reports: _Reports, now: str) -> Iterator[Object]:
    """Write the newest reported metrics to the status of a federated job's Model, even if the job has completed."""
    for report in reversed(reports.values()):
        if metrics := federated_metrics(report.content):
            key = ObjectKey(report.key.namespace, job["spec"]["aggregationWorker"]["model"]["name"])
            patch = {"status": {"metrics": metrics, "updateTime": now}}
            yield client.resource(API_VERSION, "Model").patch(key, patch, subresource="status")
            return


@dataclass(frozen=True, slots=True)
class _LiveObjects:
    """An implementation of `RelatedObjects` that reads from the API server instead of from informer caches.

    A report is validated against related objects, such as the job's Dataset. With a stale cache, a valid report could
    fail this validation and be lost, because a node never sends a report twice. Each response of the API server is
    remembered, so several reports that need the same object cause only one request.
    """

    client: Client
    namespace: str
    _specs: dict[tuple[str, str], Mapping[str, Any]] = field(default_factory=dict)
    _nodes: dict[str, list[str]] = field(default_factory=dict)

    def spec(self, kind: str, name: str) -> Mapping[str, Any]:
        if (kind, name) not in self._specs:
            try:
                spec = self.client.resource(API_VERSION, kind).get(ObjectKey(self.namespace, name))["spec"]
            except NotFoundError, InvalidNameError:
                spec = {}
            self._specs[kind, name] = dict(spec)
        return self._specs[kind, name]

    def nodes(self, labels: Mapping[str, str]) -> Iterable[str]:
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        if selector not in self._nodes:
            pods = self.client.resource(POD).iterate(namespace=self.namespace, label_selector=selector)
            self._nodes[selector] = [node for pod in pods if (node := pod["spec"].get("nodeName"))]
        return self._nodes[selector]
