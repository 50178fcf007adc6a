"""`ReportWriter`: writes the reports of local controllers into the status of their objects.

Local controllers never repeat a report, so each is kept until it is written. Of a node's reports about an object with
the same phase and status, only the latest counts. Each object is retried on its own, so one that cannot be written
delays no other.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeAlias

from informers import Client, InvalidNameError, KindNotFoundError, NotFoundError, ObjectKey
from informers.errors import ApiError, ConflictError
from informers.kinds import POD
from pysedna.controller import Context, Controller, Manager, TerminalError, rfc3339
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.objects import Key
from pysedna.sedna.edge.reports import REPORTED, apply_report, federated_metrics
from workqueue import ItemExponentialFailureRateLimiter

LIMIT = 10_000
MOST = 30  # reports of one node about one object; there are fewer combinations of phase and status
MAX_BYTES = 32 << 20  # of all waiting reports
WORKERS = 2


_Reports: TypeAlias = dict[tuple[str | None, str, str], Report]
"""The reports about one object by node, phase and status, the oldest first."""


class ReportWriter:
    """The reports that have yet to be written, and one controller per kind that writes them."""

    def __init__(self, manager: Manager, *, limit: int = LIMIT, now: Callable[[], float] = time.time) -> None:
        self._limit, self._now = limit, now
        self._lock = threading.Lock()
        self._waiting: dict[Key, _Reports] = {}
        self._bytes = 0
        self._controllers = {kind.lower(): self._controller(manager, kind) for kind in REPORTED}

    def accept(self, report: Report) -> bool:
        """Take a report. Returns False if too many are waiting. Reports on kinds without such a status are dropped."""
        controller = self._controllers.get(report.key.kind)
        if controller is None:
            return True
        subject = (report.node, str(report.content.get("phase")), str(report.content.get("status")))
        with self._lock:
            if report.key not in self._waiting and len(self._waiting) >= self._limit:
                return False
            if self._bytes + report.size > MAX_BYTES:
                return False
            reports = self._waiting.setdefault(report.key, {})
            if subject not in reports and sum(node == report.node for node, _, _ in reports) >= MOST:
                return False
            if replaced := reports.pop(subject, None):
                self._bytes -= replaced.size
            reports[subject] = report
            self._bytes += report.size
        controller.enqueue(ObjectKey(report.key.namespace, report.key.name))
        return True

    def __len__(self) -> int:
        return len(self._waiting)

    def _controller(self, manager: Manager, kind: str) -> Controller:
        return manager.controller(
            f"edge-reports-{kind.lower()}",
            (API_VERSION, kind),
            partial(self._write, kind),
            predicates=[lambda event: False],  # only reports queue an object
            workers=WORKERS,
            rate_limiter=ItemExponentialFailureRateLimiter(0.05, 30.0, clock=manager.clock),
        )

    def _write(self, kind: str, name: ObjectKey, context: Context) -> None:
        key = Key(kind.lower(), name.namespace, name.name)
        with self._lock:
            reports = dict(self._waiting.get(key) or {})
        if not reports:
            return
        resource = context.client.resource(API_VERSION, kind)
        try:
            live = resource.get(name)
            obj, now = live.to_dict(), rfc3339(self._now())
            status, related = obj.get("status") or {}, _LiveObjects(context.client, name.namespace)
            fields: dict[str, Any] = {}
            for report in reports.values():
                fields |= apply_report({**obj, "status": {**status, **fields}}, report, related, now) or {}
            if fields:
                version = {"resourceVersion": live.resource_version}
                resource.patch(name, {"metadata": version, "status": fields}, subresource="status")
            if kind == "FederatedLearningJob":
                _write_model_metrics(context.client, obj, reports, now)
        except (NotFoundError, InvalidNameError):
            pass
        except ApiError as error:
            if error.retriable or isinstance(error, ConflictError | KindNotFoundError) or error.status in (401, 403):
                raise
            self._done(key, reports)
            raise TerminalError(f"the API server rejects a report: {error}") from error
        self._done(key, reports)

    def _done(self, key: Key, written: _Reports) -> None:
        """Forget reports, except those that newer ones have replaced."""
        with self._lock:
            reports = self._waiting[key]
            for subject, report in written.items():
                if reports[subject] is report:
                    self._bytes -= report.size
                    del reports[subject]
            if not reports:
                del self._waiting[key]


def _write_model_metrics(client: Client, job: Mapping[str, Any], reports: _Reports, now: str) -> None:
    """Write the newest metrics into the Model of a federated job, which may be complete by now."""
    for report in reversed(reports.values()):
        if metrics := federated_metrics(report.content):
            key = ObjectKey(report.key.namespace, job["spec"]["aggregationWorker"]["model"]["name"])
            patch = {"status": {"metrics": metrics, "updateTime": now}}
            client.resource(API_VERSION, "Model").patch(key, patch, subresource="status")
            return


@dataclass(frozen=True, slots=True)
class _LiveObjects:
    """Implements `RelatedObjects` without caches: a report that was dropped because of a stale cache would be lost."""

    client: Client
    namespace: str

    def spec(self, kind: str, name: str) -> Mapping[str, Any]:
        try:
            return dict(self.client.resource(API_VERSION, kind).get(ObjectKey(self.namespace, name))["spec"])
        except (NotFoundError, InvalidNameError):
            return {}

    def nodes(self, labels: Mapping[str, str]) -> Iterable[str]:
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        pods = self.client.resource(POD).iterate(namespace=self.namespace, label_selector=selector)
        return [node for pod in pods if (node := pod["spec"].get("nodeName"))]
