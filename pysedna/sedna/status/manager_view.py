"""`ManagerView`: a snapshot of the cluster from the caches of a running manager."""

import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from importlib.metadata import version
from urllib.parse import urlsplit

from msgspec.structs import replace

from informers import Client, InformersError, InformerStatus, Object, ObjectKey, SharedInformerFactory, SyncError
from informers.objects import rfc3339
from pysedna.controller import EventRecord, Manager
from pysedna.sedna.api.common import DATASET, MODEL
from pysedna.sedna.edge.claims import NodeStatus
from pysedna.sedna.jobs.children.problems import NOT_IMPLEMENTED
from pysedna.sedna.jobs.reconcile.controller import cached_jobs, cached_pods
from pysedna.sedna.jobs.rollouts.records import RECORD, REVISION
from pysedna.sedna.status.cluster_view import BRIEFLY, read_warnings
from pysedna.sedna.status.observe import (
    JobRows,
    Pairs,
    Warnings,
    clean,
    datasets_of,
    edit_time,
    has_new_spec,
    is_stuck,
    node_of,
    small_node,
    stopping_pods,
    with_missing_samples,
)
from pysedna.sedna.status.samples import INTERVAL, Samples
from pysedna.sedna.status.sites import rollouts_of, setbacks_of
from pysedna.sedna.status.snapshot import Dataset, Event, Job, Leader, Link, Server, Snapshot, ThisManager, Unreadable
from pysedna.sedna.status.web import StatusPage

_log = logging.getLogger(__name__)
IDLE = 60.0
BRIEF = 3.0  # seconds for which a watch failure is ignored; short failures are normal when the API server ends a watch
WARNINGS_INTERVAL = 30.0  # seconds between two requests for the warnings about pods
EDITS = 10  # maximum number of jobs that are fetched per snapshot to find out when they were edited
_DOWN = ("refused", "connection", "tls", "unavailable")  # informer failures that occur when the API server is down
_ANSWERS = ("unauthorized", "forbidden", "not found", "scope")  # informer failures that an administrator must fix

type Links = Callable[[], Mapping[str, NodeStatus]]
FIRST = 1.0  # maximum seconds to wait for the Node informer to sync after it is started


