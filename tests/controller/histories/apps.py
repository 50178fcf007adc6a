"""The operator under test: an App has children of several kinds, in two stages and two namespaces."""

import secrets
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

import msgspec

from informers import Object
from informers.objects.views import Json
from pysedna import Context, CustomResource, Manager, Owns, Status
from tests.controller.histories.world import CONFIG_MAP, JOB, SECRET, World
from workqueue import ItemExponentialFailureRateLimiter

type Stages = list[list[Json]]
type Applying = Callable[[str, Context], AbstractContextManager[None]]
"""Surrounds each call of `apply_children`. It gets a text that names the reconciler and the App."""


class AppSpec(msgspec.Struct):
    value: int
    extras: list[str]
    far: bool
    migration: int  # only grows; each value is a run of the Job


class AppStatus(Status):
    main_value: int = -1
    sidecar_value: int = -1
    note: str = ""  # written by the user
    echo: str = ""  # the operator's copy of the note


class PartStatus(msgspec.Struct):
    broken: bool = False


def custom_kinds(group: str) -> tuple[Any, Any]:
    """Return the classes App and Part for an API group. A Part is ready unless the user marks it as broken."""

    class App(CustomResource):
        api_version = f"{group}/v1"
        spec: AppSpec
        status: AppStatus

    class Part(CustomResource):
        api_version = f"{group}/v1"
        spec: dict[str, str]
        status: PartStatus

    return App, Part


def is_working(part: Any) -> bool:
    return not part.get("status", {}).get("broken")


class Operator:
    """The functions of the operator, which all replicas share."""

    def __init__(self, world: World) -> None:
        self._world, self._scenario = world, world.scenario
        self.buckets: set[tuple[str, str]] = set()
        """Stands for a service outside the cluster. Each reconciler has one bucket per App: (role, uid)."""
        self.roles = {"main": self._main_children}
        """For each reconciler, the function that returns the children of an App."""
        if self._scenario.has_sidecar:
            self.roles["sidecar"] = self._sidecar_children

    def desired(self, role: str, app: Object) -> Stages:
        return self.roles[role](app.name, msgspec.convert(app.to_dict()["spec"], AppSpec))

    def setup(self, manager: Manager, applying: Applying) -> None:
        world, scenario = self._world, self._scenario
        app_class, _ = custom_kinds(world.group)
        owns = [
            Owns(CONFIG_MAP, trusted_namespaces=world.far),
            Owns(SECRET, update=False, trusted_namespaces=world.far),
            Owns(world.part, ready=is_working),
        ]
        if scenario.has_job:
            owns.append(Owns(JOB, replace=True))
        for role in self.roles:
            manager.reconciler(
                app_class,
                self._reconcile_function(role, applying),
                finalize=self._finalize_function(role) if scenario.finalizes else None,
                name=f"{world.name}-{role}",
                owns=owns,
                adopt=scenario.adopts and role == "main",
                workers=3,
                rate_limiter=ItemExponentialFailureRateLimiter(0.02, 1.0),
            )

    def _main_children(self, name: str, spec: AppSpec) -> Stages:
        manifest, data = self._world.manifest, {"value": str(spec.value)}
        password = {"password": secrets.token_hex(8)}
        first = [
            manifest(CONFIG_MAP, f"{name}-config", data=data),
            manifest(SECRET, f"{name}-password", stringData=password),
            manifest(self._world.part, f"{name}-database", spec=data),
        ]
        second = [manifest(CONFIG_MAP, f"{name}-{extra}", data=data) for extra in spec.extras]
        if spec.far:
            second.append(manifest(CONFIG_MAP, f"{name}-far-config", far=True, data=data))
            second.append(manifest(SECRET, f"{name}-far-password", far=True, stringData=password))
        if self._scenario.has_job:
            pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": f"migrate:{spec.migration}"}]}
            job = {"ttlSecondsAfterFinished": 0, "template": {"spec": pod}}
            second.append(manifest(JOB, f"{name}-migration", spec=job))
        return [first, second]

    def _sidecar_children(self, name: str, spec: AppSpec) -> Stages:
        return [[self._world.manifest(self._world.part, f"{name}-sidecar", spec={"value": str(spec.value)})]]

    def _reconcile_function(self, role: str, applying: Applying) -> Callable[[Any, Context], Any]:
        def prepare(app: Any) -> Stages:
            if self._scenario.finalizes:
                self.buckets.add((role, app.metadata.uid))
            if role == "main":
                app.status.main_value, app.status.echo = app.spec.value, app.status.note
            else:
                app.status.sidecar_value = app.spec.value
            return self.roles[role](app.name, app.spec)

        def reconcile(app: Any, context: Context) -> None:
            stages = prepare(app)
            with applying(f"{role} of {app.metadata.name}", context):
                context.apply_children(*stages)

        async def reconcile_async(app: Any, context: Context) -> None:
            stages = prepare(app)
            with applying(f"{role} of {app.metadata.name}", context):
                await context.apply_children_async(*stages)

        return reconcile_async if self._scenario.is_async else reconcile

    def _finalize_function(self, role: str) -> Callable[[Any, Context], None]:
        return lambda app, context: self.buckets.discard((role, app.metadata.uid))
