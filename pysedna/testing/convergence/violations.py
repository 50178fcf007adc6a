"""The checks after each step that need no other run for comparison."""

from collections.abc import Sequence

from informers import InformersError, NotFoundError
from informers.support import describe_exception
from pysedna.controller import TemporaryError, TerminalError, readiness
from pysedna.testing.convergence import states, survey
from pysedna.testing.convergence.runner import Runner
from pysedna.testing.convergence.scenario import MISTAKES, Violation
from pysedna.testing.convergence.trace import Trace
from pysedna.testing.convergence.world import Record, World
from pysedna.testing.convergence.worlds import Worlds


def check_errors(trace: Trace, runner: Runner) -> None:
    """Raise Violation if a reconcile keeps failing with an error that does not reject the spec."""
    tolerated = TemporaryError, TerminalError, *trace.run.scenario.tolerated
    for (name, key), error in runner.process.errors.items():
        waits = isinstance(error, NotFoundError) and not trace.is_last_step
        # Without a manager, there is no TerminalError, so a controller rejects a spec with an exception of its own.
        is_own = not trace.run.scenario.has_manager and not isinstance(error, (InformersError, *MISTAKES))
        if not (waits or is_own or isinstance(error, tolerated)):
            text = f"{name} keeps failing for {key} with {describe_exception(error)}"
            raise Violation(f"the controller does not converge: {text}") from error
    runner.process.check_at_rest()


def check_orphans(orphans: Sequence[Record], world: World) -> None:
    """Raise Violation if a child is gone whose owner was deleted with the policy Orphan."""
    lost = [each for each in orphans if not world.has(each)]
    if lost:
        lines = [f"- {states.title(record.obj)}" for record in lost]
        raise Violation("\n".join(["children are gone that the deletion should have orphaned:", *lines]))


def check_leftovers(trace: Trace, runner: Runner, worlds: Worlds, state: states.State) -> None:
    """Raise Violation if objects, finalizers or state outside the cluster remain after a deletion.

    A child without an owner reference may be shared between several reconciled objects. Such a child only counts as
    a leftover after the user has deleted all objects of the kind that its controller reconciles.
    """
    remaining = {record.kind for record in runner.primaries()}
    gone = (worlds.own.deleted_kinds - remaining) & {controller.kind for controller in runner.process.controllers}
    left = []
    for record in worlds.records():
        if states.is_ignored(record.obj["kind"], trace.run.scenario.ignore):
            continue
        if "deletionTimestamp" in record.metadata:
            finalizers = record.metadata.get("finalizers")
            held = record.manifest.get("metadata", {}).get("finalizers")
            # The scenario "life" creates the user's object again, so the deletion has to end before the next step.
            is_due = trace.is_last_step or (record.manifest and trace.run.scenario.name == "life")
            if finalizers and finalizers != held and is_due:
                left.append(f"+ {states.title(record.obj)} with the finalizers {', '.join(finalizers)}")
                if reason := readiness(record.obj | {"metadata": {}}).message:  # without the deletionTimestamp
                    left.append(f"  {reason}. To simulate another controller, pass others=")
        elif record.creator and record.creator.kind in gone and not record.owned and not survey.outlives(record):
            if survey.names_an_owner(record, trace.run.step_records):
                left.append(f"+ {states.title(record.obj)}")
            else:
                trace.record.shared.add(states.title(record.obj))
    if gone and not remaining:
        left += states.difference(trace.run.external, state[:1])
    if left:
        raise Violation("\n".join(["objects are left after the deletion:", *left]))
