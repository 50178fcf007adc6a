"""A cluster and its managers without threads, time or HTTP: every step is taken by the test.

`Cluster` is a `FakeClient` plus what the rest of a cluster does when it is told to (kubelets, garbage
collection, the Deployment controller). `HandManager` runs the production wiring over caches that move by hand: events
are delivered when the test says so, watches can be lost, and managers take turns between any two API calls.
"""

from __future__ import annotations

import json
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast
from unittest import mock

from informers import Client, Event, EventType, Indexer, Lister, Object, ObjectKey
from informers.cache.event import Reason
from informers.cache.failure import FailureKind
from informers.errors import ExpiredError, InformersError
from informers.rest.request import Request
from pysedna.controller import Cancelled, Manager
from pysedna.controller.driver import Driver
from pysedna.sedna.api import KINDS, crds
from pysedna.sedna.jobs import JobOptions
from pysedna.testing import FakeClient
from pysedna.testing.fake.client import backend_of
from tests.support.waiting import TIMEOUT
from workqueue import MonotonicClock
from workqueue.testing import FakeClock

SEDNA = "sedna.io/v1alpha1"
FL, JI = (SEDNA, "FederatedLearningJob"), (SEDNA, "JointInferenceService")
JOBS = [(SEDNA, kind) for kind in KINDS if kind.endswith(("Job", "Service"))]
MODEL, DATASET, SECRET = (SEDNA, "Model"), (SEDNA, "Dataset"), ("v1", "Secret")
POD, SERVICE, DEPLOYMENT = ("v1", "Pod"), ("v1", "Service"), ("apps/v1", "Deployment")
NAMESPACE, FOREGROUND = "ns", "foregroundDeletion"
POD_SPEC = {"containers": [{"name": "main", "image": "busybox:1"}]}
AUTOSCALER = ("autoscaling/v2", "HorizontalPodAutoscaler")
CHILDREN = (DEPLOYMENT, SERVICE, POD, AUTOSCALER)


def accept_any_spec(definition: dict[str, Any]) -> dict[str, Any]:
    """Validate only the status. Controllers must cope with any spec, because older definitions let more pass."""
    version = definition["spec"]["versions"][0]
    status = version["schema"]["openAPIV3Schema"]["properties"]["status"]
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True, "properties": {"status": status}}
    return {
        **definition,
        "spec": {**definition["spec"], "versions": [{**version, "schema": {"openAPIV3Schema": schema}}]},
    }


DEFINITIONS = [accept_any_spec(definition) for definition in crds()]  # once, because it takes long

Kind = tuple[str, str]


