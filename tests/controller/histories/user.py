"""`User`: creates, edits and deletes Apps and their children, and remembers what the judge has to allow for."""

import random
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress

from informers import AlreadyExistsError, ConflictError, NotFoundError, Object
from informers.objects.views import Json
from tests.controller.histories.world import (
    CONFIG_MAP,
    CONTROLLER_LABEL,
    JOB,
    SECRET,
    Kind,
    World,
    condition,
    describe,
    owner_uid,
)

_APPS = ("a", "b", "c")
_NOW = "2026-01-02T03:04:05Z"
_COMPLETE = {
    "startTime": _NOW,
    "completionTime": _NOW,
    "succeeded": 1,
    "conditions": [
        {"type": name, "status": "True", "lastTransitionTime": _NOW} for name in ("SuccessCriteriaMet", "Complete")
    ],
}


class User:
    """Each operation of a scenario is a method that takes an App. The sets hold uids.

    :param before_deletion: called before most deletions of an App. Missed events do the most harm then
    """

    def __init__(self, world: World, *, before_deletion: Callable[[], None]) -> None:
        self._before_deletion = before_deletion
        self._world, self._scenario, self._apps = world, world.scenario, world.apps
        self._dice = random.Random(f"user {world.scenario.seed}")
        self._backups: dict[str, Sequence[Object]] = {}  # by the name of an App
        self._migration = 0
        self.operations = 0
        self.cascaded: set[str] = set()
        """The Apps that were deleted with their children."""
        self.orphaned: set[str] = set()
        """The Apps that were deleted without them."""
        self.deletions: dict[str, Object] = {}
        """For each App that a finalizer has held, the version that the delete request produced."""
        self.ready_overwrites: Counter[str] = Counter()
        """How often the Ready condition of each App was replaced."""
        self.tampered: set[str] = set()
        """The Apps of which a child lost its owner reference by an edit."""
        self.unreferenced: set[str] = set()
        """Those children."""
        self.restored: dict[str, str] = {}
        """The children that came from a backup, each with the App that it had then."""
        self.swept: set[str] = set()
        """The children that were left in the end, and were deleted by hand."""
        self.notes: dict[str, str] = {}
        """The last note in the status of each App."""

    def act(self) -> None:
        """Do something to one of the Apps, or create it if it does not exist."""
        name, operation = self._dice.choice(_APPS), self._dice.choice(self._scenario.operations)
        with suppress(NotFoundError, ConflictError):  # the operator or the garbage collector was faster
            if (app := self._world.find_app(name)) is not None:
                self._log(f"{operation}: {describe(app)}")
                getattr(self, operation)(app)
            elif name in self._backups:
                self._restore(self._backups.pop(name))
            else:
                self._create(name)
            self.operations += 1

    def delete_all_apps(self) -> None:
        for app in self._apps.iterate(namespace=self._world.near):
            with suppress(NotFoundError):
                self._delete(app, self._dice.choice(("Background", "Foreground")))

    def complete_all_jobs(self) -> None:
        for job in self._world.list(JOB) if self._scenario.has_job else ():
            self._complete(job)

    def sweep(self) -> None:
        """Delete whatever is left, without waiting for the operator."""
        for app in self._apps.iterate(namespace=self._world.near):
            self.cascaded.add(app.uid)
            with suppress(NotFoundError):
                self._apps.patch(app.key, {"metadata": {"finalizers": None}})
                self._apps.delete(app.key)
        for child in self._world.list(*self._world.child_kinds):
            self.swept.add(child.uid)
            with suppress(NotFoundError):
                self._world.client.resource(child.api_version, child.kind).delete(child.key, propagation="Background")

    # Operations on an App

    def change_spec(self, app: Object) -> None:
        self._set_spec(app, self._new_spec(app["spec"]["migration"]))

    def change_and_revert(self, app: Object) -> None:
        before = app.to_dict()["spec"]
        self._set_spec(app, self._new_spec(0) | {"migration": before["migration"]})
        self._set_spec(app, before)

    def annotate(self, app: Object) -> None:
        self._apps.patch(app.key, {"metadata": {"annotations": {"touched": str(self.operations)}}})

    def write_status(self, app: Object) -> None:
        note = str(self.operations)
        status = {
            "note": note,
            "conditions": [{"type": "Audited", "status": "True", "reason": "Seen", "message": note}],
        }
        metadata = {"name": app.name, "namespace": app.namespace, "uid": app.uid}
        if app.deletion_timestamp is None:
            self._apps.apply({"metadata": metadata, "status": status}, field_manager="user", subresource="status")
            self.notes[app.uid] = note

    def overwrite_ready(self, app: Object) -> None:
        if ready := condition(app, "Ready"):
            others = [each for each in app.to_dict()["status"]["conditions"] if each["type"] != "Ready"]
            wrong = ready | {"status": "False", "reason": "Overwritten"}
            patch = {"metadata": {"resourceVersion": app.resource_version}, "status": {"conditions": [*others, wrong]}}
            self._apps.patch(app.key, patch, subresource="status")
            self.ready_overwrites[app.uid] += 1

    def delete(self, app: Object) -> None:
        self._delete(app, self._dice.choice(("Background", "Foreground")))

    def orphan(self, app: Object) -> None:
        if condition(app, "Ready") or self._dice.random() < 0.2:  # most should get as far as having children
            self._delete(app, "Orphan")

    def lose_and_restore(self, app: Object) -> None:
        """Back up an App and its Secrets, and delete it. They are restored when its name comes up again."""
        if app.deletion_timestamp is None:
            children = [secret for secret in self._world.list(SECRET) if owner_uid(secret) == app.uid]
            self._backups[app.name] = [*children, app]
            self._delete(app, "Background")

    # Operations on a child

    def delete_child(self, app: Object) -> None:
        kind, key = self._pick_child(app)
        self._world.client.resource(kind).delete(key)

    def edit_child(self, app: Object) -> None:
        kind, key = self._pick_child(app)
        self._world.client.resource(kind).patch(key, {"data" if kind == CONFIG_MAP else "spec": {"value": "edited"}})

    def remove_label(self, app: Object) -> None:
        kind, key = self._pick_child(app)
        self._world.client.resource(kind).patch(key, {"metadata": {"labels": {CONTROLLER_LABEL: None}}})

    def remove_reference(self, app: Object) -> None:
        kind, key = self._pick_child(app)
        child = self._world.client.resource(kind).patch(key, {"metadata": {"ownerReferences": None}})
        if child.namespace == app.namespace:
            self.tampered.add(owner_uid(child))
            self.unreferenced.add(child.uid)

    def break_or_repair_part(self, app: Object) -> None:
        suffix = self._dice.choice(("database", "sidecar")) if self._scenario.has_sidecar else "database"
        status = {"broken": self._dice.random() < 0.4}
        self._log(f"  {app.name}-{suffix}: {status}")
        parts = self._world.client.resource(self._world.part)
        parts.patch(f"{app.key}-{suffix}", {"status": status}, subresource="status")

    def complete_job(self, app: Object) -> None:
        self._complete(self._world.client.resource(JOB).get(f"{app.key}-migration"))

    def _complete(self, job: Object) -> None:
        """Stand in for the Job controller, which would need nodes."""
        if not condition(job, "Complete"):
            self._log(f"  completes {describe(job)}")
            patch = {"metadata": {"resourceVersion": job.resource_version}, "status": _COMPLETE}
            with suppress(NotFoundError, ConflictError):
                self._world.client.resource(JOB).patch(job.key, patch, subresource="status")

    def _create(self, name: str) -> None:
        world = self._world
        if self._scenario.adopts and self._dice.random() < 0.7:
            self._create_child(world.manifest(CONFIG_MAP, f"{name}-config", data={"value": "old"}))
            self._create_child(world.manifest(SECRET, f"{name}-password", stringData={"password": "old"}))
        spec = self._new_spec(0)
        app = self._apps.create({"metadata": {"name": name, "namespace": world.near}, "spec": spec})
        self._log(f"creates {describe(app)}: {spec}")

    def _restore(self, backup: Sequence[Object]) -> None:
        """Follow the guide: the children first, and without their owner references."""
        *children, app = backup
        for saved in children:
            if (child := self._create_child(_as_new(saved))) is not None:
                self.restored[child.uid] = app.uid
        self._log(f"restores {describe(app)} as {describe(self._apps.create(_as_new(app)))}")

    def _create_child(self, manifest: Json) -> Object | None:
        try:
            child = self._world.client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)
        except AlreadyExistsError:
            return None
        self._log(f"creates {describe(child)}")
        return child

    def _delete(self, app: Object, propagation: str) -> None:
        """Delete an App unless that has begun: a second request could change the kind of the deletion."""
        if app.deletion_timestamp is None and self._dice.random() < 0.6:
            self._before_deletion()
        while app.deletion_timestamp is None:
            self._log(f"  deletes {describe(app)}: {propagation}")
            (self.orphaned if propagation == "Orphan" else self.cascaded).add(app.uid)
            try:
                # Without the precondition, the API server overlooks a finalizer that is added during this request.
                left = self._apps.delete(app.key, propagation=propagation, resource_version=app.resource_version)
            except ConflictError:
                app = self._apps.get(app.key)
            else:
                if left is not None and left.deletion_timestamp is not None:
                    self.deletions[app.uid] = left
                return

    def _new_spec(self, migration: int) -> Json:
        dice = self._dice
        if dice.random() < 0.3:
            migration = self._migration = self._migration + 1
        extras = [name for name in ("x", "y") if dice.random() < 0.5]
        far = self._scenario.has_far_children and dice.random() < 0.7
        return {"value": dice.randrange(3), "extras": extras, "far": far, "migration": migration}

    def _set_spec(self, app: Object, spec: Json) -> None:
        self._log(f"  generation {self._apps.patch(app.key, {'spec': spec}).generation}: {spec}")

    def _pick_child(self, app: Object) -> tuple[Kind, str]:
        """Return any child but a Secret or a Job, so that the user is never the reason why one of those is gone."""
        suffix = self._dice.choice(("config", "x", "y", "far-config", "database"))
        namespace = self._world.far if suffix == "far-config" else self._world.near
        self._log(f"  {app.name}-{suffix}")
        return self._world.part if suffix == "database" else CONFIG_MAP, f"{namespace}/{app.name}-{suffix}"

    def _log(self, text: str) -> None:
        self._world.log("user", text)


def _as_new(saved: Object) -> Json:
    manifest = saved.to_dict()
    dropped = ("uid", "resourceVersion", "ownerReferences")
    return manifest | {"metadata": {name: value for name, value in manifest["metadata"].items() if name not in dropped}}
