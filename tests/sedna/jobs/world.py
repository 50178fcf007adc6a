"""A cluster and its managers without threads, time or HTTP: every step is taken by the test.

`Cluster` is a `FakeClient` with the garbage collector, the Deployment controller and the kubelet of the embedded
cluster, each of which runs when the test says so. As in the embedded cluster, a Deployment owns its pods directly.

`HandManager` runs the production controllers over the production informers. Events are delivered when the test says so,
watches can be lost, and managers take turns between any two API calls.
"""

import json
import math
import threading
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import Any, cast
from unittest import mock

import msgspec

from informers import Client, Object, ObjectKey, ResourceInfo, SharedInformerFactory
from informers.errors import InformersError, KindNotFoundError
from informers.objects import rfc3339
from informers.rest.request import Request
from pysedna.controller import Cancelled, Manager
from pysedna.controller.driver import Driver
from pysedna.sedna.api import crds
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.reconcile.batching import BATCH_PERIOD
from pysedna.testing import FakeClient
from pysedna.testing.apiserver import workloads
from pysedna.testing.apiserver.garbage.collector import GarbageCollector
from pysedna.testing.apiserver.garbage.object_graph import ObjectGraph
from pysedna.testing.apiserver.store import Event
from pysedna.testing.cluster.nodes.pod_lifecycle import sync_pod
from pysedna.testing.cluster.nodes.simulated_nodes import HOST_IP
from pysedna.testing.convergence import process
from pysedna.testing.convergence.world import SimulatedClock
from pysedna.testing.fake.client import backend_of
from pysedna.testing.node_options import NodeOptions
from tests.support.waiting import TIMEOUT
from workqueue.testing import FakeClock

SEDNA = "sedna.io/v1alpha1"
FL, JI = (SEDNA, "FederatedLearningJob"), (SEDNA, "JointInferenceService")
MODEL, DATASET, SECRET = (SEDNA, "Model"), (SEDNA, "Dataset"), ("v1", "Secret")
POD, SERVICE, DEPLOYMENT = ("v1", "Pod"), ("v1", "Service"), ("apps/v1", "Deployment")
NAMESPACE = "ns"
POD_SPEC = {"containers": [{"name": "main", "image": "busybox:1"}]}
AUTOSCALER = ("autoscaling/v2", "HorizontalPodAutoscaler")
AT_ONCE = NodeOptions(start_seconds=0, stop_seconds=0)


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

type Kind = tuple[str, str]