def rolled_out(generation: int = 1) -> dict[str, Any]:
    """The status of a Deployment with one replica whose rollout has finished."""
    counts = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 1)
    progressing = {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"}
    conditions = [progressing, {"type": "Available", "status": "True"}]
    return {"observedGeneration": generation, **counts, "conditions": conditions}


class ImpatientClock(MonotonicClock):
    """Every wait is over at once, so a watch ends when it has given what there is."""

    def __init__(self) -> None:
        self._now = 0.0

    def now(self) -> float:  # type: ignore[override]
        return self._now

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        self._now += timeout or 0.0
        return False


class Cluster:
    """The server (`api`), and the rest of the cluster, one deliberate step at a time."""

    def __init__(self, *kinds: Kind) -> None:
        self.jobs = [*JOBS, *kinds]
        self._revisions: dict[str, tuple[Any, int]] = {}  # template and its first generation, by Deployment
        self.time = 1.0e9  # Unix time of the API server
        self.api = FakeClient(kinds=[*DEFINITIONS, *kinds], now=lambda: self.time, clock=ImpatientClock())

    def all(self, kind: Kind) -> list[dict[str, Any]]:
        return [obj.to_dict() for obj in self.api.stored(*kind)]

    def find(self, kind: Kind, name: str) -> dict[str, Any] | None:
        found = self.api.stored(*kind, ObjectKey(NAMESPACE, name))
        return found[0].to_dict() if found else None

    def create(self, manifest: Mapping[str, Any]) -> Object:
        return self.api.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)

    def patch(self, kind: Kind, name: str, patch: Any, *, subresource: str | None = None) -> None:
        self.api.resource(kind).patch(ObjectKey(NAMESPACE, name), patch, subresource=subresource)

    def delete(self, kind: Kind, name: str, *, propagation: str | None = None, grace: int | None = None) -> None:
        self.api.resource(kind).delete(ObjectKey(NAMESPACE, name), propagation=propagation, grace_period=grace)

    # The rest of the cluster

    def set_phase(self, pod: str, phase: str) -> None:
        self.patch(POD, pod, {"status": {"phase": phase}}, subresource="status")

    def bind(self, pod: str, node: str) -> None:
        """The scheduler has found a node."""
        metadata = {"name": pod, "namespace": NAMESPACE}
        self.api.resource(POD).create({"metadata": metadata, "target": {"name": node}}, subresource="binding")

    def stop_pod(self, pod: str) -> None:
        """The kubelet has stopped the containers of a pod that is being deleted."""
        self.delete(POD, pod, grace=0)

    def collect(self) -> bool:
        """Garbage collection: children whose owners are gone go, foreground deletions end. True if anything was
        done."""
        found = {kind: [obj["metadata"] for obj in self.all(kind)] for kind in (*self.jobs, *CHILDREN)}
        everything = [metadata for listed in found.values() for metadata in listed]
        uids = {metadata["uid"] for metadata in everything}
        ending = {metadata["uid"] for metadata in everything if FOREGROUND in (metadata.get("finalizers") or [])}
        owned = {reference["uid"] for metadata in everything for reference in metadata.get("ownerReferences") or []}
        done = False
        for kind in CHILDREN:
            for metadata in found[kind]:
                owners = {reference["uid"] for reference in metadata.get("ownerReferences") or []}
                if owners and (not owners & uids or owners & ending) and "deletionTimestamp" not in metadata:
                    self.delete(kind, metadata["name"])
                    done = True
        for kind in (*self.jobs, DEPLOYMENT):
            for metadata in found[kind]:
                if metadata["uid"] in ending - owned:
                    rest = [name for name in metadata["finalizers"] if name != FOREGROUND]
                    self.patch(kind, metadata["name"], {"metadata": {"finalizers": rest or None}})
                    done = True
        return done

    def _dependents(self, uid: str) -> list[str]:
        return [
            child["metadata"]["name"]
            for kind in CHILDREN
            for child in self.all(kind)
            if any(r["uid"] == uid for r in child["metadata"].get("ownerReferences") or [])
        ]

    def run_kubelets(self) -> bool:
        """Stop what is being deleted, start what waits."""
        done = False
        for pod in self.all(POD):
            name = pod["metadata"]["name"]
            if "deletionTimestamp" in pod["metadata"]:
                self.stop_pod(name)
            elif pod["status"]["phase"] == "Pending":
                self.set_phase(name, "Running")
            else:
                continue
            done = True
        return done

    def run_deployments(self) -> bool:
        """The Deployment controller: one pod a Deployment, of its current template, under a name that follows from
        it."""
        done = False
        for deployment in self.all(DEPLOYMENT):
            done = self._run_deployment(deployment) or done
        return done

    def _run_deployment(self, deployment: dict[str, Any]) -> bool:
        metadata, template = deployment["metadata"], deployment["spec"]["template"]
        if "deletionTimestamp" in metadata:
            return False
        if self._revisions.get(metadata["uid"], (None, 0))[0] != template:
            self._revisions[metadata["uid"]] = template, metadata["generation"]
        name = f"{metadata['name']}-{self._revisions[metadata['uid']][1]}"
        old = [pod for pod in self._dependents(metadata["uid"]) if pod != name]
        for pod in old:
            self.delete(POD, pod, grace=0)
        owner = {"kind": "ReplicaSet", "name": name, "uid": metadata["uid"], "controller": True}
        if self.find(POD, name) is None:
            pod_metadata = {
                **template["metadata"],
                "name": name,
                "namespace": NAMESPACE,
                "ownerReferences": [{**owner, "apiVersion": "apps/v1"}],
            }
            self.create({"apiVersion": "v1", "kind": "Pod", "metadata": pod_metadata, "spec": template["spec"]})
            self.set_phase(name, "Running")
            old.append(name)
        status = rolled_out(metadata["generation"])
        stored = deployment.get("status") or {}
        if {**stored, "conditions": None} != {**status, "conditions": None}:  # the server adds times to them
            self.patch(DEPLOYMENT, metadata["name"], {"status": status}, subresource="status")
            old.append(name)
        return bool(old)


