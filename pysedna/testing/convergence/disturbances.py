"""`Disturbances`: the faults that delete, edit or restore objects after the controllers have converged."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from informers import ApiError, ObjectKey
from pysedna.controller.loop.watching.caches import Cache
from pysedna.testing.convergence import states, survey
from pysedna.testing.convergence.parts_process import PartsProcess
from pysedna.testing.convergence.runner import Runner
from pysedna.testing.convergence.scenario import Scenario, Violation
from pysedna.testing.convergence.trace import Trace
from pysedna.testing.convergence.world import Record, World
from pysedna.testing.convergence.worlds import Worlds


class Disturbances:
    """The faults "recreate", "delete-child", "edit-child" and "restore"."""

    def __init__(self, scenario: Scenario, worlds: Worlds, trace: Trace, runner: Runner) -> None:
        self._scenario, self._worlds, self._world = scenario, worlds, worlds.own
        self._trace, self._runner = trace, runner

    def play(self) -> None:
        """Inject the disturbances that are planned for the current step, and let the controllers repair the damage."""
        world = self._world
        # The "recreate" fault deletes an object, creates it again, and expects the same state as before. That does not
        # work if a step has changed something that the controller created, such as a child's status, because the step
        # is not repeated for the new child. Skip the fault in that case.
        for record in () if self._worlds.reactions() else self._runner.primaries():
            held = "deletionTimestamp" in record.metadata or record.manifest["metadata"].get("finalizers")
            if (
                record.repeatable
                and not held
                and not self._has_user_dependents(record)
                and self._trace.inject("recreate", states.title(record.obj))
            ):
                self._recreate(record)
        process, children = self._runner.process, world.children()
        if isinstance(process, PartsProcess):  # a hand-written controller need not set owner references
            children += [each for each in world.watched_creations(process.is_cached) if each not in children]
        for record in children:
            if not survey.is_left(record, world, self._runner.process.controllers):
                self._disturb_child(world, record)
        for name, caches in self._runner.process.member_caches.items():
            for record in (member := self._worlds.members[name]).watched_creations(partial(_is_cached, caches)):
                self._disturb_child(member, record)
        if (
            self._trace.step
            and self._runner.primaries()
            and not self._worlds.reactions()
            and self._trace.inject("restore")
        ):
            self._trace.record.is_restored = True
            world.restore()
            self._runner.restart(waits=False)
            self._runner.settle()

    def _disturb_child(self, world: World, record: Record) -> None:
        if states.is_ignored(record.obj["kind"], self._scenario.ignore):
            return
        resource, title = world.client.resource(record.kind), states.title(record.obj)
        with suppress(ApiError):  # the child is immutable, or another fault has removed it
            if survey.is_updated(record) and (patch := record.edit()) and self._trace.inject("edit-child", title):
                self._trace.line(f"patch {title} with {patch}")
                resource.patch(record.key, patch, field_manager="kubectl-edit")
                self._runner.settle()
            if self._trace.inject("delete-child", title):
                resource.delete(record.key, propagation="Background")
                self._runner.settle()

    def _recreate(self, record: Record) -> None:
        world, uid = self._world, record.metadata["uid"]
        world.client.resource(record.kind).delete(record.key, propagation="Background")
        if uid in world.records:
            self._runner.settle()
        if uid in world.records:
            raise Violation(
                f"{states.title(record.obj)} cannot be deleted: it keeps {record.metadata.get('finalizers')}"
            )
        world.create_again(record)
        self._runner.settle()

    def _has_user_dependents(self, owner: Record) -> bool:
        records = [record for record in self._world.records.values() if record.manifest and not record.creator]
        references = [reference for record in records for reference in record.metadata.get("ownerReferences") or ()]
        return any(reference["uid"] == owner.metadata["uid"] for reference in references)


def _is_cached(caches: Sequence[Cache], kind: tuple[str, str], key: ObjectKey) -> bool:
    return any(cache.kind == kind and cache.has(key) for cache in caches)