class ManagerView:
    """Builds snapshots from the state of a running manager. Thread-safe.

    The manager runs this view in the background. There, the view only samples the manager's own state periodically,
    which needs no API requests. The view sends API requests only as a result of calls to the method `snapshot`:

    - Nodes are watched. The watch stops when `snapshot` has not been called for `IDLE` seconds.
    - Warning events about pods are listed if some pods do not start.
    - A job is fetched if its status lags behind its spec.

    :param namespaces: the namespaces that the manager caches. An empty sequence means all namespaces.
    :param links: a function that returns the connection status of each edge node. It is called only while the manager
        is the leader. Pass None if the manager does not serve edge nodes.
    """

    name = "status"

    def __init__(self, manager: Manager, *, namespaces: Sequence[str], links: Links | None) -> None:
        manager.permit(("v1", "Node"), "list", "watch")
        manager.permit(("v1", "Event"), "list")
        self._manager, self._namespaces, self._read_links = manager, namespaces, links
        self._nodes, self._rows = NodeCache(manager.client), JobRows()
        self._lock = threading.Lock()
        self._samples = Samples()
        self._warnings: Warnings = {}
        self._edits: dict[tuple[str, int], str] = {}  # the time of each edit, by job UID and generation
        self._warnings_read_at = 0.0
        self._is_running = False
        self._called = 0.0

    def run(self, stop: threading.Event) -> None:
        """Sample the manager's state periodically until `stop` is set."""
        self._is_running = True
        while not stop.wait(INTERVAL):
            try:
                self._sample()
            except Exception:  # noqa: BLE001 - a bug in the status page must not stop the manager
                _log.exception("cannot take a sample for the status page")
        with self._lock:
            self._is_running = False
            self._nodes.stop()

    def snapshot(self) -> Snapshot:
        """Return a snapshot of the current state. May raise InformerStopped once the manager is stopping."""
        with self._lock:
            self._called = time.monotonic()
            nodes = self._nodes.list() if self._is_running else []
            now = time.time()
            api, leader, links = self._managers(now)
            pairs = cached_jobs(self._manager)
            jobs = self._with_edits(self._jobs(pairs, now, may_ask=api.ok), pairs, may_ask=api.ok)
            kinds = [controller.kind[1] for controller in self._manager.controllers()]
            revisions, models = self._records() if api.synced else ([], [])
            datasets = self._datasets(jobs) if api.synced else ()
            return Snapshot(
                cluster=urlsplit(self._manager.client.server).hostname or "",
                api=api,
                leader=leader,
                jobs=with_missing_samples(jobs, datasets),
                nodes=tuple(
                    sorted((node_of(node, links.get(node.name)) for node in nodes), key=lambda node: node.name)
                ),
                events=events_of(self._manager.recent_events(), {f"{job.kind}/{job.key}": job.uid for job, _ in pairs}),
                controllers=tuple(
                    self._samples.load(
                        controller.kind[1], controller.status(), controller.processor.failures.unresolved()
                    )
                    for controller in self._manager.controllers()
                ),
                manager=ThisManager(self._manager.identity, version("pysedna")),
                datasets=datasets,
                stopping=stopping_pods(cached_pods(self._manager), kinds, pairs) if api.synced else (),
                rollouts=rollouts_of(revisions, models),
                setbacks=setbacks_of(revisions),
            )

    def _sample(self) -> None:
        with self._lock:
            for controller in self._manager.controllers():
                self._samples.add(controller.status())
            self._managers(time.time())
            if time.monotonic() - self._called > IDLE:
                self._nodes.stop()
                self._rows = JobRows()

    def _managers(self, now: float) -> tuple[Server, Leader, dict[str, Link]]:
        """Return the states of the API server, the leader and the edge connections, with the time of each change."""
        api = server_of([informer.status() for informer in self._manager.informers.informers()], self._samples, now)
        name, since = self._manager.leader()
        noticed = self._samples.since("leader", name, now)
        leader = Leader(name, rfc3339(since) if name and since is not None else noticed)
        links = self._read_links() if self._read_links is not None and self._manager.is_leader() else {}
        return api, leader, self._samples.links(links, now)

    def _datasets(self, jobs: Sequence[Job]) -> tuple[Dataset, ...]:
        is_cached = any(controller.kind == DATASET for controller in self._manager.controllers())
        if not is_cached and not any(job.round for job in jobs):
            return ()
        return datasets_of(self._manager.informers.informer(DATASET).lister.list(), jobs)

    def _records(self) -> tuple[list[Object], list[Object]]:
        """Return the cached records of rollouts, and the Models. Both caches belong to the controller of Models."""
        if not any(controller.kind == MODEL for controller in self._manager.controllers()):
            return [], []
        informer = self._manager.informers.informer
        return informer(REVISION, label_selector=RECORD).lister.list(), informer(MODEL).lister.list()

    def _with_edits(self, jobs: Sequence[Job], pairs: Pairs, *, may_ask: bool) -> tuple[Job, ...]:
        """Return the jobs, and fill in the field `edited` of each job whose status lags behind its spec.

        The time of an edit is in managedFields, which the informer caches strip. So each job with a lagging status is
        fetched from the API server.
        """
        edited = {(job.uid, job.generation): job for job, _ in pairs if has_new_spec(job)}
        self._edits = {edit: at for edit, at in self._edits.items() if edit in edited}
        with suppress(InformersError):
            for edit in [edit for edit in edited if may_ask and edit not in self._edits][:EDITS]:
                job = edited[edit]
                resource = self._manager.client.resource(job.api_version, job.kind).with_managed_fields()
                self._edits[edit] = edit_time(resource.get(job.key, timeout=BRIEFLY))
        times = {f"{edited[edit].kind}/{edited[edit].key}": at for edit, at in self._edits.items()}
        return tuple(replace(job, edited=times[job.id]) if job.id in times else job for job in jobs)

    def _jobs(self, pairs: Pairs, now: float, *, may_ask: bool) -> tuple[Job, ...]:
        jobs = self._rows.update(pairs, self._warnings, now)
        if may_ask and now - self._warnings_read_at > WARNINGS_INTERVAL and (self._warnings or is_stuck(jobs, now)):
            self._warnings, self._warnings_read_at = read_warnings(self._manager.client, self._namespaces), now
            jobs = self._rows.update(pairs, self._warnings, now)
        return jobs