class Connection:
    """A manager's way to the server. `before(verb, kind, key)` runs ahead of each call; writes are kept in `writes`.

    A list counts as "get". An apply counts as "create" if the object must not exist yet, and otherwise as "patch".
    """

    def __init__(self, cluster: Cluster, before: Callable[[str, Kind, ObjectKey], None]) -> None:
        self._server, self._before = backend_of(cluster.api), before
        self.writes: list[tuple[str, str, str]] = []
        self.admit: Callable[[dict[str, Any]], object] = lambda manifest: None  # a mutating webhook for creations

    def __getattr__(self, name: str) -> Any:
        return getattr(self._server, name)

    def call(self, request: Request, timeout: float | None) -> bytes:
        verb = "patch" if request.method == "PATCH" else request.method.lower()
        body = json.loads(request.body or b"{}")
        if "apply" in request.content_type and body["metadata"]["resourceVersion"] == "1":
            self.admit(body)
            verb, request = "create", replace(request, body=json.dumps(body).encode())
        self._before(verb, (request.info.api_version, request.info.kind), ObjectKey(request.namespace, request.name))
        if verb != "get":
            self.writes.append((verb, request.info.kind, request.name))
        return self._server.call(request, timeout)


class HandInformer:
    """A cache that moves when it is told to. Fits what the wiring asks of a shared informer.

    A reconcile does not wait until it shows the earlier writes, so that it gets to see caches of any age.
    """

    namespaces, transform = (), None

    def __init__(self, cluster: Cluster, kind: Kind, unserved: set[Kind], *, metadata_only: bool) -> None:
        self._source = cluster.api.resource(kind).list_watch(metadata_only=metadata_only, managed_fields=True)
        self._kind, self._unserved = kind, unserved
        self.indexer = Indexer()
        self.lister = Lister(self.indexer)
        self.add_index = self.indexer.add_index
        self.handlers: list[Callable[[Event], None]] = []
        self._on_gap: list[Callable[[], None]] = []
        self._version = ""
        self.relist()

    def is_current(self, *arguments: Any) -> bool:
        return True

    has_synced = has_listed_since = wait_for = wait_for_deletion = is_current

    def status(self) -> Any:
        failure = FailureKind.NOT_FOUND.value if self._kind in self._unserved else ""
        return SimpleNamespace(sources=[SimpleNamespace(failure=failure)], unreadable=0)

    def add_event_handler(self, *, on_event: Callable[[Event], None], on_gap: Callable[[], None]) -> Any:
        self.handlers.append(on_event)
        self._on_gap.append(on_gap)
        for obj in self.indexer.list():
            on_event(Event(EventType.ADD, None, obj, Reason.INITIAL))
        return SimpleNamespace(remove=lambda: None)

    def relist(self) -> None:
        """A new list and watch: what happened in between shows as differences only."""
        listing = self._source.list()
        self._version = listing.resource_version
        fresh = {obj.key: obj for obj in listing.items}
        held = {key: self.indexer.get(key) for key in self.indexer.keys()}  # noqa: SIM118 - not a dict
        self.indexer.replace(fresh.values())
        for key in held.keys() | fresh.keys():
            old, new = held.get(key), fresh.get(key)
            if old is None or new is None or old != new:
                self._tell(old, new, Reason.RELIST)
        for on_gap in self._on_gap:
            on_gap()

    def pull(self, limit: int | None = None) -> bool:
        """Deliver the next events of the watch. True if there were any."""
        try:
            with self._source.watch(resource_version=self._version, timeout_seconds=1, allow_bookmarks=False) as watch:
                events = list(watch)
        except ExpiredError:
            self.relist()
            return True
        events = events if limit is None else events[:limit]
        for event in events:
            self._version = event.object.resource_version
            if event.type == "DELETED":
                self.indexer.delete(event.object)
                self._tell(event.object, None, Reason.WATCH)
            elif event.type != "BOOKMARK":
                old = self.indexer.get(event.object.key)
                self.indexer.add(event.object)
                self._tell(old, event.object, Reason.WATCH)
        return bool(events)

    def _tell(self, old: Object | None, new: Object | None, reason: Reason) -> None:
        type = EventType.DELETE if new is None else EventType.ADD if old is None else EventType.UPDATE
        for handler in self.handlers:
            handler(Event(type, old, new, reason))


