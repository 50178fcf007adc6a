"""`TaskRules`: makes the cleanup of an owner wait for the tasks that `finalize` has created.

A *task* is a child that can stand for work that ends, such as a last backup: a Job, a Pod or a custom object. A cleanup
waits for no other kind, because a Deployment with a maintenance page, for example, may never become ready. Nor does it
wait for the tasks of `reconcile`, because a failed migration must not hold up a deletion.

So a task that `finalize` creates gets an annotation. A comparison of times would not work, because an opt-out has no
timestamp, and because the deletionTimestamp of a pod changes.

Such a task can outlast its cleanup, and a later cleanup must not take an old backup for its own. So the annotation
holds an id of the cleanup. An owner is deleted only once, so the id of a deletion is the owner's uid. Each opt-out gets
a new id, which an annotation of the owner holds until the cleanup ends or the owner opts in again.

A task with another id is hidden from `finalize`. If `finalize` desires a task with the same name, we delete the old
task first. If the old task must be kept, the cleanup waits for the user to delete it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from informers import Json, Object
from informers.objects import is_custom_group
from pysedna.controller.children.kinds.hooks import KindRules
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.result import Outcome
from pysedna.controller.children.model.tracking import OF_FINALIZE, ChildId
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.requests.owner import OwnerHandle
from pysedna.controller.children.rules import plan, retention
from pysedna.controller.children.rules.plan import Write
from pysedna.controller.children.rules.retention import Stored
from pysedna.controller.errors import OwnershipConflict
from pysedna.controller.loop.watching.caches import get_live


def is_task(group: str, kind: str) -> bool:
    """Return whether the children of a kind can be tasks."""
    return (group, kind) in (("batch", "Job"), ("", "Pod")) or is_custom_group(group)


class TaskRules(KindRules):
    """Marks the tasks that `finalize` creates, and runs the task of an earlier cleanup again."""

    def is_from_earlier_cleanup(self, stored: Object) -> bool:
        """See `KindRules`."""
        is_marked = self._owner.is_ending and OF_FINALIZE in stored.annotations
        return is_marked and not is_of_this_cleanup(stored, self._owner)

    def keep_stored_values(self, child: Desired, stored: Object) -> Desired:
        """Keep the annotation that says that `finalize` has created the task."""
        value = stored.annotations.get(OF_FINALIZE)
        return child if value is None else replace(child, manifest=of_cleanup(child.manifest, value))

    def next_write(self, child: Desired, stored: Object | None) -> Write | None:
        """Return the next write for a task. The task of an earlier cleanup is deleted, so that it runs again."""
        write = super().next_write(child, stored)  # raises if the task belongs to another owner
        if stored is None or not self.is_from_earlier_cleanup(stored):
            return write
        if stored.deletion_timestamp is not None:
            return None
        if retention.prunable(self._owner.latest, [Stored(stored, child.owns)], ())[0]:
            return plan.deletion(stored, "it is left from an earlier cleanup, and has to run again")
        kind = child.id.kind
        raise OwnershipConflict(
            f"{child.id} is left from an earlier cleanup, and the operator must keep it. Delete the {kind} to run it "
            f"again. If owners are recreated with the same name, put the owner's uid into the {kind}'s name"
        )

    def before_creation(self, child: Desired, creation: Write) -> Write:
        """If `finalize` is creating the task, store the id of the current cleanup in an annotation of the task."""
        if not self._owner.is_ending:
            return creation
        cleanup = self._owner.obj.uid if self._owner.latest.is_deleted else self._record_opt_out()
        return replace(creation, body=of_cleanup(creation.body, cleanup))

    def _record_opt_out(self) -> str:
        """Return the id of the cleanup that follows an opt-out. The first call stores a new id on the owner."""

        def add_id(owner: Object) -> Json | None:
            patch = {"metadata": {"annotations": {name: f"{owner.uid}/{owner.resource_version}"}}}
            return None if _opt_out_id(self._owner) else patch

        name = tracking.CLEANUP + self._owner.engine.name
        self._owner.record(add_id)
        return _opt_out_id(self._owner)


def to_await(client: ChildClient, desired: Mapping[ChildId, Outcome], *, is_complete: bool) -> Iterator[Outcome]:
    """Yield the tasks that have to be ready before the cleanup goes on.

    :param desired: the children that `finalize` has passed
    :param is_complete: whether `finalize` has passed all its children. Tasks that it has left out are then not awaited
    """
    yield from filter(is_of_finalize, desired.values())
    if is_complete:
        return
    # `finalize` may have created a task in an earlier call, without passing the task again.
    owner = client.owner
    for kind in (each for each in owner.engine.kinds if is_task(each.group, each.kind)):
        for child in owner.engine.kinds.stored(owner.latest, kind):
            if child.id not in desired and is_of_this_cleanup(child.obj, owner):
                outcome = Outcome(child.id, child.owns, child.obj)
                if child.owns.is_partial:  # the cached task may lack its status
                    outcome.stored = get_live(client.resource(kind), child.id.key) or child.obj
                outcome.waive_status(client.has_status_subresource)
                yield outcome


def is_of_finalize(child: Outcome) -> bool:
    """Return whether `child` is a task that `finalize` is about to create, or has created in any cleanup."""
    return is_task(*child.id.group_kind) and (child.stored is None or OF_FINALIZE in child.stored.annotations)


def is_of_this_cleanup(task: Object, owner: OwnerHandle) -> bool:
    """Return whether `finalize` has created `task` in the current cleanup of `owner`."""
    return task.annotations.get(OF_FINALIZE) in cleanup_ids(owner)


def of_cleanup(manifest: Json, cleanup: str) -> Json:
    """Return `manifest` with the annotation that names the cleanup with the id `cleanup`."""
    metadata = manifest["metadata"]
    annotations = {**metadata.get("annotations", {}), OF_FINALIZE: cleanup}
    return {**manifest, "metadata": {**metadata, "annotations": annotations}}


def abandon_cleanup(owner: OwnerHandle) -> None:
    """Forget an unfinished cleanup, because its owner has opted in again. The next opt-out then gets a new id."""
    owner.annotate(tracking.CLEANUP + owner.engine.name, "")


def annotations_of_cleanup(owner: OwnerHandle) -> list[str]:
    """Return the names of the owner's annotations that hold the id of its cleanup and its completed Jobs.

    After an opt-out, these annotations and the finalizer must be removed in one write. With two writes, the second
    write could fail. `finalize` would then run its tasks again, although the other children are already gone.
    """
    return [prefix + owner.engine.name for prefix in (tracking.CLEANUP, tracking.COMPLETED)]


def cleanup_ids(owner: OwnerHandle) -> tuple[str, str]:
    """Return both ids that the current cleanup can have, because an owner can be deleted during its opt-out."""
    return _opt_out_id(owner), owner.obj.uid


def _opt_out_id(owner: OwnerHandle) -> str:
    """Return the id in the owner's annotation, or "". A restored owner has a new uid, so its old id does not count."""
    value = owner.obj.annotations.get(tracking.CLEANUP + owner.engine.name, "")
    return value if value.startswith(f"{owner.obj.uid}/") else ""