def add_status_page(manager: Manager, *, namespaces: Sequence[str] = (), links: Links | None = None) -> None:
    """Make a manager serve the status page at /.

    Call this function after adding the manager's controllers. See `ManagerView` for the arguments.
    """
    view = ManagerView(manager, namespaces=namespaces, links=links)
    web = StatusPage(view.snapshot)
    manager.add_page("/", web.page)
    manager.add_page("/api/state", web.state)
    manager.add(view, needs_leadership=False, needs_caches=False)


def server_of(caches: Sequence[InformerStatus], samples: Samples, now: float) -> Server:
    """Return the health of the API server, derived from the status of the manager's informers."""
    unreadable, down = [], []
    for cache in caches:
        for source in cache.sources:
            age = source.failing_age or 0.0
            since = samples.since(f"cache/{source.source}", source.failure, now - age)
            if source.failure in _ANSWERS:
                message, missing = clean(source.last_error), source.failure == "not found"
                unreadable.append(Unreadable(cache.name, since, message, missing))
            elif source.failure in _DOWN and age > BRIEF:
                down.append((age, source.last_error))
    age, message = max(down, default=(0.0, ""))
    since = samples.since("api", not down, now - age)
    return Server(not down, since, clean(message), all(cache.synced for cache in caches), tuple(unreadable))


def events_of(occurrences: Sequence[tuple[float, EventRecord]], jobs: Mapping[str, str]) -> tuple[Event, ...]:
    """Return the events that the controllers recorded, newest first. Identical events are listed once, with a count.

    :param jobs: the UIDs of the existing jobs, by id. If an event is about any other object, such as an earlier job of
        the same name, the object's kind, namespace and name are prepended to the message.
    """
    found: dict[EventRecord, Event] = {}
    for at, what in reversed(occurrences):
        if what.reason == NOT_IMPLEMENTED:  # the condition FieldsIgnored says the same, but only while it is true
            continue
        old = found.get(what)
        if old is not None:
            found[what] = replace(old, count=old.count + 1)
            continue
        about = dict(what.involved)
        key = ObjectKey(about.get("namespace", ""), about["name"])
        job = f"{about['kind']}/{key}"
        is_known = job in jobs and jobs[job] == about.get("uid")
        subject = f"{'An earlier ' if job in jobs else ''}{about['kind']} {key}"
        message = what.message if is_known else f"{subject}: {what.message}"
        found[what] = Event(rfc3339(at), what.type, what.reason, job if is_known else "", clean(message))
    return tuple(found.values())


class NodeCache:
    """A cache of the cluster's Nodes. The watch starts with the first call to `list`, and runs until `stop`.

    This cache is separate from the manager's informers, because the manager must also work without permission to read
    Nodes. Not thread-safe.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._factory: SharedInformerFactory | None = None

    def list(self) -> list[Object]:
        """Return the cached Nodes, or an empty list if they cannot be read."""
        if self._factory is None:
            self._factory = SharedInformerFactory(self._client)
            self._factory.informer("v1", "Node", transform=small_node)
            self._factory.start()
            with suppress(SyncError):
                self._factory.informer("v1", "Node").wait_for_sync(FIRST, fail_fast=True)
        return self._factory.informer("v1", "Node").lister.list()

    def stop(self) -> None:
        """Stop the watch. The next call to `list` starts it again."""
        if self._factory is not None and not self._factory.stop(2.0):
            _log.warning("the watch of the nodes is still ending")
        self._factory = None