class Factory:
    """Fits what the wiring asks of a factory of informers."""

    def __init__(self, cluster: Cluster, unserved: set[Kind]) -> None:
        self._cluster, self._unserved = cluster, unserved
        self.all: dict[tuple[Kind, bool], HandInformer] = {}

    def informer(self, kind: Kind, *, metadata_only: bool = False, **options: Any) -> HandInformer:
        key = (kind, metadata_only)
        if key not in self.all:
            self.all[key] = HandInformer(self._cluster, kind, self._unserved, metadata_only=metadata_only)
        return self.all[key]


class Crash(BaseException):
    """The manager's process is killed where it stands."""


class HandManager:
    """A manager whose caches and reconciles are moved by hand.

    `queue` holds the time at which each key is due. Running a key that is not due yet moves the clock to that time.
    """

    def __init__(
        self, cluster: Cluster, setups: Sequence[Callable[..., Any]], *, recorder: Any, sink: Any = None
    ) -> None:
        self.cluster, self._setups, self._recorder, self._sink = cluster, setups, recorder, sink
        self.client = Connection(cluster, self._wait_for_turn)
        self.errors: list[Exception] = []
        self.reconciles = 0
        self.running: Turn | None = None
        self.fail_next: InformersError | None = None
        self.fault: Callable[[str, Kind, ObjectKey], InformersError | None] = lambda verb, kind, key: None
        self.clock = FakeClock()
        self.unserved: set[Kind] = set()
        self.restart()

    def restart(self) -> None:
        """A new process: nothing is remembered."""
        self.kill()
        self.informers = Factory(self.cluster, self.unserved)
        self.queue: dict[tuple[str, ObjectKey], float] = {}
        client = Client(cast(Any, self.client), compress=False)
        with mock.patch.multiple(
            "pysedna.controller.manager.manager",
            SharedInformerFactory=lambda *_, **__: self.informers,
            WorkQueue=lambda name, **_: self._queue_of(name),
        ):
            manager: Any = Manager(client, name="test", http=None, clock=self.clock)
            manager.recorder = lambda component: self._recorder
            for setup in self._setups:
                setup(manager, options=JobOptions(), sink=self._sink)
        self._reconcilers: dict[str, Callable[[ObjectKey], object]] = {}
        self._workers = ExitStack()
        for controller in manager.controllers():
            self._reconcilers[controller.name] = self._workers.enter_context(Driver(controller).stepping())

    def _queue_of(self, name: str) -> Any:
        """Fits what a controller asks of its queue. A key that has failed is due at once."""

        def add(key: ObjectKey, delay: float = 0.0, priority: int | None = None) -> None:
            self._add(name, key, delay)

        return SimpleNamespace(add=add, add_after=add, add_rate_limited=add, forget=id, priority=lambda key: 0)

    def _add(self, name: str, key: ObjectKey, delay: float) -> None:
        """Queue a key. As in a `WorkQueue`, the earlier time counts."""
        self.queue[name, key] = min(self.queue.get((name, key), math.inf), self.clock.now() + delay)

    # Steps

    def pull(self, kind: Kind, limit: int | None = None) -> bool:
        return sum(cache.pull(limit) for (found, _), cache in self.informers.all.items() if found == kind) > 0

    def pull_all(self) -> bool:
        return sum(cache.pull() for cache in self.informers.all.values()) > 0

    def relist(self, kind: Kind) -> None:
        for (found, _), cache in self.informers.all.items():
            if found == kind:
                cache.relist()

    def begin(self, index: int = 0) -> bool:
        """Take a key and run its reconcile up to its first API call. False if there is nothing to do, or one runs."""
        if self.running is not None or not self.queue:
            return False
        name, key = list(self.queue)[index % len(self.queue)]
        self.clock.advance(max(0.0, self.queue.pop((name, key)) - self.clock.now()))
        self.running = Turn(lambda: self._reconcile(name, key))
        self.running.begin()
        self._after_step()
        return True

    def step(self) -> bool:
        """Let the running reconcile make its next API call. False if none runs."""
        if self.running is None:
            return False
        self.running.step()
        self._after_step()
        return True

    def drain(self) -> bool:
        """Run the running reconcile and then each queued one once, to its end. True if there were any."""
        done = self.step()
        for _ in range(len(self.queue) + 1):
            while self.step():
                done = True
            done = self.begin() or done
        while self.step():
            pass
        return done

    def run_due(self) -> bool:
        """Run each key that is due now once, to its end. True if there were any."""
        due = [item for item, time in self.queue.items() if time <= self.clock.now()]
        for item in due:
            self.begin(list(self.queue).index(item))
            while self.step():
                pass
        return bool(due)

    def kill(self) -> None:
        if getattr(self, "running", None) is not None:
            assert self.running is not None
            self.running.kill()
        self.running = None

    def _after_step(self) -> None:
        if self.running is not None and self.running.done:
            self.running = None

    def _wait_for_turn(self, verb: str, kind: Kind, key: ObjectKey) -> None:
        if self.running is not None:
            self.running.pause()
        if self.fail_next is not None and verb != "get":
            error, self.fail_next = self.fail_next, None
            raise error
        fault = self.fault(verb, kind, key)
        if fault is not None:
            raise fault

    def _reconcile(self, name: str, key: ObjectKey) -> None:
        self.reconciles += 1
        outcome = self._reconcilers[name](key)
        if isinstance(outcome, Exception) and not isinstance(outcome, Cancelled):
            self.errors.append(outcome)


