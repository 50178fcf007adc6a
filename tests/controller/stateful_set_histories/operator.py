"""The operator under test: a Database has one StatefulSet. `Operator` runs the operator, kills it, and previews it."""

import json
from http import HTTPStatus
from typing import Any

import msgspec

from informers import Client
from informers.objects.views import Json
from pysedna import Context, CustomResource, Manager, Owns, Status
from pysedna.controller.diff.dry_run import DryRun
from pysedna.controller.diff.report import Preview
from pysedna.controller.diff.runner import Runner
from tests.controller.histories.proxy import Proxy, Request, Response
from tests.controller.stateful_set_histories.world import DATABASE, STATEFUL_SET, World
from tests.support.managers import RunningManager
from workqueue import ItemExponentialFailureRateLimiter


class DatabaseSpec(msgspec.Struct, frozen=True):
    # These become mutable fields of the StatefulSet.
    image: str
    replicas: int
    partition: int
    when_deleted: str
    when_scaled: str
    min_ready_seconds: int
    # These become immutable fields.
    gibibytes: int
    volumes: tuple[str, ...]
    pod_management_policy: str
    service_name: str
    track: str  # a label in the selector


class Database(CustomResource):
    api_version = DATABASE[0]
    spec: DatabaseSpec
    status: Status


def desired_spec(world: World, spec: DatabaseSpec) -> Json:
    """Return the spec of the StatefulSet, without replicas if an autoscaler sets them."""
    labels = world.labels | {"track": spec.track}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": f"{spec.gibibytes}Gi"}}}
    result: Json = {
        "selector": {"matchLabels": labels},
        "serviceName": spec.service_name,
        "podManagementPolicy": spec.pod_management_policy,
        "minReadySeconds": spec.min_ready_seconds,
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": spec.when_deleted, "whenScaled": spec.when_scaled},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": spec.image}]}},
        "volumeClaimTemplates": [{"metadata": {"name": name}, "spec": claim} for name in spec.volumes],
    }
    if world.scenario.replicas == "desired":
        result["replicas"] = spec.replicas
    if world.scenario.partition_by == "manifest":
        result["updateStrategy"] = {"type": "RollingUpdate", "rollingUpdate": {"partition": spec.partition}}
    return result


def _manager(world: World, client: Client) -> Manager:
    def reconcile(database: Any, context: Context) -> None:
        spec = desired_spec(world, database.spec)
        if world.scenario.replicas == "copied":
            existing = context.children(STATEFUL_SET)
            spec["replicas"] = existing[0]["spec"]["replicas"] if existing else 1
        metadata = {"labels": world.labels}
        context.apply_children([{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}])

    manager = Manager(client, name="databases", namespaces=[world.namespace], http=None)
    owns = [Owns(STATEFUL_SET, replace=world.scenario.replaces)]
    manager.reconciler(Database, reconcile, owns=owns, rate_limiter=ItemExponentialFailureRateLimiter(0.05, 1.0))
    return manager


class _Process:
    """Stands for one process of the operator: a manager behind a proxy, which lets nothing through after a kill."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.is_killed = False
        self.writes_until_kill: int | None = None
        self._proxy = Proxy(world.kubeconfig, self._carry, lambda plural, line: None)
        self.manager = _manager(world, Client.from_url(self._proxy.url))
        world.log("operator", "starts")
        self._running = RunningManager(self.manager)

    def close(self) -> None:
        if (error := self._running.stop()) is not None and not self.is_killed:
            self._world.report(f"the operator has failed: {error!r}")
        self.manager.client.close()
        self._proxy.close()

    def _carry(self, request: Request) -> Response | None:
        if self.is_killed:
            return None
        response = request.forward()
        if request.command == "GET" or request.target[0] == "events" or "dryRun" in request.path:
            return response
        outcome = json.loads(response.body)["message"] if response.code >= HTTPStatus.BAD_REQUEST else ""
        what = f"{request.command} {'/'.join(request.target)} {request.body.decode()}"
        self._world.log("operator", f"{what} -> {response.code} {outcome}")
        if self.writes_until_kill is not None:
            self.writes_until_kill -= 1
            if self.writes_until_kill <= 0:
                self._world.log("operator", "is killed")
                self._world.counts["kills"] += 1
                self.is_killed = True
        return response


class Operator:
    """Keeps one process of the operator running in the current namespace, from `start` until `stop`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._process: _Process | None = None

    def start(self) -> None:
        self._process = _Process(self._world)

    def stop(self) -> None:
        if self._process is not None:
            self._process.close()
            self._process = None

    def kill_after(self, writes: int | None) -> None:
        """Kill the process right after this number of further writes. None cancels that."""
        assert self._process is not None
        self._process.writes_until_kill = writes

    def restart_if_killed(self) -> bool:
        """Return whether the process was killed."""
        if self._process is None or not self._process.is_killed:
            return False
        self.stop()
        self.start()
        return True

    def is_idle(self) -> bool:
        assert self._process is not None
        (status,) = [controller.status() for controller in self._process.manager.controllers()]
        return not (status.queue.ready or status.queue.processing)

    def preview(self) -> Preview:
        """Return what ``pysedna diff`` shows for the Database. The command's guard would restrict this process."""
        dry_run = DryRun()
        runner = Runner(_manager(self._world, self._world.client.wrap(dry_run.wrap)), dry_run, lifespans=False)
        with runner.targets() as (target,):
            return runner.preview(target)
