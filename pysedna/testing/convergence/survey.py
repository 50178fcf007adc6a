"""Inspects a converged cluster to find out which objects are ready and which objects are kept on purpose."""

import re
from collections.abc import Sequence

from informers import Object, kind_of
from pysedna.controller import Owns, readiness
from pysedna.controller.children.model.tracking import CONTROLLER, OWNER_UID, ChildId
from pysedna.controller.children.rules.retention import Retention, Stored
from pysedna.controller.reconciler.reconciler import ObjectReconciler
from pysedna.controller.reconciler.status import is_stalled
from pysedna.testing.apiserver import workloads
from pysedna.testing.convergence import states
from pysedna.testing.convergence.process import Actor
from pysedna.testing.convergence.scenario import StepRecord
from pysedna.testing.convergence.world import Record, World


def complete(step_record: StepRecord, world: World, ignore: Sequence[str]) -> None:
    """Inspect the cluster after it has converged, and store the findings in `step_record`.

    The findings include which objects are ready, which are kept on purpose, and which pods use outdated configuration.
    """
    objects = world.objects()
    volumes = [volume for obj in objects if obj["kind"] == "Pod" for volume in obj["spec"].get("volumes", ())]
    mounted = {volume.get("persistentVolumeClaim", {}).get("claimName") for volume in volumes}
    for record in world.records.values():
        obj, title = record.obj, states.title(record.obj)
        if states.is_ignored(obj["kind"], ignore):
            continue
        if obj["kind"] == "PersistentVolumeClaim":
            is_kept = record.key.name not in mounted
        else:
            # An object is "loose" if it never had an owner, and neither the user nor a controller under test created
            # it. Some other controller must have created such an object, so it counts as kept on purpose.
            is_loose = not (record.creator or record.manifest or record.owned)
            has_finished = workloads.has_finished(obj) and not record.manifest  # the user's own Job is no leftover
            is_kept = is_loose or has_finished or _retention(record) is not Retention.PRUNE
        if is_kept or title in step_record.shared:
            step_record.kept.add(title)
        owners = [world.records.get(each["uid"]) for each in record.metadata.get("ownerReferences") or ()]
        if not all(map(is_updated, filter(None, [record] if record.creator else owners))):
            step_record.written_once.add(title)
        if record.creator or record.manifest:
            if (state := readiness(obj)).ready:
                step_record.ready.add(title)
            elif obj.get("status", {}).get("observedGeneration", 0) < 0:
                continue  # the status was never written
            elif state.state == "InProgress" or is_stalled(obj.get("status", {})):  # a Job or a pod may fail on purpose
                step_record.unready[title] = state.message
    step_record.stale |= set(world.stale_pods())
    step_record.blocking |= {
        states.title(pod): workloads.is_unschedulable(pod) for pod in workloads.blocking_pods(objects)
    }


def is_updated(child: Record) -> bool:
    """Return whether the controller keeps the child up to date, as opposed to writing it only once."""
    return (owns := _declaration(child)) is None or owns.update


def is_left(child: Record, world: World, running: Sequence[Actor]) -> bool:
    """Return whether the child still exists but is no longer desired. No controller repairs such a child."""
    obj = Object.from_dict(child.obj)
    owner = world.records.get(obj.annotations.get(OWNER_UID, ""))
    found = [each.reconciler for each in running if each.name == obj.labels.get(CONTROLLER)]
    if owner is None or not found or not isinstance(found[0], ObjectReconciler):
        return False
    return found[0].has_left(Object.from_dict(owner.obj), ChildId.of(obj))


def outlives(child: Record) -> bool:
    """Return whether the child is meant to outlive its owner."""
    return _retention(child) is Retention.KEEP


def names_an_owner(child: Record, step_records: Sequence[StepRecord]) -> bool:
    """Return whether the child seems to belong to a specific owner.

    This is the case if the child's name, labels or annotations contain the name or UID of a possible owner. A possible
    owner is any object of the kind that the child's controller reconciles.
    """
    versions = [obj for step_record in step_records for obj in step_record.versions]
    owners = [obj for obj in versions if child.creator and (obj["apiVersion"], obj["kind"]) == child.creator.kind]
    words = {obj["metadata"][key] for obj in owners for key in ("name", "uid")}
    values = [value for key in ("labels", "annotations") for value in child.metadata.get(key, {}).values()]
    return any(re.search(rf"\b{re.escape(word)}\b", text) for word in words for text in (child.key.name, *values))


def _retention(child: Record) -> Retention:
    owns = _declaration(child)
    return Retention.PRUNE if owns is None else Stored(Object.from_dict(child.obj), owns).retention


def _declaration(child: Record) -> Owns | None:
    reconciler = child.creator and child.creator.reconciler
    owns = reconciler.owns if isinstance(reconciler, ObjectReconciler) else ()
    return next((owned for owned in owns if kind_of(owned.kind) == child.kind), None)