class Turn:
    """Runs a function on a thread of its own that moves only while it is this one's turn: nothing runs at once."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._function = function
        self._mine, self._yours = threading.Semaphore(0), threading.Semaphore(0)
        self._killed = False
        self.done = False
        self.failure: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="turn", daemon=True)

    def begin(self) -> None:
        """Run the function up to its first `pause`."""
        self._thread.start()
        self._wait()

    def step(self) -> None:
        self._mine.release()
        self._wait()

    def pause(self) -> None:
        """Called by the function: give the turn back and wait for the next one."""
        self._yours.release()
        self._mine.acquire()
        if self._killed:
            raise Crash

    def kill(self) -> None:
        self._killed = True
        if not self.done:
            self.step()

    def _wait(self) -> None:
        assert self._yours.acquire(timeout=TIMEOUT), "the function neither paused nor ended"
        if self.done:
            self._thread.join()
            if self.failure is not None:
                raise self.failure

    def _run(self) -> None:
        try:
            self._function()
        except Crash:
            pass
        except BaseException as error:  # noqa: BLE001 - raised again where the step was taken
            self.failure = error
        self.done = True
        self._yours.release()


def settle(cluster: Cluster, *managers: HandManager, kubelets: bool = True) -> None:
    """Let everything happen that is due, until nothing is. Raises if the world does not converge."""
    for _ in range(100):
        moved = [cluster.collect(), cluster.run_deployments(), kubelets and cluster.run_kubelets()]
        for manager in managers:
            moved += [manager.pull_all(), manager.drain()]
        if not any(moved):
            return
    raise AssertionError("the world does not converge")


def pass_time(cluster: Cluster, manager: HandManager, seconds: float) -> None:
    """Let everything happen that is due in the next `seconds` of the manager's clock."""
    end = manager.clock.now() + seconds
    for _ in range(1000):
        moved = [cluster.collect(), cluster.run_deployments(), cluster.run_kubelets()]
        moved += [manager.pull_all(), manager.run_due()]
        if any(moved):
            continue
        now = manager.clock.now()
        if now >= end:
            return
        manager.clock.advance(min([end, *manager.queue.values()]) - now)
    raise AssertionError(f"something happens without end at {manager.clock.now()} s")
