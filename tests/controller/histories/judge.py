"""`Judge`: compares the cluster with what the guide on reconcilers promises once the faults have stopped."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from informers import Object
from informers.objects.views import Json
from tests.controller.histories.apps import Operator, is_working
from tests.controller.histories.replicas import Deployment
from tests.controller.histories.user import User
from tests.controller.histories.witness import Witness
from tests.controller.histories.world import CONTROLLER_LABEL, World, condition, describe, owner_uid


@dataclass(frozen=True, slots=True)
class Judge:
    """Each finding starts with its sort, followed by a colon."""

    world: World
    operator: Operator
    deployment: Deployment
    user: User
    witness: Witness
    kept: set[str] = field(default_factory=set)
    """The uids of the children that the operator has rightly kept, because it could not tell what the user wanted."""

    def findings(self) -> list[str]:
        """Return what is wrong now."""
        apps = {app.uid: app for app in self.world.apps.iterate(namespace=self.world.near)}
        children = {child.name: child for child in self.world.list(*self.world.child_kinds)}
        found = [f"bucket leaked: {role} of {uid[:8]}" for role, uid in self.operator.buckets.copy() if uid not in apps]
        for app in apps.values():
            if app.deletion_timestamp is None:
                found += [*self._children(app, children), *self._status(app, children), *self._buckets(app)]
            else:
                found.append(f"deletion stuck: {describe(app)} has the finalizers {app.finalizers}")
        for child in children.values():
            if owner_uid(child) not in apps and not self._may_outlive_owner(child):
                found.append(f"child leaked: {describe(child)} of {owner_uid(child)[:8]}")
        return found

    def _children(self, app: Object, children: Mapping[str, Object]) -> Iterator[str]:
        # A broken database holds back the second stage, and with it the pruning.
        is_held_back = _is_broken(children.get(f"{app.name}-database"))
        desired = {
            manifest["metadata"]["name"]: manifest
            for role in self.operator.roles
            for stage in self.operator.desired(role, app)[: 1 if is_held_back else None]
            for manifest in stage
        }
        for name, manifest in desired.items():
            if manifest["kind"] == "Job":
                yield from self._job(manifest, children.get(name))
            elif name in children:
                yield from _compare(children[name], manifest, app)
            else:
                yield f"child missing: {name} of {describe(app)}"
        for name, child in children.items():
            is_prunable = owner_uid(child) == app.uid and CONTROLLER_LABEL in child.labels and child.kind != "Secret"
            if is_prunable and name not in desired and not is_held_back:
                yield f"child not pruned: {describe(child)}"

    def _job(self, manifest: Json, job: Object | None) -> Iterator[str]:
        name, image = manifest["metadata"]["name"], manifest["spec"]["template"]["spec"]["containers"][0]["image"]
        if not self.witness.has_completed(name, image):
            yield f"Job has not run: {name} with {image}"
        elif job is not None:
            yield f"Job outlives its TTL: {describe(job)}"

    def _status(self, app: Object, children: Mapping[str, Object]) -> Iterator[str]:
        status, ready = app.to_dict().get("status", {}), condition(app, "Ready")
        is_broken = any(_is_broken(children.get(f"{app.name}-{part}")) for part in ("database", "sidecar"))
        expected = ("False", "ChildNotReady") if is_broken else ("True", "ChildrenReady")
        if (ready.get("status"), ready.get("reason")) != expected:
            yield f"Ready wrong: {describe(app)} should have {expected}, but has {ready}"
        elif {status.get("observedGeneration"), ready.get("observedGeneration")} != {app.generation}:
            yield f"observedGeneration stale: {describe(app)} has the generation {app.generation} and {status}"
        values = {status.get(f"{role}Value") for role in self.operator.roles}
        if values != {app["spec"]["value"]} or status.get("echo", "") != status.get("note", ""):
            yield f"status field stale: {describe(app)} has the value {app['spec']['value']} and {status}"
        note = self.user.notes.get(app.uid, "")
        if {status.get("note", ""), condition(app, "Audited").get("message", "")} != {note}:
            yield f"status of the user lost: {describe(app)} should have the note {note!r}, but has {status}"

    def _buckets(self, app: Object) -> Iterator[str]:
        roles = self.operator.roles if self.world.scenario.finalizes else ()
        if any((role, app.uid) not in self.operator.buckets for role in roles):
            yield f"bucket missing: {describe(app)}"
        if len(app.finalizers) < len(roles):
            yield f"finalizer missing: {describe(app)} has {app.finalizers}"

    def _may_outlive_owner(self, child: Object) -> bool:
        user, owner = self.user, owner_uid(child)
        if child.owner_references:
            return False  # the garbage collector has yet to delete it
        if owner not in user.cascaded or user.restored.get(child.uid) == owner:
            return True
        if CONTROLLER_LABEL not in child.labels or child.uid in user.unreferenced:
            return True
        if self._was_taken_back_too_late(child):
            return True
        # Only the process that sent a creation knows that it may still land after the owner is gone.
        network = self.deployment.network
        if (creator := network.created_late.get(child.uid)) is not None:
            has_ended = any(replica.name == creator for replica in self.deployment.ended)
            if has_ended or network.finalized_by.get(owner, creator) != creator:
                return True
            if self._is_in_doubt(child):  # the child may have landed after the warning about the kept children
                return True
        if child.uid not in self.kept and self._is_in_doubt(child) and self._has_warned(child):
            self.kept.add(child.uid)
        return child.uid in self.kept

    def _was_taken_back_too_late(self, child: Object) -> bool:
        """Whether a write that had timed out gave a restored child to an App whose deletion had begun by then.

        The operator may have finalized the App while the child was not yet its own, and never deletes such a child.
        """
        deleted, network = self.user.deletions.get(owner_uid(child)), self.deployment.network
        is_late = child.uid in self.user.restored and (child.uid, child.resource_version) in network.changed_late
        return is_late and deleted is not None and int(child.resource_version) > int(deleted.resource_version)

    def _is_in_doubt(self, child: Object) -> bool:
        """Whether the operator had a reason not to know that the deletion of this child's App cascades."""
        if (deleted := self.user.deletions.get(owner := owner_uid(child))) is None:
            return False
        # A child without its owner reference looks as if a request had orphaned it.
        is_tampered, is_missed = owner in self.user.tampered, not self.deployment.has_seen(deleted.resource_version)
        if _has_marker(deleted, child):
            # A foreground deletion takes the marker along, which looks like a marker that was deleted by hand.
            return is_tampered and is_missed and "foregroundDeletion" in deleted.finalizers
        return is_tampered or is_missed

    def _has_warned(self, child: Object) -> bool:
        """Whether the log and an event name `child` as kept. A process that is killed may lose its last events."""
        if not any("ChildrenKept" in line and str(child.key) in line for line in self.world.warnings):
            return False
        selector = f"involvedObject.uid={owner_uid(child)},reason=ChildrenKept"
        events = self.world.client.resource("v1", "Event").iterate(namespace=self.world.near, field_selector=selector)
        return any(str(child.key) in event["message"] for event in events) or any(
            replica.is_killed for replica in self.deployment.ended
        )


def _compare(child: Object, manifest: Json, app: Object) -> Iterator[str]:
    references = [app.uid] if child.namespace == app.namespace else []
    if owner_uid(child) != app.uid or CONTROLLER_LABEL not in child.labels:
        yield f"child not marked: {describe(child)} of {describe(app)}"
    elif [reference.uid for reference in child.owner_references] != references:
        yield f"owner reference wrong: {describe(child)} of {describe(app)}"
    elif not references and not app.finalizers:
        yield f"finalizer missing: {describe(app)} has {describe(child)} in another namespace"
    elif not references and not _has_marker(app, child):
        yield f"marker missing: {describe(app)} has {describe(child)} in another namespace"
    for part in ("data", "spec"):
        if part in manifest and (stored := child.to_dict().get(part)) != manifest[part]:
            yield f"child wrong: {describe(child)} should have {manifest[part]}, but has {stored}"


def _has_marker(app: Object, child: Object) -> bool:
    """Whether `app` confirms a deletion marker of the reconciler that has written `child`."""
    return app.annotations.get(f"marker.pysedna.io/{child.annotations.get(CONTROLLER_LABEL)}", "").startswith(app.uid)


def _is_broken(part: Object | None) -> bool:
    return part is not None and not is_working(part)