def rolled_out(generation: int = 1) -> dict[str, Any]:
    """The status of a Deployment with one replica whose rollout has finished."""
    counts = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 1)
    progressing = {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"}
    conditions = [progressing, {"type": "Available", "status": "True"}]
    return {"observedGeneration": generation, **counts, "conditions": conditions}


class Cluster:
    """The server (`api`), and the rest of the cluster, one deliberate step at a time."""

    def __init__(self, *kinds: Kind, definitions: Sequence[Any] = DEFINITIONS, objects: Sequence[Any] = ()) -> None:
        self.time = 1.0e9  # Unix time of the API server and the kubelets
        self.offline: set[str] = set()  # the nodes whose pods `run_kubelets` neither starts nor stops
        self.api = FakeClient(*objects, kinds=[*definitions, *kinds], now=lambda: self.time)
        self.server = backend_of(self.api)
        self.versions: defaultdict[str, list[int]] = defaultdict(list)  # the resource version of each change, by kind
        self._lists: dict[Kind, tuple[int, bytes]] = {}
        graph = ObjectGraph(self.server.registry)
        self._collector = GarbageCollector(self.api, graph, FakeClock())
        self.server.listeners += [graph.on_commit, self._on_commit]

    def _on_commit(self, event: Event) -> None:
        self.versions[event.stored.object["kind"]].append(event.version)

    def all(self, kind: Kind) -> list[dict[str, Any]]:
        """Return copies of all objects of a kind. Most calls find no change, so the encoded list is kept."""
        changes = len(self.versions[kind[1]])
        if kind not in self._lists or self._lists[kind][0] != changes:
            self._lists[kind] = changes, msgspec.json.encode([obj.to_dict() for obj in self.api.stored(*kind)])
        return msgspec.json.decode(self._lists[kind][1])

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
        """Run the garbage collector until it has nothing left to do. True if anything was changed."""
        before = self.server.store.version
        self._collector.step()
        return self.server.store.version != before

    def run_deployments(self) -> bool:
        """Let the controller of each Deployment take one step. True if anything was changed."""
        before, pods = self.server.store.version, self.all(POD)
        for deployment in self.all(DEPLOYMENT):
            if "deletionTimestamp" not in deployment["metadata"]:
                for move in workloads.step(deployment, pods, rfc3339(self.time), nodes=()):
                    workloads.send(self.api, move)
        return self.server.store.version != before

    def run_kubelets(self, only: Callable[[str], bool] = lambda pod: True) -> bool:
        """Start the pending pods, and stop the pods that are being deleted. True if anything was changed.

        The status of a running pod is left to the test. There is no scheduler, so a pod without a node starts too.

        :param only: selects pods by their names
        """
        before = self.server.store.version
        for pod in self.all(POD):
            is_due = pod["status"]["phase"] == "Pending" or "deletionTimestamp" in pod["metadata"]
            if is_due and only(pod["metadata"]["name"]) and pod["spec"].get("nodeName") not in self.offline:
                self._sync(pod)
        return self.server.store.version != before

    def _sync(self, pod: dict[str, Any]) -> None:
        result = sync_pod(pod, self.time, AT_ONCE, timestamps={}, pod_ip="10.244.0.2", host_ip=HOST_IP)
        workloads.send(self.api, workloads.Move("report", pod, result.status))
        if result.remove:
            workloads.send(self.api, workloads.Move("remove", pod))


class Connection:
    """A reconcile's way to the server. `before(verb, kind, key)` runs ahead of each call; writes are kept in `writes`.

    A list counts as "get". An apply counts as "create" if the object must not exist yet, and otherwise as "patch".
    """

    def __init__(self, cluster: Cluster, before: Callable[[str, Kind, ObjectKey], None]) -> None:
        self._server, self._before = cluster.server, before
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
        elif verb == "post" and request.info.kind == "Pod":  # a dry run
            self.admit(body)
        self._before(verb, (request.info.api_version, request.info.kind), ObjectKey(request.namespace, request.name))
        if verb != "get":
            self.writes.append((verb, request.info.kind, request.name))
        return self._server.call(request, timeout)


class InformerConnection(process.Connection):
    """The informers' way to the server. Their requests take no turns and get no faults."""

    def __init__(self, cluster: Cluster, unserved: frozenset[Kind]) -> None:
        super().__init__(cluster.server, partial(cluster.server.call, timeout=None))
        self._unserved = unserved

    def resolve(self, api_version: str, *, kind: str = "", **options: Any) -> ResourceInfo:
        if (api_version, kind) in self._unserved:
            raise KindNotFoundError(f"the server does not serve {kind} in {api_version}")
        return self._server.resolve(api_version, kind=kind, **options)


class HandManager:
    """A manager whose caches and reconciles are moved by hand.

    `queue` holds the time at which each key is due. Running a key that is not due yet moves the clock to that time.
    As in production, a key is postponed while the caches do not show the writes of its last reconcile.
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
        self.unserved: set[Kind] = set()  # the kinds that the informers do not find after the next `restart`
        self.restart()

    def restart(self) -> None:
        """A new process: nothing is remembered."""
        self.kill()
        self._watches = InformerConnection(self.cluster, frozenset(self.unserved))
        self.informers = SharedInformerFactory(
            Client(cast(Any, self._watches), compress=False), clock=SimulatedClock(lambda seconds: None)
        )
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
        self._kinds = {cache.informer: cache.kind for each in manager.controllers() for cache in each.caches}
        for kind in dict.fromkeys(self._kinds[informer] for informer in self.informers.informers()):
            self._deliver(kind, self.cluster.server.store.version)

    def _queue_of(self, name: str) -> Any:
        """Fits what a controller asks of its queue. A key that has failed is due at once."""

        def add(key: ObjectKey, delay: float = 0.0, priority: int | None = None) -> None:
            self._add(name, key, delay)

        return SimpleNamespace(
            add=add, add_after=add, add_rate_limited=add, forget=id, priority=lambda _: 0, ready_since=lambda _: None
        )

    def _add(self, name: str, key: ObjectKey, delay: float) -> None:
        """Queue a key. As in a `WorkQueue`, the earlier time counts."""
        self.queue[name, key] = min(self.queue.get((name, key), math.inf), self.clock.now() + delay)

    # Steps

    def pull(self, kind: Kind, limit: int | None = None) -> bool:
        """Let the caches of a kind see the next `limit` changes, by default all. True if there were any."""
        if kind not in self._kinds.values():
            return False
        waiting = [version for version in self.cluster.versions[kind[1]] if version > self._watches.lag[kind[1]]]
        if waiting:
            is_limited = limit is not None and limit < len(waiting)
            self._deliver(kind, waiting[:limit][-1] if is_limited else self.cluster.server.store.version)
        return bool(waiting)

    def pull_all(self) -> bool:
        return sum(self.pull(kind) for kind in dict.fromkeys(self._kinds.values())) > 0

    def relist(self, kind: Kind) -> None:
        """Let the watches of a kind expire. Their informers list again, and see only the result of missed changes."""
        self._watches.expiries[kind[1]] += 1
        self._deliver(kind, self.cluster.server.store.version)

    def _deliver(self, kind: Kind, version: int) -> None:
        """Run the informers of a kind and their handlers, with the events up to a resource version."""
        self._watches.lag[kind[1]] = version
        for informer in (informer for informer, of in self._kinds.items() if of == kind):
            informer.step()
            status = informer.status()  # an informer only logs the exceptions of handlers and index functions
            assert not status.index_errors, status.last_index_error
            assert not any(handler.failed for handler in status.handlers), status.handlers

    def begin(self, index: int = 0) -> bool:
        """Take a key and run its reconcile up to its first API call. False if there is nothing to do, or one runs."""
        if self.running is not None or not self.queue:
            return False
        name, key = list(self.queue)[index % len(self.queue)]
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

    def run_due(self, within: float = 0.0) -> bool:
        """Run each key that is due now or `within` some seconds once, to its end. True if there were any."""
        while self.step():
            pass
        due = [item for item, time in self.queue.items() if time <= self.clock.now() + within]
        for item in due:
            with suppress(process.Crash):
                self._reconcile(*item)
        return bool(due)

    def run_next(self) -> bool:
        """Move the clock to the earliest key, and run the keys that are due then. True if there were any."""
        return bool(self.queue) and self.run_due(within=min(self.queue.values()) - self.clock.now() + 1e-9)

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
        self.clock.advance(max(0.0, self.queue.pop((name, key)) - self.clock.now()))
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
            raise process.Crash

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
        except process.Crash:
            pass
        except BaseException as error:  # noqa: BLE001 - raised again where the step was taken
            self.failure = error
        self.done = True
        self._yours.release()


def settle(cluster: Cluster, *managers: HandManager, kubelets: bool = True) -> None:
    """Let everything happen that is due, until nothing is. Raises if the world does not converge.

    The clock jumps to a reconcile that is further away than the batch period only when nothing else can happen, because
    a deadline would otherwise pass before the kubelets have had their turn. Without `kubelets`, the clock never jumps
    that far, because the manager would take the terminating pods for lost.
    """
    for turn in range(200):
        moved = [cluster.collect(), cluster.run_deployments(), kubelets and cluster.run_kubelets()]
        for manager in managers:
            if turn >= 100:  # two managers whose writes have failed report different errors until their backoffs end
                manager.clock.advance(0.1)
            moved += [manager.pull_all(), manager.run_due(within=BATCH_PERIOD)]
        if not any(moved) and not (kubelets and any(manager.run_next() for manager in managers)):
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
